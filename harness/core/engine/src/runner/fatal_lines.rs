//! Lines in the nodes' logs that show a defect, such as a panic of one thread.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use grudge_linux::mutex::lock;
use grudge_linux::simulation::Handicaps;
use grudge_testbed::cluster::exit::SHUTDOWN_TIME;
use grudge_testbed::cluster::file_writes::FileWrites;
use grudge_testbed::cluster::tail::Tail;
use grudge_testbed::cluster::{Crash, LastWords, NodeObserver, last_words, log_text};
use grudge_testbed::console::names::shortened;
use grudge_testbed::fault::Harm;
use grudge_testbed::finding::CheckId;
use grudge_testbed::nemesis::FaultPeriod;
use grudge_testbed::system::{SecretMask, System, shows_undefined_behaviour};
use grudge_workloads::check::{CheckRecord, FailedNode};
use tokio::time::{Instant, sleep};

use super::check_outcome::CheckOutcome;
use super::log_signature;
use super::outcome::RunOutcome;
use super::recovery::doubt;

/// Interval between two reads of the logs.
const READ_INTERVAL: Duration = Duration::from_millis(200);

/// The time by which a line may precede the record of the fault that has caused it.
const RECORDING_DELAY: Duration = Duration::from_secs(1);

/// The number of characters to which a line is shortened.
const MAX_LINE_CHARS: usize = 300;

/// The number of reads at the end of a run, each of up to a megabyte.
const MAX_LAST_READS: u64 = 1_000;

/// Follows the logs of all nodes from their beginning.
pub(super) struct LogWatch {
    search: Arc<Mutex<LogSearch>>,
    writes: FileWrites,
}

struct LogSearch {
    system: Arc<System>,
    mask: SecretMask,
    logs: Vec<(String, Tail)>,
    /// The first fatal line of each read.
    found: Vec<FatalLine>,
}

struct FatalLine {
    node: String,
    /// The time of the run at which it was read; none if it was written before the run.
    time: Option<Duration>,
    text: String,
}

impl LogWatch {
    /// Reads what the nodes have logged before the run. Returns `None` if the system is not known there.
    pub(super) fn of(observer: &NodeObserver) -> Option<LogWatch> {
        let tails = observer.logs.iter().cloned().map(Tail::from_its_start);
        let logs = observer.names().into_iter().zip(tails).collect();
        let system = observer.system.clone()?;

        let writes = FileWrites::to(observer.logs.clone());
        let mut search = LogSearch { system, mask: observer.mask.clone(), logs, found: Vec::new() };
        search.read(None);
        Some(LogWatch { search: Arc::new(Mutex::new(search)), writes })
    }

    fn lock(&self) -> MutexGuard<'_, LogSearch> {
        lock(&self.search)
    }

    /// Reads the logs until the future is dropped. The run has begun at `start`.
    pub(super) async fn follow(&self, start: Instant) -> Infallible {
        loop {
            let unread = self.writes.await_unread(self.lock().logs.iter().map(|(_, log)| log));
            unread.await;
            sleep(READ_INTERVAL).await;

            // Nodes that log each message would otherwise keep the runner from its operations.
            let search = Arc::clone(&self.search);
            drop(tokio::task::spawn_blocking(move || lock(&search).read(Some(start.elapsed()))).await);
        }
    }

    /// Reads what the logs have by now, although the nodes still write.
    pub(super) fn read_rest(&self, time: Duration) {
        let mut search = self.lock();
        let behind = search.logs.iter().map(|(_, log)| log.reads_behind()).max().unwrap_or(0);

        // A read ends with a complete line, so it may take as little as half of its limit.
        let _ = (0..MAX_LAST_READS.min(2 * behind)).all(|_| search.read(Some(time)));
        search.search(Some(time), Tail::incomplete_line);
    }

    /// See [`LogSearch::add_fatal_line`].
    pub(super) fn add_fatal_line(&self, crash: &mut Crash) {
        self.lock().add_fatal_line(crash);
    }

    /// See [`LogSearch::judge`].
    pub(super) fn judge(&self, outcome: &RunOutcome, handicaps: &Handicaps) -> Option<CheckRecord> {
        self.lock().judge(outcome, handicaps)
    }
}

impl LogSearch {
    /// Reads the next lines of each log. Returns false if there were none.
    fn read(&mut self, time: Option<Duration>) -> bool {
        self.search(time, Tail::new_lines)
    }

    fn search(&mut self, time: Option<Duration>, read: fn(&mut Tail) -> String) -> bool {
        let mut has_read = false;
        for (node, log) in &mut self.logs {
            let lines = read(log);
            has_read |= !lines.is_empty();

            if let Some(first) = lines.lines().position(|line| self.system.is_fatal(line)) {
                let message = last_words::message(lines.lines().skip(first));
                let text = log_text::shortened(&self.mask.apply(&message), MAX_LINE_CHARS);
                self.found.push(FatalLine { node: node.clone(), time, text });
            }
        }
        has_read
    }

    /// Takes the last fatal line of a node as its last words, if it has no others, or if the line is among its last.
    /// The system's own patterns are known only here.
    fn add_fatal_line(&self, crash: &mut Crash) {
        let is_recent = crash.log.iter().any(|line| self.system.is_fatal(line));
        let is_better = crash.last_words.as_ref().is_none_or(|words| is_recent && !self.system.is_fatal(&words.line));

        if let Some(line) = self.found.iter().rfind(|line| line.node == crash.node).filter(|_| is_better) {
            crash.last_words = Some(LastWords { line: line.text.clone(), function: None });
        }
    }

    /// Judges the first line that no fault explains, or else reports the first one for information. The lines of a node
    /// that has crashed are shown with its crash.
    fn judge(&self, outcome: &RunOutcome, handicaps: &Handicaps) -> Option<CheckRecord> {
        let has_crashed = |node: &str| {
            outcome.crashes.iter().any(|crash| crash.node == node && !crash.killed && crash.after.is_none())
        };
        let cause = |line: &FatalLine| outcome.nemesis.periods.iter().find(|period| self.excuses(period, line));
        let lines = self.found.iter().filter(|line| !has_crashed(&line.node));
        let line = lines.min_by_key(|line| cause(line).is_some())?;

        let FatalLine { node, time, text } = line;
        let when = time.map_or("before the run".to_owned(), |time| format!("at {:.1} s", time.as_secs_f64()));
        let words = shortened(&log_text::readable(text), MAX_LINE_CHARS).to_string();
        let logged = format!("{node} logged {when}: {words}");

        if let Some(FaultPeriod { fault, .. }) = cause(line) {
            let outcome = CheckOutcome::Inconclusive(format!("`{fault}` may be the reason that {logged}"));
            return Some(CheckRecord { finding: true, ..outcome.record(CheckId::Logs) });
        }

        if outcome.nemesis.has_unknown_effects && time.is_some() {
            let reason = format!("a fault without a receipt may be the reason that {logged}");
            return Some(CheckOutcome::Inconclusive(reason).record(CheckId::Logs));
        }

        if let Some(refusal) = &handicaps.refusal {
            return Some(doubt::of_handicap(refusal, &logged).record(CheckId::Logs));
        }

        let reason = format!("{logged}\n  nodes/{node}/log has the rest; `harmless-lines` of the system can excuse it");
        let violation = CheckOutcome::Violation { anomaly: "fatal log line".to_owned(), reason };
        let moment = time.map(|time| time.as_secs_f64());
        let failed_node = Some(Box::new(FailedNode {
            node: node.clone(),
            status: None,
            logged: Some(words),
            last_lines: Vec::new(),
        }));
        Some(CheckRecord { moment, failed_node, ..violation.record_with(CheckId::Logs, log_signature::of(text)) })
    }

    /// Returns true if a program may give up with this line because of that fault.
    fn excuses(&self, period: &FaultPeriod, line: &FatalLine) -> bool {
        let Some(time) = line.time.filter(|_| !shows_undefined_behaviour(&line.text)) else { return false };
        let has_hit = period.fault.node_names().contains(&line.node.as_str()) && time + RECORDING_DELAY >= period.from;
        match period.fault.harm(&self.system) {
            Harm::None => false,
            Harm::WhileActive => has_hit && time <= period.until + SHUTDOWN_TIME,
            Harm::Lasting => has_hit,
        }
    }
}
