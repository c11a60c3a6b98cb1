//! The history of a run on disk: its only writer, with its index and clock.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use grudge_checkers::history::csv::{self, Writer};
use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_testbed::nemesis::OperationTriggers;
use grudge_testbed::store;
use grudge_testbed::system::SecretMask;
use grudge_workloads::client::Exchange;
use grudge_workloads::operation::Outcome;
use tokio::sync::watch;
use tokio::time::Instant;

use super::core::{Completion, HistoryWriter, NewEvent};
use super::exchange_journal::ExchangeJournal;

/// The file of a growing history. Only the last event is kept in memory.
pub(crate) struct HistoryFile {
    writer: Writer<File>,
    exchanges: ExchangeJournal,
    mask: SecretMask,
    last: Event,
    written: usize,
    start: Instant,
    path_text: String,
    acknowledged: watch::Sender<u64>,
    pub(crate) triggers: OperationTriggers,
}

impl HistoryFile {
    /// Creates the file. The exchanges of its operations are kept beside it. `mask` has the secrets that neither may hold.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn create(path: &Path, mask: SecretMask) -> Result<HistoryFile> {
        let path_text = path.display().to_string();
        let file = File::create(path).with_context(|| advice(&path_text))?;
        let writer = Writer::new(file).with_context(|| advice(&path_text))?;
        let acknowledged = watch::Sender::new(0);
        let exchanges = ExchangeJournal::new(path.parent().unwrap_or(Path::new(".")));
        Ok(HistoryFile {
            writer,
            exchanges,
            mask,
            last: Event::empty(),
            written: 0,
            start: Instant::now(),
            path_text,
            acknowledged,
            triggers: OperationTriggers::default(),
        })
    }

    /// Returns the number of operations that have succeeded for a client.
    pub(crate) fn acknowledged(&self) -> watch::Receiver<u64> {
        self.acknowledged.subscribe()
    }

    /// Returns the instant of this time of the run.
    pub(crate) fn moment(&self, time: Duration) -> Instant {
        self.start + time
    }

    /// Masks all words of the system in a completion. That comes first, since a secret is no longer recognized in what is
    /// derived from them, such as the shape of a failure.
    pub(crate) fn hide_secrets(&self, completion: &mut Completion) {
        if self.mask.is_empty() {
            return;
        }

        // Checks rely on tokens such as `mismatch`, of which a weak password may be a part.
        let is_token = |error: &str| error.chars().all(|c| c.is_ascii_lowercase() || c == '-');
        let error = match &mut completion.outcome {
            Outcome::Fail { error } | Outcome::Info { error } => Some(error).filter(|error| !is_token(error)),
            Outcome::Ok { .. } => None,
        };

        let exchanges = completion.exchanges.iter_mut();
        let texts = exchanges.flat_map(|exchange| [&mut exchange.request].into_iter().chain(&mut exchange.answer));
        for text in texts.chain(error).chain(&mut completion.said) {
            *text = self.mask.apply(text);
        }
    }

    /// Completes the files of the exchanges.
    ///
    /// # Errors
    /// They cannot be written, which is a failure of the harness.
    pub(crate) fn finish(&mut self) -> Result<()> {
        self.exchanges.finish()
    }

    /// Hands all events to the operating system, which makes them safe from a crash of the harness.
    ///
    /// # Errors
    /// The history cannot be written, which is a failure of the harness.
    pub(crate) fn flush(&mut self) -> Result<()> {
        self.writer.flush().with_context(|| advice(&self.path_text))
    }
}

impl HistoryWriter for HistoryFile {
    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    fn append(&mut self, entry: NewEvent) -> Result<&Event> {
        self.last = entry.at(self.written, self.now());
        self.writer.append(&self.last).with_context(|| advice(&self.path_text))?;
        self.written += 1;

        if self.last.kind == Kind::Ok && self.last.process != Process::Nemesis {
            self.acknowledged.send_modify(|count| *count += 1);
        }
        self.triggers.show(&self.last);
        Ok(&self.last)
    }

    fn keep_exchanges(&mut self, exchanges: Vec<Exchange>) -> Result<()> {
        self.exchanges.append(&self.last, exchanges)
    }
}

/// Reads a history that was written here.
///
/// # Errors
/// The file was changed.
pub fn read(path: &Path) -> Result<History> {
    let path_text = path.display();
    let file = File::open(path).with_context(|| format!("cannot read the history {path_text}"))?;
    match csv::read(file) {
        (history, None) => Ok(history),
        (_, Some(damage)) => Err(anyhow!("the history {path_text} was changed while it was read: {damage}")),
    }
}

/// Returns the message for a failed write.
fn advice(path_text: &str) -> String {
    format!("cannot write the history {path_text}: {}", store::ADVICE)
}
