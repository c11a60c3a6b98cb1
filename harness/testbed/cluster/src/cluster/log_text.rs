//! Reads the lines of logs that are written as JSON, and shows them as text.
//!
//! Loggers agree on little more than one object a line, so the time, the level, the message and the error are found by
//! the names that the common ones use: zap, slog, logrus, zerolog, hclog, pino, bunyan, winston, tracing, Logstash, ECS,
//! Serilog, Python's formatters, MongoDB and PostgreSQL.

mod fields;

use std::borrow::Cow;
use std::{fmt, mem};

use fields::Field;
use grudge_console::names;
use jiff::Timestamp;

/// The names of each part, the most specific first. The name of a nested field has dots.
const TIME: &[&str] = &["ts", "time", "timestamp", "@timestamp", "@t", "t.$date", "asctime"];
const LEVEL: &[&str] = &["level", "severity", "log.level", "levelname", "lvl", "@level", "@l", "s", "error_severity"];
const MESSAGE: &[&str] = &["msg", "message", "fields.message", "@message", "@m", "@mt", "event"];
const ERROR: &[&str] =
    &["error", "err", "err.message", "error.message", "fields.error", "attr.error", "attr.error.errmsg"];
const STACK: &[&str] = &[
    "stacktrace",
    "stack_trace",
    "stack",
    "err.stack",
    "error.stack",
    "error.stack_trace",
    "exc_info",
    "exception",
    "@x",
];

/// Fields that are the same in every line of a process, or repeat another.
const NOISE: &[&str] = &["v", "pid", "hostname", "@version", "level_value", "ecs.version"];

/// The number of characters to which a line of JSON is shortened. Its message may come after a long stack trace.
const MAX_JSON_CHARS: usize = 16_000;

/// The severity of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    Debug,
    Info,
    Warning,
    Error,
    Fatal,
}

/// A line of a log in JSON.
#[derive(Debug)]
pub struct JsonLine {
    time: Option<String>,
    pub level: Option<Level>,
    message: String,
    error: Option<String>,
    pub stack: Option<String>,
    /// Its other fields, each as `name=value`.
    others: Vec<String>,
}

/// Returns a line of JSON as text: its time, level, message and error, and then its other fields. It may have been cut
/// off with `…`. Any other line is returned as it is.
pub fn readable(line: &str) -> Cow<'_, str> {
    let Some(json) = JsonLine::parse(line) else { return line.into() };
    let text = json.to_string();
    let mark = if line.ends_with('…') && !text.ends_with('…') { " …" } else { "" };
    (text + mark).into()
}

/// Shortens a line that is kept to be shown later. One of JSON stays long enough to be read.
pub fn shortened(line: &str, max_chars: usize) -> String {
    names::shortened(line, if JsonLine::parse(line).is_some() { MAX_JSON_CHARS } else { max_chars })
}

impl JsonLine {
    /// Reads a line, if it is an object with a message or a level.
    pub fn parse(line: &str) -> Option<JsonLine> {
        let mut fields = fields::of(line)?;
        let level = take(&mut fields, LEVEL, Level::of);
        let time = take(&mut fields, TIME, |field| Some(time(&field.value)));

        let mut text = |names| take(&mut fields, names, |field| Some(field.value.clone()));
        let message = text(MESSAGE);
        let error = text(ERROR);
        let stack = text(STACK);
        if level.is_none() && message.is_none() {
            return None;
        }

        let error = error.or_else(|| exception_in(stack.as_deref()?).map(str::to_owned));
        fields.retain(|field| !NOISE.contains(&field.name.as_str()));
        let mut others: Vec<String> = fields.iter().map(assignment).collect();

        // A line that has neither a message nor an error says everything in its other fields.
        let message = match message {
            None if error.is_none() => mem::take(&mut others).join(" "),
            message => one_line(&message.unwrap_or_default()),
        };
        Some(JsonLine { time, level, message, error, stack, others })
    }

    /// Returns its level, message and error.
    pub fn statement(&self) -> String {
        let error = self.error.as_deref().map(one_line).filter(|error| !self.message.contains(error));
        let words = match error {
            Some(error) if self.message.is_empty() => error,
            Some(error) => format!("{}: {error}", self.message.trim_end_matches(':')),
            None => self.message.clone(),
        };

        match self.level {
            Some(level) => format!("{} {words}", level.name()).trim_end().to_owned(),
            None => words,
        }
    }
}

impl fmt::Display for JsonLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(time) = &self.time {
            write!(f, "{time} ")?;
        }
        f.write_str(&self.statement())?;
        self.others.iter().try_for_each(|field| write!(f, " {field}"))
    }
}

impl Level {
    fn of(Field { name, value }: &Field) -> Option<Level> {
        Some(match value.to_ascii_lowercase().as_str() {
            // In PostgreSQL, this level ends only a session.
            "fatal" if name == "error_severity" => Level::Error,

            // The numbers are those of pino and bunyan, and the letters those of MongoDB.
            "trace" | "debug" | "verbose" | "10" | "20" | "d" | "d1" | "d2" | "d3" | "d4" | "d5" => Level::Debug,
            "info" | "information" | "notice" | "log" | "30" | "i" => Level::Info,
            "warn" | "warning" | "40" | "w" => Level::Warning,
            "error" | "err" | "severe" | "dpanic" | "50" | "e" => Level::Error,
            "fatal" | "panic" | "critical" | "crit" | "alert" | "emergency" | "60" | "f" => Level::Fatal,
            _ => return None,
        })
    }

    fn name(self) -> &'static str {
        match self {
            Level::Debug => "DEBUG",
            Level::Info => "INFO",
            Level::Warning => "WARN",
            Level::Error => "ERROR",
            Level::Fatal => "FATAL",
        }
    }
}

/// Removes the first field with one of these names that `read` understands, and returns what that has read.
fn take<T>(fields: &mut Vec<Field>, names: &[&str], read: impl Fn(&Field) -> Option<T>) -> Option<T> {
    names.iter().find_map(|name| {
        let position = fields.iter().position(|field| field.name == *name)?;
        let value = read(&fields[position])?;
        fields.remove(position);
        Some(value)
    })
}

/// Writes a field as `name=value`, without the name of an object that only holds all fields.
fn assignment(Field { name, value }: &Field) -> String {
    let name = one_line(name.strip_prefix("attr.").or(name.strip_prefix("fields.")).unwrap_or(name));
    let value = one_line(value);
    if value.is_empty() || value.contains(' ') { format!("{name}=\"{value}\"") } else { format!("{name}={value}") }
}

/// Writes seconds or milliseconds since 1970 as a date. Any other time stays as it is.
fn time(value: &str) -> String {
    let milliseconds = match value.parse::<f64>() {
        Ok(seconds) if (1e9..1e10).contains(&seconds) => Some(seconds * 1e3),
        Ok(milliseconds) if (1e12..1e13).contains(&milliseconds) => Some(milliseconds),
        _ => None,
    };

    let date = milliseconds.and_then(|milliseconds| Timestamp::from_millisecond(milliseconds as i64).ok());
    date.map_or_else(|| one_line(value), |date| format!("{date:.3}"))
}

/// Returns the exception in a stack trace: the last of a chain, which is its root cause. A trace of Go has none.
fn exception_in(stack: &str) -> Option<&str> {
    let is_exception = |line: &&str| {
        let name = line.split(':').next().unwrap_or_default();
        !name.contains([' ', '\t', '/']) && (name.ends_with("Error") || name.ends_with("Exception"))
    };
    stack.lines().map(|line| line.trim_start_matches("Caused by: ")).rfind(is_exception)
}

/// Joins the lines of a text, so that one line of a log cannot pass for several.
fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_common_loggers_are_shown_as_text() {
        for (line, text) in [
            (
                r#"{"level":"fatal","ts":1700000000.5,"caller":"a.go:7","msg":"no WAL","error":"bad crc","stacktrace":"main.Error\n\t/a.go:7"}"#,
                "2023-11-14T22:13:20.500Z FATAL no WAL: bad crc caller=a.go:7",
            ),
            (
                r#"{"t":{"$date":"10:00"},"s":"F",  "id":23089,"msg":"Fatal assertion","attr":{"msgid":50853,"hosts":["a",1]}}"#,
                "10:00 FATAL Fatal assertion id=23089 msgid=50853 hosts=[\"a\",1]",
            ),
            (
                r#"{"level":50,"time":1700000000000,"pid":7,"err":{"message":"gap","stack":"Error: gap"},"msg":"cannot load"}"#,
                "2023-11-14T22:13:20.000Z ERROR cannot load: gap",
            ),
            (
                r#"{"timestamp":"10:00","level":"WARN","fields":{"message":"slow","by":"2 s"}}"#,
                "10:00 WARN slow by=\"2 s\"",
            ),
            (
                r#"{"@timestamp":"10:00","message":"stop","level":"ERROR","stack_trace":"a.BException\n\tat a\nCaused by: java.io.IOException: gap"}"#,
                "10:00 ERROR stop: java.io.IOException: gap",
            ),
            (r#"{"level":"audit","msg":"two\nlines"}"#, "two lines level=audit"),
        ] {
            assert_eq!(readable(line), text);
        }
    }

    #[test]
    fn a_line_that_was_cut_off_is_read_as_far_as_it_goes() {
        assert_eq!(readable(r#"{"level":"warn","msg":"lost the lea…"#), "WARN lost the lea…");
        assert_eq!(readable(r#"{"level":"warn","msg":"lost","term":12…"#), "WARN lost …");
    }

    #[test]
    fn other_lines_stay_as_they_are() {
        let nested = r#"{"a":"#.repeat(5_000);
        for line in
            ["ready", "{badmatch,[]}", r#"{"key":7}"#, r#"{"msg":"a"} and more"#, r#"{"msg":"a""#, "{…", &nested]
        {
            assert_eq!(readable(line), line);
        }
    }
}
