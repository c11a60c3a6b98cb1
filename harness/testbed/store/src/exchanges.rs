//! The requests and answers of a run in the system's own terms: `exchanges.jsonl` has those of each operation, and
//! `errors.json` one example of each kind of error.
//!
//! Answers that differ in more than numbers are different kinds. Requests in the background, such as the renewals of a
//! lease, belong to no operation.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;

use grudge_clients::Exchange;
use serde::{Deserialize, Serialize};

pub const OPERATIONS_FILE: &str = "exchanges.jsonl";
pub const ERRORS_FILE: &str = "errors.json";

/// A line of `exchanges.jsonl`.
#[derive(Debug, Serialize, Deserialize)]
pub struct OperationExchanges {
    /// The index of the operation's completion in the history.
    pub index: u64,
    pub exchanges: Vec<Exchange>,
}

/// The first operation that has ended with some kind of error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorSample {
    /// The index of its completion in the history.
    pub index: u64,
    pub f: String,
    pub error: String,
    pub node: Option<String>,
    /// The number of operations that have ended in this way.
    pub count: u64,
    pub exchanges: Vec<Exchange>,
}

/// Reads the exchanges of the operations whose completions have these indexes. Those without a record are left out.
pub fn of_operations(run: &Path, completions: &[u64]) -> BTreeMap<u64, Vec<Exchange>> {
    let wanted: BTreeSet<u64> = completions.iter().copied().collect();
    let file = File::open(run.join(OPERATIONS_FILE)).into_iter();
    let lines = file.flat_map(|file| BufReader::new(file).split(b'\n')).map_while(Result::ok);

    // The file may have millions of lines, so only the wanted ones are parsed.
    let lines = lines.filter(|line| index_of(line).is_some_and(|index| wanted.contains(&index))).take(wanted.len());
    let operations = lines.filter_map(|line| serde_json::from_slice::<OperationExchanges>(&line).ok());
    operations.map(|operation| (operation.index, operation.exchanges)).collect()
}

fn index_of(line: &[u8]) -> Option<u64> {
    let digits = line.strip_prefix(br#"{"index":"#)?.split(|byte| *byte == b',').next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}

/// Reads the examples of a run's errors, in the order of the history. There are none if it has no such file.
pub fn errors(run: &Path) -> Vec<ErrorSample> {
    let bytes = fs::read(run.join(ERRORS_FILE)).unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

/// Removes the exchanges of all operations, which only the report of a failure needs. The examples of errors stay.
pub fn discard_operations(run: &Path) {
    // A run without any has no such file, and one that stays does no harm.
    let _ = fs::remove_file(run.join(OPERATIONS_FILE));
}

/// Writes exchanges as lines: those of a request begin with `>`, and those of an answer with `<`.
pub fn transcript(exchanges: &[Exchange]) -> String {
    let mut lines = Vec::new();
    for Exchange { request, answer } in exchanges {
        lines.extend(marked('>', request));
        lines.extend(marked('<', answer.as_deref().unwrap_or("(no answer)")));
    }
    lines.join("\n")
}

fn marked(mark: char, text: &str) -> impl Iterator<Item = String> {
    text.trim_end().split('\n').map(move |line| format!("{mark} {line}").trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_of_a_transcript_says_who_wrote_it() {
        let exchanges = [
            Exchange { request: "PUT /k\n\n7".to_owned(), answer: Some("200 OK\n\n> done\r\n".to_owned()) },
            Exchange { request: "GET /k".to_owned(), answer: None },
        ];
        assert_eq!(transcript(&exchanges), "> PUT /k\n>\n> 7\n< 200 OK\n<\n< > done\n> GET /k\n< (no answer)");
    }
}
