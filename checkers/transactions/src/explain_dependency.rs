//! Explains why one transaction precedes another.

use rustc_hash::FxHashSet;

use super::dependencies::Dependency;
use super::lists::AppendOrder;
use super::registers::{INITIAL_VERSION, RegisterVersions, VersionOrderReason, VersionPair};
use super::text::{list_text, value_text, written};
use super::txn_store::{Code, Key, ListPrefix, MicroAction, Txn, TxnStore};
use super::write_index::KeyIndex;
use super::{Inference, Kind};

/// Data for explanations.
pub(super) struct TxnExplainer<'l> {
    pub(super) store: &'l TxnStore,
    pub(super) by_key: &'l KeyIndex,
    pub(super) happened: &'l [bool],
    pub(super) kind: Kind,
    pub(super) inference: Inference,
}

/// A transaction with its name in the explanation.
#[derive(Clone, Copy)]
struct NamedTxn<'n> {
    txn: Txn,
    name: &'n str,
}

impl TxnExplainer<'_> {
    /// Explains a dependency of the data by the values involved; the transactions are given with their names.
    pub(super) fn explain(&self, from: (Txn, &str), relation: Dependency, to: (Txn, &str)) -> Option<String> {
        let from = NamedTxn { txn: from.0, name: from.1 };
        let to = NamedTxn { txn: to.0, name: to.1 };
        let store = self.store;

        // The graph does not store the key of an edge, so the keys that both transactions use are examined again.
        let theirs: FxHashSet<Key> = store.micros_of(to.txn).iter().map(|micro| micro.key).collect();
        let mut keys: Vec<Key> = store.micros_of(from.txn).iter().map(|micro| micro.key).collect();
        keys.retain(|key| theirs.contains(key));
        keys.dedup();

        keys.into_iter().find_map(|key| match self.kind {
            Kind::ListAppend => self.of_list(key, from, relation, to),
            Kind::RwRegister => self.of_register(key, from, relation, to),
        })
    }

    fn of_list(&self, key: Key, from: NamedTxn<'_>, relation: Dependency, to: NamedTxn<'_>) -> Option<String> {
        let store = self.store;
        let order = AppendOrder::of(store, key, self.by_key.of(key), self.happened).ok()?;
        let one = from.name;
        let other = to.name;
        let name = store.show_key(key);
        let shown = |place: u32| store.codes.show(order.list[place as usize]);
        let unseen_append = |txn: Txn| {
            let mut appended = self.writes(txn, key).filter(|value| !order.list.contains(value));
            if order.unseen.contains(&txn) { appended.next() } else { None }
        };

        match relation {
            Dependency::Ww => {
                let mut pairs = order.known.windows(2);
                if let Some(pair) = pairs.find(|pair| pair[0].txn == from.txn && pair[1].txn == to.txn) {
                    let first = shown(pair[0].at);
                    let second = shown(pair[1].at);
                    return Some(format!("{one} appended {first} to {name}, and {other} {second} after it"));
                }

                // Otherwise the edge leads from the last append that was read to one that was never read.
                let last = shown(order.known.last().filter(|last| last.txn == from.txn)?.at);
                let element = store.codes.show(unseen_append(to.txn)?);
                Some(format!(
                    "{one} appended {last} to {name}, and {other} {element}, which no read shows, so after it"
                ))
            }

            Dependency::Wr => self.reads(&order, to.txn, key).find_map(|(slice, found)| {
                let last = order.last(slice.len)?;
                let element = shown(last.at);
                (last.txn == from.txn).then(|| format!("{other} read {name} = {found}, where {one} appended {element}"))
            }),

            Dependency::Rw | Dependency::Update => self.reads(&order, from.txn, key).find_map(|(slice, found)| {
                let missed = match order.next(slice.len) {
                    Some(next) => (next.txn == to.txn).then(|| shown(next.at)),
                    None => unseen_append(to.txn).map(|element| store.codes.show(element)),
                };
                let and = if relation == Dependency::Update { ", appended to it" } else { "" };
                Some(format!("{one} read {name} = {found}{and} and did not see {}, which {other} appended", missed?))
            }),

            _ => None,
        }
    }

    fn writes(&self, txn: Txn, key: Key) -> impl Iterator<Item = Code> {
        let micros = self.store.micros_of(txn).iter().filter(move |micro| micro.key == key);
        micros.filter_map(written)
    }

    /// Returns the reads of a key that agree with its order: each without the reader's own appends, and complete as
    /// text.
    fn reads(&self, order: &AppendOrder<'_>, txn: Txn, key: Key) -> impl Iterator<Item = (ListPrefix, String)> {
        let micros = self.store.micros_of(txn).iter().filter(move |micro| micro.key == key);
        micros.filter_map(move |micro| match micro.act {
            MicroAction::List { base, own } if base.len <= order.agreement(self.store, base.branch) => {
                let own: Vec<Code> = self.writes(txn, key).take(own as usize).collect();
                Some((base, list_text(self.store, &self.store.full_list(base, &own))))
            }
            _ => None,
        })
    }

    fn of_register(&self, key: Key, from: NamedTxn<'_>, relation: Dependency, to: NamedTxn<'_>) -> Option<String> {
        let store = self.store;
        let versions = RegisterVersions::of(store, self.by_key.of(key), self.happened, self.inference).ok()?;
        let one = from.name;
        let other = to.name;
        let name = store.show_key(key);
        let value = |version: u32| value_text(store, versions.installed[version as usize].value);
        let writer = |version: u32| versions.installed[version as usize].writer;
        let has_read = |version: u32, txn: Txn| versions.readers[version as usize].contains(&txn);

        let why = |why: VersionOrderReason, before: u32, after: u32| match why {
            VersionOrderReason::ReadThenWritten(txn) if txn == to.txn => {
                format!("{other} read {} and wrote {}", value(before), value(after))
            }
            VersionOrderReason::ReadThenWritten(_) => {
                format!("the writer of {} had read {}", value(after), value(before))
            }
            VersionOrderReason::Process(..) => format!("one client saw {} before {}", value(before), value(after)),
            VersionOrderReason::RealTime(..) => format!("{} was seen before {}", value(before), value(after)),
        };

        let mut overwrites = versions.order.iter().filter(|pair| writer(pair.after) == Some(to.txn));
        match relation {
            Dependency::Ww => {
                let &VersionPair { before, after, reason } =
                    overwrites.find(|pair| writer(pair.before) == Some(from.txn))?;
                Some(format!("{one} wrote {name} = {}, and {}", value(before), why(reason, before, after)))
            }

            Dependency::Wr => {
                let micros = store.micros_of(to.txn);
                let was_read = |value: &Code| {
                    micros.iter().any(|micro| micro.key == key && micro.act == MicroAction::Value(Some(*value)))
                };
                let written = self.writes(from.txn, key).find(was_read)?;
                Some(format!("{other} read {name} = {}, which {one} wrote", store.codes.show(written)))
            }

            Dependency::Rw | Dependency::Update => {
                if let Some(&VersionPair { before, after, reason }) =
                    overwrites.find(|pair| has_read(pair.before, from.txn))
                {
                    return Some(format!("{one} read {name} = {}, and {}", value(before), why(reason, before, after)));
                }

                // The initial state precedes every version, without a pair that says so.
                if !has_read(INITIAL_VERSION, from.txn) {
                    return None;
                }

                let written = self.writes(to.txn, key).last()?;
                Some(format!(
                    "{one} read {name} before anything was written, and {other} wrote {}",
                    store.codes.show(written)
                ))
            }

            _ => None,
        }
    }
}
