//! The text of dbcop (`.hist`): each transaction in brackets, and a line of dashes between sessions.
//!
//! ```text
//! // session 0
//! [x:=1 y:=2] [y==2 x:=3]
//! ---
//! [x==1 z==?] [x:=4]!     the last one was rolled back
//! ```
//!
//! The format is defined by `docs/history-format.md` and `crates/parser/` of github.com/rnbguy/dbcop.

use std::io::BufRead;

use super::sessions::{ForeignStep, SessionHistory, SessionTransaction};
use super::{ForeignHistory, lines};
use crate::ReadError;

const COMMENT: &str = "//";

pub(super) fn recognizes(beginning: &[u8]) -> bool {
    let mut lines =
        beginning.split(|byte| *byte == b'\n').filter_map(|line| std::str::from_utf8(line).ok()).map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with(COMMENT));
    let step = first.and_then(|line| line.strip_prefix('[')?.split([' ', ']']).find(|word| !word.is_empty()));
    step.is_some_and(|word| parse_step(word).is_some())
}

pub(super) fn read(source: &mut dyn BufRead) -> ForeignHistory {
    let mut history = SessionHistory::default();
    let mut session = 0;
    let read = lines::each(source, |number, line| {
        if line.bytes().all(|byte| byte == b'-') {
            session += 1;
            return Ok(());
        }

        let mut rest = line;
        while !rest.is_empty() && !rest.starts_with(COMMENT) {
            let (transaction, behind) = transaction(rest, session, &mut history).map_err(|problem| {
                let character = line[..line.len() - rest.len()].chars().count() + 1;
                ReadError::at(number, character, problem)
            })?;
            history.push(transaction);
            rest = behind.trim_start();
        }

        Ok(())
    });

    if read.is_ok() {
        history.infer_initial_0();
    }
    ForeignHistory::sessions(history, read.err())
}

/// Parses the transaction at the beginning of a text, and returns it with the rest.
fn transaction<'t>(
    text: &'t str,
    session: u64,
    history: &mut SessionHistory,
) -> Result<(SessionTransaction, &'t str), &'static str> {
    let bracketed = text.strip_prefix('[').and_then(|text| text.split_once(']'));
    let (inside, behind) = bracketed.ok_or("expected a transaction in brackets, such as `[x==1 y:=2]`")?;
    let step = |word| {
        let TextStep { name, is_write, value } =
            parse_step(word).ok_or("expected steps such as `x:=1`, `x==1` or `x==?`")?;
        Ok(history.step(is_write, name.into(), value))
    };

    let steps: Vec<ForeignStep> = inside.split_whitespace().map(step).collect::<Result<_, &str>>()?;

    // An exclamation mark after the bracket marks a rollback.
    let after_mark = behind.strip_prefix('!');
    Ok((SessionTransaction { session, committed: after_mark.is_none(), steps }, after_mark.unwrap_or(behind)))
}

/// A step as it is written.
struct TextStep<'t> {
    /// The name of the register.
    name: &'t str,
    is_write: bool,
    /// None for a read of the initial value.
    value: Option<u64>,
}

/// Parses `x:=1`, `x==1` or `x==?`.
fn parse_step(step: &str) -> Option<TextStep<'_>> {
    let (name, is_write, value) = match step.split_once(":=") {
        Some((name, value)) => (name, true, value),
        None => step.split_once("==").map(|(name, value)| (name, false, value))?,
    };
    let value = if value == "?" && !is_write { None } else { Some(value.parse().ok()?) };
    (!name.is_empty()).then_some(TextStep { name, is_write, value })
}
