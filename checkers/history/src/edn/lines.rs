//! Jepsen's `history.txt` and its log, in which an event is a line: process, type, operation and value, separated by
//! blanks.
//!
//! ```text
//! INFO  jepsen.util - 0   :invoke :cas    [3 1]
//! INFO  jepsen.core - Worker 1 done
//! 0   :fail   :cas    [3 1]   :timed-out
//! ```

use super::parser::{EdnError, EdnParser};
use crate::event_builder::{EventBuilder, FileContext};
use crate::{Event, Kind, text};

/// Returns true if the beginning of a file has such lines.
pub(crate) fn has_lines(beginning: &[u8]) -> bool {
    beginning.split(|byte| *byte == b'\n').any(|line| LogLine::of(line).is_some())
}

/// The parts of a line with an event.
struct LogLine<'l> {
    process: &'l str,
    kind: Kind,
    f: &'l str,
    /// The offset of the value.
    value: usize,
    /// True if a logger wrote a prefix before the process.
    is_logged: bool,
}

impl LogLine<'_> {
    fn of(line: &[u8]) -> Option<LogLine<'_>> {
        let line = std::str::from_utf8(line).ok()?;
        // Most lines of a log have no keyword.
        let at = line.find([' ', '\t']).filter(|_| line.contains(':'))?;
        let mut process = &line[..at];
        let mut process_end = at;

        // A logger's prefix has any number of words. The process is the word before `:type :f`.
        loop {
            let (word, end) = next_word(line, process_end)?;
            if let Some(kind) = word.strip_prefix(':').and_then(|name| text::kind(name).ok())
                && let Some((f, value)) = next_word(line, end)
                && let Some(f) = f.strip_prefix(':')
            {
                let is_process = process.bytes().all(|byte| byte.is_ascii_digit()) || process == ":nemesis";
                return is_process.then_some(LogLine {
                    process,
                    kind,
                    f,
                    value,
                    is_logged: process_end > process.len(),
                });
            }

            process = word;
            process_end = end;
        }
    }
}

/// Returns the next word behind this offset, and the offset of its end.
fn next_word(line: &str, from: usize) -> Option<(&str, usize)> {
    let rest = &line[from..];
    let begin = rest.find(|letter: char| !letter.is_whitespace())?;
    let length = rest[begin..].find(char::is_whitespace).unwrap_or(rest.len() - begin);
    Some((&rest[begin..begin + length], from + begin + length))
}

/// Reads the next event; none at the end of the file. The result is always false: such events have no key.
pub(super) fn next(
    parser: &mut EdnParser<'_>,
    event: &mut Event,
    context: &mut FileContext,
) -> Result<Option<bool>, EdnError> {
    while let Some(line) = parser.line()? {
        let begun = parser.at();
        // At the end of its log, Jepsen may write the whole history again.
        let is_repeated = |line: &LogLine<'_>| context.is_logged.is_some_and(|is_logged| is_logged != line.is_logged);
        let Some(found) = LogLine::of(line).filter(|line| !is_repeated(line)) else {
            parser.pass(line.len() + 1);
            continue;
        };

        let mut builder = EventBuilder::new(event);
        builder.has.kind = true;
        builder.has.f = true;
        builder.has.value = true;
        builder.event.kind = found.kind;
        text::refill(&mut builder.event.f, found.f);
        if let Err(problem) = builder.process(found.process, context) {
            return parser.error(begun, problem);
        }

        let mut rest = EdnParser::new(&line[found.value..], true);
        rest.has_colons = true;
        let needs_value = matches!(found.kind, Kind::Invoke | Kind::Ok);
        builder.event.value = match rest.value() {
            Ok(value) => value,
            // After a failure, the rest of the line is the reason, in any words.
            Err(_) if !needs_value || line[found.value..].trim_ascii().is_empty() => serde_json::Value::Null,
            Err(EdnError::Invalid(error)) => return parser.error(begun + found.value + error.offset, error.problem),
            Err(EdnError::Incomplete) => return Err(EdnError::Incomplete),
        };

        context.is_logged = Some(found.is_logged);
        if let Err(problem) = builder.finish(context) {
            return parser.error(begun, problem);
        }

        parser.pass(line.len() + 1);
        return Ok(Some(false));
    }

    Ok(None)
}
