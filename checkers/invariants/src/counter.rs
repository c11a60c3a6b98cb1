//! Counters: each value that is read must be a possible sum.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `add` | the amount, an integer; 1 if `null` | |
//! | `increment`, `decrement` | the amount, likewise | |
//! | `read` | | the sum, an integer |
//!
//! Each read is checked for two properties, which follow from linearizability:
//!
//! * *Bounds*, as in Jepsen's checker of counters: it contains all changes that were acknowledged before it was called, and
//!   none that failed or were called after it returned; of the others, pending or of unknown outcome, any part.
//! * *Growth*, if nothing is ever subtracted: it is at least the sum of an earlier read and of all additions wholly between
//!   the two.
//!
//! A single read without pending changes is thereby judged exactly. With several pending additions, the check does not
//! compare the parts that several reads contain: a counter that passes may have no legal order (to decide that is as hard
//! as subset sum). A counter that is `invalid` has none.
//!
//! The check takes n log n.

use std::collections::BTreeMap;

use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Event, History, Operation, Outcome, by_key};

use crate::bounds::{SumBounds, SumChange};

/// Checks that each read can have been the sum. A history without reads, or that cannot be read, is `unknown`.
#[must_use]
pub fn check(history: &History) -> Verdict {
    Diagnosis::of(history, diagnose).verdict
}

/// The same as [`check`] for a history that is already paired, with the name of the anomaly.
#[must_use]
pub fn diagnose(history: &PairedHistory<'_>) -> Diagnosis {
    diagnose_assuming(history, &Assumptions::default())
}

/// The same for counters that need not begin at 0.
#[doc(hidden)]
pub fn diagnose_assuming(history: &PairedHistory<'_>, assumptions: &Assumptions) -> Diagnosis {
    let judged = assumptions.initial_count().and_then(|initial| judge(history.operations(), initial));
    judged.unwrap_or_else(Diagnosis::unknown)
}

fn judge(operations: &[Operation<'_>], initial: i128) -> Result<Diagnosis, String> {
    let mut reads = 0;
    for (key, operations) in by_key(operations.to_vec()) {
        let counter = Counter::new(&operations)?;
        reads += counter.reads.len();
        if let Some(CounterViolation { detail, reason, shown, .. }) = counter.first_violation(initial) {
            return Ok(Diagnosis::detailed(detail, Witness::of(key, reason, shown.into_iter().copied())));
        }
    }

    if reads == 0 {
        return Err("no read succeeded, so there was nothing to check".to_owned());
    }
    Ok(Diagnosis::valid())
}

/// A change by an amount, or a read of one.
pub(crate) struct CounterCall<'a, 'h> {
    pub(crate) operation: &'a Operation<'h>,
    pub(crate) amount: i128,
    /// Position of the call.
    pub(crate) start: usize,
    /// Position of the return if it succeeded; [`usize::MAX`] if its outcome is unknown.
    pub(crate) end: usize,
}

/// The operations of one counter.
pub(crate) struct Counter<'a, 'h> {
    /// Changes that happened or may have, in the order of their calls.
    pub(crate) changes: Vec<CounterCall<'a, 'h>>,
    /// Successful reads, in the order of their calls.
    pub(crate) reads: Vec<CounterCall<'a, 'h>>,
}

impl<'a, 'h> Counter<'a, 'h> {
    pub(crate) fn new(operations: &'a [Operation<'h>]) -> Result<Self, String> {
        let mut counter = Counter { changes: Vec::new(), reads: Vec::new() };
        for operation in operations {
            let outcome = operation.outcome();
            let integer = |event: &Event, missing: Option<i64>| {
                let value = if event.value.is_null() { missing } else { event.value.as_i64() };
                let expected = || format!("{}: expected an integer, found `{}`", operation.events(), event.value);
                value.map(i128::from).ok_or_else(expected)
            };

            let end = operation.ret.filter(|_| outcome == Outcome::Ok).unwrap_or(usize::MAX);
            let call = |amount| CounterCall { operation, amount, start: operation.call, end };
            match (operation.f(), operation.completion) {
                ("read", Some(completion)) if outcome == Outcome::Ok => {
                    counter.reads.push(call(integer(completion, None)?));
                }
                ("read", _) => {}
                ("add" | "increment" | "decrement", _) if outcome == Outcome::Fail => {}
                ("add" | "increment", _) => counter.changes.push(call(integer(operation.invoke, Some(1))?)),
                ("decrement", _) => counter.changes.push(call(-integer(operation.invoke, Some(1))?)),
                (f, _) => {
                    let known = "`add`, `increment`, `decrement` or `read`";
                    return Err(format!("{}: expected {known}, found `{f}`", operation.events()));
                }
            }
        }

        Ok(counter)
    }

    /// Finds the first read that cannot have been the sum.
    fn first_violation(&self, initial: i128) -> Option<CounterViolation<'a, 'h>> {
        let out_of_bounds = self.out_of_bounds(initial);

        // Reads have to grow only if nothing is ever subtracted.
        let decrease = if self.changes.iter().all(|change| change.amount >= 0) { self.decrease() } else { None };

        [out_of_bounds, decrease].into_iter().flatten().min_by_key(|violation| violation.at)
    }

    /// Finds the first read outside the bounds that the changes allow.
    fn out_of_bounds(&self, initial: i128) -> Option<CounterViolation<'a, 'h>> {
        let change =
            |change: &CounterCall<'_, '_>| SumChange { amount: change.amount, start: change.start, end: change.end };
        let bounds = SumBounds::new(self.changes.iter().map(change));
        let mut violations = self.reads.iter().filter_map(|read| {
            let (low, high) = bounds.between(read.start, read.end);
            let (low, high) = (initial + low, initial + high);
            let found = read.amount;
            let what = if found < low {
                format!("although the changes acknowledged before it began sum up to at least {low}")
            } else if found > high {
                format!("although the changes invoked before it returned sum up to at most {high}")
            } else {
                return None;
            };

            let reason = format!("{}, {what}", describe(read.operation, found));
            let last = self.changes.iter().filter(|change| change.end < read.start).max_by_key(|change| change.end);
            let shown = last.filter(|_| found < low).map(|change| change.operation).into_iter().chain([read.operation]);
            let detail = if found < low { "missing update" } else { "extra update" };
            Some(CounterViolation { at: read.end, detail, reason, shown: shown.collect() })
        });
        violations.next()
    }

    /// Finds a read that returned less than an earlier read and the additions in between. Goes through the calls and
    /// returns in order, with a lower bound of later reads for each read that has returned. When an addition returns,
    /// it raises the bounds of the reads that had returned before its call: a prefix of them, in the order of their
    /// returns.
    fn decrease(&self) -> Option<CounterViolation<'a, 'h>> {
        let mut returned: Vec<&CounterCall<'a, 'h>> = self.reads.iter().collect();
        returned.sort_unstable_by_key(|read| read.end);

        // A change of unknown outcome may never happen, so it raises no bound.
        let acknowledged = self.changes.iter().enumerate().filter(|(_, change)| change.end < usize::MAX);
        let mut moments: Vec<(usize, CounterEvent)> = Vec::new();
        moments.extend(acknowledged.map(|(at, change)| (change.end, CounterEvent::Added(at))));
        moments.extend(returned.iter().enumerate().map(|(at, read)| (read.end, CounterEvent::Returned(at))));
        moments.extend(self.reads.iter().enumerate().map(|(at, read)| (read.start, CounterEvent::Called(at))));
        moments.sort_unstable();

        let mut bounds = LowerBounds::default();
        for (_, moment) in moments {
            match moment {
                CounterEvent::Added(at) => {
                    let CounterCall { start, amount, .. } = self.changes[at];
                    bounds.raise(returned.partition_point(|read| read.end < start), amount);
                }
                CounterEvent::Returned(at) => bounds.push(at, returned[at].amount),
                CounterEvent::Called(at) => {
                    let read = &self.reads[at];
                    let Some((low, earlier)) = bounds.highest().filter(|(low, _)| *low > read.amount) else { continue };
                    let earlier = returned[earlier];
                    let added = low - earlier.amount;
                    let more = if added == 0 {
                        String::new()
                    } else {
                        format!(" and {added} more was added before that began")
                    };

                    let reason = format!(
                        "{}, although {}{more}; nothing was subtracted",
                        describe(read.operation, read.amount),
                        describe(earlier.operation, earlier.amount)
                    );

                    let between =
                        self.changes.iter().filter(|change| change.start > earlier.end && change.end < read.start);
                    let shown = between.map(|change| change.operation).chain([earlier.operation, read.operation]);
                    return Some(CounterViolation {
                        at: read.end,
                        detail: "counter that went back",
                        reason,
                        shown: shown.collect(),
                    });
                }
            }
        }

        None
    }
}

/// A read that cannot have been the sum.
struct CounterViolation<'a, 'h> {
    at: usize,
    detail: &'static str,
    reason: String,
    shown: Vec<&'a Operation<'h>>,
}

/// A call or return, with its place in the list of changes, returned reads or reads.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CounterEvent {
    Added(usize),
    Returned(usize),
    Called(usize),
}

/// Lower bounds of later reads, one for each read that has returned.
///
/// Bounds only grow, and an addition that raises one raises all before it. So a bound that is not above an earlier one
/// never will be, and is dropped; each of the others is kept as its difference from the one before.
#[derive(Default)]
struct LowerBounds {
    above: BTreeMap<usize, i128>,
    highest: i128,
}

impl LowerBounds {
    /// Adds the bound of a read that has just returned.
    fn push(&mut self, at: usize, found: i128) {
        if self.above.is_empty() || found > self.highest {
            self.above.insert(at, found - self.highest);
            self.highest = found;
        }
    }

    /// Raises the bounds before this place.
    fn raise(&mut self, before: usize, by: i128) {
        if self.above.range(..before).next().is_none() {
            return;
        }

        // The later bounds stay as they are, so their lead shrinks. Those that lose it are dropped.
        let mut rest = by;
        while let Some((&at, above)) = self.above.range_mut(before..).next() {
            if *above > rest {
                *above -= rest;
                return;
            }
            rest -= *above;
            self.above.remove(&at);
        }

        self.highest += rest;
    }

    /// Returns the highest bound, and the place of its read.
    fn highest(&self) -> Option<(i128, usize)> {
        self.above.last_key_value().map(|(&at, _)| (self.highest, at))
    }
}

fn describe(read: &Operation<'_>, found: i128) -> String {
    let node = read.node().map_or_else(String::new, |node| format!(" at {node}"));
    format!("process {} read {found}{node} ({})", read.process(), read.events())
}
