//! A column `expected` beside `value`, which no mapping names.
//!
//! If the `value` of a `cas` is a pair, that is either its old and its new value, or the new value of a register that
//! holds pairs. Such a `cas` is stored in both ways, and all operations of the log decide.
//!
//! `expected` is ignored if the `value` of each `cas` is `[old, new]` already, and nothing shows that the register
//! holds pairs.

use serde_json::Value;

use super::details::Detail;
use super::store::Store;
use crate::graph::OpId;
use crate::history::{Event, Kind};

impl Store {
    /// Decides whether `expected` counts, and returns true if so. `is_needed` is set if a `cas` cannot do without it.
    pub(super) fn settle_expected(&mut self, is_needed: bool) -> bool {
        let counts = is_needed || self.holds_pairs();
        if counts {
            self.relabel(Detail::WithExpected, Detail::Value);
        }
        counts
    }

    /// Returns true if a `cas` is in doubt, and its register holds pairs.
    fn holds_pairs(&self) -> bool {
        let mut has_doubt = false;
        let mut has_pair = false;
        let mut event = Event::empty();

        for op in 0..self.ops.len() as OpId {
            let name = self.names.name(self.ops[op as usize].f);
            let is_among = |names: [&str; 2]| names.iter().any(|known| known.eq_ignore_ascii_case(name));
            let is_read = is_among(["read", "get"]) && self.ops[op as usize].outcome == Kind::Ok;

            self.fill(op, is_read, &mut event);
            has_pair |= (is_read || is_among(["write", "put"])) && is_pair(&event.value);

            // With independent keys all values are pairs, and that of a whole `cas` is `[key, [old, new]]`.
            has_doubt |= self.detail(op, Detail::WithExpected).is_some() && !is_pair(&event.value[1]);
        }
        has_doubt && has_pair
    }
}

pub(super) fn is_pair(value: &Value) -> bool {
    value.as_array().is_some_and(|list| list.len() == 2)
}
