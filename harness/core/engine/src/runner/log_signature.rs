//! The signature of a fatal log line: its words without those that differ from run to run.

use std::sync::LazyLock;

use grudge_testbed::cluster::last_words::{LastWords, is_date};
use grudge_testbed::cluster::log_text::JsonLine;
use grudge_testbed::console::text::plain;
use regex_lite::Regex;

/// The message in a line of JSON or logfmt.
static MESSAGE: LazyLock<Regex> = LazyLock::new(|| field("msg|message"));
/// The error that such a line may have beside its message, or in its place.
static ERROR: LazyLock<Regex> = LazyLock::new(|| field("error|err"));
/// What tells the fatal lines of MongoDB apart, which have few messages.
static DETAIL: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#""s":"F".*"attr":\{.*?"(?:expr|file|message)":"((?:[^"\\]|\\.)*)"#).expect("the pattern is a constant")
});
/// Names of source files that say nothing without their folder.
const COMMON_FILES: [&str; 3] = ["mod.rs", "lib.rs", "main.rs"];
/// Fewer letters beside digits are those of an id, such as `n1`.
const MIN_NAME_LENGTH: usize = 3;
/// The most words of a signature.
const MAX_WORDS: usize = 16;

/// Returns the signature of the last words of a process. One message may come from several functions. A line of
/// JSON is told from others by its error instead, so that it has one signature with and without its stack trace.
pub(super) fn of_last_words(words: &LastWords) -> Option<String> {
    let signature = of(&words.line)?;
    let function = words.function.as_ref().filter(|_| JsonLine::parse(&words.line).is_none());
    Some(function.map_or(signature.clone(), |function| format!("{signature}, in {}", plain(function))))
}

/// Returns the signature of a line, unless nothing is left of it.
pub(crate) fn of(line: &str) -> Option<String> {
    let line = plain(line);
    let fields =
        [&MESSAGE, &ERROR, &DETAIL].map(|field| Some(field.captures(&line)?.get(1)?.as_str().replace("\\\"", "\"")));
    let fields: Vec<_> = fields.into_iter().flatten().collect();
    let text = match fields.as_slice() {
        [] => JsonLine::parse(&line).map_or_else(|| line.clone(), |json| json.statement()),
        fields => fields.join(": "),
    };

    // Any thread of a pool may be the one that panics.
    let text = text.find("panicked at ").map_or(text.as_str(), |at| &text[at..]);

    let words = text.split_whitespace().filter_map(constant_part);
    let words: Vec<_> = words.skip_while(|word| !word.contains(char::is_alphabetic)).take(MAX_WORDS).collect();
    let signature = words.join(" ");
    let signature = signature.trim_end_matches([':', ',', ' ', '=']);
    (!signature.is_empty()).then(|| signature.to_owned())
}

/// Returns what stays the same of a word: nothing of a number or a date, and of a path the name of its file.
fn constant_part(word: &str) -> Option<String> {
    let name = word.rsplit('/').next().unwrap_or(word);

    // A place in the source keeps its file, while its line changes with every commit.
    let file = name.split(':').next().filter(|file| file.contains('.') && has_digit(name));
    let part = match file {
        Some(file) if COMMON_FILES.contains(&file) => with_folder(word, name, file),
        file => file.unwrap_or(name),
    };

    let part = match has_digit(part) {
        true => part.split(|c: char| !c.is_alphanumeric()).filter_map(name_in).collect::<Vec<_>>().join(" "),
        false => part.to_owned(),
    };
    (!part.is_empty() && !is_date(part.trim_matches(|c: char| !c.is_alphabetic()))).then_some(part)
}

/// Returns the name in a piece of a word with digits: `idx` of `idx>0`, `crc` of `crc32`, and none of an id.
fn name_in(piece: &str) -> Option<&str> {
    let name = piece.trim_end_matches(|c: char| c.is_ascii_digit());
    let is_number = has_digit(name) || name.chars().all(|c| c.is_ascii_hexdigit());
    (name.len() >= MIN_NAME_LENGTH && !is_number && !is_date(name)).then_some(name)
}

fn has_digit(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
}

/// Matches a quoted field with one of these names. Its end may have been cut off.
fn field(names: &str) -> Regex {
    Regex::new(&format!(r#"\b(?:{names})(?:": ?|=)"((?:[^"\\]|\\.)*)"#)).expect("the pattern is a constant")
}

/// Returns `log/mod.rs` of `src/log/mod.rs:12`, whose last part is `name` and begins with `file`.
fn with_folder<'w>(path: &'w str, name: &str, file: &'w str) -> &'w str {
    let name_start = path.len() - name.len();
    let folder_start = path[..name_start.saturating_sub(1)].rfind('/').map_or(0, |slash| slash + 1);
    &path[folder_start..name_start + file.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signature(log: &str) -> Option<String> {
        of_last_words(&LastWords::find(log, false)?)
    }

    #[test]
    fn times_numbers_and_folders_are_no_part_of_a_signature() {
        let log = "[Mon Dec 21 03:04:05 2026] n2 \u{1b}[31mFATAL\u{1b}[0m: bad checksum 0x1f in /ci/run-7/data/wal";
        assert_eq!(signature(log).as_deref(), Some("FATAL: bad checksum in wal"));
    }

    #[test]
    fn a_panic_of_rust_is_known_by_its_file_and_its_next_line() {
        let log = "error: retrying\nthread 'worker-a' panicked at src/log.rs:12:5:\ngap after 17\nnote: run with";
        assert_eq!(signature(log).as_deref(), Some("panicked at log.rs gap after"));
    }

    #[test]
    fn a_structured_line_is_known_by_its_message() {
        let log = r#"{"level":"fatal","ts":"2026","msg":"tocommit is out of range","member":"abc"}"#;
        assert_eq!(signature(log).as_deref(), Some("tocommit is out of range"));
    }

    #[test]
    fn a_stack_trace_does_not_change_the_signature_of_a_line_of_json() {
        let log = r#"{"level":"fatal","msg":"no WAL","error":"bad crc","stacktrace":"wal.Open\n\t/wal.go:7"}"#;
        assert_eq!(signature(log).as_deref(), Some("no WAL: bad crc"));
    }

    #[test]
    fn crashes_with_one_message_differ_by_their_error_or_place() {
        for log in [
            r#"{"level":"fatal","msg":"cannot go on","error":"WHAT"}"#,
            "thread 'main' panicked at src/WHAT/mod.rs:10:5:\ncalled `Option::unwrap()` on a `None` value",
            r#"{"level": "fatal", "msg": "cannot open \"WHAT\""}"#,
            r#"{"s":"F",  "msg":"Fatal assertion","attr":{"msgid":7,"file":"src/WHAT.cpp","line":3}}"#,
            r#"{"code":5,"error":"WHAT"}"#,
            "Assertion failed: WHAT>0",
            "FATAL: WHAT32 mismatch",
            "java.lang.NullPointerException\n\tat kv.WHAT.run(A.java:12)",
        ] {
            assert_ne!(signature(&log.replace("WHAT", "vote")), signature(&log.replace("WHAT", "log")), "{log}");
        }
    }

    #[test]
    fn an_ordinary_last_line_is_no_signature() {
        assert_eq!(signature("n1 follows n2"), None);
    }
}
