//! The plainest lessons of queues, which one pass finds many at a time: no value overtakes another.

use grudge_checkers_history::by_number;
use grudge_checkers_linearizability::model::Named;

use super::constraint::Constraint;
use super::flow::Transfer;
use super::offsets::Offsets;
use super::times::Times;
use crate::checker::Checker;
use crate::log_check::trial::Trial;

/// The most lessons of one pass.
const MAX_LESSONS: usize = 48;
/// The number of the values before one with which it is compared.
const NEIGHBOURS: usize = 12;

/// The values that have passed through queues, by the written starts of their writers.
pub(super) struct Passages(Vec<Transfer>);

/// A value with the corrected starts and ends of its two operations.
struct Passage {
    transfer: Transfer,
    entry: [i64; 2],
    exit: [i64; 2],
}

impl Passages {
    /// There are none unless the objects are linearizable queues.
    pub(super) fn of(trial: &Trial<'_>, times: &Times<'_>, mut transfers: Vec<Transfer>) -> Passages {
        if trial.criterion.checker() != Some(Checker::Linearizable(Named::Queue)) {
            return Passages(Vec::new());
        }

        transfers.sort_by_cached_key(|transfer| times.start(transfer.writer).time);
        Passages(transfers)
    }

    /// Returns the lessons of those among the first values that overtake others by most.
    pub(super) fn lessons(&self, times: &Times<'_>, offsets: &Offsets, count: usize) -> Vec<Constraint> {
        let passages = self.0.iter().take(count).map(|&transfer| {
            let [entry, exit] = [transfer.writer, transfer.reader].map(|op| times.corrected(op, offsets));
            Passage { transfer, entry, exit }
        });
        let mut passages = Vec::from_iter(passages);
        passages.sort_by_key(|passage| (passage.transfer.key, passage.entry));

        let mut overtakings = Vec::new();
        for (at, second) in passages.iter().enumerate() {
            let mut earlier = passages[at.saturating_sub(NEIGHBOURS)..at].iter();
            let overtaken = earlier.find(|first| {
                second.lead_over(first) > 0
                    && first.transfer.key == second.transfer.key
                    && times.precedes(first.transfer.writer, second.transfer.writer, offsets)
            });
            overtakings.extend(overtaken.map(|first| [first, second]));
        }

        by_number::sort(&mut overtakings, |[first, second]| -second.lead_over(first));
        let lessons = overtakings.into_iter().take(MAX_LESSONS).map(|pair| {
            let [first, second] = pair.map(|passage| passage.transfer);
            let claims = [times.not_before(first.writer, second.writer), times.not_before(second.reader, first.reader)];
            Constraint::one_of(claims.into_iter().flatten().collect())
        });

        // If no offsets help, the checker has to say so.
        lessons.collect::<Option<_>>().unwrap_or_default()
    }
}

impl Passage {
    /// Returns the time by which it has both entered after another value and left before it.
    fn lead_over(&self, other: &Passage) -> i64 {
        self.entry[0].saturating_sub(other.entry[1]).min(other.exit[0].saturating_sub(self.exit[1]))
    }
}
