//! Histories of etcd's API, told operation by operation.

use std::time::Duration;

use grudge_checkers::checker::Checker;
use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::etcd::Refusal;
use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::paired::PairedHistory;
use serde_json::{Value, json};

/// A history in which each operation ends before the next begins.
#[derive(Clone, Default)]
pub(super) struct Story {
    events: Vec<Event>,
    now: Duration,
    pub term: u64,
}

impl Story {
    pub(super) fn ok(self, f: &str, request: Value, revision: i64, reply: Value) -> Story {
        let answer = json!({ "revision": revision, "term": self.term, "reply": reply });
        let process = Process::Client(0);
        self.event(process, Kind::Invoke, f, request).event(process, Kind::Ok, f, answer)
    }

    pub(super) fn kv(self, f: &str, request: Value, revision: i64, reply: Value) -> Story {
        self.ok(f, request, revision, json!({ "kv": { f: reply } }))
    }

    /// Adds an acknowledged put. Its value is its revision.
    pub(super) fn put(self, key: &str, revision: i64) -> Story {
        self.kv("put", json!({ "key": key, "value": revision.to_string() }), revision, Value::Null)
    }

    pub(super) fn read_all(self, revision: i64, pairs: &[Value]) -> Story {
        self.kv("range", json!({}), revision, json!({ "pairs": pairs, "count": pairs.len() }))
    }

    pub(super) fn compact(self, oldest: i64, revision: i64) -> Story {
        self.ok("compact", json!({ "revision": oldest }), revision, json!("done"))
    }

    pub(super) fn stream(self, f: &str, request: Value, notices: &[Value]) -> Story {
        self.ok(f, request, 0, json!({ "notices": notices }))
    }

    /// Opens a stream with one watch, which gets the number 0 and these notices.
    pub(super) fn watch(self, watch: Value, notices: &[Value]) -> Story {
        let mut all = vec![json!({ "created": { "watch": 0, "at": 1 } })];
        all.extend_from_slice(notices);
        self.stream("watch-open", json!([watch]), &all)
    }

    pub(super) fn refused(self, f: &str, request: Value, refusal: Refusal) -> Story {
        let process = Process::Client(0);
        let mut story = self.event(process, Kind::Invoke, f, request.clone()).event(process, Kind::Fail, f, request);
        story.events.last_mut().expect("it was just added").error = Some(refusal.token().to_owned());
        story
    }

    pub(super) fn unanswered(self, f: &str, request: Value) -> Story {
        let process = Process::Client(self.events.len() as u64 + 1);
        self.event(process, Kind::Invoke, f, request.clone()).event(process, Kind::Info, f, request)
    }

    /// Moves the call of the last operation before the answer to the one before it, and gives it another process.
    pub(super) fn overlapping(self) -> Story {
        self.overlapping_last(1)
    }

    /// Does the same for so many operations before it.
    pub(super) fn overlapping_last(mut self, operations: usize) -> Story {
        let length = self.events.len();
        for event in &mut self.events[length - 2..] {
            event.process = Process::Client(length as u64);
        }

        for end in (length - 2 * operations..length - 1).rev() {
            let [.., earlier, call] = &mut self.events[..=end] else { panic!("there are enough operations") };
            std::mem::swap(&mut earlier.index, &mut call.index);
            std::mem::swap(&mut earlier.time, &mut call.time);
            std::mem::swap(earlier, call);
        }
        self
    }

    pub(super) fn fault(self, f: &str) -> Story {
        self.event(Process::Nemesis, Kind::Invoke, f, Value::Null).event(Process::Nemesis, Kind::Ok, f, Value::Null)
    }

    pub(super) fn wait(self, seconds: f64) -> Story {
        Story { now: self.now + Duration::from_secs_f64(seconds), ..self }
    }

    fn event(mut self, process: Process, kind: Kind, f: &str, value: Value) -> Story {
        self.now += Duration::from_millis(1);

        let index = self.events.len() as u64;
        let time = self.now.as_nanos() as u64;
        self.events.push(Event { index, time, process, kind, f: f.to_owned(), value, ..Event::empty() });
        self
    }

    pub(super) fn diagnosis(self) -> Diagnosis {
        let history = History { events: self.events };
        let checker: Checker = "etcd-api".parse().expect("there is such a checker");
        checker.diagnose(&PairedHistory::new(&history).expect("it pairs"), &Limits::default())
    }

    /// Expects `valid`, `unknown`, or the name of an anomaly.
    #[track_caller]
    pub(super) fn is(self, expected: &str) {
        let Diagnosis { verdict, anomaly, .. } = self.diagnosis();
        assert_eq!(anomaly.as_deref().unwrap_or(verdict.name()), expected, "{verdict}");
    }
}

/// Returns the pair that [`Story::put`] makes of a new key.
pub(super) fn pair(key: &str, revision: i64) -> Value {
    json!({ "key": key, "value": revision.to_string(), "created": revision, "modified": revision, "puts": 1 })
}

pub(super) fn with(mut message: Value, field: &str, value: impl Into<Value>) -> Value {
    message[field] = value.into();
    message
}

pub(super) fn creation(key: &str, revision: i64) -> Value {
    json!({ "pair": pair(key, revision) })
}

pub(super) fn deletion(key: &str, revision: i64) -> Value {
    json!({ "deleted": true, "pair": { "key": key, "modified": revision } })
}

/// Returns a response of the watch 0.
pub(super) fn events(changes: &[Value]) -> Value {
    json!({ "events": { "watch": 0, "changes": changes } })
}
