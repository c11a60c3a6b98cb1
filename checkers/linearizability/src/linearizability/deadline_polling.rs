//! Tests that every phase polls the clock: the model counts its calls, the clock its readings, and between two readings
//! the number of model calls is limited. So no phase of a long history runs for long after the deadline.

use std::cell::Cell;
use std::time::{Duration, Instant};

use grudge_checkers_core::judgement::Decider;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde_json::{Value, json};

use super::budget::{STEPS_PER_CLOCK_CHECK, SharedBudget};
use super::*;
use crate::models::{
    Access, AnyContainer, AnyRegister, Data, Datum, Family, Meaning, Needs, PriorityQueue, Queue, RegisterRules, Set,
    Stack,
};

const OPERATIONS: usize = 60_000;
/// Maximum number of model calls between two readings of the clock: a step takes a few calls.
const MAX_MODEL_CALLS: u64 = 16 * STEPS_PER_CLOCK_CHECK as u64;

thread_local! {
    static START: Instant = Instant::now();
    /// Model calls since the last reading.
    static MODEL_CALLS: Cell<u64> = const { Cell::new(0) };
    /// The most model calls between two readings.
    static PEAK_MODEL_CALLS: Cell<u64> = const { Cell::new(0) };
    static READINGS: Cell<u64> = const { Cell::new(0) };
    /// After this many readings the clock jumps ahead by this time.
    static JUMP: Cell<(u64, Duration)> = const { Cell::new((u64::MAX, Duration::ZERO)) };
}

fn count_call() {
    MODEL_CALLS.set(MODEL_CALLS.get() + 1);
}

fn clock() -> Instant {
    PEAK_MODEL_CALLS.set(PEAK_MODEL_CALLS.get().max(MODEL_CALLS.take()));
    READINGS.set(READINGS.get() + 1);
    let (after, jump) = JUMP.get();
    START.with(|start| if READINGS.get() > after { *start + jump } else { *start })
}

/// A model that counts its calls.
struct CountedModel<M>(M);

impl<M: Model> Model for CountedModel<M> {
    type State = M::State;
    type Op = M::Op;

    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn init(&self, data: &mut Data) -> M::State {
        self.0.init(data)
    }

    fn read(&self, operation: &Operation<'_>, data: &mut Data) -> Result<Meaning<M::Op>, String> {
        self.0.read(operation, data)
    }

    fn family(&self) -> Family {
        self.0.family()
    }

    fn step(&self, state: &M::State, op: &M::Op) -> Option<M::State> {
        count_call();
        self.0.step(state, op)
    }

    fn container(&self, op: &M::Op) -> Option<Access> {
        count_call();
        self.0.container(op)
    }

    fn is_pure(&self, op: &M::Op) -> bool {
        count_call();
        self.0.is_pure(op)
    }

    fn overwrites(&self, op: &M::Op) -> bool {
        count_call();
        self.0.overwrites(op)
    }

    fn heap_bytes(&self, state: &M::State) -> usize {
        count_call();
        self.0.heap_bytes(state)
    }

    fn produces(&self, op: &M::Op) -> Option<Datum> {
        count_call();
        self.0.produces(op)
    }

    fn observes(&self, op: &M::Op) -> Option<Datum> {
        count_call();
        self.0.observes(op)
    }

    fn initially(&self, state: &M::State) -> Option<Datum> {
        self.0.initially(state)
    }

    fn needs(&self) -> Needs<M::Op> {
        self.0.needs()
    }
}

/// Generates operations of three processes that are invoked together and complete together, in the order in which they
/// take effect; `lost` of a hundred have an unknown outcome.
fn history(lost: u32, mut next: impl FnMut(&mut ChaCha8Rng) -> (&'static str, Value, Value)) -> History {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut history = History::default();
    let mut process = 0;
    for _ in 0..OPERATIONS / 3 {
        let open = [0, 1, 2].map(|at| {
            let (f, argument, answer) = next(&mut rng);
            (history.call(process + at, f, argument.clone()), answer)
        });

        for (call, answer) in open {
            if rng.random_ratio(lost, 100) {
                history.info(call);
            } else {
                history.ok(call, answer);
            }
        }

        process += 3;
    }

    history
}

/// Generates writes and reads of `values` different values.
fn register(values: u64, lost: u32) -> History {
    let mut value = Value::Null;
    let mut written = 0_u64;
    history(lost, |rng| {
        if rng.random_ratio(1, 2) {
            return ("read", Value::Null, value.clone());
        }
        written += 1;
        value = json!(written % values);
        ("write", value.clone(), value.clone())
    })
}

/// Generates additions and removals; some values are added twice unless `is_unique`.
fn container(
    put: &'static str,
    take: &'static str,
    is_unique: bool,
    lost: u32,
    due: fn(&mut Vec<u64>) -> u64,
) -> History {
    let mut there = Vec::new();
    let mut used = 0_u64;
    history(lost, |rng| {
        if there.len() > 5 || (!there.is_empty() && rng.random_ratio(1, 2)) {
            return (take, Value::Null, json!(due(&mut there)));
        }

        used += 1;
        let value = if is_unique { used } else { used % 100 };
        there.push(value);
        (put, json!(value), json!(value))
    })
}

fn first(there: &mut Vec<u64>) -> u64 {
    there.remove(0)
}

fn last(there: &mut Vec<u64>) -> u64 {
    there.pop().unwrap_or_default()
}

fn smallest(there: &mut Vec<u64>) -> u64 {
    there.sort_unstable();
    there.remove(0)
}

fn set() -> History {
    let mut used = 0_u64;
    history(0, |rng| {
        used += 1;
        if rng.random_ratio(1, 2) { ("add", json!(used), json!(true)) } else { ("contains", json!(used), json!(false)) }
    })
}

/// Gives each event its number as a version.
fn versioned(mut history: History) -> History {
    for (number, event) in (0..).zip(&mut history.events) {
        event.version = Some(number);
    }
    history
}

/// Checks the history while the clock jumps ahead after some readings. Returns whether the check ran out of time.
fn judge_until<M: Model>(model: &CountedModel<M>, history: &History, jump: (u64, Duration)) -> bool {
    let limits = Limits { time: Duration::from_secs(3_600), ..Limits::default() };
    let deadline = START.with(|start| *start + limits.time);
    let shared = SharedBudget::new(deadline, limits.memory).with_clock(clock);
    let mut keys = KeyHistories::default();
    history.operations().expect("it pairs").iter().for_each(|operation| keys.push(model, operation));

    let key = keys.keys.pop().expect("there is one object");
    JUMP.set((jump.0, limits.time + jump.1));
    [&MODEL_CALLS, &PEAK_MODEL_CALLS, &READINGS].into_iter().for_each(|count| count.set(0));

    let answer = key.without_search(model, &shared, &limits);
    let searched = answer.or_else(|key| key.search_within(model, &shared));
    let answer = searched.unwrap_or_else(|abandoned| abandoned.into_result(Decider::Search, &limits));
    PEAK_MODEL_CALLS.set(PEAK_MODEL_CALLS.get().max(MODEL_CALLS.take()));

    match answer.outcome {
        KeyOutcome::GaveUp { reason, prefix } => {
            assert!(reason.contains("out of time"), "{reason}");
            assert!(prefix.is_some(), "an abandoned check reports its prefix");
            true
        }
        KeyOutcome::Order(_) | KeyOutcome::Violation(_) => false,
    }
}

fn polls_clock<M: Model>(model: M, what: &str, history: &History, expected: Option<Decider>) {
    let model = CountedModel(model);
    if let Some(decider) = expected {
        let judgement = judge(history, &model.0, &Limits::default());
        assert_eq!(judgement.deciders.keys().copied().collect::<Vec<_>>(), [decider], "{what}");
    }

    assert!(!judge_until(&model, history, (u64::MAX, Duration::ZERO)), "{what}: there was time enough");
    let peak = PEAK_MODEL_CALLS.get();
    let readings = READINGS.get();
    assert!(peak <= MAX_MODEL_CALLS, "{what}: {peak} model calls between two readings");
    assert!(readings > 20, "{what}: {readings} readings of the clock");

    for quarter in 0..grudge_testing::scaled(2, 4) {
        let after = quarter * readings / 4;

        // The second time is past any grace.
        for late in [1, 3_600_000] {
            let gave_up = judge_until(&model, history, (after, Duration::from_millis(late)));
            let peak = PEAK_MODEL_CALLS.get();
            assert!(
                peak <= MAX_MODEL_CALLS,
                "{what}, late after {after} of {readings} readings: {peak} model calls after it"
            );
            assert!(gave_up || after > 0, "{what}: late from the beginning");
        }
    }
}

#[test]
fn register_checks_poll_the_clock() {
    let of = |has_cas| AnyRegister::of(&RegisterRules::usual(), has_cas);
    polls_clock(of(false), "unique values", &register(u64::MAX, 0), Some(Decider::UniqueValues));
    polls_clock(of(true), "unique values, some lost", &register(u64::MAX, 2), Some(Decider::UniqueValues));
    polls_clock(of(false), "versions", &versioned(register(7, 0)), Some(Decider::Versions));
    polls_clock(of(false), "few values", &register(7, 0), Some(Decider::Search));
}

#[test]
fn container_checks_poll_the_clock() {
    // Repeated values need the search, which the test of registers covers, too.
    for &is_unique in grudge_testing::scaled(&[true][..], &[true, false]) {
        let by = |decider| Some(if is_unique { decider } else { Decider::Search });
        let queue = container("enqueue", "dequeue", is_unique, 0, first);
        polls_clock(AnyContainer(Queue.order()), "queue", &queue, by(Decider::Queue));

        let stack = container("push", "pop", is_unique, 0, last);
        polls_clock(AnyContainer(Stack.order()), "stack", &stack, by(Decider::Stack));
        let sorted = container("insert", "poll", is_unique, 0, smallest);
        polls_clock(AnyContainer(PriorityQueue.order()), "priority queue", &sorted, by(Decider::PriorityQueue));
    }

    polls_clock(Set, "set", &set(), Some(Decider::Set));
}
