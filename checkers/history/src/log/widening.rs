//! What is left to know about the times of an operation once it is widened by their [resolution](super::resolution).

use std::ops::Add;

use indexmap::IndexSet;
use rustc_hash::FxBuildHasher;

/// The fields of a converted event with the [parts](Widening::parts) of the widening of its operation.
pub(super) const FIELDS: [&str; 3] = ["time-margin", "time-lead", "time-leeway"];

/// How inexact the times of an operation are, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Widening {
    /// The time by which it was widened.
    pub(super) margin: i64,
    /// The part of the margin that lies before its start, if that is derived from its end.
    pub(super) lead: i64,
    /// How much later than written it may have run as a whole, if its times are coarser than others of the log. A call
    /// at 10 ms may have followed one at 5 ms that took 5.3 ms.
    pub(super) leeway: i64,
}

impl Widening {
    pub(super) fn from_parts([margin, lead, leeway]: [i64; 3]) -> Widening {
        Widening { margin, lead, leeway }
    }

    /// Returns its margin, lead and leeway.
    pub(super) fn parts(self) -> [i64; 3] {
        [self.margin, self.lead, self.leeway]
    }
}

impl Add for Widening {
    type Output = Widening;

    fn add(self, other: Widening) -> Widening {
        Widening::from_parts(std::array::from_fn(|at| self.parts()[at].saturating_add(other.parts()[at])))
    }
}

/// The number of a widening, which is all that an operation stores. The default stands for exact times.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WideningId(u8);

/// The different widenings of a log. Each way to write times adds one, so there are only a few.
#[derive(Clone, Debug, Default)]
pub(super) struct Widenings {
    distinct: IndexSet<Widening, FxBuildHasher>,
    max_margin: i64,
}

impl Widenings {
    /// Returns the number of a widening. Any beyond the first 255 counts as the last of those.
    pub(super) fn id(&mut self, widening: Widening) -> WideningId {
        if widening == Widening::default() {
            return WideningId::default();
        }

        let (place, _) = self.distinct.insert_full(widening);
        let id = WideningId(u8::try_from(place + 1).unwrap_or(u8::MAX));

        self.max_margin = self.max_margin.max(self.get(id).margin);
        id
    }

    pub(super) fn get(&self, WideningId(number): WideningId) -> Widening {
        number.checked_sub(1).map_or_else(Widening::default, |place| self.distinct[usize::from(place)])
    }

    pub(super) fn max_margin(&self) -> i64 {
        self.max_margin
    }
}
