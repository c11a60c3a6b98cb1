//! The signature of a fatal log line: its words without those that differ from run to run.

use crate::console::text::plain;

/// Words of a line that says why a program gives up, and words of one that only may.
const ALARMS: [&[&str]; 2] = [&["panic", "fatal", "assert", "sanitizer"], &["exception", "error", "abort", "corrupt"]];
/// The beginnings of the message in a line of JSON or logfmt.
const MESSAGE_KEYS: [&str; 3] = ["\"msg\":\"", "\"message\":\"", "msg=\""];
/// The words of a date that have no digit.
const DATE_WORDS: &str = "Mon Tue Wed Thu Fri Sat Sun Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec AM PM UTC";
/// The most words of a signature.
const MAX_WORDS: usize = 16;

/// Returns the position of the line that explains a crash among the last ones of a log.
pub(super) fn find_alarm(lines: &[String]) -> Option<usize> {
    // The frames of a stack trace are indented, and name functions such as `panic`.
    let has = |words: &[&str], line: &String| {
        !line.starts_with(char::is_whitespace) && words.iter().any(|word| line.to_lowercase().contains(word))
    };

    // What follows a fatal line is its consequence, while earlier errors may have been harmless.
    let fatal = lines.iter().position(|line| has(ALARMS[0], line));
    fatal.or_else(|| lines.iter().rposition(|line| has(ALARMS[1], line)))
}

/// Returns the first of these lines, joined with the next if it announces that, as a panic of Rust does.
pub(super) fn message<'l>(mut lines: impl Iterator<Item = &'l str>) -> String {
    let first = lines.next().unwrap_or_default().trim_end();
    match lines.next().filter(|_| first.ends_with(':')) {
        Some(next) => format!("{first} {}", next.trim()),
        None => first.to_owned(),
    }
}

/// Returns the signature of a line, unless nothing is left of it.
pub(crate) fn of(line: &str) -> Option<String> {
    let line = plain(line);
    let message = MESSAGE_KEYS.iter().find_map(|key| line.split_once(key));
    let text = message.map_or(line.as_str(), |(_, rest)| rest.split('"').next().unwrap_or(rest));

    // Any thread of a pool may be the one that panics.
    let text = text.find("panicked at ").map_or(text, |at| &text[at..]);

    let words = text.split_whitespace().filter_map(constant_part);
    let words: Vec<_> = words.skip_while(|word| !word.contains(char::is_alphabetic)).take(MAX_WORDS).collect();
    let signature = words.join(" ");
    let signature = signature.trim_end_matches([':', ',', ' ', '=']);
    (!signature.is_empty()).then(|| signature.to_owned())
}

/// Returns what stays the same of a word: nothing of a number or a date, and of a path the name of its file.
fn constant_part(word: &str) -> Option<&str> {
    let has_digit = |text: &str| text.contains(|c: char| c.is_ascii_digit());
    let name = word.rsplit('/').next().unwrap_or(word);

    // A place in the source keeps its file, while its line changes with every commit.
    let file = name.split(':').next().filter(|file| file.contains('.') && has_digit(name));
    let part = file.unwrap_or(name);

    let is_date = DATE_WORDS.split(' ').any(|date| date == part.trim_matches(|c: char| !c.is_alphabetic()));
    (!part.is_empty() && !has_digit(part) && !is_date).then_some(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signature(log: &str) -> Option<String> {
        let lines: Vec<String> = log.lines().map(str::to_owned).collect();
        of(&message(lines[find_alarm(&lines)?..].iter().map(String::as_str)))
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
    fn an_ordinary_last_line_is_no_signature() {
        assert_eq!(signature("n1 follows n2"), None);
    }
}
