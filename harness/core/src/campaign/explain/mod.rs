//! Explains a violation: what had to happen for it.
//!
//! In a world that can branch, those are the events after which it could no longer be avoided ([`odds`]). Elsewhere it
//! is the faults without which it does not come back ([`needs`]).

mod event;
mod needs;
pub(super) mod odds;
mod wrong_step;

use std::path::Path;

use grudge_reports::explanation::Explanation;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::spec::TestSpec;

use super::symptom::Symptom;
use crate::lab::{Budget, Lab};

/// What is to be explained, and the means for it.
pub(crate) struct Inquiry<'a> {
    pub(crate) symptom: &'a Symptom,
    /// The runs without each fault.
    pub(crate) tries: u32,
    pub(crate) lab: &'a mut Lab,
    pub(crate) budget: Budget,
    /// The folder for runs that are kept.
    pub(crate) store: &'a Path,
}

/// Explains a recorded run in the best way that the lab allows. Returns none if its symptom does not come back in time.
pub(crate) fn of_run(
    spec: &TestSpec,
    read_schedule: impl FnOnce() -> Result<Schedule, Failure>,
    inquiry: Inquiry<'_>,
) -> Result<Option<Explanation>, Failure> {
    if inquiry.lab.abilities().can_branch {
        return odds::of_test(spec, inquiry.symptom, inquiry.lab, inquiry.budget);
    }
    needs::of_run(spec, &read_schedule()?, inquiry)
}
