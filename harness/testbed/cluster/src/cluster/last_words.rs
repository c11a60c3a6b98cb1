//! Finds the line of a log in which a program has said why it ends, and the function in which that happened.
//!
//! A log is read as entries: a line together with the stack trace below it, however long that is. A line of JSON
//! is read by its level, message and error.

mod erlang;

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::sync::LazyLock;

use grudge_console::names::shortened;
use grudge_console::text::plain;
use grudge_system::is_runtime_report;
use regex_lite::Regex;
use serde::{Deserialize, Serialize};

use super::log_text::{self, JsonLine, Level};

/// The number of last entries that are searched for the report of a runtime, which may be followed by much output.
const RUNTIME_REPORT_ENTRIES: usize = 60;
/// The number of last entries that are searched for a fatal line, which may be followed by a shutdown.
const FATAL_ENTRIES: usize = 12;
/// The number of last entries that are searched for an error. Earlier ones have been survived.
const ERROR_ENTRIES: usize = 3;
/// The most lines of an exception's message that are passed over to find its first.
const MESSAGE_LINES: usize = 6;
/// The number of characters to which last words are shortened.
pub(super) const MAX_LINE_CHARS: usize = 500;
/// The number of last lines of a log that are read as JSON. No search goes further back, even through a backtrace.
const JSON_LINES: usize = 1_000;

/// A line that says that a program gives up.
static FATAL: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"\b(panic|fatal|ftl)\b|\bassert\w*\b.* failed|\bcheck failed:|^terminate called"));
/// A line that may say so.
static ERROR: LazyLock<Regex> = LazyLock::new(|| pattern(r"(exception|error)\b|\b(err\b|abort|corrupt)"));
/// Words of a complaint. They are too common to count anywhere but in the last line.
static COMPLAINT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "\\b(fail|bad\\b|invalid|can't|cannot|could not|unable|missing|mismatch|giving up|unexpected|wrong|no such|\
         denied|violat|inconsisten|broken|out of|exiting)",
    )
});
/// A line of a level that reports nothing wrong, whatever its words.
static HARMLESS: LazyLock<Regex> = LazyLock::new(|| of_level("INFO|DEBUG"));
/// A line of a level that a program survives.
static WARNING: LazyLock<Regex> = LazyLock::new(|| of_level("WARN|WARNING|WRN"));
/// A line that a logger has written.
static LOGGED: LazyLock<Regex> = LazyLock::new(|| of_level("INFO|DEBUG|WARN|WARNING|ERROR"));
/// The first line of an exception.
static EXCEPTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"^[\w.$]*(error|exception)\b"));
/// The first line of an exception of Java, whose name has its package, or of its cause.
static JAVA_EXCEPTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"^(Caused by: )?(\w+\.)+[\w$]+(:|$)"));
/// What Node.js prints below an exception.
static TRAILER: LazyLock<Regex> = LazyLock::new(|| pattern(r"^(Node\.js v\d|\(Use `node |\}$)"));
/// A line that only announces the exit, such as `ERROR Exiting JVM with code 1`.
static FAREWELL: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(^|[:\]=-] ?|(error|fatal) )(exiting|aborting|terminating|shutting down)( now| \w+ with [\w ]+| with [\w ]+)?\W*$",
    )
});

/// An error after which a program shuts down in an orderly way, with many lines.
static GIVING_UP: LazyLock<Regex> = LazyLock::new(|| pattern(r"\b(exiting|aborting|terminating|shutting down)\b"));
/// The parts of a line that are no message: a level, and a name in brackets, such as that of a thread.
static LABEL: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"\[\S*\]|\b(debug|info|notice|warn|warning|err|error|critical|fatal)\b"));
/// The messages with which MongoDB prints a backtrace, a line for each frame.
static BACKTRACE: LazyLock<Regex> = LazyLock::new(|| pattern(r"^INFO (BACKTRACE|Frame)(:|$)"));

/// The words of a date that have no digit.
const DATE_WORDS: &str = "Mon Tue Wed Thu Fri Sat Sun Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec AM PM UTC";

/// The beginnings of the functions of runtimes and loggers, which only pass a failure on.
const FOREIGN_FRAMES: [&str; 6] = ["java.", "jdk.", "sun.", "runtime.", "panic(", "go.uber.org/zap"];

/// What a program has said about its crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastWords {
    /// The line of its log, as it stands there even if it is JSON.
    pub line: String,
    /// The innermost function of the stack trace, if the line has one.
    pub function: Option<String>,
}

/// A line of a log with its stack trace.
struct Entry<'l> {
    line: &'l str,
    json: Option<JsonLine>,
    /// The innermost frame comes first.
    trace: Vec<&'l str>,
}

/// The entries of a log. Each is named by its position.
struct Entries<'l>(Vec<Entry<'l>>);

impl LastWords {
    /// Finds them at the end of the log of one process. One that a signal has ended had no chance to complain, so only
    /// a fatal line counts then.
    pub fn find(log: &str, has_signal: bool) -> Option<LastWords> {
        if let Some(words) = erlang::last_words(log).filter(|_| !has_signal) {
            return Some(words);
        }

        let entries = Entries(with_messages(entries(log)));
        let exception = || entries.final_exception().filter(|_| !has_signal);
        let error = || entries.final_error().or_else(|| entries.error_before_shutdown()).filter(|_| !has_signal);
        let at = entries.runtime_report().or_else(exception).or_else(|| entries.fatal_line()).or_else(error)?;

        let line = message(entries.0[entries.beginning_of_message(at)..].iter().map(|entry| entry.line));
        let entry = &entries.0[at];
        Some(LastWords { line, function: entry.function().or_else(|| entry.function_in_json()) })
    }
}

impl Entries<'_> {
    fn runtime_report(&self) -> Option<usize> {
        self.last(RUNTIME_REPORT_ENTRIES).find(|at| is_runtime_report(self.0[*at].line))
    }

    /// Finds an exception after which the program has only said goodbye. The last of a chain is the root cause.
    fn final_exception(&self) -> Option<usize> {
        let at = self.last(FATAL_ENTRIES).rfind(|at| self.may_explain(*at))?;
        let is_thrown = self.0.last().is_some_and(|last| last.line.starts_with("Node.js v"));
        let is_recent = self.last(ERROR_ENTRIES).contains(&at);
        (is_thrown || is_recent && self.0[at].function().is_some()).then_some(at)
    }

    /// Finds the first fatal line. What follows it is its consequence.
    fn fatal_line(&self) -> Option<usize> {
        let at = self.last(FATAL_ENTRIES).find(|at| self.may_explain(*at) && self.says(&FATAL, *at))?;

        // The exceptions directly below a line say more than it does.
        Some(at + self.0[at + 1..].iter().take_while(|entry| entry.function().is_some()).count())
    }

    /// Finds a last line that complains or was printed past the logger, or else one of the last errors.
    fn final_error(&self) -> Option<usize> {
        let has_logger = self.last(FATAL_ENTRIES).any(|at| self.says(&LOGGED, at));
        let is_last_word = |at: &usize| self.says(&COMPLAINT, *at) || has_logger && !self.says(&LOGGED, *at);

        let candidates = |count| self.last(count).filter(|at| self.may_explain(*at));
        candidates(1).find(is_last_word).or_else(|| candidates(ERROR_ENTRIES).rfind(|at| self.says(&ERROR, *at)))
    }

    /// Finds an error that announces a shutdown. Only a line of JSON tells its level reliably enough for that.
    fn error_before_shutdown(&self) -> Option<usize> {
        let is_error = |at: &usize| self.0[*at].json.as_ref().is_some_and(|json| json.level == Some(Level::Error));
        self.last(RUNTIME_REPORT_ENTRIES)
            .filter(is_error)
            .rfind(|at| self.says(&GIVING_UP, *at) && self.may_explain(*at))
    }

    /// Returns the first line of an exception whose message has several, given the last, which has the trace.
    fn beginning_of_message(&self, last: usize) -> usize {
        if self.0[last].function().is_none() || self.says(&ERROR, last) || self.says(&FATAL, last) {
            return last;
        }
        (last.saturating_sub(MESSAGE_LINES)..last).rfind(|at| self.says(&EXCEPTION, *at)).unwrap_or(last)
    }

    fn may_explain(&self, at: usize) -> bool {
        let is_harmless = [&HARMLESS, &WARNING, &FAREWELL, &TRAILER].iter().any(|words| self.says(words, at));
        !is_harmless && !self.is_attached_to_warning(at)
    }

    /// Returns true for an exception that a Java logger has printed below a warning. Other threads log those while a
    /// program ends. An exception that nobody has caught begins with `Exception in thread`, and is not among them.
    fn is_attached_to_warning(&self, at: usize) -> bool {
        let is_attachment = |at: &usize| {
            let entry = &self.0[*at];
            self.says(&JAVA_EXCEPTION, *at) && !entry.trace.is_empty()
        };

        let header = (0..=at).rfind(|at| !is_attachment(at));
        header.is_some_and(|header| header < at && self.says(&WARNING, header))
    }

    fn says(&self, words: &Regex, at: usize) -> bool {
        words.is_match(&plain(&self.0[at].text()))
    }

    fn last(&self, count: usize) -> Range<usize> {
        self.0.len().saturating_sub(count)..self.0.len()
    }
}

impl fmt::Display for LastWords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = shortened(&log_text::readable(&self.line), MAX_LINE_CHARS);
        match &self.function {
            Some(function) => write!(f, "{line} (in {function})"),
            None => f.write_str(&line),
        }
    }
}

impl Entry<'_> {
    /// Returns what it says. The other fields of a line of JSON do not count, whatever their words.
    fn text(&self) -> Cow<'_, str> {
        let with_level = self.json.as_ref().filter(|json| json.level.is_some());
        with_level.map_or(self.line.into(), |json| json.statement().into())
    }

    fn has_message(&self) -> bool {
        let text = plain(&self.text());
        let text = LABEL.replace_all(&text, " ");
        let is_word = |word: &str| word.chars().count() > 1 && word.chars().all(char::is_alphabetic) && !is_date(word);
        text.split(|c: char| !c.is_alphanumeric()).any(is_word)
    }

    /// Returns the innermost function of the stack trace in a field of JSON.
    fn function_in_json(&self) -> Option<String> {
        let stack = self.json.as_ref()?.stack.as_deref()?;
        let of_root_cause = entries(stack).iter().rev().find_map(Entry::function);

        // zap prints each function without arguments, above its file.
        let mut calls = stack.lines().zip(stack.lines().skip(1)).filter(|(_, file)| file.contains(".go:"));
        of_root_cause.or_else(|| calls.find_map(|(call, _)| function_of(&format!("{call}()")).map(str::to_owned)))
    }

    fn function(&self) -> Option<String> {
        self.trace.iter().find_map(|frame| function_of(frame)).map(str::to_owned)
    }
}

/// Returns true if a line of a log reports an error or a warning.
pub fn is_alarming(line: &str) -> bool {
    if let Some(level) = JsonLine::parse(line).and_then(|json| json.level) {
        return matches!(level, Level::Warning | Level::Error | Level::Fatal);
    }
    [&FATAL, &ERROR, &WARNING].iter().any(|words| words.is_match(line)) && !HARMLESS.is_match(line)
}

/// Returns true if a word is the name of a day or a month, or another part of a date that has no digit.
pub fn is_date(word: &str) -> bool {
    DATE_WORDS.split(' ').any(|date| date == word)
}

/// Matches a line of one of these levels: as one of its first words, in its first brackets, or as a field of JSON or logfmt.
fn of_level(levels: &str) -> Regex {
    pattern(&format!(r"^[^ ]*( [^ ]+){{0,3}}? ?\b(?-i:{levels})\b|^[^\[]{{0,40}}\[({levels})\]|level\W+({levels})\b"))
}

fn pattern(text: &str) -> Regex {
    Regex::new(&format!("(?i){text}")).expect("the pattern is a constant")
}

fn entries(log: &str) -> Vec<Entry<'_>> {
    let mut entries: Vec<Entry<'_>> = Vec::new();
    let mut is_dump = false;

    for line in log.lines().filter(|line| !line.trim().is_empty()) {
        // Go does not indent the functions in the dump of a goroutine.
        let fits_dump = line.ends_with(')') || line.starts_with("created by ") || line.starts_with(['\t', '.']);
        is_dump = is_dump && fits_dump || line.starts_with("goroutine ") && line.ends_with("]:");
        let is_frame = is_dump || line.starts_with(char::is_whitespace) || line.starts_with("[signal ");

        match entries.last_mut() {
            Some(entry) if is_frame => entry.trace.push(line),

            // Python prints an exception below its trace, whose innermost frame is the last.
            Some(entry) if entry.line.starts_with("Traceback (most recent call last)") => {
                entry.line = line;
                entry.trace.reverse();
            }
            _ => entries.push(Entry { line, json: None, trace: Vec::new() }),
        }
    }

    // Python announces an exception in a destructor as ignored. It often follows the one that has ended the program.
    let mut is_announced = false;
    entries.retain(|entry| {
        let announces = entry.line.starts_with("Exception ignored ");
        let is_ignored = announces || is_announced;
        is_announced = announces;
        !is_ignored
    });
    entries
}

/// Reads the last entries as JSON, and removes those that say nothing: they would hide an earlier one that does.
fn with_messages(mut entries: Vec<Entry<'_>>) -> Vec<Entry<'_>> {
    entries.drain(..entries.len().saturating_sub(JSON_LINES));
    for entry in &mut entries {
        entry.json = JsonLine::parse(entry.line);
    }

    // A line that ends with a colon and the next belong together, whatever they hold.
    let mut is_announced = false;
    entries.retain(|entry| {
        let announces = entry.line.trim_end().ends_with(':');
        let is_kept = is_announced || announces || entry.function().is_some() || entry.has_message();
        is_announced = announces;
        is_kept && !BACKTRACE.is_match(&entry.text())
    });

    entries.pop_if(|last| !last.has_message() && last.line.trim_end().ends_with(':'));
    entries
}

/// Returns the function in a frame of Java, JavaScript, Python or Go, unless it belongs to the runtime.
fn function_of(frame: &str) -> Option<&str> {
    let text = frame.trim();
    if text.starts_with("File \"") {
        return text.rsplit_once(", in ").map(|(_, function)| function);
    }

    let call = match text.strip_prefix("at ") {
        Some(call) => call,
        None if frame == text && text.ends_with(')') => text,
        None => return None,
    };
    if FOREIGN_FRAMES.iter().any(|start| call.starts_with(start)) || call.contains("node:") {
        return None;
    }

    // An anonymous function of JavaScript has only its file and line.
    let name = call.rsplit_once('(').map_or(call, |(name, _)| name);
    name.rsplit('/').next()?.split(':').next().map(str::trim)
}

/// Returns the first of these lines, joined with the next if it announces that, as a panic of Rust does.
pub fn message<'l>(mut lines: impl Iterator<Item = &'l str>) -> String {
    let first = lines.next().unwrap_or_default().trim_end();
    match lines.next().filter(|_| first.ends_with(':')) {
        Some(next) => format!("{first} {}", next.trim()),
        None => first.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    pub(super) fn assert_words(log: &str, line: &str, function: Option<&str>) {
        let expected = LastWords { line: line.to_owned(), function: function.map(str::to_owned) };
        assert_eq!(LastWords::find(log, false), Some(expected));
    }

    #[test]
    fn an_exception_of_java_is_found_above_a_long_trace_and_a_farewell() {
        let log = format!(
            "10:00 ERROR Main: Unexpected exception, exiting abnormally\njava.io.EOFException\n\
             \tat java.base/java.io.DataInputStream.readInt(DataInputStream.java:397)\n{}\
             10:00 INFO Audit: disabled\n10:00 ERROR Util: Exiting JVM with code 1",
            "\tat kv.Header.read(Header.java:12)\n".repeat(40)
        );
        assert_words(&log, "java.io.EOFException", Some("kv.Header.read"));
    }

    #[test]
    fn an_exception_below_a_warning_of_another_thread_is_passed_over() {
        let log = "10:00 ERROR Main: cannot load\njava.io.EOFException\n\tat kv.Header.read(Header.java:12)\n\
                   10:00 WARN Peer: cannot connect\njava.net.ConnectException: refused\n\tat kv.Peer.dial(Peer.java:3)";
        assert_words(log, "java.io.EOFException", Some("kv.Header.read"));
    }

    #[test]
    fn the_root_cause_below_a_fatal_line_counts() {
        let log = "FATAL cannot run\njava.lang.RuntimeException\n\tat a.A.run(A.java:1)\n\
                   Caused by: java.io.IOException: gap\n\tat a.Log.load(Log.java:2)\n\t... 4 more";
        assert_words(log, "Caused by: java.io.IOException: gap", Some("a.Log.load"));
    }

    #[test]
    fn an_exception_of_python_has_the_last_function_above_it() {
        let log = "Traceback (most recent call last):\n  File \"kv.py\", line 9, in main\n    commit()\n  \
                   File \"kv.py\", line 3, in commit\n    assert index > last\nAssertionError";
        assert_words(log, "AssertionError", Some("commit"));
    }

    #[test]
    fn a_panic_of_go_is_found_above_its_dump() {
        let log = format!(
            "panic: runtime error: nil map\n[signal SIGSEGV]\n\ngoroutine 9 [running]:\npanic({{0x1}})\n\t/go/p.go:1\n{}",
            "example.org/kv/wal.(*Log).Append(0xc0)\n\t/kv/log.go:7 +0x1d\n".repeat(100)
        );
        assert_words(&log, "panic: runtime error: nil map", Some("wal.(*Log).Append"));
    }

    #[test]
    fn a_dump_of_go_that_was_survived_has_an_end() {
        let log = "http: recovered\ngoroutine 9 [running]:\nmain.serve(0x1)\n\t/kv/a.go:7\nFATAL: gap in the log";
        assert_words(log, "FATAL: gap in the log", None);
    }

    #[test]
    fn an_error_of_javascript_has_its_first_own_function() {
        let log = "node:fs:596\n  throw err;\n  ^\n\nError: ENOENT: no such file\n    at Object.openSync (node:fs:596:3)\n    \
                   at load (/kv/s.js:4:9) {\n  errno: -2\n}\n\nNode.js v20.1.0";
        assert_words(log, "Error: ENOENT: no such file", Some("load"));
    }

    #[test]
    fn a_panic_of_rust_has_its_next_line() {
        let log = "error: retrying\nthread 'a' panicked at src/log.rs:12:5:\ngap after 17\nnote: run with";
        assert_words(log, "thread 'a' panicked at src/log.rs:12:5: gap after 17", None);
    }

    #[test]
    fn a_final_exception_counts_before_what_the_program_has_survived() {
        let log = "WARN check failed: n2\nFATAL: role does not exist\nINFO n2 is back\n\
                   Traceback (most recent call last):\n  File \"kv.py\", line 3, in load\nValueError: checksum";
        assert_words(log, "ValueError: checksum", Some("load"));
    }

    #[test]
    fn an_exception_that_python_ignores_does_not_hide_the_fatal_one() {
        let log = "Traceback (most recent call last):\n  File \"kv.py\", line 3, in load\nEOFError: no input\n\
                   Exception ignored in: <function Queue.__del__ at 0x7ffff70d6fc0>\n\
                   Traceback (most recent call last):\n  File \"kv.py\", line 9, in __del__\nAttributeError: head";
        assert_words(log, "EOFError: no input", Some("load"));
    }

    #[test]
    fn an_ignored_exception_need_not_have_a_traceback() {
        let log = "Traceback (most recent call last):\n  File \"kv.py\", line 3, in load\nEOFError: no input\n\
                   Exception ignored in: <generator object rows at 0x7ffff70d6fc0>\n\
                   RuntimeError: generator ignored GeneratorExit";
        assert_words(log, "EOFError: no input", Some("load"));
    }

    #[test]
    fn an_error_before_a_signal_is_not_its_reason() {
        assert_eq!(LastWords::find("ERROR cannot reach n2", true), None);
        assert!(LastWords::find("kv: log.c:7: append: Assertion `n > 0' failed.", true).is_some());
    }

    #[test]
    fn a_last_line_that_is_printed_past_the_logger_counts() {
        assert_words("ERROR cannot reach n2\nthe index went backwards", "the index went backwards", None);
    }

    #[test]
    fn an_exception_of_several_lines_is_known_by_its_first() {
        let log = "AssertionError [ERR_ASSERTION]: Expected equal values:\n\n1 !== 2\n\n    at commit (/s.js:4:9)\n\
                   \nNode.js v20.1.0";
        assert_words(log, "AssertionError [ERR_ASSERTION]: Expected equal values: 1 !== 2", Some("commit"));
    }

    #[test]
    fn a_text_that_javascript_throws_counts() {
        assert_words("^\nboom\n(Use `node --trace-uncaught ...` to show the error)\n\nNode.js v20.1.0", "boom", None);
    }

    #[test]
    fn a_complaint_counts_in_the_last_line_only() {
        assert_words("error: no peer\nentry missing, giving up", "entry missing, giving up", None);
        assert_eq!(LastWords::find("failed to reach n2\nn1 follows n2", false), None);
    }

    #[test]
    fn a_line_without_a_message_is_never_last_words() {
        let empty = "2026-01-01 10:00:00 [error] <0.238.0> \n10:00 ERROR [main] ======\n{\"level\":\"error\"}\nFATAL:";
        assert_eq!(LastWords::find(empty, false), None);
        assert_words(&format!("ERROR gap in the log\n{empty}"), "ERROR gap in the log", None);
    }

    #[test]
    fn a_line_of_json_is_judged_by_its_level_however_that_is_written() {
        for [fatal, info] in [[r#""level":60"#, r#""level":30"#], [r#""s":"F""#, r#""s":"I""#]] {
            let reason = format!(r#"{{{fatal},"msg":"the log has a gap"}}"#);
            let log =
                format!("{{{info},\"msg\":\"no fatal error\"}}\n{reason}\n{{{info},\"msg\":\"failed to say bye\"}}");
            assert_words(&log, &reason, None);
        }
    }

    #[test]
    fn a_fatal_line_of_mongodb_is_found_above_its_backtrace() {
        let reason = r#"{"s":"F","msg":"Invariant failure","attr":{"expr":"a < b"}}"#;
        let log = format!("{reason}\n{}", "{\"s\":\"I\",\"msg\":\"Frame\",\"attr\":{\"frame\":{}}}\n".repeat(80));
        assert_eq!(
            LastWords::find(&log, true).expect("a fatal line").to_string(),
            "FATAL Invariant failure expr=\"a < b\""
        );
    }

    #[test]
    fn an_error_in_json_counts_before_a_long_shutdown_only_if_it_announces_that() {
        let log = |message| {
            format!("{{\"s\":\"E\",\"msg\":\"{message}\"}}\n{}", "{\"s\":\"I\",\"msg\":\"closing\"}\n".repeat(30))
        };
        assert!(LastWords::find(&log("no lock file, terminating"), false).is_some());
        assert_eq!(LastWords::find(&log("cannot reach n2"), false), None);
    }

    #[test]
    fn a_trace_in_json_gives_the_function() {
        for (stack, function) in [
            (r"go.uber.org/zap.(*Logger).Fatal\n\t/z.go:1\nkv.org/wal.(*Log).Open\n\t/kv/log.go:7", "wal.(*Log).Open"),
            (r"Error: gap\n    at load (/kv/s.js:4:9)", "load"),
        ] {
            let line = format!(r#"{{"level":"fatal","msg":"cannot start","stacktrace":"{stack}"}}"#);
            assert_words(&line, &line, Some(function));
        }
    }

    #[test]
    fn a_line_of_a_harmless_level_is_passed_over() {
        for start in ["INFO", "2026-01-01 10:00:00,123 [main] INFO", "level=info", r#"{"level":"info","msg":"#] {
            let log = format!("{start} on a fatal error, panic\nValueError: checksum");
            assert_words(&log, "ValueError: checksum", None);
        }
    }
}
