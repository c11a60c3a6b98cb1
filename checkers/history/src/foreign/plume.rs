//! The text of Plume and PolySI: a line for each step of a transaction.
//!
//! ```text
//! w(3,17,0,5)      session 0 writes 17 to register 3, in transaction 5
//! r(3,17,1,6)      session 1 reads that, in transaction 6
//! w(4,18,1,-1)     this was rolled back
//! ```
//!
//! The format is defined by its readers: `TextHistoryLoader.java` and `alg/Plume.java` of github.com/dracoooooo/Plume.
//! There 0 is the initial value of registers, and a write of 0 only states that.

use std::io::BufRead;

use rustc_hash::FxHashMap;

use super::sessions::{SessionHistory, SessionTransaction};
use super::{ForeignHistory, lines};
use crate::{ReadError, text};

pub(super) fn recognizes(beginning: &[u8]) -> bool {
    let mut lines = beginning.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let first = lines.find(|line| !line.is_empty()).and_then(|line| std::str::from_utf8(line).ok());
    first.is_some_and(|line| PlumeLine::of(line).is_some())
}

/// A step of a transaction.
struct PlumeLine {
    is_write: bool,
    key: u64,
    value: u64,
    session: u64,
    /// None if the transaction was rolled back.
    transaction: Option<u64>,
}

impl PlumeLine {
    fn of(line: &str) -> Option<PlumeLine> {
        let (name, mut rest) = line.split_at_checked(2)?;
        let mut field = |last: u8| {
            let length = rest.bytes().position(|byte| byte == b',' || byte == b')')?;
            let field = (rest.as_bytes()[length] == last).then_some(rest[..length].trim_ascii());
            rest = &rest[length + 1..];
            field
        };

        let mut number = || number(field(b',')?);
        let key = number()?;
        let value = number()?;
        let session = number()?;
        let transaction = match field(b')')? {
            "-1" => None,
            written => Some(self::number(written)?),
        };

        let is_write = match name {
            "w(" => true,
            "r(" => false,
            _ => return None,
        };
        rest.is_empty().then_some(PlumeLine { is_write, key, value, session, transaction })
    }
}

fn number(written: &str) -> Option<u64> {
    text::natural(written).or_else(|| written.parse().ok())
}

pub(super) fn read(source: &mut dyn BufRead) -> ForeignHistory {
    let mut history = SessionHistory::default();
    // The place of each transaction, by session and number: some writers number the transactions of each session
    // separately.
    let mut places: FxHashMap<(u64, u64), usize> = FxHashMap::default();
    let read = lines::each(source, |number, line| {
        let Some(PlumeLine { is_write, key, value, session, transaction }) = PlumeLine::of(line) else {
            let found: String = line.chars().take(MAX_SHOWN).collect();
            let problem = format!("expected `w(key,value,session,transaction)`, or `r` with the same, found `{found}`");
            return Err(ReadError::new(number, None, problem));
        };

        // A write of 0 only states the initial value.
        if is_write && value == 0 {
            return Ok(());
        }

        let step = history.step(is_write, key.into(), Some(value).filter(|value| *value != 0));
        match transaction {
            Some(transaction) => {
                let begin = || history.push(SessionTransaction { session, committed: true, steps: Vec::new() });
                let place = *places.entry((session, transaction)).or_insert_with(begin);
                history.at(place).steps.push(step);
            }

            // A write that was rolled back is kept, so that a read of it is recognized as an aborted read.
            None if is_write => {
                history.push(SessionTransaction { session, committed: false, steps: vec![step] });
            }
            None => {}
        }

        Ok(())
    });
    ForeignHistory::sessions(history, read.err())
}

/// The number of characters of a malformed line that are shown.
const MAX_SHOWN: usize = 60;
