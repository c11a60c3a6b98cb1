//! The faults that may have caused a violation. The picture, the table below it and the bug report show the same.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use grudge_checkers::history::Event;
use grudge_checkers::history::shared_sort::SharedSort;
use grudge_testbed::console::names::counted;

use super::plot::seconds;
use super::{FaultSpan, Results};

/// A random fault counts if it has ended at most so many seconds before the counterexample.
const SHORTLY_BEFORE: f64 = 5.0;
/// The most random faults that count although they have ended before the counterexample.
const MAX_EARLIER_DRAWN: usize = 3;
/// The most such faults of a script.
const MAX_EARLIER_SCRIPTED: usize = 6;

/// Faults in the order of their beginnings.
pub(super) struct ShownFaults<'r> {
    /// Those that are shown one by one.
    pub shown: Vec<&'r FaultSpan>,
    /// Those in the middle, for which there is no room.
    pub others: Vec<&'r FaultSpan>,
}

impl Results {
    /// Returns the seconds that a counterexample spans. Without events, they end at the `moment` of the violation, and
    /// begin with the last fault of the node that has failed, or else with the last fault.
    pub(super) fn period(&self, events: &[Event], moment: Option<f64>) -> RangeInclusive<f64> {
        let times = events.iter().map(|event| event.time);
        if let Some((first, last)) = times.clone().min().zip(times.max()) {
            return seconds(first)..=seconds(last);
        }

        let Some(moment) = moment else { return 0.0..=self.seconds };
        let mut begun = self.faults.iter().filter(|span| span.may_have_acted() && span.start <= moment);
        let own = begun.clone().rfind(|span| self.failing_node().is_some_and(|node| span.has_hit(node)));
        own.or_else(|| begun.next_back()).map_or(moment, |span| span.start)..=moment
    }

    /// Returns the faults that may have acted until that second.
    pub(super) fn faults_until(&self, second: f64) -> impl Iterator<Item = &FaultSpan> {
        // A crash may be the very reason that a fault has no receipt, and such a fault is dated by its failure.
        let has_crashed = self.crash().is_some();
        self.faults
            .iter()
            .filter(move |span| span.may_have_acted() && (span.start <= second || span.unproven && has_crashed))
    }

    /// Returns every fault that was in force in the period of a counterexample, and the last ones before it.
    pub(super) fn suspects(&self, period: &RangeInclusive<f64>) -> Vec<&FaultSpan> {
        let (mut earlier, during): (Vec<_>, Vec<_>) =
            self.faults_until(*period.end()).partition(|span| span.end.is_some_and(|end| end < *period.start()));

        let ended = |span: &FaultSpan| span.end.unwrap_or(span.start);
        earlier.shared_sort_by(|one, other| ended(other).total_cmp(&ended(one)));
        let recent = earlier.iter().take_while(|span| ended(span) >= period.start() - SHORTLY_BEFORE).count();

        // What a fault has broken may show much later, so the last one counts if there is no other suspect.
        let least = usize::from(during.is_empty());

        // Each step of a script has a purpose, but one round of a repeated script is enough.
        earlier.truncate(match self.spec.script.len() {
            0 => recent.clamp(least, MAX_EARLIER_DRAWN),
            steps => steps.saturating_sub(during.len()).clamp(recent.min(1).max(least), MAX_EARLIER_SCRIPTED),
        });

        let mut suspects = [earlier, during].concat();
        suspects.shared_sort_by(|one, other| one.start.total_cmp(&other.start));
        suspects
    }
}

impl<'r> ShownFaults<'r> {
    /// Chooses at most `max` faults. The first are the likeliest to have taken a write, and the last to have spoilt a read.
    pub(super) fn of(mut faults: Vec<&'r FaultSpan>, max: usize) -> ShownFaults<'r> {
        let first_other = (max * 2 / 3).min(faults.len());
        let others = faults.drain(first_other..first_other + faults.len().saturating_sub(max)).collect();
        ShownFaults { shown: faults, others }
    }

    /// Describes the faults that are not shown: `17 further faults (kill, pause) from 3.0 s to 80.2 s`.
    pub(super) fn others_in_words(&self) -> Option<String> {
        let period = self.others_period()?;
        let kinds = BTreeSet::from_iter(self.others.iter().map(|span| span.kind.as_str()));
        let count = counted(self.others.len(), "further fault");
        Some(format!(
            "{count} ({}) from {:.1} s to {:.1} s",
            Vec::from_iter(kinds).join(", "),
            period.start(),
            period.end()
        ))
    }

    /// Returns the seconds that the faults span which are not shown.
    pub(super) fn others_period(&self) -> Option<RangeInclusive<f64>> {
        let start = self.others.first()?.start;
        Some(start..=self.others.iter().filter_map(|span| span.end).fold(start, f64::max))
    }
}
