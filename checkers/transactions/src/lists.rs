//! Version order, anomalies and dependencies of one key that holds a list.
//!
//! A list shows the order of its appends (Kingsbury and Alvaro, "Elle", 2020, section 4.2), so the longest list read
//! gives the order of all its elements. Appends that happened and were never read come later: a list only grows, and
//! the readers of the longest one did not see them. The order among them is unknown, and nothing is inferred from it.
//!
//! The dependencies are then complete: if no key has an anomalous read, every order of the transactions that agrees
//! with all dependencies is a valid one. Take a read of a key. The appends that it returned precede it (the last one by
//! write-read, earlier ones by write-write), and the next append, all later ones and all that were never read follow it
//! (by read-write). So the read finds exactly its list in that order; if the reader appended some of it, internal
//! consistency covers the rest.

use smallvec::SmallVec;

use super::anomaly::{Anomaly, Class};
use super::dependencies::{Dependency, GraphBuilder};
use super::text::{elements_text, list_text};
use super::txn_store::{Code, Key, ListPrefix, Micro, MicroAction, Txn, TxnStore, number};
use super::write_index::{DuplicateWrite, WriteIndex, WriteRef};

/// An append that a read returned.
#[derive(Clone, Copy)]
pub(super) struct KnownAppend {
    /// Index of its element in the list.
    pub(super) at: u32,
    pub(super) txn: Txn,
}

/// Two appends of a transaction, of which a list shows only the later one.
#[derive(Clone, Copy)]
struct SkippedAppend {
    txn: Txn,
    missing: Code,
    shown: Code,
}

/// Order of the appends to a key.
pub(super) struct AppendOrder<'l> {
    /// Longest list that was read.
    pub(super) list: &'l [Code],
    pub(super) branch: u32,
    /// Appends in the list by transactions that happened.
    pub(super) known: Vec<KnownAppend>,
    /// Transactions that happened and made appends that no read returned.
    pub(super) unseen: Vec<Txn>,
    /// First append that the list skips.
    skipped: Option<SkippedAppend>,
    writes: WriteIndex,
}

impl<'l> AppendOrder<'l> {
    pub(super) fn of(store: &'l TxnStore, key: Key, micros: &[u32], happened: &[bool]) -> Result<Self, DuplicateWrite> {
        let writes = WriteIndex::of(store, micros)?;

        // The longest read gives the order. Branch 0 is the empty list.
        let mut branch = 0;
        for &other in store.branches_of(key) {
            if branch == 0 || store.branch(other).len() > store.branch(branch).len() {
                branch = other;
            }
        }

        let list = if branch == 0 { &[] } else { store.branch(branch) };
        let writer = |element: &Code| writes.get(*element).map(|write| write.txn).filter(|txn| happened[*txn as usize]);
        let known: Vec<KnownAppend> =
            (0..).zip(list).filter_map(|(at, element)| Some(KnownAppend { at, txn: writer(element)? })).collect();

        let appends =
            micros.iter().filter(|&&micro| matches!(store.micros[micro as usize].act, MicroAction::Write(_))).count();
        let mut unseen = Vec::new();
        let mut skipped = None;

        // Usually every append was read, and there is nothing left to look for.
        if appends > known.len() {
            let seen: rustc_hash::FxHashSet<Code> = list.iter().copied().collect();
            let mut missing = None;
            for &micro in micros {
                let micro = &store.micros[micro as usize];
                let MicroAction::Write(element) = micro.act else { continue };
                if !happened[micro.txn as usize] {
                    continue;
                }

                if seen.contains(&element) {
                    // Transactions are atomic: a list with this append must have the transaction's earlier ones.
                    if let Some((txn, missing)) = missing
                        && txn == micro.txn
                        && skipped.is_none()
                    {
                        skipped = Some(SkippedAppend { txn, missing, shown: element });
                    }
                    continue;
                }

                missing = Some((micro.txn, element));
                if unseen.last() != Some(&micro.txn) {
                    unseen.push(micro.txn);
                }
            }
        }

        Ok(AppendOrder { list, branch, known, unseen, skipped, writes })
    }

    /// Returns the last known append among the first `len` elements.
    pub(super) fn last(&self, len: u32) -> Option<KnownAppend> {
        self.after(len).checked_sub(1).map(|at| self.known[at])
    }

    /// Returns the first known append after the first `len` elements.
    pub(super) fn next(&self, len: u32) -> Option<KnownAppend> {
        self.known.get(self.after(len)).copied()
    }

    fn after(&self, len: u32) -> usize {
        self.known.partition_point(|append| append.at < len)
    }

    /// Returns the length of the common prefix of a branch and the order.
    pub(super) fn agreement(&self, store: &TxnStore, branch: u32) -> u32 {
        if branch == self.branch {
            return number(self.list.len());
        }
        number(self.list.iter().zip(store.branch(branch)).take_while(|(one, other)| one == other).count())
    }
}

/// Index of the first anomaly of each class in a branch.
struct BranchCheck {
    number: u32,
    /// Length of its common prefix with the order.
    agrees: u32,
    /// First index of an element that was never appended, that an aborted transaction appended, or that occurred
    /// before.
    garbage: u32,
    aborted: u32,
    twice: u32,
}

impl BranchCheck {
    fn of(store: &TxnStore, order: &AppendOrder<'_>, number: u32) -> BranchCheck {
        let agrees = order.agreement(store, number);
        let mut branch = BranchCheck { number, agrees, garbage: u32::MAX, aborted: u32::MAX, twice: u32::MAX };
        let mut seen = rustc_hash::FxHashSet::default();

        for (at, &element) in (0..).zip(store.branch(number)) {
            match order.writes.get(element) {
                None => branch.garbage = branch.garbage.min(at),
                Some(write) if is_aborted(store, write.txn) => branch.aborted = branch.aborted.min(at),
                Some(_) => {}
            }

            if !seen.insert(element) {
                branch.twice = branch.twice.min(at);
            }
        }

        branch
    }
}

fn is_aborted(store: &TxnStore, txn: Txn) -> bool {
    store.txns[txn as usize].outcome == grudge_checkers_history::Outcome::Fail
}

/// Finds the dependencies and anomalies of a key.
pub(super) fn examine(store: &TxnStore, key: Key, micros: &[u32], happened: &[bool], builder: &mut GraphBuilder) {
    let order = match AppendOrder::of(store, key, micros, happened) {
        Ok(order) => order,
        Err(ambiguous) => return builder.unclear.push(ambiguous),
    };

    let branches: SmallVec<[BranchCheck; 1]> =
        store.branches_of(key).iter().map(|&number| BranchCheck::of(store, &order, number)).collect();
    let mut check = ListCheck { store, key, order, branches, micros, builder, at_end: Vec::new(), updates: Vec::new() };

    // The micro-operations of a transaction are adjacent. Only committed transactions have reads to check.
    let mut rest = micros;
    while let Some(&first) = rest.first() {
        let txn = store.micros[first as usize].txn;
        let len = rest.iter().take_while(|&&micro| store.micros[micro as usize].txn == txn).count();
        let (own, others) = rest.split_at(len);
        if store.committed(txn) {
            check.check_transaction(txn, own);
        }

        rest = others;
    }

    check.order_appends();
    check.check_lost_updates();
}

/// A read within its transaction.
struct ListRead<'w> {
    txn: Txn,
    /// The number of the micro-operation.
    micro: u32,
    base: ListPrefix,
    /// The transaction's own appends that the read returned: all earlier ones, if it is consistent.
    own: &'w [Code],
    written: &'w [Code],
}

impl ListRead<'_> {
    fn full_list(&self, store: &TxnStore) -> Vec<Code> {
        store.full_list(self.base, self.own)
    }
}

/// State of the examination of one key.
struct ListCheck<'l, 'f> {
    store: &'l TxnStore,
    key: Key,
    order: AppendOrder<'l>,
    branches: SmallVec<[BranchCheck; 1]>,
    micros: &'l [u32],
    builder: &'f mut GraphBuilder,
    /// Readers of the whole list.
    at_end: Vec<Txn>,
    /// Transactions that read a prefix and then appended.
    updates: Vec<ListUpdate>,
}

/// A transaction that read a prefix of a list and then appended to it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ListUpdate {
    /// Length of the prefix.
    len: u32,
    txn: Txn,
}

impl ListCheck<'_, '_> {
    /// Checks the reads of a committed transaction, and adds their dependencies.
    fn check_transaction(&mut self, txn: Txn, micros: &[u32]) {
        let store = self.store;
        let mut before: Option<ListPrefix> = None;
        let mut written: SmallVec<[Code; 4]> = SmallVec::new();

        for &micro in micros {
            match store.micros[micro as usize].act {
                MicroAction::Write(element) => {
                    // The first append after a read claims to extend the list that was read.
                    if let Some(slice) = before.filter(|slice| written.is_empty() && self.agrees(*slice)) {
                        self.updates.push(ListUpdate { len: slice.len, txn });
                    }
                    written.push(element);
                }

                MicroAction::List { base, own } => {
                    let read = ListRead { txn, micro, base, own: &written[..own as usize], written: &written };
                    self.check_internal(&read, before);
                    self.check_future(&read);
                    self.check_elements(&read);
                    self.order_of_read(&read);
                    before = Some(base);
                }

                MicroAction::Value(_) => {}
            }
        }
    }

    fn branch(&self, slice: ListPrefix) -> Option<&BranchCheck> {
        let at = self.branches.binary_search_by_key(&slice.branch, |branch| branch.number).ok()?;
        Some(&self.branches[at])
    }

    /// Tells whether a read is a prefix of the longest one.
    fn agrees(&self, slice: ListPrefix) -> bool {
        self.branch(slice).is_none_or(|branch| slice.len <= branch.agrees)
    }

    /// Checks that a read agrees with the transaction's earlier reads and appends.
    fn check_internal(&mut self, read: &ListRead<'_>, before: Option<ListPrefix>) {
        let ListCheck { store, key, .. } = *self;
        let is_same = |before: ListPrefix| before == read.base || store.list(before) == store.list(read.base);

        // A read must return all of its transaction's earlier appends, and the same of others as before.
        let misses_own_write = read.own.len() < read.written.len();
        if misses_own_write || !before.is_none_or(is_same) {
            self.builder.anomalies.record(
                Anomaly::internal(misses_own_write),
                store.txns[read.txn as usize].ret,
                || {
                    let found = before.map(|before| format!("read {}", list_text(store, store.list(before))));
                    let appended = Some(read.written).filter(|written| !written.is_empty());
                    let appended = appended.map(|written| format!("appended {}", elements_text(store, written)));
                    let before: Vec<String> = found.into_iter().chain(appended).collect();

                    let key = store.show_key(key);
                    let before = before.join(", ");
                    let found = list_text(store, &read.full_list(store));
                    (vec![read.txn], format!("of {key}, T1 {before}, and then read {found}"))
                },
            );
        }
    }

    /// Checks that no element was read before its own transaction appended it.
    fn check_future(&mut self, read: &ListRead<'_>) {
        let ListCheck { store, key, .. } = *self;
        let Some(last) = store.list(read.base).last() else { return };
        let Some(write) = self.order.writes.get(*last).filter(|write| write.txn == read.txn) else { return };

        if write.micro < read.micro && !read.own.is_empty() {
            // The element is at the end, as it should be, and also before that.
            self.builder.anomalies.record(Class::DuplicateElements, store.txns[read.txn as usize].ret, || {
                let key = store.show_key(key);

                let found = list_text(store, &read.full_list(store));
                let own = store.codes.show(*last);
                (
                    vec![read.txn],
                    format!("T1 read {key} = {found}, where {own} is not at its place; it was appended once"),
                )
            });
        } else if write.micro > read.micro {
            self.builder.anomalies.record(Class::FutureRead, store.txns[read.txn as usize].ret, || {
                let key = store.show_key(key);
                let found = list_text(store, &read.full_list(store));
                let own = store.codes.show(*last);
                (vec![read.txn], format!("T1 read {key} = {found}, and only then appended {own}"))
            });
        }
    }

    /// Checks that each element was appended once, by a transaction that did not abort, and that the last one was its
    /// transaction's last append.
    fn check_elements(&mut self, read: &ListRead<'_>) {
        let ListCheck { store, key, .. } = *self;
        let ListRead { txn, base, .. } = *read;
        let Some(branch) = self.branch(base) else { return };
        let BranchCheck { garbage, aborted, twice, .. } = *branch;
        let at = store.txns[txn as usize].ret;
        let list = store.list(base);
        let found = || format!("T1 read {} = {}", store.show_key(key), list_text(store, &read.full_list(store)));
        let shown = |place: u32| store.codes.show(list[place as usize]);
        let anomalies = &mut self.builder.anomalies;

        // A read has an anomaly of its branch if it is long enough to contain the element.
        if garbage < base.len {
            anomalies.record(Class::GarbageRead, at, || {
                (vec![txn], format!("{}, but {} was never appended", found(), shown(garbage)))
            });
        }

        if twice < base.len {
            anomalies.record(Class::DuplicateElements, at, || {
                (vec![txn], format!("{}, which has {} twice; it was appended once", found(), shown(twice)))
            });
        }

        let writer = |place: u32| self.order.writes.get(list[place as usize]);
        if aborted < base.len
            && let Some(write) = writer(aborted)
        {
            anomalies.record(Class::G1a, at, || {
                (vec![txn, write.txn], format!("{}, but T2 appended {} and failed", found(), shown(aborted)))
            });
        }

        // A list that ends in the middle of another transaction's appends is an intermediate state (G1b).
        let last = base.len.checked_sub(1).and_then(|last| Some((last, writer(last)?)));
        let is_intermediate = |write: &WriteRef| !write.last && write.txn != txn && !is_aborted(store, write.txn);
        if let Some((last, write)) = last.filter(|(_, write)| is_intermediate(write)) {
            anomalies.record(Class::G1b, at, || {
                let words = format!("{}, where {} is T2's, which appended more to it after that", found(), shown(last));
                (vec![txn, write.txn], words)
            });
        }
    }

    /// Adds the dependencies of a read on the appends around it.
    fn order_of_read(&mut self, read: &ListRead<'_>) {
        let ListRead { txn, base, .. } = *read;
        if !self.agrees(base) {
            return self.report_incompatible(txn, base);
        }

        // The reader follows the last append that it saw.
        if let Some(last) = self.order.last(base.len) {
            self.builder.add_edge(last.txn, txn, Dependency::Wr);
        }

        // It precedes the first append that it missed. Appends that nobody read are linked later, all at once.
        match self.order.next(base.len) {
            Some(next) => self.builder.add_edge(txn, next.txn, Dependency::Rw),
            None if !self.order.unseen.is_empty() => self.at_end.push(txn),
            None => {}
        }
    }

    /// Reports a read that is no prefix of the longest one.
    fn report_incompatible(&mut self, txn: Txn, base: ListPrefix) {
        let ListCheck { store, key, .. } = *self;
        let longest = ListPrefix { branch: self.order.branch, len: number(self.order.list.len()) };
        let mut readers = self.micros.iter().map(|&micro| &store.micros[micro as usize]);
        self.builder.anomalies.record(Class::IncompatibleOrder, store.txns[txn as usize].ret, || {
            let is_longest = |micro: &&Micro| matches!(micro.act, MicroAction::List { base, .. } if base == longest);
            let other = readers.find(is_longest).map_or(txn, |micro| micro.txn);

            let key = store.show_key(key);
            let one = list_text(store, store.list(base));
            let two = list_text(store, self.order.list);

            if other == txn {
                (vec![txn], format!("T1 read {key} = {one} and {two}: neither is the beginning of the other"))
            } else {
                let words = format!("T1 read {key} = {one}, and T2 read {two}: neither is the beginning of the other");
                (vec![txn, other], words)
            }
        });
    }

    /// Adds the write-write dependencies, and those on appends that were never read.
    fn order_appends(&mut self) {
        let ListCheck { store, key, .. } = *self;
        for at in 1..self.order.known.len() {
            let one = self.order.known[at - 1];
            let other = self.order.known[at];
            if one.txn == other.txn {
                self.check_own_order(one, other);
            } else {
                self.builder.add_edge(one.txn, other.txn, Dependency::Ww);
            }
        }

        if let Some(SkippedAppend { txn, missing, shown }) = self.order.skipped {
            self.builder.anomalies.record(Class::IncompatibleOrder, store.txns[txn as usize].ret, || {
                let key = store.show_key(key);
                let list = list_text(store, self.order.list);
                let before = store.codes.show(missing);
                let shown = store.codes.show(shown);
                (vec![txn], format!("T1 appended {before} to {key} before {shown}, but it was read as {list}"))
            });
        }

        // A transaction that read the whole list and appended is an updater: under any level that forbids lost updates
        // it wrote first.
        let unseen: rustc_hash::FxHashSet<Txn> = self.order.unseen.iter().copied().collect();
        let relation = |txn: &Txn| if unseen.contains(txn) { Dependency::Update } else { Dependency::Rw };
        let mut sources: Vec<(Txn, Dependency)> = self.at_end.iter().map(|txn| (*txn, relation(txn))).collect();

        // Appends that were never read follow the last known append, and every read of the whole list.
        sources.extend(self.order.known.last().map(|last| (last.txn, Dependency::Ww)));
        sources.sort_unstable();
        sources.dedup();
        self.builder.connect_all(&sources, &self.order.unseen);

        self.check_dirty_updates();
    }

    /// Reports appends of aborted transactions that are followed by an append that happened.
    fn check_dirty_updates(&mut self) {
        let ListCheck { store, key, .. } = *self;
        for (at, &element) in (0..).zip(self.order.list) {
            let Some(write) = self.order.writes.get(element).filter(|write| is_aborted(store, write.txn)) else {
                continue;
            };
            let Some(KnownAppend { at: after, txn: next }) = self.order.next(at) else { break };
            self.builder.anomalies.record(Class::DirtyUpdate, store.txns[write.txn as usize].ret, || {
                let key = store.show_key(key);
                let lost = store.codes.show(element);
                let kept = store.codes.show(self.order.list[after as usize]);
                (vec![write.txn, next], format!("T1 appended {lost} to {key} and failed; T2 appended {kept} after it"))
            });
        }
    }

    /// Checks that a transaction's appends are in the list in its order. (If another transaction's element lies
    /// between, there is a cycle.)
    fn check_own_order(&mut self, first: KnownAppend, second: KnownAppend) {
        let ListCheck { store, key, .. } = *self;
        let element = |append: KnownAppend| self.order.list[append.at as usize];
        let made = |element: Code| self.order.writes.get(element).map(|write| write.micro);
        if made(element(first)) > made(element(second)) {
            self.builder.anomalies.record(Class::IncompatibleOrder, store.txns[first.txn as usize].ret, || {
                let one = store.codes.show(element(first));
                let other = store.codes.show(element(second));
                let key = store.show_key(key);
                let list = list_text(store, self.order.list);
                (vec![first.txn], format!("T1 appended {other} to {key} before {one}, but it was read as {list}"))
            });
        }
    }

    /// Reports lost updates: of two transactions that read the same list and then appended, the later one should have
    /// read the append of the other.
    fn check_lost_updates(&mut self) {
        let ListCheck { store, key, .. } = *self;
        self.updates.sort_unstable();

        for same in self.updates.chunk_by(|one, other| one.len == other.len).filter(|same| same.len() > 1) {
            let at = same.iter().map(|update| store.txns[update.txn as usize].ret).max().unwrap_or_default();
            self.builder.anomalies.record(Class::LostUpdate, at, || {
                let key = store.show_key(key);
                let list = list_text(store, &self.order.list[..same[0].len as usize]);
                let words = format!("T1 and T2 both read {key} = {list} and then appended to it");
                (vec![same[0].txn, same[1].txn], words)
            });
        }
    }
}
