//! Explains a violation: what had to happen for it.
//!
//! In a world that can branch, those are the events after which it could no longer be avoided ([`odds`]). Elsewhere it
//! is the faults without which it does not come back ([`needs`]).

mod event;
pub(crate) mod needs;
pub(crate) mod odds;

use crate::console::exit::Failure;
use crate::nemesis::Schedule;
use crate::report::explanation::Explanation;
use crate::spec::TestSpec;
use needs::Attempts;

/// Explains a recorded run in the best way that the lab allows. Returns none if its symptom does not come back in time.
pub(crate) fn of_run(
    spec: &TestSpec,
    read_schedule: impl FnOnce() -> Result<Schedule, Failure>,
    attempts: Attempts<'_>,
) -> Result<Option<Explanation>, Failure> {
    if attempts.lab.abilities().can_branch {
        return odds::of_test(spec, attempts.symptom, attempts.lab, attempts.budget);
    }
    needs::of_run(spec, &read_schedule()?, attempts)
}
