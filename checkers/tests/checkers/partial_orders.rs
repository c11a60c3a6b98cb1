//! Linearizability under partial orders, against a search that tries every permutation and shares no code with it.

use std::collections::VecDeque;
use std::fmt::Write as _;

use grudge_checkers::graph::{HistoryGraph, Relation};
use grudge_checkers::history::{Format, History};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::log_check;
use grudge_checkers::model::{Named, Parameters};
use petgraph::graph::NodeIndex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::common::fuzz::{balanced, cases};
use crate::common::logs;

/// Stands for `null`.
const NOTHING: u64 = 0;
const KEYS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Read(u64),
    Write(u64),
    Cas(u64, u64),
    Enqueue(u64),
    Dequeue(u64),
    Acquire,
    Release,
    /// A row that is no operation.
    Message,
}

#[derive(Clone, Debug)]
struct Op {
    client: u64,
    key: usize,
    step: Step,
    outcome: &'static str,
    start: u64,
    end: u64,
    causes: Vec<usize>,
}

/// The state of an object of any of the models.
#[derive(Clone, Default)]
struct Object {
    /// None while it may be anything.
    value: Option<u64>,
    queue: VecDeque<u64>,
    holder: Option<u64>,
}

impl Object {
    fn apply(&mut self, op: &Op) -> bool {
        match op.step {
            Step::Read(found) => self.value.replace(found).is_none_or(|value| value == found),
            Step::Write(new) => {
                self.value = Some(new);
                true
            }
            Step::Cas(old, new) => self.value.replace(new).is_none_or(|value| value == old),
            Step::Enqueue(item) => {
                self.queue.push_back(item);
                true
            }
            Step::Dequeue(item) => self.queue.pop_front().unwrap_or(NOTHING) == item || op.outcome == "info",
            Step::Message => true,
            Step::Acquire => self.holder.replace(op.client).is_none(),
            Step::Release => self.holder.take() == Some(op.client),
        }
    }
}

#[derive(Clone, Debug)]
struct Log {
    model: &'static str,
    ops: Vec<Op>,
    has_clients: bool,
    /// True if clients of the same parity share a clock.
    has_hosts: bool,
    /// True if a client may call again before it has its answer.
    may_overlap: bool,
    has_unknown_initial: bool,
    /// True if it has durations in place of ends, so that each operation may have ended a unit later.
    has_durations: bool,
}

impl Log {
    /// Runs a correct system, whose clocks are off by at most `spread`.
    fn of_correct_system(rng: &mut ChaCha8Rng, model: &'static str, count: usize, spread: u64) -> Log {
        let offsets: Vec<u64> = (0..4).map(|_| rng.random_range(0..=spread)).collect();
        let (clients, keys, values) =
            (rng.random_range(1..=4), rng.random_range(1..=KEYS), [3, 1 << 40][rng.random_range(0..2)]);
        let (has_hosts, may_overlap) = (rng.random_ratio(1, 4), rng.random_ratio(1, 5));

        let mut objects = vec![Object { value: Some(NOTHING), ..Object::default() }; KEYS];
        let mut last_ends = [0; 4];
        let mut now = 4;
        let mut ops = Vec::new();
        for _ in 0..count {
            let (client, key) = (rng.random_range(0..clients), rng.random_range(0..keys));
            let earliest = if may_overlap { 0 } else { last_ends[client] };
            now = earliest.max(now + rng.random_range(0..2));
            let start = earliest.max(now - rng.random_range(0..3));
            last_ends[client] = now + rng.random_range(0..3);

            let step = draw_step(rng, model, &objects[key], values);
            let offset = offsets[if has_hosts { client % 2 } else { client }];
            let (start, end) = (start + offset, last_ends[client] + offset);
            let mut op = Op { client: client as u64, key, step, outcome: "ok", start, end, causes: Vec::new() };

            let mut after = objects[key].clone();
            let takes_effect = after.apply(&op) && rng.random_ratio(9, 10);
            op.outcome = if rng.random_ratio(1, 10) {
                "info"
            } else if takes_effect {
                "ok"
            } else {
                "fail"
            };
            if takes_effect {
                objects[key] = after;
            }
            ops.push(op);
        }

        Log { model, ops, has_clients: true, has_hosts, may_overlap, has_unknown_initial: false, has_durations: false }
    }

    /// Draws a short log with wrong answers and arbitrary causes.
    fn arbitrary(rng: &mut ChaCha8Rng) -> Log {
        let model =
            ["register", "register", "cas-register", "cas-register", "queue", "owned-mutex"][rng.random_range(0..6)];
        let count = rng.random_range(2..=8);
        let mut log = Log::of_correct_system(rng, model, count, 6);
        log.has_clients = model == "owned-mutex" || rng.random_ratio(7, 8);
        log.has_durations = model != "owned-mutex" && rng.random_ratio(1, 3);
        log.has_unknown_initial = model.ends_with("register") && rng.random_ratio(1, 5);

        for _ in 0..rng.random_range(0..3) {
            let (one, other) = (rng.random_range(0..count), rng.random_range(0..count));
            let value = match log.ops[other].step {
                Step::Write(value) | Step::Cas(_, value) | Step::Enqueue(value) => value,
                _ => rng.random_range(0..2),
            };
            match &mut log.ops[one].step {
                Step::Read(found) | Step::Cas(found, _) | Step::Dequeue(found) => *found = value,
                _ => log.ops[one].outcome = "ok",
            }
        }

        for _ in 0..[0, 0, 1, 3][rng.random_range(0..4)] {
            let later = rng.random_range(1..count);
            let earlier = rng.random_range(0..later);
            let (cause, effect) = if rng.random_ratio(1, 4) { (later, earlier) } else { (earlier, later) };
            log.ops[effect].causes.push(cause);

            if log.has_durations && rng.random() {
                log.ops[cause].step = Step::Message;
                log.ops[cause].outcome = "ok";
            }
        }
        log
    }

    fn csv(&self) -> String {
        let json = |value: u64| if value == NOTHING { "null".to_owned() } else { value.to_string() };
        let mut csv = format!(
            "id,after,process,clock,type,f,key,value,start,{}\n",
            if self.has_durations { "duration" } else { "end" }
        );
        for (id, Op { client, key, step, outcome, start, end, causes }) in self.ops.iter().enumerate() {
            let (f, value) = match *step {
                Step::Read(value) => ("read", json(value)),
                Step::Write(value) => ("write", json(value)),
                Step::Cas(old, new) => ("cas", format!("\"[{},{}]\"", json(old), json(new))),
                Step::Enqueue(item) => ("enqueue", json(item)),
                Step::Dequeue(item) => ("dequeue", json(item)),
                Step::Message => ("ignore", String::new()),
                Step::Acquire => ("acquire", String::new()),
                Step::Release => ("release", String::new()),
            };

            let after = causes.iter().map(usize::to_string).collect::<Vec<_>>().join(" ");
            let process = if self.has_clients { format!("c{client}") } else { String::new() };
            let clock = if self.has_hosts { format!("h{}", client % 2) } else { String::new() };
            let end = if self.has_durations { end - start } else { *end };
            writeln!(csv, "{id},{after},{process},{clock},{outcome},{f},{key},{value},{start},{end}")
                .expect("a string");
        }
        csv
    }

    fn mapping(&self) -> Value {
        json!({ "time-unit": "ns", "duration-unit": "ns", "sequential-clients": self.has_durations.then_some(false) })
    }

    /// Returns for each operation the others that come before it, as the manual defines that.
    fn before(&self, skew: u64) -> Vec<Vec<bool>> {
        self.before_if(skew, false)
    }

    /// Does the same, and may order the calls that touch even in a client that has others which overlap.
    fn before_if(&self, skew: u64, do_all_wait: bool) -> Vec<Vec<bool>> {
        let ops = &self.ops;
        let certain = |client| {
            ops.iter()
                .enumerate()
                .filter(move |(_, op)| op.client == client && (op.outcome != "info" || op.start < op.end))
        };
        let overlaps = |client| {
            certain(client).any(|(at, a)| certain(client).any(|(by, b)| at != by && a.start < b.end && b.start < a.end))
        };

        let precedes = |a: &Op, b: &Op| {
            let is_same_client = self.has_clients && a.client == b.client;
            let is_same_clock = if self.has_hosts { a.client % 2 == b.client % 2 } else { is_same_client };
            let waits = !self.has_durations && (do_all_wait || !overlaps(a.client));
            let touches = is_same_client && a.end == b.start && a.start < b.end && waits;
            a.outcome != "info"
                && (a.end + u64::from(self.has_durations) + if is_same_clock { 0 } else { skew } < b.start || touches)
        };
        let mut before: Vec<Vec<bool>> = ops.iter().map(|b| ops.iter().map(|a| precedes(a, b)).collect()).collect();

        for (effect, op) in ops.iter().enumerate() {
            let mut open = op.causes.clone();
            for _ in 0..100 {
                let Some(cause) = open.pop() else { break };
                match ops[cause].outcome {
                    "info" if cause != effect => open.splice(0..0, ops[cause].causes.clone()).for_each(drop),
                    _ => before[effect][cause] = true,
                }
            }
        }
        closed(before)
    }

    /// Returns the verdict by the definition; `unknown` if the order has a cycle.
    fn brute_force(&self, before: &[Vec<bool>]) -> &'static str {
        let initial = Object { value: (!self.has_unknown_initial).then_some(NOTHING), ..Object::default() };
        let left: Vec<usize> = (0..self.ops.len()).filter(|op| self.ops[*op].outcome != "fail").collect();
        match (0..before.len()).any(|op| before[op][op]) {
            true => "unknown",
            false if self.has_order(&left, &vec![initial; KEYS], before) => "valid",
            false => "invalid",
        }
    }

    fn has_order(&self, left: &[usize], objects: &[Object], before: &[Vec<bool>]) -> bool {
        let is_ready = |op: &&usize| left.iter().all(|other| !before[**op][*other]);
        left.iter().all(|op| self.ops[*op].outcome == "info")
            || left.iter().filter(is_ready).any(|op| {
                let mut objects = objects.to_vec();
                let rest: Vec<usize> = left.iter().copied().filter(|other| other != op).collect();
                objects[self.ops[*op].key].apply(&self.ops[*op]) && self.has_order(&rest, &objects, before)
            })
    }
}

fn draw_step(rng: &mut ChaCha8Rng, model: &str, object: &Object, values: u64) -> Step {
    let (held, new) = (object.value.unwrap_or(NOTHING), rng.random_range(1..=values));
    match (model, rng.random_range(0..6)) {
        ("queue", 0..3) => Step::Enqueue(new),
        ("queue", _) => Step::Dequeue(object.queue.front().copied().unwrap_or(NOTHING)),
        ("owned-mutex", 0..3) => Step::Acquire,
        ("owned-mutex", _) => Step::Release,
        ("cas-register", 0..2) => Step::Cas(held, new),
        (_, 0..3) => Step::Write(if new % 8 == 3 { NOTHING } else { new }),
        _ => Step::Read(held),
    }
}

/// Returns the transitive closure (Warshall, 1962).
fn closed(mut before: Vec<Vec<bool>>) -> Vec<Vec<bool>> {
    for by in 0..before.len() {
        let through = before[by].clone();
        for row in before.iter_mut().filter(|row| row[by]) {
            row.iter_mut().zip(&through).for_each(|(cell, other)| *cell |= other);
        }
    }
    before
}

#[test]
fn logs_are_judged_as_by_brute_force() {
    balanced(60_000, &["valid", "invalid"], |rng| {
        let log = Log::arbitrary(rng);
        let skew = [0, 0, 1, 3, 6, 100][rng.random_range(0..6)];
        let mut request = logs::request(Some(log.model), skew);
        request.request.assumptions.has_unknown_initial = log.has_unknown_initial;
        request.verifies = true;

        let read = logs::read(&[&log.csv()], log.mapping()).expect("the log can be read");
        let judged = log_check::judge(read, &request).expect("the request fits the log");
        let verdict = &judged.judged.judgement.verdict;
        let context = format!("skew {skew}, unknown initial {}:\n{}{verdict}", log.has_unknown_initial, log.csv());

        let expected = log.brute_force(&log.before(skew));
        let has_nothing = verdict.reason().is_some_and(|reason| reason.ends_with("nothing to check"));
        let is_doubted = verdict.reason().is_some_and(|reason| reason.contains("sequential-clients"))
            && log.brute_force(&log.before_if(skew, true)) != "valid";
        assert_eq!(if has_nothing || is_doubted { "valid" } else { verdict.name() }, expected, "{context}");
        assert!(!matches!(judged.proof, Some(Err(_))), "{:?} with {context}", judged.proof);

        if rng.random_ratio(1, 4) && !has_nothing {
            let converted = logs::converted(
                &[&log.csv()],
                log.mapping(),
                [Format::Csv, Format::Edn, Format::JsonLines][rng.random_range(0..3)],
            );
            let again = logs::judge(&[&converted], &request).judged.judgement.verdict;
            assert_eq!(again.name(), verdict.name(), "{context}\n{converted}{again}");
        }

        if let Some(least) = judged.explaining_skew.map(|least| least.as_nanos() as u64) {
            let around = [least - 1, least].map(|skew| log.brute_force(&log.before(skew)));
            assert_eq!(around, ["invalid", "valid"], "the smallest skew is said to be {least}, with {context}");
        }
        verdict.name()
    });
}

#[test]
fn long_logs_of_correct_systems_are_valid() {
    let count = grudge_testing::scaled(30, 1500);
    let mut undecided = Vec::new();

    cases(count, |rng| {
        let model = ["register", "cas-register"][rng.random_range(0..2)];
        let log = Log::of_correct_system(rng, model, 400, 8);

        // Coarse times need not show that clients do not wait, so that has to be declared.
        let read = logs::read(&[&log.csv()], json!({ "sequential-clients": log.may_overlap.then_some(false) }));
        let judged = log_check::judge(read.expect("the log can be read"), &logs::request(Some(model), 8));

        let verdict = judged.expect("the request fits the log").judged.judgement.verdict;
        assert_ne!(verdict.name(), "invalid", "{}", log.csv());

        undecided.extend(verdict.reason().map(str::to_owned));
        verdict.name()
    });

    // The problem is NP-complete where values repeat, as null does here, so a rare search reaches its limit.
    assert!(undecided.len() as u64 <= count / 200, "of {count} logs, these were not decided: {undecided:#?}");
}

#[test]
fn graphs_with_any_edges_are_judged_as_by_brute_force() {
    balanced(20_000, &["valid", "invalid"], |rng| {
        let count = rng.random_range(2..=7);
        let mut log = Log::of_correct_system(rng, "register", count, 0);
        let mut history = History::default();

        // The operations are shuffled, and each has a process of its own, so that only the edges order them.
        for at in 0..count {
            log.ops.swap(at, rng.random_range(at..count));
            let op = &mut log.ops[at];
            op.outcome = "ok";

            let (Step::Read(value) | Step::Write(value)) = op.step else { unreachable!("it is a register") };
            let f = if op.step == Step::Read(value) { "read" } else { "write" };
            let value = Some(value).filter(|value| *value != NOTHING);
            let call = history.call_of(&op.key.to_string(), at as u64, f, value);
            history.ok(call, value);
        }

        let operations = history.operations().expect("all calls pair");
        let mut graph = HistoryGraph::of_processes(&operations);
        let mut before = vec![vec![false; count]; count];
        for _ in 0..rng.random_range(0..2 * count) {
            let first = rng.random_range(1..count);
            let second = rng.random_range(0..first);
            graph.add_order(NodeIndex::new(first), NodeIndex::new(second), Relation::Cause);
            before[second][first] = true;
        }

        let verdict = Named::Register.judge_graph(&Parameters::default(), &graph, &Limits::default()).verdict;
        assert_eq!(verdict.name(), log.brute_force(&closed(before)), "{}{verdict}", graph.dot());
        verdict.name()
    });
}

#[test]
fn the_graph_of_real_time_is_judged_as_its_history() {
    let mut history = History::default();
    let write = history.call(0, "write", 1);
    history.ok(write, 1);
    let read = history.call(1, "read", ());
    history.ok(read, ());

    let operations = history.operations().expect("all calls pair");
    let judge = |graph| Named::Register.judge_graph(&Parameters::default(), &graph, &Limits::default()).verdict.name();
    assert_eq!(
        [HistoryGraph::new(&operations), HistoryGraph::of_processes(&operations)].map(judge),
        ["invalid", "valid"]
    );
}
