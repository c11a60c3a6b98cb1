//! Logs in memory.

use std::io::{self, Read};
use std::time::Duration;

use grudge_checkers::agreement;
use grudge_checkers::gate::{Criterion, Judged};
use grudge_checkers::history::Format;
use grudge_checkers::history::log::{LogError, LogFile, LogReading, OperationLog};
use grudge_checkers::log_check::{self, JudgedLog, LogRequest};

struct TextFile<'t> {
    name: String,
    text: &'t str,
}

impl LogFile for TextFile<'_> {
    fn name(&self) -> &str {
        &self.name
    }

    fn format(&self) -> Option<Format> {
        None
    }

    fn open(&self) -> io::Result<Box<dyn Read + '_>> {
        Ok(Box::new(self.text.as_bytes()))
    }
}

/// Reads texts as the files `1.log`, `2.log` and so on, with a mapping in JSON.
pub fn read(texts: &[&str], mapping: serde_json::Value) -> Result<OperationLog, LogError> {
    read_with(texts, mapping, |_| {})
}

/// Does the same with other options.
pub fn read_with(
    texts: &[&str],
    mapping: serde_json::Value,
    change: fn(&mut LogReading),
) -> Result<OperationLog, LogError> {
    let mut reading = reading(mapping);
    change(&mut reading);
    with_files(texts, |files| OperationLog::read(files, &reading))
}

fn reading(mapping: serde_json::Value) -> LogReading {
    let mut reading = LogReading::default();
    reading.mapping = serde_json::from_value(mapping).expect("the mapping is well formed");
    reading.orders_by_time = true;
    reading
}

fn with_files<T>(texts: &[&str], read: impl FnOnce(&[&dyn LogFile]) -> T) -> T {
    let files: Vec<TextFile<'_>> =
        (1..).zip(texts).map(|(at, text)| TextFile { name: format!("{at}.log"), text }).collect();
    read(&files.iter().map(|file| file as &dyn LogFile).collect::<Vec<_>>())
}

/// Judges a text in all its plausible readings. If its rows are events, they are in the order of time.
pub fn agreed(text: &str, mapping: serde_json::Value, request: &LogRequest) -> Judged {
    let mut reading = reading(mapping);
    reading.orders_by_time = false;

    with_files(&[text], |files| {
        let log = OperationLog::read(files, &reading).unwrap_or_else(|error| panic!("{error}\n{text}"));
        let mut judged = log_check::judge(log, request).unwrap_or_else(|error| panic!("{error}\n{text}")).judged;
        agreement::demand(&mut judged, files, &reading, request);
        judged
    })
}

/// Returns the verdict with its reason, and a line with what was assumed.
pub fn with_assumed(judged: &Judged) -> String {
    let verdict = &judged.judgement.verdict;
    let assumed = Vec::from_iter(judged.assumed.iter().map(ToString::to_string)).join("; ");
    format!("{}: {}\nassumed: {assumed}", verdict.name(), verdict.reason().unwrap_or_default())
}

/// Returns operations that follow each other as a log. Each row has the cells of these columns, and a client of its own
/// unless there is a column for that.
pub fn in_turn(columns: &str, rows: &[&str]) -> String {
    let rows = (1..).zip(rows).map(|(at, row)| format!("{at},ok,{},{},{row}\n", 10 * at, 10 * at + 5));
    let first = if columns.contains("process") { "" } else { "process" };
    format!("{first},type,start,end,{columns}\n{}", String::from_iter(rows))
}

/// Returns a request for a model, or for the one that fits, with a skew in nanoseconds.
pub fn request(model: Option<&str>, skew: u64) -> LogRequest {
    let mut request = LogRequest::default();
    request.request.criterion = model.map(|name| Criterion::Checker(name.parse().expect("there is such a checker")));
    request.clock_skew = Duration::from_nanos(skew);
    request
}

/// Judges texts that need no mapping.
pub fn judge(texts: &[&str], request: &LogRequest) -> JudgedLog {
    let log = read(texts, serde_json::json!({})).expect("the log can be read");
    log_check::judge(log, request).expect("the request fits the log")
}

/// Converts texts to one history of events.
pub fn converted(texts: &[&str], mapping: serde_json::Value, to: Format) -> String {
    let log = read_with(texts, mapping, |reading| reading.keeps_all_columns = true).expect("the log can be read");
    let mut file = Vec::new();
    log.convert(&mut file, to).expect("memory takes everything");
    String::from_utf8(file).expect("it is text")
}

/// Returns a value as a cell of CSV.
pub fn quoted(value: &serde_json::Value) -> String {
    format!("\"{}\"", value.to_string().replace('"', "\"\""))
}
