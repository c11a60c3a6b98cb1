//! Builds histories call by call, without a file.

use serde_json::Value;

use super::{Event, History, Kind, Process};

/// A pending call. If it is dropped, it has no completion.
#[derive(Debug)]
#[must_use = "a call is answered with `ok`, `fail` or `info`; if nobody answers, its outcome stays unknown"]
pub struct Call(usize);

/// Events get the order in which these methods are called. Concurrent threads share the history behind a lock.
impl History {
    /// Adds the call of an operation: `history.call(0, "write", 7)`, or with `()` where there is no argument.
    pub fn call(&mut self, process: u64, f: &str, value: impl Into<Value>) -> Call {
        self.begin(process, f, None, value.into())
    }

    /// As [`History::call`], for one object of several.
    pub fn call_of(&mut self, key: &str, process: u64, f: &str, value: impl Into<Value>) -> Call {
        self.begin(process, f, Some(key.to_owned()), value.into())
    }

    /// Adds a successful completion with its result.
    ///
    /// # Panics
    /// The call belongs to another history.
    pub fn ok(&mut self, call: Call, value: impl Into<Value>) {
        self.end(&call, Kind::Ok, value.into());
    }

    /// Adds the completion of an operation that certainly did not happen.
    ///
    /// # Panics
    /// The call belongs to another history.
    pub fn fail(&mut self, call: Call) {
        self.end(&call, Kind::Fail, Value::Null);
    }

    /// Adds a completion with an unknown outcome: the operation may have happened, or may happen yet. Its process
    /// should make no further calls.
    ///
    /// # Panics
    /// The call belongs to another history.
    pub fn info(&mut self, call: Call) {
        self.end(&call, Kind::Info, Value::Null);
    }

    fn begin(&mut self, process: u64, f: &str, key: Option<String>, value: Value) -> Call {
        let position = self.events.len();
        self.events.push(Event {
            index: position as u64,
            time: position as u64,
            process: Process::Client(process),
            kind: Kind::Invoke,
            f: f.to_owned(),
            key,
            value,
            ..Event::empty()
        });
        Call(position)
    }

    fn end(&mut self, call: &Call, kind: Kind, value: Value) {
        let position = self.events.len() as u64;
        let invoke = self.events.get(call.0).expect("a call is answered in the history in which it was made");
        self.events.push(Event { index: position, time: position, kind, value, ..invoke.clone() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Outcome;

    #[test]
    fn calls_pair_with_their_completions() {
        let mut history = History::default();
        let write = history.call(0, "write", 7);
        let read = history.call_of("x", 1, "read", ());
        let lost = history.call(2, "write", 8);
        let failed = history.call(3, "write", 9);

        history.ok(read, 7);
        history.fail(failed);
        history.ok(write, ());
        history.info(lost);
        drop(history.call(0, "read", ()));
        history.check().expect("the history follows the schema");

        let operations = history.operations().expect("all calls pair");
        let found: Vec<_> = operations.iter().map(|op| (op.call, op.ret, op.outcome(), op.key())).collect();
        let expected = [
            (0, Some(6), Outcome::Ok, None),
            (1, Some(4), Outcome::Ok, Some("x")),
            (2, Some(7), Outcome::Info, None),
            (3, Some(5), Outcome::Fail, None),
            (8, None, Outcome::Info, None),
        ];

        assert_eq!(found, expected);
        assert_eq!(history.events[4].value, 7);
    }
}
