//! `messages.jsonl`: the messages of Maelstrom's nodes, a line each, in the order in which their fates were decided.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use grudge_console::names::shortened;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer as _, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::json;

pub const FILE_NAME: &str = "messages.jsonl";

/// The number of characters to which a body is shortened. Gossip may repeat a whole state many times a second.
const MAX_BODY_CHARS: usize = 400;

/// The most keys that are kept beside a shortened body, and the most bytes of each with its value.
const MAX_REST_KEYS: usize = 16;
const MAX_REST_BYTES: usize = 60;

/// The size at which the file ends.
const MAX_FILE_BYTES: usize = 1 << 30;

/// The most messages that are kept before the run begins.
const MAX_EARLY: usize = 10_000;

/// The end of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    Delivered,
    /// A partition has cut its link.
    Partitioned,
    /// The fault `messages` has dropped it.
    Dropped,
    /// Its node was down, its client had left, or there is no such recipient.
    Undeliverable,
}

/// One message. Its times are seconds of the history, and negative before that begins.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MessageRecord {
    pub id: u64,
    pub sent: f64,
    pub ended: f64,
    pub fate: Fate,
    /// The party that has written it, whatever its `src` claims.
    pub from: String,
    pub to: String,
    #[serde(rename = "type")]
    pub kind: String,
    /// The beginning of its body.
    pub body: String,
    /// The keys with plain values that are missing in that beginning, such as `msg_id` or `term` after a long list.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    pub rest: serde_json::Map<String, Value>,
}

impl MessageRecord {
    /// Returns its body, unless that was shortened.
    pub fn whole_body(&self) -> Option<Value> {
        serde_json::from_slice(self.body.as_bytes()).ok()
    }

    /// Returns the keys of its body that were recorded, with their values.
    pub fn fields(&self) -> Vec<(String, Value)> {
        let mut fields = leading_fields(&self.body);
        fields.retain(|(key, _)| !self.rest.contains_key(key));
        fields.extend(self.rest.clone());
        fields
    }

    pub fn msg_id(&self) -> Option<u64> {
        self.number("msg_id")
    }

    pub fn in_reply_to(&self) -> Option<u64> {
        self.number("in_reply_to")
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.fields().into_iter().find(|(key, _)| key == name)?.1.as_u64()
    }
}

/// Reads the keys and values of an object up to the place where it is cut off.
fn leading_fields(body: &str) -> Vec<(String, Value)> {
    struct Fields<'f>(&'f mut Vec<(String, Value)>);

    impl<'de> Visitor<'de> for Fields<'_> {
        type Value = ();

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
            while let Some(field) = map.next_entry()? {
                self.0.push(field);
            }
            Ok(())
        }
    }

    let mut fields = Vec::new();
    // The error at the cut is expected.
    let _ = serde_json::Deserializer::from_slice(body.as_bytes()).deserialize_map(Fields(&mut fields));
    fields
}

/// The numbers of messages of a run, as Maelstrom counts them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MessageCounts {
    /// All messages.
    pub all: MessageCount,
    /// Those from or to a client.
    pub clients: MessageCount,
    /// All others.
    pub servers: MessageCount,
    /// The time that the elements of `broadcast` or `g-set` took to reach all nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stable_latency: Option<StableLatency>,
}

/// The milliseconds from when an element was known to the last read that missed it, as Maelstrom measures them.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct StableLatency {
    /// The number of elements that were measured: all that were not lost.
    pub elements: usize,
    /// The median.
    pub median: f64,
    /// The 95th percentile.
    pub p95: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The longest.
    pub max: f64,
}

impl StableLatency {
    /// Summarises latencies that are in ascending order. Returns none if there are none.
    pub fn of(sorted: &[Duration]) -> Option<StableLatency> {
        let last = sorted.len().checked_sub(1)?;
        let at = |percent: usize| sorted[last.min(sorted.len() * percent / 100)].as_micros() as f64 / 1e3;
        Some(StableLatency { elements: sorted.len(), median: at(50), p95: at(95), p99: at(99), max: at(100) })
    }
}

/// The number of some messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MessageCount {
    /// Those that were sent.
    pub sent: u64,
    /// Those that were delivered.
    pub received: u64,
    /// Those that were sent, divided by the number of operations.
    pub per_operation: f64,
}

/// The writer of the file.
pub struct Journal {
    path: PathBuf,
    /// The moment from which times are counted.
    origin: Instant,
    state: JournalState,
}

enum JournalState {
    /// The history has not begun, so the times of these messages must still be moved.
    Early(Vec<MessageRecord>),
    Writing {
        file: BufWriter<File>,
        bytes: usize,
    },
    /// The file is incomplete, for this reason.
    Ended(String),
}

impl Journal {
    pub fn new(run: &Path) -> Journal {
        Journal { path: run.join(FILE_NAME), origin: Instant::now(), state: JournalState::Early(Vec::new()) }
    }

    /// Creates the file, with times that count from this moment.
    pub fn begin(&mut self, origin: Instant) {
        let shift = origin.saturating_duration_since(self.origin).as_secs_f64();
        self.origin = origin;

        let state = match File::create(&self.path) {
            Ok(file) => JournalState::Writing { file: BufWriter::with_capacity(1 << 16, file), bytes: 0 },
            Err(error) => JournalState::Ended(error.to_string()),
        };
        if let JournalState::Early(records) = std::mem::replace(&mut self.state, state) {
            for record in records {
                self.write(MessageRecord { sent: record.sent - shift, ended: record.ended - shift, ..record });
            }
        }
    }

    /// Converts a moment to seconds, rounded to microseconds.
    pub fn seconds(&self, moment: Instant) -> f64 {
        let after = moment.saturating_duration_since(self.origin).as_micros() as f64;
        (after - self.origin.saturating_duration_since(moment).as_micros() as f64) / 1e6
    }

    pub fn shorten(body: &str) -> String {
        shortened(body, MAX_BODY_CHARS)
    }

    /// Returns the keys with plain values that the shortened form of a body lacks.
    pub fn rest(body: &str) -> serde_json::Map<String, Value> {
        if body.len() <= MAX_BODY_CHARS {
            return serde_json::Map::new();
        }

        let kept = leading_fields(&Journal::shorten(body));
        let all: BTreeMap<String, &RawValue> = serde_json::from_slice(body.as_bytes()).unwrap_or_default();
        let plain = all.into_iter().filter(|(key, value)| {
            key.len() + value.get().len() <= MAX_REST_BYTES && !value.get().starts_with(['[', '{'])
        });

        // A number at the cut may have lost digits.
        let parsed = plain.filter_map(|(key, value)| Some((key, serde_json::from_slice(value.get().as_bytes()).ok()?)));
        parsed.filter(|field| !kept.contains(field)).take(MAX_REST_KEYS).collect()
    }

    pub fn write(&mut self, record: MessageRecord) {
        match &mut self.state {
            JournalState::Early(records) if records.len() < MAX_EARLY => records.push(record),
            JournalState::Early(_) | JournalState::Ended(_) => {}
            JournalState::Writing { bytes, .. } if *bytes > MAX_FILE_BYTES => {
                self.state = JournalState::Ended(format!("it has reached {} MiB", MAX_FILE_BYTES >> 20));
            }
            JournalState::Writing { file, bytes } => {
                let mut line = json::compact(&record).expect("texts and numbers can be written as JSON").into_bytes();
                line.push(b'\n');
                *bytes += line.len();

                if let Err(error) = file.write_all(&line) {
                    self.state = JournalState::Ended(error.to_string());
                }
            }
        }
    }

    /// Writes what is buffered, and returns the reason why the file is incomplete, if it is.
    pub fn flush(&mut self) -> Option<String> {
        match &mut self.state {
            JournalState::Early(_) => None,
            JournalState::Writing { file, .. } => file.flush().err().map(|error| error.to_string()),
            JournalState::Ended(why) => Some(why.clone()),
        }
    }
}

/// Reads the messages of a run; there are none if it has no such file.
pub fn read(run: &Path) -> impl Iterator<Item = MessageRecord> + use<> {
    let lines = File::open(run.join(FILE_NAME)).into_iter().flat_map(|file| BufReader::new(file).split(b'\n'));
    lines.map_while(Result::ok).filter_map(|line| serde_json::from_slice(&line).ok())
}
