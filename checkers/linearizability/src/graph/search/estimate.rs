//! Estimates how far each clock is off, from the fact that no value is read before it is written.
//!
//! The estimate only suggests which order to try first. No verdict depends on it.

use grudge_checkers_history::order::{HappenedBefore, OWN_CLOCK, OpId};
use rustc_hash::FxHashMap;

/// The number of times that each offset is adjusted to the others.
const ROUNDS: usize = 50;

/// The times of operations after the correction of their clocks.
pub(super) struct EstimatedTimes<'o> {
    order: &'o HappenedBefore,
    /// What is added to the times of each clock.
    offsets: Vec<i64>,
}

/// What the readers and writers of one clock say about its offset.
#[derive(Clone, Default)]
struct Bounds {
    /// Its offset is at most that of the other clock plus this gap.
    upper: Vec<(u32, i64)>,
    /// Its offset is at least that of the other clock minus this gap.
    lower: Vec<(u32, i64)>,
}

impl<'o> EstimatedTimes<'o> {
    /// Estimates the offsets from pairs of a writer and a reader of its value.
    pub(super) fn new(order: &'o HappenedBefore, pairs: impl Iterator<Item = (OpId, OpId)>) -> EstimatedTimes<'o> {
        let mut gaps: FxHashMap<(u32, u32), i64> = FxHashMap::default();
        for (writer, reader) in pairs.filter(|_| order.skew > 0) {
            let written = order.interval(writer);
            let read = order.interval(reader);
            let gap = read.end.saturating_sub(written.start);

            // A gap below the negative skew is a violation, and one far above the skew says nothing.
            let has_clocks = written.clock != OWN_CLOCK && read.clock != OWN_CLOCK && written.clock != read.clock;
            if has_clocks && (-order.skew..=2 * order.skew).contains(&gap) {
                gaps.entry((written.clock, read.clock)).and_modify(|least| *least = gap.min(*least)).or_insert(gap);
            }
        }

        let clocks = gaps.keys().map(|(writer, reader)| *writer.max(reader) as usize + 1).max().unwrap_or(0);
        let mut bounds = vec![Bounds::default(); clocks];
        for ((writer, reader), gap) in gaps {
            bounds[writer as usize].upper.push((reader, gap));
            bounds[reader as usize].lower.push((writer, gap));
        }

        let mut offsets = vec![0_i64; clocks];
        for _ in 0..ROUNDS {
            for (clock, Bounds { upper, lower }) in bounds.iter().enumerate() {
                let most = upper.iter().map(|(other, gap)| offsets[*other as usize] + gap).min();
                let least = lower.iter().map(|(other, gap)| offsets[*other as usize] - gap).max();
                let offset = match (least, most) {
                    (Some(least), Some(most)) => least.midpoint(most),
                    _ => offsets[clock].min(most.unwrap_or(i64::MAX)).max(least.unwrap_or(i64::MIN)),
                };
                offsets[clock] = offset.clamp(-order.skew, order.skew);
            }
        }

        EstimatedTimes { order, offsets }
    }

    pub(super) fn start(&self, op: OpId) -> i64 {
        self.order.interval(op).start.saturating_add(self.offset(op))
    }

    pub(super) fn end(&self, op: OpId) -> i64 {
        self.order.interval(op).end.saturating_add(self.offset(op))
    }

    fn offset(&self, op: OpId) -> i64 {
        self.offsets.get(self.order.interval(op).clock as usize).copied().unwrap_or(0)
    }
}
