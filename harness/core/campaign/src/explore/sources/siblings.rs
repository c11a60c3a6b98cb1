//! Tests that are the same up to one step, and have other faults from there on.
//!
//! A source draws them together and hands them out in a row. The first run takes a snapshot at that step, and the others go
//! on from it. So the way to a rare moment is walked only once, and each of them is sure to get there.

use grudge_testbed::nemesis::{Prefix, Step};
use grudge_testbed::spec::TestSpec;

use crate::explore::knowledge::Knowledge;

/// Returns true if two scripts are the same until the fault of a step, and differ afterwards.
pub(super) fn are_siblings(one: &[Step], other: &[Step], step: usize) -> bool {
    one != other && Prefix::of(one, step).is_some_and(|prefix| Prefix::of(other, step) == Some(prefix))
}

/// Returns a test for each script. All have the times that the longest needs, since their runs would differ otherwise.
pub(super) fn with_scripts(base: &TestSpec, scripts: Vec<Vec<Step>>, known: &Knowledge) -> Vec<TestSpec> {
    let fitted = |script: Vec<Step>| {
        let estimate = known.palette(base).length(&script);
        known.space.fitted_to_script(TestSpec { script, ..base.clone() }, estimate)
    };
    let tests: Vec<TestSpec> = scripts.into_iter().map(fitted).collect();

    let time = tests.iter().map(|test| test.time).max().unwrap_or(base.time);
    let overtime = tests.iter().filter_map(|test| test.overtime).max();
    tests.into_iter().map(|test| TestSpec { time, overtime, ..test }).collect()
}
