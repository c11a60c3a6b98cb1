//! The JSON of dbcop: sessions, which are lists of transactions, by themselves or as `data` among other members.
//!
//! ```text
//! [[{"events": [{"Write": {"variable": 0, "version": 1}}], "committed": true}],
//!  [{"events": [{"Read": {"variable": 0, "version": 1}}, {"Read": {"variable": 2, "version": null}}], "committed": true}]]
//! ```
//!
//! The format is defined by `docs/history-format.md` and `crates/core/src/history/raw/` of github.com/rnbguy/dbcop,
//! which also has a short form of the steps, `["w", 0, 1]`. Version 0 is the initial value, unless a transaction wrote
//! it.

use std::fmt;
use std::io::BufRead;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::ForeignHistory;
use super::sessions::{SessionHistory, SessionTransaction};
use crate::json;

pub(super) fn recognizes(beginning: &[u8]) -> bool {
    let non_blank: Vec<u8> = beginning.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).take(32).collect();
    [r#"{"params":{"id":"#, r#"[[{"events":"#, r#"[[{"committed":"#, "[[],"]
        .iter()
        .any(|prefix| non_blank.starts_with(prefix.as_bytes()))
}

pub(super) fn read(source: &mut dyn BufRead) -> ForeignHistory {
    let mut history = SessionHistory::default();
    let mut file = serde_json::Deserializer::from_reader(source);
    let read = FileSeed(&mut history).deserialize(&mut file).and_then(|()| file.end());
    if read.is_ok() {
        history.infer_initial_0();
    }

    ForeignHistory::sessions(history, read.err().map(json::read_error))
}

#[derive(Deserialize)]
#[serde(expecting = "struct Run")]
struct DbcopTransaction {
    events: Vec<DbcopStep>,
    committed: bool,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = r#"expected `{"Read": {"variable": …, "version": …}}` or the same with `Write`"#)]
enum DbcopStep {
    Long(LongStep),
    Short(StepKind, Value, Option<u64>),
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum StepKind {
    R,
    W,
}

#[derive(Deserialize)]
enum LongStep {
    Read { variable: Value, version: Option<u64> },
    Write { variable: Value, version: u64 },
}

/// Deserializes the whole file. Each transaction is added to the history as soon as it was read.
struct FileSeed<'s>(&'s mut SessionHistory);

impl<'de> DeserializeSeed<'de> for FileSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for FileSeed<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of sessions")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        while let Some(name) = members.next_key::<String>()? {
            match &*name {
                "data" => members.next_value_seed(FileSeed(self.0))?,
                _ => {
                    members.next_value::<IgnoredAny>()?;
                }
            }
        }

        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sessions: A) -> Result<(), A::Error> {
        let mut session = 0;
        while sessions.next_element_seed(SessionSeed { session, history: self.0 })?.is_some() {
            session += 1;
        }
        Ok(())
    }
}

/// Deserializes the session with this number.
struct SessionSeed<'s> {
    session: u64,
    history: &'s mut SessionHistory,
}

impl<'de> DeserializeSeed<'de> for SessionSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for SessionSeed<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of transactions")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut transactions: A) -> Result<(), A::Error> {
        let SessionSeed { session, history } = self;
        while let Some(DbcopTransaction { events, committed }) = transactions.next_element()? {
            let step = |step| match step {
                DbcopStep::Long(LongStep::Read { variable, version }) => history.step(false, variable, version),
                DbcopStep::Long(LongStep::Write { variable, version }) => history.step(true, variable, Some(version)),
                DbcopStep::Short(name, variable, version) => history.step(name == StepKind::W, variable, version),
            };

            let steps = events.into_iter().map(step).collect();
            history.push(SessionTransaction { session, committed, steps });
        }

        Ok(())
    }
}
