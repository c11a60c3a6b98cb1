//! Persistent watches: half of the workers write a few keys, and the others count the events of each key between two
//! reads of it. Every other watcher has one recursive watch on all keys, and the rest have a watch on each.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, Kind, Operation, Outcome, Process};
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::verdict::Witness;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use crate::check::Check;
use crate::client::Program;
use crate::generator::{Build, Generator, Next, Worker};
use crate::operation::{Declaration, Invocation};
use crate::workload::{Behaviour, RETRY_PAUSE, Setup, WorkloadInfo};

pub(crate) const PERSISTENT_WATCH: WorkloadInfo = WorkloadInfo {
    name: "persistent-watch",
    summary: "write keys under persistent and recursive watches; each change must have one event, before it can be read",
    like: None,
    declared: &[Declaration::writes("write"), Declaration::reads("count-events")],
    takes_locks: false,
    program: Program::PerProtocol,
    build,
};

/// A watcher reads every key in each of its operations.
const MAX_KEYS: usize = 64;

fn build(Setup { options, .. }: &Setup<'_>) -> Behaviour {
    let keys = options.keys.unwrap_or(4).min(MAX_KEYS);
    let main = WritersAndWatchers { rng: ChaCha8Rng::seed_from_u64(options.seed), keys, workers: options.workers };
    let liveness = Recovery { keys, successes: BTreeMap::new() };

    Behaviour {
        main: options.timed(main.boxed()),
        liveness: liveness.patient(RETRY_PAUSE).boxed(),
        checks: vec![Check::named("persistent-watch"), Check::optional("change counts", wrong_count)],
    }
}

fn count_events(keys: usize, worker: Worker) -> Invocation {
    Invocation::new("count-events").with(json!({ "keys": keys, "recursive": worker.0.is_multiple_of(2) }))
}

fn write(key: usize) -> Invocation {
    Invocation::new("write").with(key)
}

struct WritersAndWatchers {
    rng: ChaCha8Rng,
    keys: usize,
    workers: usize,
}

impl Generator<Invocation> for WritersAndWatchers {
    fn next(&mut self, _: Duration, worker: Worker) -> Next<Invocation> {
        // A watcher writes too, now and then: the event of its own write must come before the answer to its next read.
        let is_watcher = worker.0 < self.workers.div_ceil(2);
        match is_watcher && self.rng.random_ratio(7, 8) {
            true => Next::Op(count_events(self.keys, worker)),
            false => Next::Op(write(self.rng.random_range(0..self.keys))),
        }
    }

    fn update(&mut self, _: Duration, _: Option<Worker>, _: &Event) {}
}

/// The liveness phase: each worker watches, writes, and counts the events.
struct Recovery {
    keys: usize,
    successes: BTreeMap<Worker, usize>,
}

impl Generator<Invocation> for Recovery {
    fn next(&mut self, _: Duration, worker: Worker) -> Next<Invocation> {
        match self.successes.get(&worker).copied().unwrap_or(0) {
            0 | 2 => Next::Op(count_events(self.keys, worker)),
            1 => Next::Op(write(worker.0 % self.keys)),
            _ => Next::Done,
        }
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        if let Some(worker) = worker.filter(|_| event.kind == Kind::Ok) {
            *self.successes.entry(worker).or_default() += 1;
        }
    }
}

/// The writes of one key.
#[derive(Default)]
struct KeyWrites<'h> {
    /// The indexes of the calls of those that may have taken effect, in ascending order.
    possible: Vec<u64>,
    /// The acknowledged ones, each with the index of its completion, in that order.
    acknowledged: Vec<(u64, Operation<'h>)>,
}

/// Finds a version that does not fit the writes of its key. Events are compared only with versions, so they agree even
/// if a write was lost or repeated.
fn wrong_count(history: &PairedHistory<'_>) -> Option<Diagnosis> {
    let mut keys: BTreeMap<Option<u64>, KeyWrites<'_>> = BTreeMap::new();
    for write in history.operations().iter().filter(|it| it.f() == "write" && it.outcome() != Outcome::Fail) {
        let writes = keys.entry(write.invoke.value.as_u64()).or_default();
        writes.possible.push(write.invoke.index);
        writes.acknowledged.extend(write.success().map(|end| (end.index, *write)));
    }
    keys.values_mut().for_each(|writes| writes.acknowledged.sort_by_key(|(end, _)| *end));

    let mut own_writes: BTreeMap<Process, Operation<'_>> = BTreeMap::new();
    for operation in history.operations() {
        let Some(end) = operation.success() else { continue };
        if operation.f() == "write" {
            own_writes.insert(operation.process(), *operation);
        }

        for reading in end.value.as_array().into_iter().flatten() {
            let Some(version) = reading["version"].as_u64() else { continue };
            let writes = keys.entry(reading["key"].as_u64()).or_default();
            let found = || {
                let key = &reading["key"];
                format!("client {} found version {version} of key {key} ({})", operation.process(), operation.events())
            };

            let most = writes.possible.partition_point(|call| *call < end.index);
            if version > most as u64 {
                let reason = format!("{}, but only {most} writes of it can have taken effect by then", found());
                return Some(Diagnosis::invalid(Some("extra change"), Witness::of(None, reason, [*operation])));
            }

            // A read may be old, but it comes after its process' own write, and so after all that were done before that.
            let Some(own) = own_writes.get(&operation.process()) else { continue };
            let earlier =
                &writes.acknowledged[..writes.acknowledged.partition_point(|(end, _)| *end < own.invoke.index)];
            if let Some((_, last)) = earlier.last().filter(|_| version < earlier.len() as u64) {
                let reason = format!(
                    "{}, but {} writes of it were acknowledged (the last in {}) before its own write ({})",
                    found(),
                    earlier.len(),
                    last.events(),
                    own.events()
                );
                return Some(Diagnosis::invalid(
                    Some("missing change"),
                    Witness::of(None, reason, [*last, *own, *operation]),
                ));
            }
        }
    }
    None
}
