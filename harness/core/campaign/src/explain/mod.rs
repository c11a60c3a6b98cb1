//! Explains a violation: what had to happen for it.
//!
//! In every world, those are the faults without which it does not come back ([`needs`]). In a simulation, they are
//! also the events after which it could no longer be avoided ([`odds`]).

mod event;
mod experiments;
mod needs;
pub(super) mod odds;
mod reproduction;
mod resolution;
mod signs;
mod subsets;
mod wrong_step;

use std::path::Path;
use std::time::Duration;

use grudge_lab::{Budget, Lab};
use grudge_reports::explanation::{Explanation, Needs};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::spec::TestSpec;

use super::symptom::Symptom;

/// What is to be explained, and the means for it.
pub struct Inquiry<'a> {
    pub symptom: &'a Symptom,
    /// The runs that have to pass without a fault, at least.
    pub tries: u32,
    /// The runs that go on from each moment of a simulated run, if the user has chosen that. With 0, no odds are measured.
    pub continuations: Option<u32>,
    pub lab: &'a mut Lab,
    pub budget: Budget,
    /// The folder of the run, which gets the test with the faults that are needed.
    pub folder: &'a Path,
    /// Is told of each set of faults before it is tried.
    pub on_progress: &'a dyn Fn(Progress),
    /// Is called when the continuations from the moments of the run begin.
    pub on_odds: &'a dyn Fn(),
}

/// The state of the search for the faults that are needed.
#[derive(Clone, Copy)]
pub struct Progress {
    /// The faults of the next runs, and those of the recorded run.
    pub faults: usize,
    pub all_faults: usize,
    /// The runs that were checked until now.
    pub runs: u32,
}

/// Explains a recorded run in the best way that the lab allows. Returns none if its symptom does not come back in time.
pub fn of_run(spec: &TestSpec, schedule: &Schedule, inquiry: Inquiry<'_>) -> Result<Option<Explanation>, Failure> {
    let Some(mut branching) = inquiry.lab.branching() else {
        return Ok(needs::of_run(spec, schedule, inquiry)?.map(Explanation::Needs));
    };

    // Either search could use up all the time. Of programs, the needs tell more, and of state machines the odds.
    let Inquiry { symptom, continuations, budget, on_odds, .. } = inquiry;
    let has_steps = branching.world().checks_replicas();
    let for_needs = if has_steps { Budget::of(budget.left() / 2) } else { budget };

    let needs = needs::of_run(spec, schedule, Inquiry { budget: for_needs, ..inquiry })?;
    if !has_steps && (needs.is_none() || continuations == Some(0)) {
        return Ok(needs.map(Explanation::Needs));
    }

    on_odds();
    let odds = odds::of_test(spec, symptom, continuations, &mut branching, budget)?;
    if odds.as_ref().is_none_or(|odds| odds.curves.len() < odds::REMEDIES.len()) && !budget.fits(Duration::ZERO) {
        tracing::warn!("the time has ended before all continuations were run; try a larger --budget");
    }

    Ok(match odds {
        Some(odds) if has_steps => Some(odds.explain(needs)),
        Some(odds) => needs.map(|needs| Explanation::Needs(Needs { curves: odds.curves, ..needs })),
        None => needs.map(Explanation::Needs),
    })
}
