//! The campaign of tests that do not depend on each other.

use std::ops::ControlFlow;

use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::stop::Stop;

use super::{Campaign, Job, Trial};

/// Tests, with what is done with their runs.
pub(super) struct Sequence<'e, Jobs, Examine, Absorb> {
    jobs: Jobs,
    examine: &'e Examine,
    absorb: Absorb,
    stop: Option<Stop>,
    has_broken_off: bool,
}

impl<'e, Jobs, Examine, Absorb> Sequence<'e, Jobs, Examine, Absorb> {
    pub(super) fn new(jobs: Jobs, examine: &'e Examine, absorb: Absorb, stop: Option<Stop>) -> Self {
        Sequence { jobs, examine, absorb, stop, has_broken_off: false }
    }
}

impl<'e, T, Jobs, Examine, Absorb> Campaign for Sequence<'e, Jobs, Examine, Absorb>
where
    T: Send,
    Jobs: Iterator<Item = Job>,
    Examine: Fn(Trial) -> Result<T, Failure> + Sync,
    Absorb: FnMut(Job, Result<T, Failure>) -> Result<ControlFlow<()>, Failure>,
{
    type Essence = T;

    fn next(&mut self) -> Option<Job> {
        self.jobs.next()
    }

    fn examiner(&self) -> impl FnOnce(Trial) -> Result<T, Failure> + Send + use<'e, T, Jobs, Examine, Absorb> {
        self.examine
    }

    fn absorb(&mut self, job: Job, outcome: Result<T, Failure>) -> Result<(), Failure> {
        // A run that a break has cut short says nothing.
        if !self.has_broken_off {
            self.has_broken_off = (self.absorb)(job, outcome)?.is_break();
        }
        Ok(())
    }

    fn is_over(&self) -> bool {
        self.has_broken_off || self.stop.as_ref().is_some_and(Stop::requested)
    }
}
