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

use std::collections::{BTreeMap, BTreeSet};

use super::{WorkloadResult, WorkloadViolation};
use crate::counter::{Counter, CounterCall};
use crate::diagnosis::ViolationName;
use crate::history::{Operation, Process};

/// Maximum number of possible sums stored; beyond it, every number between the least and the greatest is accepted.
const MAX_SUMS: usize = 100_000;

pub(super) fn judge<'h>(operations: &[Operation<'h>]) -> Result<WorkloadResult<'h>, String> {
    let Counter { changes, reads } = Counter::new(operations)?;
    let (certain, indeterminate): (Vec<_>, Vec<_>) = changes.iter().partition(|change| change.end < usize::MAX);
    let amounts =
        |changes: Vec<&CounterCall<'_, 'h>>| changes.into_iter().map(|change| change.amount).collect::<Vec<_>>();
    let possible = Sums::new(amounts(certain).into_iter().sum(), &amounts(indeterminate));

    // An indeterminate change may still happen, but this is its last event.
    let changed = changes.iter().map(|change| change.operation.ret.unwrap_or(change.start)).max();

    let are_marked = operations.iter().any(|operation| operation.invoke.is_final());
    let last = reads.iter().filter(|read| Some(read.start) > changed);
    let last = last.filter(|read| !are_marked || read.operation.invoke.is_final());

    // Reads are in the order of their calls, so the map keeps the last of each process.
    let last: BTreeMap<Process, &CounterCall<'_, 'h>> = last.map(|read| (read.operation.process(), read)).collect();

    let violation = last.values().find(|read| !possible.contains(read.amount)).map(|read| {
        let events = read.operation.events();
        let process = read.operation.process();
        let found = read.amount;
        let reason = format!("the last read of process {process} ({events}) found {found}; {}", possible.describe());
        WorkloadViolation { name: ViolationName::Detail("impossible sum"), reason, shown: vec![*read.operation] }
    });

    let undecided = last.is_empty().then(|| "nobody read the counter after the last change".to_owned());
    Ok(WorkloadResult { checked: last.len(), violation, undecided })
}

/// Possible sums of a counter.
enum Sums {
    Known(BTreeSet<i128>),
    Between(i128, i128),
}

impl Sums {
    fn new(certain: i128, indeterminate: &[i128]) -> Sums {
        let mut sums = BTreeSet::from([certain]);
        for amount in indeterminate {
            // Each sum so far is possible with this change and without it.
            let more: Vec<i128> = sums.iter().map(|sum| sum + amount).collect();
            sums.extend(more);
            if sums.len() > MAX_SUMS {
                let part = |is_part: fn(&i128) -> bool| indeterminate.iter().copied().filter(is_part).sum::<i128>();
                return Sums::Between(certain + part(|amount| *amount < 0), certain + part(|amount| *amount > 0));
            }
        }

        Sums::Known(sums)
    }

    fn contains(&self, sum: i128) -> bool {
        match self {
            Sums::Known(sums) => sums.contains(&sum),
            Sums::Between(least, most) => (*least..=*most).contains(&sum),
        }
    }

    fn describe(&self) -> String {
        let (least, most) = match self {
            Sums::Known(sums) if sums.len() <= 8 => {
                let sums: Vec<String> = sums.iter().map(ToString::to_string).collect();
                return format!("the changes add up to {}", sums.join(" or "));
            }
            Sums::Known(sums) => (sums.first().copied().unwrap_or(0), sums.last().copied().unwrap_or(0)),
            Sums::Between(least, most) => (*least, *most),
        };
        format!("the changes add up to certain sums from {least} to {most}")
    }
}
