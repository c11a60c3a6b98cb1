//! Reduces the counterexample of a queue, stack or set value by value. A legal order stays legal without all operations
//! on one value, wherever they stand in it.

use std::collections::BTreeMap;

use grudge_checkers_history::order::OpId;
use rustc_hash::{FxHashMap, FxHashSet};

use super::objects::Role;
use super::{Bounds, Found, GraphSearch, exhaustive};
use crate::models::Datum;

impl GraphSearch<'_> {
    /// Leaves the values out of a part without a legal order that it does not need for that.
    pub(super) fn drop_needless_values(&mut self, part: &mut Vec<OpId>, dead_end: &mut Vec<OpId>, bounds: Bounds) {
        let mut pieces = self.pieces(part);
        let mut size = pieces.len();

        // As in delta debugging, the chunks are halved down to single values.
        while size > 0 {
            let mut from = 0;
            while from < pieces.len() && !bounds.is_over() {
                let chunk = from..pieces.len().min(from + size);
                let gone: FxHashSet<OpId> = pieces[chunk.clone()].iter().flatten().copied().collect();
                let rest: Vec<OpId> = part.iter().copied().filter(|op| !gone.contains(op)).collect();

                match exhaustive::search(self.order, &mut self.objects, &rest, bounds.share(0.1)) {
                    Found::Contradiction(end) => {
                        *part = rest;
                        *dead_end = end;
                        pieces.drain(chunk);
                    }
                    Found::Order(_) | Found::Nothing => from += size,
                }
            }
            size /= 2;
        }
    }

    /// Leaves the removals of unknown outcome out, where the part shows a removal for each value that it adds.
    pub(super) fn drop_needless_removals(&self, part: &mut Vec<OpId>) {
        let mut left: FxHashMap<(u32, Datum), i64> = FxHashMap::default();
        for op in part.iter() {
            let call = self.objects.call(*op);
            if let Some(value) = self.objects.contained_value(*op) {
                *left.entry((call.key, value)).or_default() += if call.observes.is_some() { -1 } else { 1 };
            }
        }

        let with_values: FxHashSet<u32> =
            left.iter().filter(|(_, left)| **left > 0).map(|((key, _), _)| *key).collect();
        part.retain(|op| !self.objects.takes_unknown_value(*op) || with_values.contains(&self.objects.call(*op).key));
    }

    /// Groups the operations that are left out together, in the order of their first ones. Other objects have none.
    fn pieces(&self, part: &[OpId]) -> Vec<Vec<OpId>> {
        let mut first: FxHashMap<(u32, Datum), OpId> = FxHashMap::default();
        let mut pieces: BTreeMap<OpId, Vec<OpId>> = BTreeMap::new();

        for &op in part {
            let call = self.objects.call(op);
            let place = match self.objects.contained_value(op) {
                Some(value) => *first.entry((call.key, value)).or_insert(op),
                None if call.is_pure && call.role == Role::Must => op,
                None => continue,
            };
            pieces.entry(place).or_default().push(op);
        }

        if first.is_empty() { Vec::new() } else { pieces.into_values().collect() }
    }
}
