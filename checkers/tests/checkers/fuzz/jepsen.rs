//! Jepsen's workloads: histories of an atomic object are never invalid, whatever answers were lost, and made-up answers
//! are found.

use std::collections::BTreeMap;

use grudge_checkers::checker::Checker;
use grudge_checkers::linearizability::Limits;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::common::fuzz::balanced;
use crate::common::random::{self, Answer, Knobs, Object};

/// Judges histories of such an object, half of them with lies.
fn judge<O: Object>(model: &str, object: impl Fn(&mut ChaCha8Rng) -> O) {
    let checker: Checker = model.parse().expect("a model");
    balanced(5_000, &["valid", "invalid"], |rng| {
        let lies = [0, 40][rng.random_range(0..2)];
        let knobs = Knobs { operations: rng.random_range(6..=20), keys: 1, lies, ..Knobs::small(rng) };
        let history = random::history(rng, &knobs, &object);
        let verdict = checker.check(&history, &Limits::default());
        assert!(lies > 0 || verdict.name() != "invalid", "{verdict}\n{history:?}");
        verdict.name()
    });
}

/// Accounts that are never overdrawn.
struct Bank(Vec<i64>);

impl Object for Bank {
    fn call(&mut self, rng: &mut ChaCha8Rng, _: &Knobs) -> (&'static str, Value) {
        let from = rng.random_range(0..self.0.len());
        let to = (from + rng.random_range(1..self.0.len())) % self.0.len();
        match rng.random_range(0..2) {
            0 => ("read", Value::Null),
            _ => ("transfer", json!({ "from": from, "to": to, "amount": rng.random_range(1..5) })),
        }
    }

    fn apply(&mut self, _: &mut ChaCha8Rng, f: &str, argument: &Value) -> Option<Answer> {
        if f == "read" {
            return Some(json!(self.0).into());
        }

        let part = |name: &str| argument[name].as_u64().expect("a number") as usize;
        let amount = part("amount") as i64;
        if self.0[part("from")] < amount {
            return None;
        }

        self.0[part("from")] -= amount;
        self.0[part("to")] += amount;
        Some(argument.clone().into())
    }

    fn lie(&mut self, rng: &mut ChaCha8Rng, _: &Knobs, f: &str, argument: &Value) -> Answer {
        let mut balances = self.0.clone();
        balances[0] += rng.random_range(1..4);
        if f == "read" { json!(balances).into() } else { argument.clone().into() }
    }
}

#[test]
fn banks() {
    judge("bank", |rng| Bank((0..rng.random_range(2..4)).map(|_| rng.random_range(0..10)).collect()));
}

/// Keys that are written once, and read two at a time.
#[derive(Default)]
struct Pairs {
    next_key: u64,
    written: BTreeMap<u64, i64>,
}

impl Pairs {
    fn read(&self, steps: &Value) -> Value {
        let steps = steps.as_array().expect("steps").iter();
        steps.map(|step| json!(["r", step[1], self.written.get(&step[1].as_u64().expect("a key"))])).collect()
    }
}

impl Object for Pairs {
    fn call(&mut self, rng: &mut ChaCha8Rng, _: &Knobs) -> (&'static str, Value) {
        if rng.random_ratio(1, 3) {
            self.next_key += 1;
            return ("txn", json!([["w", self.next_key - 1, 1]]));
        }
        let pair = rng.random_range(0..=self.next_key / 2) * 2;
        ("txn", json!([["r", pair, null], ["r", pair + 1, null]]))
    }

    fn apply(&mut self, _: &mut ChaCha8Rng, _: &str, argument: &Value) -> Option<Answer> {
        if argument[0][0] == "w" {
            self.written.insert(argument[0][1].as_u64().expect("a key"), 1);
            return Some(argument.clone().into());
        }
        Some(self.read(argument).into())
    }

    fn lie(&mut self, rng: &mut ChaCha8Rng, _: &Knobs, _: &str, argument: &Value) -> Answer {
        let mut answer = argument.clone();
        if answer[0][0] == "r" {
            answer[rng.random_range(0..2)][2] = json!(1);
        }
        answer.into()
    }
}

#[test]
fn long_forks() {
    judge("long-fork", |_| Pairs::default());
}

/// A bag of unique numbers. `names` are its operations: put, take, empty and read; one without a name is not used.
#[derive(Default)]
struct Bag {
    used: u64,
    inside: Vec<u64>,
    names: [&'static str; 4],
}

impl Bag {
    fn new(put: &'static str, take: &'static str, empty: &'static str, read: &'static str) -> Bag {
        Bag { names: [put, take, empty, read], ..Bag::default() }
    }
}

impl Object for Bag {
    fn call(&mut self, rng: &mut ChaCha8Rng, _: &Knobs) -> (&'static str, Value) {
        let [put, take, empty, read] = self.names;
        let name = match rng.random_range(0..8) {
            0..4 => put,
            4..6 if !take.is_empty() => take,
            6 if !empty.is_empty() => empty,
            _ => read,
        };

        if name == put {
            self.used += 1;
            return (put, json!(self.used));
        }
        (name, Value::Null)
    }

    fn apply(&mut self, rng: &mut ChaCha8Rng, f: &str, argument: &Value) -> Option<Answer> {
        let [put, take, empty, _] = self.names;
        if f == put {
            self.inside.push(argument.as_u64().expect("a number"));
            return Some(argument.clone().into());
        }

        Some(match f {
            _ if f == take && self.inside.is_empty() => Value::Null.into(),
            _ if f == take => json!(self.inside.swap_remove(rng.random_range(0..self.inside.len()))).into(),
            _ if f == empty => json!(std::mem::take(&mut self.inside)).into(),
            _ => json!(self.inside).into(),
        })
    }

    fn lie(&mut self, rng: &mut ChaCha8Rng, _: &Knobs, f: &str, argument: &Value) -> Answer {
        let [put, take, ..] = self.names;
        let other = rng.random_range(1..=self.used + 1);
        match f {
            _ if f == put => argument.clone().into(),
            _ if f == take => json!(other).into(),
            _ => json!([other]).into(),
        }
    }
}

#[test]
fn total_queues() {
    judge("total-queue", |_| Bag::new("enqueue", "dequeue", "drain", "dequeue"));
}

#[test]
fn unordered_queues() {
    judge("unordered-queue", |_| Bag::new("enqueue", "dequeue", "dequeue", "dequeue"));
}

#[test]
fn writes_in_reverse() {
    judge("causal-reverse", |_| Bag::new("write", "", "", "read"));
}

#[test]
fn eventual_sets() {
    judge("eventual-set", |_| Bag::new("add", "", "", "read"));
}

/// A sum.
struct Sum(i64);

impl Object for Sum {
    fn call(&mut self, rng: &mut ChaCha8Rng, _: &Knobs) -> (&'static str, Value) {
        match rng.random_range(0..2) {
            0 => ("read", Value::Null),
            _ => ("add", json!(rng.random_range(-3..=3))),
        }
    }

    fn apply(&mut self, _: &mut ChaCha8Rng, f: &str, argument: &Value) -> Option<Answer> {
        self.0 += argument.as_i64().unwrap_or(0);
        Some(if f == "read" { json!(self.0).into() } else { argument.clone().into() })
    }

    fn lie(&mut self, rng: &mut ChaCha8Rng, _: &Knobs, f: &str, argument: &Value) -> Answer {
        if f == "read" { json!(self.0 + rng.random_range(1..20)).into() } else { argument.clone().into() }
    }
}

#[test]
fn final_sums() {
    judge("pn-counter", |_| Sum(0));
}

/// One partition with gaps in its offsets, and the position of each process in it.
#[derive(Default)]
struct Log {
    messages: Vec<(u64, u64)>,
    sent: u64,
    places: BTreeMap<u64, usize>,
    process: u64,
}

impl Object for Log {
    fn caller(&mut self, process: u64) {
        self.process = process;
    }

    fn call(&mut self, rng: &mut ChaCha8Rng, _: &Knobs) -> (&'static str, Value) {
        if rng.random_ratio(1, 2) {
            return ("poll", json!([["poll"]]));
        }
        self.sent += 1;
        ("send", json!([["send", "p", self.sent]]))
    }

    fn apply(&mut self, rng: &mut ChaCha8Rng, f: &str, argument: &Value) -> Option<Answer> {
        if f == "send" {
            let last = self.messages.last().map_or(0, |(offset, _)| *offset);
            let offset = last + rng.random_range(1..3);
            let message = argument[0][2].as_u64().expect("a message");
            self.messages.push((offset, message));
            return Some(json!([["send", "p", [offset, message]]]).into());
        }

        let place = self.places.entry(self.process).or_default();
        let from = std::mem::replace(place, self.messages.len().min(*place + rng.random_range(1..3)));
        Some(json!([["poll", { "p": self.messages[from..*place] }]]).into())
    }

    fn lie(&mut self, rng: &mut ChaCha8Rng, _: &Knobs, f: &str, argument: &Value) -> Answer {
        let message = if f == "send" { argument[0][2].as_u64().expect("a message") } else { self.sent };
        let pair = json!([rng.random_range(1..4), message]);
        let answer = if f == "send" { json!([["send", "p", pair]]) } else { json!([["poll", { "p": [pair] }]]) };
        answer.into()
    }
}

#[test]
fn logs() {
    judge("kafka", |_| Log::default());
}
