//! Writes the requests and answers of a run to its folder.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use grudge_checkers::history::Event;
use grudge_testbed::store;
use grudge_testbed::store::exchanges::{ERRORS_FILE, ErrorSample, OPERATIONS_FILE, OperationExchanges};
use grudge_testbed::store::json;
use grudge_workloads::client::Exchange;

/// The size at which the file of all operations ends.
const MAX_FILE_BYTES: usize = 1 << 30;
/// The most examples of errors.
const MAX_SAMPLES: usize = 100;
/// The most examples of one error of one operation, whose answers differ.
const MAX_ANSWERS: usize = 5;
/// The number of words by which errors and answers are told apart.
const MAX_WORDS: usize = 24;

/// The writer of `exchanges.jsonl` and `errors.json`. It keeps only the examples of errors in memory.
pub(crate) struct ExchangeJournal {
    run: PathBuf,
    /// Created for the first operation that has exchanges.
    file: Option<BufWriter<File>>,
    bytes: usize,
    samples: Vec<ErrorSample>,
    /// For each error, the position in `samples` of each of its answers.
    positions: BTreeMap<ErrorKind, BTreeMap<String, usize>>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ErrorKind {
    f: String,
    error: String,
}

impl ExchangeJournal {
    pub(crate) fn new(run: &Path) -> ExchangeJournal {
        let run = run.to_owned();
        ExchangeJournal { run, file: None, bytes: 0, samples: Vec::new(), positions: BTreeMap::new() }
    }

    /// Keeps the exchanges of the operation that has ended with this event.
    ///
    /// # Errors
    /// The file cannot be written, which is a failure of the harness.
    pub(crate) fn append(&mut self, completion: &Event, exchanges: Vec<Exchange>) -> Result<()> {
        if exchanges.is_empty() {
            return Ok(());
        }

        if let Some(error) = &completion.error {
            self.count_error(completion, error, &exchanges);
        }

        self.write(&OperationExchanges { index: completion.index, exchanges }).with_context(|| self.advice())
    }

    /// Completes both files.
    ///
    /// # Errors
    /// One cannot be written, which is a failure of the harness.
    pub(crate) fn finish(&mut self) -> Result<()> {
        self.file.iter_mut().try_for_each(Write::flush).with_context(|| self.advice())?;

        if self.samples.is_empty() {
            return Ok(());
        }
        store::write(&self.run.join(ERRORS_FILE), json::pretty(&self.samples)?.as_bytes())
    }

    /// Counts an error, and keeps its exchanges if it is the first of its kind. One status of HTTP may stand for many
    /// errors, so the words of the answer belong to the kind.
    fn count_error(&mut self, completion: &Event, error: &str, exchanges: &[Exchange]) {
        // A client program may report a whole sentence, with numbers that differ each time.
        let name = if error.contains(' ') { constant_words(error) } else { error.to_owned() };
        let kind = ErrorKind { f: completion.f.clone(), error: name };

        // After an error, a client may still roll its transaction back.
        let last_answers = exchanges.iter().rev().take(2).filter_map(|exchange| exchange.answer.as_deref());
        let answer = last_answers.map(constant_words).max_by_key(String::len).unwrap_or_default();

        let answers = self.positions.get(&kind);
        if let Some(position) = answers.and_then(|answers| answers.get(&answer)) {
            self.samples[*position].count += 1;
            return;
        }
        if self.samples.len() == MAX_SAMPLES || answers.is_some_and(|answers| answers.len() == MAX_ANSWERS) {
            return;
        }

        self.positions.entry(kind).or_default().insert(answer, self.samples.len());
        self.samples.push(ErrorSample {
            index: completion.index,
            f: completion.f.clone(),
            error: error.to_owned(),
            node: completion.node.clone(),
            count: 1,
            exchanges: exchanges.to_vec(),
        });
    }

    fn write(&mut self, operation: &OperationExchanges) -> io::Result<()> {
        if self.bytes > MAX_FILE_BYTES {
            return Ok(());
        }

        let mut line = json::compact(operation)?.into_bytes();
        line.push(b'\n');
        self.bytes += line.len();
        if self.bytes > MAX_FILE_BYTES {
            tracing::warn!(
                "{OPERATIONS_FILE} has reached {} MiB, so later requests are not kept",
                MAX_FILE_BYTES >> 20
            );
        }

        let file = match &mut self.file {
            Some(file) => file,
            None => self.file.insert(BufWriter::with_capacity(1 << 16, File::create(self.run.join(OPERATIONS_FILE))?)),
        };
        file.write_all(&line)
    }

    fn advice(&self) -> String {
        format!("cannot write {}: {}", self.run.join(OPERATIONS_FILE).display(), store::ADVICE)
    }
}

/// Returns the first words of a text, without numbers and ids.
fn constant_words(text: &str) -> String {
    let is_id = |word: &str| word.contains(|c: char| c.is_ascii_digit()) || word.chars().all(|c| c.is_ascii_hexdigit());
    let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !is_id(word));
    words.take(MAX_WORDS).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use grudge_testbed::store::exchanges;

    use super::*;

    fn exchange(answer: &str) -> Vec<Exchange> {
        vec![Exchange { request: "PUT /k".to_owned(), answer: Some(answer.to_owned()) }]
    }

    /// Records writes that have ended with `http-200` and these answers.
    fn run_with(answers: impl IntoIterator<Item = String>) -> tempfile::TempDir {
        let run = tempfile::tempdir().expect("a temporary folder");
        let mut journal = ExchangeJournal::new(run.path());

        for (index, answer) in (0..).zip(answers) {
            let event = Event { index, f: "write".to_owned(), error: Some("http-200".to_owned()), ..Event::empty() };
            journal.append(&event, exchange(&answer)).expect("the folder can be written");
        }

        journal.finish().expect("the folder can be written");
        run
    }

    #[test]
    fn answers_that_differ_only_in_numbers_are_one_kind_of_error() {
        let run = run_with(["no leader in term 7", "locked", "no leader in term 8"].map(str::to_owned));

        let kinds: Vec<_> = exchanges::errors(run.path()).into_iter().map(|it| (it.count, it.exchanges)).collect();
        assert_eq!(kinds, [(2, exchange("no leader in term 7")), (1, exchange("locked"))]);
    }

    #[test]
    fn answers_that_all_differ_leave_few_examples() {
        let run = run_with((1..200).map(|length| "x".repeat(length)));
        assert_eq!(exchanges::errors(run.path()).len(), MAX_ANSWERS);
    }

    #[test]
    fn an_operation_is_found_by_the_index_of_its_completion() {
        let run = run_with((0..20).map(|number| number.to_string()));

        let found = exchanges::of_operations(run.path(), &[12, 1, 99]);
        assert_eq!(found, BTreeMap::from([(1, exchange("1")), (12, exchange("12"))]));
    }
}
