//! The operations of a log as readings of its clocks.

use grudge_checkers_history::by_number;
use grudge_checkers_history::log::OperationLog;
use grudge_checkers_history::order::{HappenedBefore, Interval, NEVER, OWN_CLOCK, OpId};
use indexmap::IndexSet;
use rustc_hash::FxBuildHasher;

use super::constraint::NotBefore;
use super::offsets::{Offsets, Stamp};

pub(in crate::log_check) struct Times<'a> {
    pub(super) log: &'a OperationLog,
    pub(in crate::log_check) order: &'a HappenedBefore,
    /// The clocks of the order. All operations without one are moved together.
    pub(super) clocks: IndexSet<u32, FxBuildHasher>,
    /// The place among those of the clock of each node.
    places: Vec<u32>,
    /// The operations in the order of their written starts.
    pub(super) by_start: Vec<OpId>,
    /// The skew, as far as it can make a difference.
    pub(super) skew: i64,
    /// The first and the last start.
    pub(super) span: [i64; 2],
    /// The longest time that an operation with a known outcome has taken.
    longest: i64,
}

impl<'a> Times<'a> {
    pub(in crate::log_check) fn new(log: &'a OperationLog, order: &'a HappenedBefore) -> Times<'a> {
        let clock = |node: OpId| order.interval(node).clock;
        let clocks: IndexSet<u32, FxBuildHasher> = log.ops().take(log.operation_count()).map(clock).collect();
        let places = order.ops().map(|node| clocks.get_index_of(&clock(node)).unwrap_or(0) as u32).collect();

        let mut by_start: Vec<OpId> = log.ops().collect();
        by_number::sort(&mut by_start, |op| log.op(*op).start);

        let span @ [first, last] = log.first_and_last_start();
        let ended = log.ops().map(|op| order.interval(op)).filter(|interval| interval.end != NEVER);
        let longest = ended.map(|interval| interval.end - interval.start).max().unwrap_or(0).min(last - first);

        // This is enough to put the operations of all clocks one after another.
        let enough = (last - first).saturating_add(log.tick()).saturating_mul(clocks.len() as i64);
        Times { log, order, clocks, places, by_start, skew: order.skew.min(enough), span, longest }
    }

    pub(super) fn clock(&self, node: OpId) -> usize {
        self.places[node as usize] as usize
    }

    /// Returns true if a node was timed by the clock with which it is moved.
    pub(super) fn has_clock(&self, node: OpId) -> bool {
        let clock = self.order.interval(node).clock;
        clock != OWN_CLOCK && clock == self.clocks[self.clock(node)]
    }

    pub(super) fn start(&self, node: OpId) -> Stamp {
        Stamp { clock: self.clock(node), time: self.order.interval(node).start }
    }

    /// Returns the last nanosecond in which an operation may have ended, or its client may have given up.
    pub(super) fn end(&self, node: OpId) -> Stamp {
        let end = if self.log.ops().contains(&node) { self.log.op(node).end } else { self.order.interval(node).end };
        Stamp { clock: self.clock(node), time: end.saturating_add(self.log.tick() - 1) }
    }

    pub(in crate::log_check) fn corrected(&self, node: OpId, offsets: &Offsets) -> [i64; 2] {
        let start = offsets.corrected(self.start(node));
        [start, offsets.corrected(self.end(node)).max(start)]
    }

    /// Returns the order of the log if its clocks had these offsets.
    pub(in crate::log_check) fn corrected_order(&self, offsets: &Offsets) -> HappenedBefore {
        self.order.with_intervals(|node, interval| {
            let [start, end] = self.corrected(node, offsets);
            Interval { start, end: if interval.end == NEVER { NEVER } else { end.min(NEVER - 1) }, ..interval }
        })
    }

    /// Returns the claim that one operation did not come before another, if that depends on the offsets.
    pub(super) fn not_before(&self, first: OpId, second: OpId) -> Option<NotBefore> {
        let claim = NotBefore { end: self.end(first), start: self.start(second) };
        let is_open = claim.end.clock != claim.start.clock && self.order.interval(first).end != NEVER;
        (is_open && (-self.skew..self.skew).contains(&claim.written_slack())).then_some(claim)
    }

    pub(super) fn precedes(&self, first: OpId, second: OpId, offsets: &Offsets) -> bool {
        self.order.interval(first).end != NEVER
            && offsets.corrected(self.end(first)) < offsets.corrected(self.start(second))
    }

    /// Returns the operations whose order with this one may depend on the offsets, and some others.
    pub(super) fn around(&self, op: OpId) -> &[OpId] {
        let place = |time: i64| self.by_start.partition_point(|other| self.log.op(*other).start < time);
        let earliest = self.start(op).time.saturating_sub(self.skew + self.log.tick()).saturating_sub(self.longest);
        &self.by_start[place(earliest)..place(self.end(op).time.saturating_add(self.skew + 1))]
    }
}
