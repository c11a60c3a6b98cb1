//! Process order and real-time order of transactions.
//!
//! In both, a committed transaction precedes those that are invoked after its completion: in real time all of them,
//! otherwise those of its own [session](grudge_checkers_history::Event::session). An indeterminate transaction may take effect
//! at any time after its invocation, so nothing follows it.

use grudge_checkers_history::Outcome;
use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use super::anomaly::Scope;
use super::dependencies::{Dependency, GraphBuilder};
use super::txn_store::{Position, Txn, TxnRecord, number};

/// Returns a number that transactions share if their order counts.
fn group(record: &TxnRecord, scope: Scope) -> u32 {
    if scope == Scope::RealTime { 0 } else { record.process }
}

/// A committed transaction, or something that belongs to one.
#[derive(Clone, Copy)]
struct Committed<T> {
    item: T,
    call: Position,
    ret: Position,
}

/// The committed transactions of a group that later ones may directly follow.
struct Frontier<T> {
    pending: SmallVec<[Committed<T>; 1]>,
    /// The completed ones that no other completed one follows.
    latest: SmallVec<[Committed<T>; 1]>,
}

impl<T: Copy> Frontier<T> {
    fn new() -> Self {
        Frontier { pending: SmallVec::new(), latest: SmallVec::new() }
    }

    /// Takes in the completions before a position.
    fn advance(&mut self, position: Position) {
        while let Some(next) = self.pending.last().copied().filter(|next| next.ret < position) {
            self.pending.pop();
            self.latest.retain(|before| before.ret > next.call);
            self.latest.push(next);
        }
    }

    fn add(&mut self, committed: Committed<T>) {
        let place = self.pending.partition_point(|other| other.ret > committed.ret);
        self.pending.insert(place, committed);
    }
}

/// Passes to `each` the pairs of an earlier and a later item from which the whole order follows. The items are in the
/// order of the invocations of their transactions.
pub(super) fn direct_pairs<'r, T: Copy>(
    items: impl Iterator<Item = (T, &'r TxnRecord)>,
    scope: Scope,
    mut each: impl FnMut(T, T),
) {
    let mut frontiers: FxHashMap<u32, Frontier<T>> = FxHashMap::default();
    for (item, record) in items {
        let frontier = frontiers.entry(group(record, scope)).or_insert_with(Frontier::new);
        frontier.advance(record.call);
        frontier.latest.iter().for_each(|before| each(before.item, item));

        if record.outcome == Outcome::Ok {
            frontier.add(Committed { item, call: record.call, ret: record.ret });
        }
    }
}

/// Adds process order.
pub(super) fn process_order(txns: &[TxnRecord], happened: impl Fn(Txn) -> bool, builder: &mut GraphBuilder) {
    let happened = (0..).zip(txns).filter(|(txn, _)| happened(*txn));
    direct_pairs(happened, Scope::Process, |before, txn| builder.add_edge(before, txn, Dependency::Process));
}

/// Divides the transactions into few *chains*, in which each precedes the next, and returns the chain of each. Chains
/// are numbered in the order of their first transactions.
pub(super) fn chains(txns: &[TxnRecord], scope: Scope) -> Vec<u32> {
    let mut returns = by_return(txns).into_iter().peekable();
    let mut free: FxHashMap<u32, Vec<u32>> = FxHashMap::default();
    let mut chains: Vec<u32> = Vec::with_capacity(txns.len());
    let mut count = 0;

    for record in txns {
        // A chain can be continued as soon as its last transaction has completed.
        while let Some((_, before)) = returns.next_if(|(ret, _)| *ret < record.call) {
            free.entry(group(&txns[before as usize], scope)).or_default().push(chains[before as usize]);
        }

        // An indeterminate transaction would end a chain, so it gets its own.
        let continued =
            free.get_mut(&group(record, scope)).filter(|_| record.outcome == Outcome::Ok).and_then(Vec::pop);
        chains.push(continued.unwrap_or(number(count)));
        count += usize::from(continued.is_none());
    }

    chains
}

/// Returns the committed transactions with the positions of their completions, in that order.
pub(super) fn by_return(txns: &[TxnRecord]) -> Vec<(Position, Txn)> {
    let committed = (0..).zip(txns).filter(|(_, txn)| txn.outcome == Outcome::Ok);
    let mut returns: Vec<(Position, Txn)> = committed.map(|(txn, record)| (record.ret, txn)).collect();
    returns.sort_unstable();
    returns
}

/// Adds real-time order: a completed transaction precedes all that are invoked later. All completions between two
/// invocations share a hub, which links to the second invocation and to the next hub, so the number of edges is linear
/// in that of the transactions.
pub(super) fn real_time(txns: &[TxnRecord], happened: impl Fn(Txn) -> bool, builder: &mut GraphBuilder) {
    let mut returns = by_return(txns).into_iter().peekable();
    let mut latest = None;
    for (txn, transaction) in (0..).zip(txns).filter(|(txn, _)| happened(*txn)) {
        let mut hub = None;
        while let Some((_, returned)) = returns.next_if(|(ret, _)| *ret < transaction.call) {
            let hub = *hub.get_or_insert_with(|| builder.add_hub());
            builder.add_edge(returned, hub, Dependency::RealTime);
        }

        // Chaining the hubs makes earlier completions precede all later invocations, too.
        if let Some(hub) = hub
            && let Some(before) = latest.replace(hub)
        {
            builder.add_edge(before, hub, Dependency::Onward);
        }

        if let Some(hub) = latest {
            builder.add_edge(hub, txn, Dependency::Onward);
        }
    }
}
