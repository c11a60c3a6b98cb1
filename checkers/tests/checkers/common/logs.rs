//! Logs in memory.

use std::io::{self, Read};
use std::time::Duration;

use grudge_checkers::gate::Criterion;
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
    let files: Vec<TextFile<'_>> =
        (1..).zip(texts).map(|(at, text)| TextFile { name: format!("{at}.log"), text }).collect();
    let mut reading = LogReading::default();
    reading.mapping = serde_json::from_value(mapping).expect("the mapping is well formed");
    reading.orders_by_time = true;
    change(&mut reading);
    OperationLog::read(&files.iter().map(|file| file as &dyn LogFile).collect::<Vec<_>>(), &reading)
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
