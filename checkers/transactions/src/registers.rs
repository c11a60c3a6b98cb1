//! Partial version order, anomalies and dependencies of one key that holds a register.
//!
//! A read of a register does not show earlier values, so the version order is known in part only:
//!
//! * The initial state precedes all versions.
//! * A transaction that reads a version and then writes installs a later one. This holds in every serializable history,
//!   and in every store with a sequence of versions for each object.
//! * With [`Inference::Sequential`]: each process encounters the versions of a key in their order.
//! * With [`Inference::Linearizable`]: the version that a transaction read or wrote does not follow those encountered
//!   by transactions invoked after its completion. So each key by itself is assumed to be linearizable, and a stale
//!   read is an anomaly of the data.
//!
//! The last two are assumptions that the system must have promised. A cycle in the version order is itself an anomaly,
//! and no dependencies are then inferred from that key's versions.
//!
//! A history without an anomaly need not be serializable: the order of two versions is unknown unless a transaction
//! read one and wrote the next.

use grudge_checkers_history::Outcome;
use rustc_hash::{FxHashMap, FxHashSet};

use super::anomaly::{Anomaly, Class, Scope};
use super::components::components;
use super::dependencies::{Dependency, DependencyEdge, DependencySet, Graph, GraphBuilder};
use super::text::value_text;
use super::txn_store::{Code, Key, MicroAction, NEVER, Txn, TxnStore, number};
use super::write_index::{DuplicateWrite, WriteIndex, WriteRef};
use super::{Inference, sessions};

/// Number of a version.
type VersionId = u32;

/// The version of a register that was never written.
pub(super) const INITIAL_VERSION: VersionId = 0;

/// Reason why one version precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum VersionOrderReason {
    /// The transaction read the first and wrote the second.
    ReadThenWritten(Txn),
    /// One process encountered them in this order, in these transactions.
    Process(Txn, Txn),
    /// The first transaction completed before the second was invoked.
    RealTime(Txn, Txn),
}

/// A version of a register. The initial state has neither value nor writer.
pub(super) struct Version {
    pub(super) value: Option<Code>,
    pub(super) writer: Option<Txn>,
}

/// Two versions in known order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VersionPair {
    pub(super) before: VersionId,
    pub(super) after: VersionId,
    pub(super) reason: VersionOrderReason,
}

/// Versions of a key that a committed transaction read and wrote.
struct KeyAccess {
    txn: Txn,
    /// Version returned by the first micro-operation, if that is a read.
    found: Option<VersionId>,
    /// Last version read before the first write: the one overwritten.
    replaced: Option<VersionId>,
    /// Version installed by the last write.
    left: Option<VersionId>,
}

impl KeyAccess {
    /// Returns the first version that the transaction encountered.
    fn start(&self) -> Option<VersionId> {
        self.found.or(self.left)
    }

    /// Returns the last version that the transaction encountered.
    fn end(&self) -> Option<VersionId> {
        self.left.or(self.found)
    }
}

/// Versions of a register with their known order.
pub(super) struct RegisterVersions {
    writes: WriteIndex,
    /// All versions, by number.
    pub(super) installed: Vec<Version>,
    /// Transactions that read each version, other than its writer.
    pub(super) readers: Vec<Vec<Txn>>,
    /// Known pairs of an earlier and a later version.
    pub(super) order: Vec<VersionPair>,
}

impl RegisterVersions {
    pub(super) fn of(
        store: &TxnStore,
        micros: &[u32],
        happened: &[bool],
        inference: Inference,
    ) -> Result<RegisterVersions, DuplicateWrite> {
        let writes = WriteIndex::of(store, micros)?;

        // Only a transaction's last write of the key installs a version, and only if the transaction happened.
        let mut installed = vec![Version { value: None, writer: None }];
        let mut numbers: FxHashMap<Code, VersionId> = FxHashMap::default();
        for &micro in micros {
            let micro = &store.micros[micro as usize];
            let MicroAction::Write(value) = micro.act else { continue };
            let is_installed = |write: &WriteRef| write.last && write.txn == micro.txn;
            if happened[micro.txn as usize] && writes.get(value).filter(is_installed).is_some() {
                numbers.insert(value, number(installed.len()));
                installed.push(Version { value: Some(value), writer: Some(micro.txn) });
            }
        }

        let mut versions =
            RegisterVersions { writes, readers: vec![Vec::new(); installed.len()], installed, order: Vec::new() };
        let accesses = versions.accesses(store, micros, &numbers);
        versions.infer(store, accesses, inference);
        Ok(versions)
    }

    /// Returns the access of each committed transaction, and records the readers of each version.
    fn accesses(&mut self, store: &TxnStore, micros: &[u32], numbers: &FxHashMap<Code, VersionId>) -> Vec<KeyAccess> {
        let mut accesses = Vec::new();
        for own in micros.chunk_by(|one, other| store.micros[*one as usize].txn == store.micros[*other as usize].txn) {
            let txn = store.micros[own[0] as usize].txn;
            if !store.committed(txn) {
                continue;
            }

            let version = |micro: u32| match store.micros[micro as usize].act {
                MicroAction::Value(None) => Some(INITIAL_VERSION),
                MicroAction::Value(Some(value)) => numbers.get(&value).copied(),
                MicroAction::Write(_) | MicroAction::List { .. } => None,
            };

            let is_write = |micro: &&u32| matches!(store.micros[**micro as usize].act, MicroAction::Write(_));
            let found = version(own[0]);
            let first_write = own.iter().position(|micro| is_write(&micro));
            let replaced = first_write.and_then(|at| at.checked_sub(1)).and_then(|at| version(own[at]));
            let left = own.iter().rev().find(is_write).and_then(|&micro| match store.micros[micro as usize].act {
                MicroAction::Write(value) => numbers.get(&value).copied(),
                _ => None,
            });

            if let Some(found) = found {
                self.readers[found as usize].push(txn);
            }
            accesses.push(KeyAccess { txn, found, replaced, left });
        }

        accesses
    }

    /// Derives the known part of the version order.
    fn infer(&mut self, store: &TxnStore, mut accesses: Vec<KeyAccess>, inference: Inference) {
        // A write follows the version that its transaction read just before.
        for access in &accesses {
            if let (Some(replaced), Some(left)) = (access.replaced, access.left) {
                let reason = VersionOrderReason::ReadThenWritten(access.txn);
                self.order.push(VersionPair { before: replaced, after: left, reason });
            }
        }

        // Transactions are numbered in the order of their invocations.
        accesses.sort_unstable_by_key(|access| access.txn);
        match inference {
            Inference::Certain | Inference::Timestamps => {}
            Inference::Sequential => self.follow_clients(store, &accesses, Scope::Process, VersionOrderReason::Process),
            Inference::Linearizable => {
                self.follow_clients(store, &accesses, Scope::RealTime, VersionOrderReason::RealTime)
            }
        }

        // Of several reasons for one pair, sorting keeps the one that assumes least.
        self.order.retain(|pair| pair.before != pair.after);
        self.order.sort_unstable();
        self.order.dedup_by_key(|pair| (pair.before, pair.after));
    }

    /// Links each access that has encountered a version to those that directly precede it.
    fn follow_clients(
        &mut self,
        store: &TxnStore,
        accesses: &[KeyAccess],
        scope: Scope,
        reason: fn(Txn, Txn) -> VersionOrderReason,
    ) {
        let accesses = accesses.iter().filter(|access| access.end().is_some());
        let with_records = accesses.map(|access| (access, &store.txns[access.txn as usize]));
        sessions::direct_pairs(with_records, scope, |before, after| {
            self.follow(before, after, reason(before.txn, after.txn))
        });
    }

    /// Orders the last version of one access before the first version of another.
    fn follow(&mut self, before: &KeyAccess, after: &KeyAccess, reason: VersionOrderReason) {
        if let (Some(end), Some(start)) = (before.end(), after.start()) {
            self.order.push(VersionPair { before: end, after: start, reason });
        }
    }

    /// Finds a cycle in the version order, if there is one.
    fn cycle(&self) -> Option<Vec<VersionId>> {
        let edge = |from, to| DependencyEdge { from, to, relation: Dependency::Ww };
        let known = self.order.iter().map(|pair| edge(pair.before, pair.after));
        let after_initial = (1..number(self.installed.len())).map(|version| edge(INITIAL_VERSION, version));
        let edges: Vec<DependencyEdge> = known.chain(after_initial).collect();

        let graph = Graph::new(self.installed.len(), &edges);
        components(&graph, DependencySet::of(&[Dependency::Ww])).cyclic.into_iter().next()
    }

    /// Returns the writers of the versions that may directly follow the initial state.
    pub(super) fn first(&self) -> Vec<Txn> {
        let mut follows = vec![false; self.installed.len()];
        for pair in &self.order {
            follows[pair.after as usize] |= pair.before != INITIAL_VERSION;
        }

        let first = self.installed.iter().zip(follows).filter(|(_, follows)| !follows);
        first.filter_map(|(version, _)| version.writer).collect()
    }
}

/// Finds the dependencies and anomalies of a key.
pub(super) fn examine(
    store: &TxnStore,
    key: Key,
    micros: &[u32],
    (happened, inference): (&[bool], Inference),
    builder: &mut GraphBuilder,
) {
    let versions = match RegisterVersions::of(store, micros, happened, inference) {
        Ok(versions) => versions,
        Err(ambiguous) => return builder.unclear.push(ambiguous),
    };

    for own in micros.chunk_by(|one, other| store.micros[*one as usize].txn == store.micros[*other as usize].txn) {
        if store.committed(store.micros[own[0] as usize].txn) {
            check_transaction(store, key, own, &versions.writes, builder);
        }
    }

    // Of two transactions that overwrote the same version, one lost the other's update.
    let mut updates: FxHashMap<VersionId, Txn> = FxHashMap::default();
    for &VersionPair { before: found, reason, .. } in &versions.order {
        let VersionOrderReason::ReadThenWritten(txn) = reason else { continue };
        if let Some(other) = updates.insert(found, txn) {
            let at = store.txns[txn as usize].ret.max(store.txns[other as usize].ret);
            builder.anomalies.record(Class::LostUpdate, at, || {
                let key = store.show_key(key);
                let value = value_text(store, versions.installed[found as usize].value);
                (vec![other, txn], format!("T1 and T2 both read {key} = {value} and then wrote it"))
            });
        }
    }

    // A contradictory version order would imply arbitrary dependencies, so none are added.
    if let Some(cycle) = versions.cycle() {
        return report_cycle(store, key, &versions, &cycle, builder);
    }

    add_dependencies(&versions, builder);
}

/// Adds the dependencies that the version order implies.
fn add_dependencies(versions: &RegisterVersions, builder: &mut GraphBuilder) {
    let writers: FxHashSet<Txn> = versions.installed.iter().filter_map(|version| version.writer).collect();

    // A transaction that read the version and wrote is an updater: under any level that forbids lost updates it wrote
    // first.
    let relation = |reader: Txn| if writers.contains(&reader) { Dependency::Update } else { Dependency::Rw };

    // The readers and the writer of a version precede the writers of later versions.
    let sources = |version: VersionId| {
        let readers = versions.readers[version as usize].iter().map(|&reader| (reader, relation(reader)));
        let writer = versions.installed[version as usize].writer.map(|writer| (writer, Dependency::Ww));
        readers.chain(writer).collect::<Vec<_>>()
    };

    let initial_readers = sources(INITIAL_VERSION);
    if !initial_readers.is_empty() {
        builder.connect_all(&initial_readers, &versions.first());
    }

    let by_earlier = versions.order.chunk_by(|one, other| one.before == other.before);
    for same in by_earlier.filter(|same| same[0].before != INITIAL_VERSION) {
        let targets: Vec<Txn> = same.iter().filter_map(|pair| versions.installed[pair.after as usize].writer).collect();
        builder.connect_all(&sources(same[0].before), &targets);
    }
}

/// Reports a cycle in the version order.
fn report_cycle(
    store: &TxnStore,
    key: Key,
    versions: &RegisterVersions,
    cycle: &[VersionId],
    builder: &mut GraphBuilder,
) {
    let is_in = |version: &VersionId| cycle.contains(version);
    let inside = || versions.order.iter().filter(|pair| is_in(&pair.before) && is_in(&pair.after));
    let involved = inside().flat_map(|pair| pair.reason.txns());
    let returns = involved.map(|txn| store.txns[txn as usize].ret).filter(|&at| at != NEVER);

    builder.anomalies.record(Class::CyclicVersions, returns.max().unwrap_or_default(), || {
        let mut txns: Vec<Txn> = Vec::new();
        let mut words = Vec::new();
        for VersionPair { before, after, reason } in inside().take(MAX_STEPS) {
            let names: Vec<String> = reason.txns().map(|txn| name(&mut txns, txn)).collect();
            let value = |version: &VersionId| value_text(store, versions.installed[*version as usize].value);
            words.push(format!("{} before {}, as {}", value(before), value(after), reason.describe(&names)));
        }

        (txns, format!("the versions of {}: {}", store.show_key(key), words.join("; ")))
    });
}

/// Maximum number of steps of a cycle shown.
const MAX_STEPS: usize = 8;

/// Returns the name of a transaction in an explanation, and adds it to `txns` if it is new.
fn name(txns: &mut Vec<Txn>, txn: Txn) -> String {
    let place = txns.iter().position(|other| *other == txn).unwrap_or_else(|| {
        txns.push(txn);
        txns.len() - 1
    });
    format!("T{}", place + 1)
}

impl VersionOrderReason {
    fn txns(self) -> impl Iterator<Item = Txn> {
        let (one, other) = match self {
            VersionOrderReason::ReadThenWritten(txn) => (txn, None),
            VersionOrderReason::Process(one, other) | VersionOrderReason::RealTime(one, other) => (one, Some(other)),
        };
        [Some(one), other].into_iter().flatten()
    }

    fn describe(self, names: &[String]) -> String {
        match (self, names) {
            (VersionOrderReason::Process(..), [one, other]) => {
                format!("one client saw the first in {one} and the second in {other}")
            }
            (VersionOrderReason::RealTime(..), [one, other]) => {
                format!("{one} saw the first and returned before {other}, which saw the second, was invoked")
            }
            _ => format!("{} read the first and wrote the second", names.join(", ")),
        }
    }
}

/// Checks that a transaction's reads agree with its own operations and with the writers of their values.
fn check_transaction(store: &TxnStore, key: Key, micros: &[u32], writes: &WriteIndex, builder: &mut GraphBuilder) {
    let mut written: Option<Code> = None;
    let mut last_read: Option<Option<Code>> = None;

    for &number in micros {
        let micro = &store.micros[number as usize];
        let txn = micro.txn;
        let at = store.txns[micro.txn as usize].ret;
        let value = match micro.act {
            MicroAction::Write(value) => {
                written = Some(value);
                continue;
            }
            MicroAction::Value(value) => value,
            MicroAction::List { .. } => continue,
        };

        // Within a transaction, a read returns the value that it last wrote, or else the one that it last read.
        if let Some(before) = written.map(Some).or(last_read).filter(|before| *before != value) {
            builder.anomalies.record(Anomaly::internal(written.is_some()), at, || {
                let did = if written.is_some() { "wrote" } else { "read" };
                let key = store.show_key(key);
                let before = value_text(store, before);
                let value = value_text(store, value);
                (vec![txn], format!("of {key}, T1 {did} {before}, and then read {value}"))
            });
        }

        let own = value.and_then(|value| writes.get(value)).filter(|write| write.txn == txn);
        if own.is_some_and(|write| write.micro > number) {
            builder.anomalies.record(Class::FutureRead, at, || {
                let key = store.show_key(key);
                let value = value_text(store, value);
                (vec![txn], format!("T1 read {key} = {value}, and only then wrote it"))
            });
        }

        last_read = Some(value);
        if let Some(value) = value {
            check_writer(store, key, txn, value, writes, builder);
        }
    }
}

/// Checks that a value read was written, by a transaction that neither aborted nor overwrote it.
fn check_writer(store: &TxnStore, key: Key, txn: Txn, value: Code, writes: &WriteIndex, builder: &mut GraphBuilder) {
    let at = store.txns[txn as usize].ret;
    let read = || format!("T1 read {} = {}", store.show_key(key), store.codes.show(value));
    let anomalies = &mut builder.anomalies;

    // Adya's G1a is a read of an aborted write, and G1b a read of a write that was not its transaction's last.
    match writes.get(value) {
        None => {
            anomalies.record(Class::GarbageRead, at, || (vec![txn], format!("{}, which was never written", read())))
        }

        Some(write) if store.txns[write.txn as usize].outcome == Outcome::Fail => {
            anomalies
                .record(Class::G1a, at, || (vec![txn, write.txn], format!("{}, which T2 wrote, and failed", read())));
        }

        Some(write) if !write.last && write.txn != txn => {
            let words = || (vec![txn, write.txn], format!("{}, which T2 wrote, and then wrote over", read()));
            anomalies.record(Class::G1b, at, words);
            builder.add_edge(write.txn, txn, Dependency::Wr);
        }

        Some(write) => builder.add_edge(write.txn, txn, Dependency::Wr),
    }
}
