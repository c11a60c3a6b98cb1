//! The signature of a fatal log line: its words without those that differ from run to run.

use crate::cluster::last_words::{DATE_WORDS, LastWords};
use crate::console::text::plain;

/// The beginnings of the message in a line of JSON or logfmt.
const MESSAGE_KEYS: [&str; 3] = ["\"msg\":\"", "\"message\":\"", "msg=\""];
/// The beginnings of the error that such a line may have beside its message.
const ERROR_KEYS: [&str; 4] = ["\"error\":\"", "\"err\":\"", "error=\"", "err=\""];
/// Names of source files that say nothing without their folder.
const COMMON_FILES: [&str; 3] = ["mod.rs", "lib.rs", "main.rs"];
/// The most words of a signature.
const MAX_WORDS: usize = 16;

/// Returns the signature of the last words of a process. One message may come from several functions.
pub(super) fn of_last_words(words: &LastWords) -> Option<String> {
    let signature = of(&words.line)?;
    Some(words.function.as_ref().map_or(signature.clone(), |function| format!("{signature}, in {}", plain(function))))
}

/// Returns the signature of a line, unless nothing is left of it.
pub(crate) fn of(line: &str) -> Option<String> {
    let line = plain(line);
    let field = |keys: &[&str]| keys.iter().find_map(|key| line.split_once(key)?.1.split('"').next());
    let text = match (field(&MESSAGE_KEYS), field(&ERROR_KEYS)) {
        (Some(message), Some(error)) => format!("{message}: {error}"),
        (message, _) => message.unwrap_or(&line).to_owned(),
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
fn constant_part(word: &str) -> Option<&str> {
    let has_digit = |text: &str| text.contains(|c: char| c.is_ascii_digit());
    let name = word.rsplit('/').next().unwrap_or(word);

    // A place in the source keeps its file, while its line changes with every commit.
    let file = name.split(':').next().filter(|file| file.contains('.') && has_digit(name));
    let part = match file {
        Some(file) if COMMON_FILES.contains(&file) => with_folder(word, name, file),
        file => file.unwrap_or(name),
    };

    let is_date = DATE_WORDS.split(' ').any(|date| date == part.trim_matches(|c: char| !c.is_alphabetic()));
    (!part.is_empty() && !has_digit(part) && !is_date).then_some(part)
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
        of_last_words(&LastWords::find(log)?)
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
    fn crashes_with_one_message_differ_by_their_error_or_place() {
        for log in [
            r#"{"level":"fatal","msg":"cannot go on","error":"WHAT"}"#,
            "thread 'main' panicked at src/WHAT/mod.rs:10:5:\ncalled `Option::unwrap()` on a `None` value",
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
