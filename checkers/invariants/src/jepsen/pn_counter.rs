//! An eventually consistent counter: after the last change, each client's last read is a possible sum.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `add` | how much, an integer | |
//! | `increment`, `decrement` | likewise; 1 if `null` | |
//! | `read` | | the sum, an integer |
//!
//! A sum is possible if it consists of all acknowledged changes and any subset of the indeterminate ones. Earlier reads
//! are not checked, since a node may be behind. So leave some time between the last change and the last reads, or mark
//! the reads that count with `final?`, as Maelstrom does; then only these are checked.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_history::{Operation, Process, by_number};

use super::{WorkloadResult, WorkloadViolation};
use crate::counter::{Counter, CounterCall};

pub(super) const PROFILE: Profile = Profile::OF_COUNTERS.using(OrderUse::Both);

/// The most ranges of possible sums that are stored.
const MAX_RANGES: usize = 10_000;
/// The most ranges that are visited for one counter.
const MAX_WORK: usize = 10_000_000;

pub(super) fn judge<'h>(operations: &[Operation<'h>], assumptions: &Assumptions) -> Result<WorkloadResult<'h>, String> {
    let Counter { changes, reads } = Counter::new(operations)?;
    let (certain, indeterminate): (Vec<_>, Vec<_>) = changes.iter().partition(|change| change.end < usize::MAX);
    let amounts =
        |changes: Vec<&CounterCall<'_, 'h>>| changes.into_iter().map(|change| change.amount).collect::<Vec<_>>();
    let possible =
        Sums::new(assumptions.initial_count()? + amounts(certain).iter().sum::<i128>(), amounts(indeterminate));

    // An indeterminate change may still happen, but this is its last event.
    let changed = changes.iter().map(|change| change.operation.ret.unwrap_or(change.start)).max();

    let are_marked = operations.iter().any(|operation| operation.invoke.is_final());
    let last = reads.iter().filter(|read| Some(read.start) > changed);
    let last = last.filter(|read| !are_marked || read.operation.invoke.is_final());

    // Reads are in the order of their calls, so the map keeps the last of each process.
    let last: BTreeMap<Process, &CounterCall<'_, 'h>> = last.map(|read| (read.operation.session(), read)).collect();

    let violation = last.values().find(|read| !possible.contains(read.amount)).map(|read| {
        let events = read.operation.events();
        let process = read.operation.process();
        let found = read.amount;
        let reason = format!("the last read of process {process} ({events}) found {found}; {}", possible.describe());
        WorkloadViolation { name: ViolationName::Detail("impossible sum"), reason, shown: vec![*read.operation] }
    });

    let undecided = match last.is_empty() {
        true => Some("nobody read the counter after the last change".to_owned()),
        false => (!possible.are_exact).then(|| "the changes of unknown outcome have too many possible sums".to_owned()),
    };
    Ok(WorkloadResult { checked: last.len(), violation, undecided })
}

/// The possible sums of a counter: `least`, plus `step` times a number in one of the ranges.
struct Sums {
    least: i128,
    step: i128,
    /// They are in increasing order, and do not touch.
    ranges: Vec<RangeInclusive<i128>>,
    /// False if the ranges also contain impossible sums.
    are_exact: bool,
}

impl Sums {
    fn new(certain: i128, mut indeterminate: Vec<i128>) -> Sums {
        // To leave a subtraction out is to add its amount to the sum that has it.
        let least = certain + indeterminate.iter().filter(|amount| **amount < 0).sum::<i128>();
        let step = indeterminate.iter().fold(0, |step, amount| gcd(step, amount.abs())).max(1);
        indeterminate.iter_mut().for_each(|amount| *amount = amount.abs() / step);

        // Small amounts come first, since they fill the gaps between the sums soonest.
        indeterminate.sort_unstable();
        let mut ranges = vec![RangeInclusive::new(0, 0)];
        let mut work = 0;
        for amount in &indeterminate {
            work += ranges.len();
            if ranges.len() > MAX_RANGES || work > MAX_WORK + indeterminate.len() {
                return Sums {
                    least,
                    step,
                    ranges: vec![RangeInclusive::new(0, indeterminate.iter().sum())],
                    are_exact: false,
                };
            }
            ranges = with_and_without(ranges, *amount);
        }

        Sums { least, step, ranges, are_exact: true }
    }

    fn contains(&self, sum: i128) -> bool {
        let steps = (sum - self.least) / self.step;
        let range = self.ranges.get(self.ranges.partition_point(|range| *range.end() < steps));
        (sum - self.least) % self.step == 0 && range.is_some_and(|range| range.contains(&steps))
    }

    fn describe(&self) -> String {
        let sum = |steps: i128| self.least + steps * self.step;
        let first: Vec<String> = self.ranges.iter().cloned().flatten().take(9).map(|it| sum(it).to_string()).collect();
        match self.ranges.last() {
            Some(last) if first.len() > 8 => {
                format!("the changes add up to certain sums from {} to {}", self.least, sum(*last.end()))
            }
            _ => format!("the changes add up to {}", first.join(" or ")),
        }
    }
}

/// Returns the sums that are possible with a further change and without it.
fn with_and_without(mut ranges: Vec<RangeInclusive<i128>>, amount: i128) -> Vec<RangeInclusive<i128>> {
    let shifted: Vec<_> = ranges.iter().map(|range| range.start() + amount..=range.end() + amount).collect();
    ranges.extend(shifted);
    by_number::sort(&mut ranges, |range| *range.start());

    ranges.dedup_by(|next, kept| {
        let touches = *next.start() <= kept.end() + 1;
        if touches {
            *kept = *kept.start()..=*kept.end().max(next.end());
        }
        touches
    });
    ranges
}

fn gcd(one: i128, other: i128) -> i128 {
    if other == 0 { one } else { gcd(other, one % other) }
}
