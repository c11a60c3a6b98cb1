//! Plans with integrity, against a store that makes one mistake.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_checkers::history::Event;
use serde_json::{Value, json};

use super::{Gen, Objects, Plan};
use crate::check::{CheckRecord, check_all, overall};
use crate::client::{Protocol, Reads};
use crate::generator::simulate::simulate;
use crate::generator::{Boxed, Generator, Next, Worker};
use crate::operation::{Invocation, Outcome};
use crate::registry;
use crate::workload::{Behaviour, Options, Setup};

const WORKERS: usize = 3;
const TIME: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    /// Reads miss the writes of the last two seconds, which is allowed.
    Lags,
    /// It keeps nothing of the key `0`.
    Loses,
    /// Reads of the key `0` find a value that nobody wrote.
    Invents,
}

/// The main phase, and the last one when all workers have finished that.
struct BothPhases {
    main: Boxed<Invocation>,
    last: Boxed<Invocation>,
    finished: BTreeSet<Worker>,
}

impl Generator<Invocation> for BothPhases {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        if !self.finished.contains(&worker) {
            match self.main.next(now, worker) {
                Next::Done => self.finished.insert(worker),
                next => return next,
            };
        }

        if self.finished.len() < WORKERS { Next::Wait } else { self.last.next(now, worker) }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let phase = if self.finished.len() < WORKERS { &mut self.main } else { &mut self.last };
        phase.update(now, worker, event);
    }
}

fn writes(objects: Objects) -> Gen {
    let f = if objects == Objects::Sets { "add" } else { "write" };
    Gen::draw(move |dice| Invocation::new(f).with(dice.unique()))
}

fn run(plan: Plan, objects: Objects, mistake: Mistake) -> Vec<CheckRecord> {
    let options = Options { seed: 1, workers: WORKERS, time: TIME, ..Options::default() };
    let clients = registry::connect("set", Protocol::Etcd).expect("etcd has sets");
    let declarations = &registry::declarations("set");
    let setup =
        Setup { options: &options, clients: &*clients, declarations, reads: Reads::Linearizable, is_ephemeral: false };
    let Behaviour { main, liveness, checks } = plan.with_integrity(objects).build(&setup);

    let lag = if mistake == Mistake::Lags { 2 * TIME } else { Duration::ZERO };
    let mut written: BTreeMap<Option<String>, Vec<(Duration, Value)>> = BTreeMap::new();
    let mut phases = BothPhases { main, last: liveness, finished: BTreeSet::new() };

    let history = simulate(&mut phases, WORKERS, |now, _, operation| {
        let of_key = written.entry(operation.key.clone()).or_default();
        let visible = of_key.iter().filter(|(time, _)| *time + lag <= now);
        let mut values: Vec<Value> = visible.map(|(_, value)| value.clone()).collect();
        match (mistake, operation.key.as_deref()) {
            (Mistake::Loses, Some("0")) => values.clear(),
            (Mistake::Invents, Some("0")) => values.push(json!(-1)),
            _ => {}
        }

        let result = match operation.f {
            "read" if objects == Objects::Sets => Value::Array(values),
            "read" => values.pop().unwrap_or_default(),
            "flush" => Value::Null,
            _ => {
                of_key.push((now, operation.value.clone()));
                operation.value.clone()
            }
        };
        (Duration::from_millis(20), Outcome::ok(result, None))
    });
    check_all(checks, &history)
}

#[test]
fn a_lost_or_invented_write_is_found_although_the_plan_never_reads() {
    for objects in [Objects::Registers, Objects::EventualRegisters, Objects::Sets] {
        for (mistake, finding) in [
            (Mistake::None, None),
            (Mistake::Lags, None),
            (Mistake::Loses, Some(("durability", "lost"))),
            (Mistake::Invents, Some(("written values", "invented"))),
        ] {
            let records = run(Plan::new(writes(objects).limit(10).each_key(2)), objects, mistake);
            let found = records.iter().find_map(|record| Some((record.checker.as_str(), record.anomaly.as_deref()?)));

            let verdict = if finding.is_some() { "invalid" } else { "valid" };
            assert_eq!(overall(&records).name(), verdict, "{objects:?}, {mistake:?}: {records:?}");
            assert_eq!(found, finding, "{objects:?}, {mistake:?}");
        }
    }
}

#[test]
fn a_plan_without_keys_has_one_object() {
    let records = run(Plan::new(writes(Objects::Sets)), Objects::Sets, Mistake::None);
    assert_eq!(overall(&records).name(), "valid", "{records:?}");
}

#[test]
fn another_operation_leaves_integrity_unknown_unless_it_is_passed_over() {
    let plan = || Plan::new(Gen::mix([writes(Objects::Sets), Gen::repeat(Invocation::new("flush"))]));
    let verdict = |plan| overall(&run(plan, Objects::Sets, Mistake::None)).name();

    assert_eq!(verdict(plan()), "unknown");
    assert_eq!(verdict(plan().passing_over("flush")), "valid");
}
