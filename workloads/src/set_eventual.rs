//! Sets that spread from node to node: what one was given, all have in the end.
//!
//! `add` puts an element into the set that is the key, and `read-local` reads the set as the node that is asked has it,
//! which may be behind for as long as faults last and a while longer. After the last fault was healed, each set is
//! read at each node until that shows everything that was acknowledged or shown anywhere, or until nothing has changed
//! for the whole time of recovery. Judged: every node gets there, and nothing is shown that was never added.
//!
//! Even a slow node is asked for up to 200 sets for each worker. If the phase reaches its limit first, the run is
//! `unknown`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{Event, History, Kind};
use grudge_checkers::set;

use crate::check::Check;
use crate::client::Program;
use crate::collection::{AppendOnlyGenerator, LIVENESS_VALUES, SPREAD, phases as collection_phases};
use crate::generator::{Build, Generator, Next, Progress, SharedReads, Worker};
use crate::keys::KeyPool;
use crate::operation::Invocation;
use crate::workload::{Behaviour, Options, WorkloadInfo};

pub(crate) const EVENTUAL_SETS: WorkloadInfo = WorkloadInfo {
    name: "set-eventual",
    summary: "like set, but with local reads; in the end every node must have every element",
    like: Some("set"),
    declared: crate::collection::SET_OPERATIONS,
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| {
        let options = setup.options;
        let (main, liveness) = phases(options);
        Behaviour { main: options.timed(main.boxed()), liveness: liveness.boxed(), checks: checks() }
    },
};

/// Checks that in the end every node has every element.
fn checks() -> Vec<Check> {
    vec![Check::variant("set-eventual", Checker::Set, |history| {
        set::diagnose_converged(history, end(history.history()))
    })]
}

/// Sets that are read at a node in the end, for each of its workers.
const MAX_FINAL_READS: usize = 200;

/// Pause before a worker tries again.
const PAUSE: Duration = Duration::from_millis(100);

/// Creates the main and the liveness phase.
pub(crate) fn phases(options: &Options) -> (SpreadGenerator, SpreadRecovery) {
    let known = KnownElements::default();
    let (inner, _) = collection_phases(SPREAD, options);
    let pool = inner.pool();

    let liveness = SpreadRecovery {
        pool,
        known: known.clone(),
        put: LIVENESS_VALUES,
        // Waiting for a node to catch up would use up a deadline, and the sets that it has lost might not be read.
        reads: SharedReads::without_deadline(options.nodes()),
        max_reads: MAX_FINAL_READS * options.workers_per_node(),
        open: BTreeMap::new(),
        progress: Progress::default(),
        recovery: options.recovery(),
        has_waited_enough: false,
    };
    (SpreadGenerator { inner, known }, liveness)
}

/// Returns the index of the first `add` of the liveness phase, by which all faults have ended.
pub(crate) fn end(history: &History) -> u64 {
    let is_last =
        |event: &&Event| event.f == "add" && event.value.as_u64().is_some_and(|value| value > LIVENESS_VALUES);
    history.events.iter().find(is_last).map_or(u64::MAX, |event| event.index)
}

/// Elements of each set that were acknowledged or read.
#[derive(Clone, Default)]
struct KnownElements(Arc<Mutex<BTreeMap<usize, BTreeSet<u64>>>>);

impl KnownElements {
    /// Records the elements of an event. For a read, returns whether it showed all known elements.
    fn learn(&self, event: &Event) -> Option<bool> {
        let key: usize = event.key.as_ref()?.parse().ok().filter(|_| event.kind == Kind::Ok)?;
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = known.entry(key).or_default();
        let Some(shown) = event.value.as_array() else {
            known.extend(event.value.as_u64());
            return None;
        };

        let shown: BTreeSet<u64> = shown.iter().filter_map(serde_json::Value::as_u64).collect();
        known.extend(&shown);
        Some(known.len() == shown.len())
    }
}

/// The main phase, for ever.
pub(crate) struct SpreadGenerator {
    inner: AppendOnlyGenerator,
    known: KnownElements,
}

impl Generator<Invocation> for SpreadGenerator {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        self.inner.next(now, worker)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        if worker.is_some() {
            self.known.learn(event);
        }
        self.inner.update(now, worker, event);
    }
}

/// The liveness phase: each worker puts one element into a set of its own, and those of each node read the others until
/// the node has them whole.
pub(crate) struct SpreadRecovery {
    pool: KeyPool,
    known: KnownElements,
    put: u64,
    reads: SharedReads<usize>,
    /// The most sets that are read at one node.
    max_reads: usize,
    open: BTreeMap<Worker, PendingOperations>,
    progress: Progress,
    /// The time without progress for which nodes may miss elements.
    recovery: Duration,
    /// Set once that time has passed. Any read that succeeds is then the last of its set.
    has_waited_enough: bool,
}

/// Operations that a worker has still to do, beside the shared reads.
struct PendingOperations {
    put: Option<usize>,
    /// The end of its pause after a failed attempt.
    resume_at: Duration,
}

impl Generator<Invocation> for SpreadRecovery {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let own_key = self.pool.opened() + worker.0;
        let pending = PendingOperations { put: Some(own_key), resume_at: Duration::ZERO };
        let pending = self.open.entry(worker).or_insert(pending);

        if now < pending.resume_at {
            return Next::At(pending.resume_at);
        }
        if let Some(key) = pending.put {
            self.put += 1;
            return Next::Op(Invocation::new("add").on(key.to_string()).with(self.put));
        }

        match self.reads.next(now, worker, || self.pool.keys_by_urgency(self.max_reads)) {
            Some(key) => Next::Op(Invocation::new("read-local").on(key.to_string())),
            None => Next::Done,
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.progress.update(now, worker, event);

        let Some(worker) = worker else { return };
        let Some(pending) = self.open.get_mut(&worker) else { return };

        // A node that answers again after a long silence makes progress, and gets the time to catch up.
        self.has_waited_enough |= event.kind == Kind::Ok && now >= self.progress.latest(now) + self.recovery;

        match (self.known.learn(event), event.kind) {
            // A node that answers has recovered, even if it has lost elements. The check of the sets reports those.
            (Some(is_whole), _) if is_whole || self.has_waited_enough => {
                self.reads.finish(now, worker);
            }
            (None, Kind::Ok) => pending.put = None,
            (None, Kind::Invoke) => {}
            // The operation has not succeeded, or the read has missed elements.
            _ => pending.resume_at = now + PAUSE,
        }
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::verdict::Verdict;
    use serde_json::json;

    use super::*;
    use crate::check::check_all;
    use crate::generator::Build;
    use crate::generator::simulate::simulate;
    use crate::operation::Outcome;

    /// Two nodes, of which each learns after a second what the other was given, but for every `lost`-th element.
    fn run(lost: u64) -> Verdict {
        let mut given: Vec<(usize, String, u64, Duration)> = Vec::new();
        let mut answer = |now: Duration, worker: Worker, invocation: &Invocation| {
            let node = worker.0 % 2;
            let key = invocation.key.clone().unwrap_or_default();
            let outcome = match invocation.value.as_u64() {
                Some(value) => {
                    given.push((node, key, value, now));
                    Outcome::ok(value, None)
                }
                None => {
                    let has = |(to, _, value, at): &&(usize, String, u64, Duration)| {
                        *to == node || (*at + Duration::from_secs(1) < now && !value.is_multiple_of(lost))
                    };
                    let values = given.iter().filter(|it| it.1 == key).filter(has).map(|it| it.2);
                    Outcome::ok(json!(values.collect::<Vec<_>>()), None)
                }
            };
            (Duration::from_millis(2), outcome)
        };

        let (main, liveness) = phases(&Options { seed: 5, workers: 4, nodes: Some(2), ..Options::default() });
        let mut history = simulate(&mut main.limit(800), 4, &mut answer);
        let began = history.events.len() as u64;
        let late = simulate(&mut liveness.time_limit(Duration::from_secs(20)), 4, |now, worker, invocation| {
            answer(now + Duration::from_secs(100), worker, invocation)
        });

        history.events.extend(late.events.into_iter().map(|event| Event { index: event.index + began, ..event }));
        for event in &mut history.events {
            if let grudge_checkers::history::Process::Client(process) = event.process {
                event.node = Some(format!("n{}", process % 2 + 1));
            }
        }

        check_all(checks(), &history).remove(0).verdict
    }

    #[test]
    fn a_node_that_answers_late_still_gets_the_time_to_catch_up() {
        let options = Options { seed: 5, workers: 1, ..Options::default() };
        let back_at = options.recovery() * 2;
        let (main, mut liveness) = phases(&options);

        let mut sets: BTreeMap<Option<String>, Vec<u64>> = BTreeMap::new();
        let mut add = |call: &Invocation| sets.entry(call.key.clone()).or_default().extend(call.value.as_u64());
        simulate(&mut main.limit(20), 1, |_, _, call| {
            add(call);
            let answer = if call.f == "add" { call.value.clone() } else { json!([]) };
            (Duration::from_millis(2), Outcome::ok(answer, None))
        });

        let late = simulate(&mut liveness, 1, |now, _, call| {
            let outcome = match now.checked_sub(back_at) {
                None => Outcome::fail("timeout"),
                Some(_) if call.f == "add" => Outcome::ok(call.value.clone(), None),
                Some(since) if since < Duration::from_secs(2) => Outcome::ok(json!([]), None),
                Some(_) => Outcome::ok(json!(sets.get(&call.key).cloned().unwrap_or_default()), None),
            };
            (Duration::from_millis(2), outcome)
        });

        let last = late.events.last().expect("the sets are read");
        assert!(Duration::from_nanos(last.time) >= back_at + Duration::from_secs(2), "seed {}", options.seed);
    }

    #[test]
    fn all_sets_are_read_however_long_the_first_ones_take() {
        let mut sets: BTreeMap<Option<String>, Vec<u64>> = BTreeMap::new();
        let mut answer = |invocation: &Invocation| {
            let set = sets.entry(invocation.key.clone()).or_default();
            set.extend(invocation.value.as_u64());
            Outcome::ok(if invocation.f == "add" { invocation.value.clone() } else { json!(set) }, None)
        };

        let (main, mut liveness) = phases(&Options { seed: 5, workers: 1, ..Options::default() });
        let early = simulate(&mut main.limit(800), 1, |_, _, call| (Duration::from_millis(2), answer(call)));
        let late = simulate(&mut liveness, 1, |_, _, call| (Duration::from_secs(20), answer(call)));

        let keys = |history: &History, f: &str| -> BTreeSet<String> {
            history.events.iter().filter(|event| event.f == f).filter_map(|event| event.key.clone()).collect()
        };
        assert!(keys(&early, "add").len() > 3);
        assert!(keys(&early, "add").is_subset(&keys(&late, "read-local")));
    }

    #[test]
    fn late_elements_are_valid_and_lost_ones_are_not() {
        assert_eq!(run(u64::MAX), Verdict::Valid);
        match run(97) {
            Verdict::Invalid { witness } => {
                assert!(witness.reason.contains("from all that followed there"), "{witness}")
            }
            other => panic!("{other:?}"),
        }
    }
}
