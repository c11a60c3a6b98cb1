//! Reads of keys that are no longer in use, without which nobody would miss their writes.
//!
//! After each fault, every node is asked for the keys that were written last before it and last during it. In the end,
//! every node is asked for all keys.
//!
//! Those last reads take at most half of `--recovery`; the line `final reads` of the summary says if that was not
//! enough.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::shared_sort::SharedSort;
use grudge_checkers::history::{Event, Kind};
use serde_json::{Value, json};

use super::{build, load};
use crate::check::Check;
use crate::generator::{Build, FaultChange, Generator, Next, SharedReads, Worker};
use crate::operation::Invocation;
use crate::plan::{Gen, Plan};
use crate::workload::{Behaviour, RETRY_PAUSE, Setup};

/// At most one in so many operations of a node is a read after a fault, so that the others go on.
const READ_BACK_ONE_IN: usize = 3;

/// The operations with which a workload reads and writes its keys.
#[derive(Clone, Copy)]
pub(super) enum KeyAccess {
    Registers,
    Transactions(TxnForm),
}

#[derive(Clone, Copy)]
pub(super) struct TxnForm {
    /// The name of the step that writes.
    pub write: &'static str,
    /// The most steps.
    pub max_length: usize,
}

impl KeyAccess {
    /// Returns the keys that the operation of a client's event writes.
    pub(super) fn written(self, event: &Event) -> Vec<u64> {
        match self {
            KeyAccess::Registers if event.f == "read" => Vec::new(),
            KeyAccess::Registers => event.key.iter().flat_map(|key| key.parse()).collect(),
            KeyAccess::Transactions(_) => {
                let steps = event.value.as_array().into_iter().flatten();
                steps.filter(|step| step[0] != "r").filter_map(|step| step[1].as_u64()).collect()
            }
        }
    }

    /// Returns the most keys that one operation reads.
    fn batch_size(self) -> usize {
        match self {
            KeyAccess::Registers => 1,
            KeyAccess::Transactions(form) => form.max_length,
        }
    }

    /// Returns the read of one batch of keys.
    fn read(self, keys: &[u64]) -> Invocation {
        match self {
            KeyAccess::Registers => Invocation::new("read").on(keys[0].to_string()),
            KeyAccess::Transactions(_) => {
                Invocation::new("txn").with(keys.iter().map(|key| json!(["r", key, null])).collect::<Value>())
            }
        }
    }

    /// Returns the first write of a key.
    fn write(self, key: u64) -> Invocation {
        match self {
            KeyAccess::Registers => Invocation::new("write").on(key.to_string()).with(1),
            KeyAccess::Transactions(form) => Invocation::new("txn").with(json!([[form.write, key, 1]])),
        }
    }
}

/// Builds a workload from the generator of its main phase, which `make` creates from a seed. After a fault, the last
/// `recent` keys before it and during it are read.
pub(super) fn workload<G: Generator<Invocation> + 'static>(
    setup: &Setup<'_>,
    access: KeyAccess,
    recent: usize,
    make: impl Fn(u64) -> G + Send + Sync + 'static,
    checks: Vec<Check>,
) -> Behaviour {
    let nodes = setup.options.nodes();
    let keys = SharedKeys::default();

    let of_main = keys.clone();
    let main = Gen::custom(move |seed| ReadsAfterFaults {
        inner: make(seed),
        access,
        keys: of_main.clone(),
        recent: RecentKeys { keys: VecDeque::new(), capacity: recent },
        before_faults: BTreeMap::new(),
        nodes: (0..nodes).map(|_| OwedReads::default()).collect(),
        reading: BTreeMap::new(),
    });

    let plan = checks.into_iter().fold(Plan::new(load(main, setup)), Plan::check);
    let behaviour = build(plan.check(keys.check()), setup);
    if setup.options.maelstrom.idle {
        return behaviour;
    }

    let reads = setup.options.shared_reads();
    let last =
        FinalReads { access, keys, nodes, reads, writers: BTreeSet::new(), recovered: BTreeSet::new(), writes: 0 };
    Behaviour { liveness: last.patient(RETRY_PAUSE).boxed(), ..behaviour }
}

#[derive(Default)]
struct Keys {
    /// Those that the main phase has tried to write.
    written: BTreeSet<u64>,
    /// Those that the last phase has read at some node; none before it begins.
    read_in_the_end: Option<BTreeSet<u64>>,
}

/// The keys of a run, which both phases and a check share.
#[derive(Clone, Default)]
struct SharedKeys(Arc<Mutex<Keys>>);

impl SharedKeys {
    fn lock(&self) -> MutexGuard<'_, Keys> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Creates the check that is reported only if some keys were not read in the end. It does not count, since
    /// Maelstrom demands no such reads.
    fn check(&self) -> Check {
        let keys = self.clone();
        let check = Check::optional("final reads", move |_| {
            let keys = keys.lock();
            let read = keys.read_in_the_end.as_ref()?.len();
            let all = keys.written.len();
            (read < all).then(|| {
                Diagnosis::unknown(format!(
                    "only {read} of {all} keys were read in the end, so the others may have lost writes; if the nodes \
                     still answer, a longer --recovery helps"
                ))
            })
        });
        check.informational()
    }
}

/// The keys with the latest acknowledged writes.
struct RecentKeys {
    keys: VecDeque<u64>,
    capacity: usize,
}

impl RecentKeys {
    fn add(&mut self, key: u64) {
        self.keys.retain(|other| *other != key);
        self.keys.push_front(key);
        self.keys.truncate(self.capacity);
    }
}

/// The keys that one node is still to be asked for.
#[derive(Default)]
struct OwedReads {
    keys: BTreeSet<u64>,
    /// The number of operations that the node has got.
    operations: usize,
}

/// The main phase.
struct ReadsAfterFaults<G> {
    inner: G,
    access: KeyAccess,
    keys: SharedKeys,
    recent: RecentKeys,
    /// The keys that were recent when each active fault began.
    before_faults: BTreeMap<u64, VecDeque<u64>>,
    nodes: Vec<OwedReads>,
    /// The keys that workers are reading back.
    reading: BTreeMap<Worker, Vec<u64>>,
}

impl<G> ReadsAfterFaults<G> {
    fn node_of(&mut self, worker: Worker) -> &mut OwedReads {
        let node = worker.0 % self.nodes.len();
        &mut self.nodes[node]
    }

    fn note_fault(&mut self, change: &FaultChange) {
        match change {
            FaultChange::Began(fault) => {
                self.before_faults.insert(*fault, self.recent.keys.clone());
            }
            FaultChange::Ended(fault) => {
                let before = self.before_faults.remove(fault).unwrap_or_default();
                self.nodes.iter_mut().for_each(|node| node.keys.extend(before.iter().chain(&self.recent.keys)));
            }
        }
    }
}

impl<G: Generator<Invocation>> Generator<Invocation> for ReadsAfterFaults<G> {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let batch_size = self.access.batch_size();
        let node = self.node_of(worker);
        node.operations += 1;
        if node.keys.is_empty() || !node.operations.is_multiple_of(READ_BACK_ONE_IN) {
            return self.inner.next(now, worker);
        }

        let keys: Vec<u64> = (0..batch_size).map_while(|_| node.keys.pop_last()).collect();
        let read = self.access.read(&keys);
        self.reading.insert(worker, keys);
        Next::Op(read)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.inner.update(now, worker, event);
        let Some(worker) = worker else {
            return FaultChange::of(event).iter().for_each(|change| self.note_fault(change));
        };

        match event.kind {
            Kind::Invoke => self.keys.lock().written.extend(self.access.written(event)),
            Kind::Ok => {
                self.reading.remove(&worker);
                self.access.written(event).into_iter().for_each(|key| self.recent.add(key));
            }
            Kind::Fail | Kind::Info => {
                let unread = self.reading.remove(&worker).unwrap_or_default();
                self.node_of(worker).keys.extend(unread);
            }
        }
    }
}

/// The last phase. The workers of each node share the reads of all keys, as far as their time allows. Then each writes a
/// fresh key, since a store that can only be read has not recovered.
struct FinalReads {
    access: KeyAccess,
    keys: SharedKeys,
    nodes: usize,
    /// The batches of keys that each node is asked for.
    reads: SharedReads<Vec<u64>>,
    /// The workers that have begun their write, and those whose write has succeeded.
    writers: BTreeSet<Worker>,
    recovered: BTreeSet<Worker>,
    /// The number of writes that were tried.
    writes: u64,
}

impl Generator<Invocation> for FinalReads {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let mut keys = self.keys.lock();
        keys.read_in_the_end.get_or_insert_default();
        if self.recovered.contains(&worker) {
            return Next::Done;
        }

        // Each node begins with its own share, so that all keys are read somewhere even if time is short.
        let is_own = |key: u64| key % self.nodes as u64 == (worker.0 % self.nodes) as u64;
        let batches = || {
            let mut all = Vec::from_iter(keys.written.iter().copied());
            all.shared_sort_by_key(|key| Reverse((is_own(*key), *key)));
            all.chunks(self.access.batch_size()).map(<[u64]>::to_vec).collect()
        };
        if let Some(batch) = self.reads.next(now, worker, batches) {
            return Next::Op(self.access.read(batch));
        }

        // An attempt of unknown outcome may take effect, and the checks need each value to be written once.
        self.writes += 1;
        self.writers.insert(worker);
        Next::Op(self.access.write(keys.written.last().map_or(0, |last| *last) + self.writes))
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker.filter(|_| event.kind == Kind::Ok) else { return };
        match self.reads.finish(now, worker) {
            Some(batch) => self.keys.lock().read_in_the_end.get_or_insert_default().extend(batch),
            None if self.writers.contains(&worker) => {
                self.recovered.insert(worker);
            }
            // An operation of the main phase may end in this one.
            None => {}
        }
    }
}
