//! Short logs of a system that lies now and then, timed by clocks that differ.

use std::fmt::Write as _;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::common::logs::quoted;

/// The first balance of each of the two accounts.
pub const BALANCE: i64 = 100;
const CLIENTS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Model {
    Register,
    /// A register that need not follow real time, whose clients use several clocks.
    Sequential,
    Set,
    Counter,
    Bank,
    Lists,
    Holders,
}

impl Model {
    pub fn name(self) -> &'static str {
        match self {
            Model::Register => "register",
            Model::Sequential => "sequential",
            Model::Set => "set",
            Model::Counter => "counter",
            Model::Bank => "bank+fresh-reads",
            Model::Lists => "list-append",
            Model::Holders => "holders",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Read,
    /// It writes or adds this number, or moves so much from the first account to the second.
    Update(i64),
    /// It reads one of two lists, and may append a number to one.
    Transaction {
        read: usize,
        append: Option<(usize, i64)>,
    },
    Acquire,
    Work,
    Release,
}

/// The numbers of all updates so far. Only transactions use the second list.
pub type State = [Vec<i64>; 2];

#[derive(Clone, Debug)]
pub struct Call {
    pub client: usize,
    pub clock: usize,
    pub step: Step,
    /// None if it has timed out.
    pub answer: Option<Value>,
    pub start: u64,
    pub end: u64,
}

#[derive(Clone, Debug)]
pub struct Log {
    pub model: Model,
    pub calls: Vec<Call>,
    pub skew: u64,
}

impl Step {
    /// Returns the answer of a correct system.
    pub fn apply(self, model: Model, state: &mut State) -> Value {
        let sum: i64 = state[0].iter().sum();
        match (self, model) {
            (Step::Read, Model::Set) => {
                let mut elements = state[0].clone();
                elements.sort_unstable();
                json!(elements)
            }
            (Step::Read, Model::Counter) => json!(sum),
            (Step::Read, Model::Bank) => json!([BALANCE - sum, BALANCE + sum]),
            (Step::Read, _) => json!(state[0].last()),
            (Step::Update(number), _) => {
                state[0].push(number);
                self.argument(model)
            }
            (Step::Transaction { read, append }, _) => {
                let mut answer = self.argument(model);
                answer[0][2] = json!(state[read]);
                append.into_iter().for_each(|(list, number)| state[list].push(number));
                answer
            }
            _ => Value::Null,
        }
    }

    fn argument(self, model: Model) -> Value {
        match (self, model) {
            (Step::Update(amount), Model::Bank) => {
                json!({ "from": u8::from(amount < 0), "to": u8::from(amount > 0), "amount": amount.abs() })
            }
            (Step::Update(number), _) => json!(number),
            (Step::Transaction { read, append }, _) => {
                let append = append.map(|(list, number)| json!(["append", list, number]));
                Value::from_iter([json!(["r", read, null])].into_iter().chain(append))
            }
            _ => Value::Null,
        }
    }

    fn name(self, model: Model) -> &'static str {
        match (self, model) {
            (Step::Read, _) => "read",
            (Step::Update(_), Model::Set | Model::Counter) => "add",
            (Step::Update(_), Model::Bank) => "transfer",
            (Step::Update(_), _) => "write",
            (Step::Transaction { .. }, _) => "txn",
            (Step::Acquire, _) => "acquire",
            (Step::Work, _) => "work",
            (Step::Release, _) => "release",
        }
    }

    fn random(rng: &mut ChaCha8Rng, model: Model, unique: i64, holds_lock: bool) -> Step {
        match model {
            Model::Holders if holds_lock => [Step::Work, Step::Release, Step::Release][rng.random_range(0..3)],
            Model::Holders => Step::Acquire,
            Model::Lists => {
                let append = rng.random_bool(0.5).then(|| (rng.random_range(0..2), unique));
                Step::Transaction { read: rng.random_range(0..2), append }
            }
            _ if rng.random() => Step::Read,
            Model::Counter => Step::Update(rng.random_range(1..=3)),
            Model::Bank => Step::Update([-3, -1, 1, 2][rng.random_range(0..4)]),
            _ => Step::Update(unique),
        }
    }
}

impl Log {
    /// Runs a system that serves some calls from an old state. Its clients wait for their answers.
    pub fn random(rng: &mut ChaCha8Rng, model: Model, count: usize) -> Log {
        let skew = [0, 3, 8, 30][rng.random_range(0..4)];
        let offsets = [(); CLIENTS].map(|()| rng.random_range(0..=skew));
        let lies = [0.0, 4.0 / count as f64][rng.random_range(0..2)];

        let mut states = vec![State::default()];
        let mut holders: Vec<usize> = Vec::new();
        let mut last_ends = [0; CLIENTS];
        let mut now = 4;

        let mut calls = Vec::new();
        for unique in 1..=count as i64 {
            let is_lie = rng.random_bool(lies);
            let holder = holders.choose(rng).copied().filter(|_| !is_lie);
            let client = holder.unwrap_or_else(|| rng.random_range(0..CLIENTS));

            let step = Step::random(rng, model, unique, holders.contains(&client));
            holders.extend((step == Step::Acquire).then_some(client));
            holders.retain(|holder| *holder != client || step != Step::Release);

            let mut state = states[states.len() - 1].clone();
            let mut seen = states[states.len().saturating_sub(if is_lie { 3 } else { 1 })].clone();
            let answer = step.apply(model, &mut seen);
            step.apply(model, &mut state);
            if state != states[states.len() - 1] {
                states.push(state);
            }

            // No call takes no time, so the calls of a client have an order even where they touch.
            now = (now + rng.random_range(0..3)).max(last_ends[client]);
            let start = (now - rng.random_range(0..3)).max(last_ends[client]);
            last_ends[client] = now + rng.random_range(1..3);

            let is_answered = matches!(model, Model::Holders | Model::Sequential) || rng.random_ratio(9, 10);
            let clock = if model == Model::Sequential { rng.random_range(0..2) } else { client };
            let [start, end] = [start, last_ends[client]].map(|time| time + offsets[clock]);

            // Calls that touch on two clocks would leave open whether their client waits.
            let [start, end] = if model == Model::Sequential { [2 * start + 1, 2 * end] } else { [start, end] };
            calls.push(Call { client, clock, step, answer: is_answered.then_some(answer), start, end });
        }

        Log { model, calls, skew: if model == Model::Sequential { 2 * skew } else { skew } }
    }

    /// Returns the log without a skew, for each way to set its clocks within that of each other.
    pub fn corrections(&self) -> impl Iterator<Item = Log> {
        let steps = self.skew + 1;
        let offset = move |number: u64, clock: usize| number / steps.pow(clock as u32) % steps;

        // Only the differences count, so one clock can stay as it is.
        let numbers = 0..steps.pow(CLIENTS as u32);
        numbers.filter(move |number| (0..CLIENTS).any(|clock| offset(*number, clock) == 0)).map(move |number| {
            let corrected = |call: &Call| {
                let [start, end] = [call.start, call.end].map(|time| time + offset(number, call.clock));
                Call { start, end, answer: call.answer.clone(), ..*call }
            };
            Log { model: self.model, calls: self.calls.iter().map(corrected).collect(), skew: 0 }
        })
    }

    pub fn csv(&self) -> String {
        let mut csv = "process,clock,type,f,argument,result,start_ns,end_ns\n".to_owned();
        for Call { client, clock, step, answer, start, end } in &self.calls {
            let outcome = if answer.is_some() { "ok" } else { "info" };
            let f = step.name(self.model);
            let argument = quoted(&step.argument(self.model));
            let result = answer.as_ref().map(quoted).unwrap_or_default();
            writeln!(csv, "c{client},h{clock},{outcome},{f},{argument},{result},{start},{end}").expect("a string");
        }
        csv
    }
}
