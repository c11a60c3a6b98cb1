//! The control: the first run of a search, which has no fault.
//!
//! It shows whether the system works in its world at all, which faults this machine lacks, and what healthy nodes do.

use std::time::Duration;

use grudge_lab::{Job, Lab, Trial};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;

use super::fallback::Obstacle;
use super::recording::Recording;
use super::space::SearchSpace;
use super::{Exploration, Mechanism};
use crate::symptom::Symptom;

/// The [patience](grudge_lab::Study::patience) with it. A system that needs more is faster in the other world.
const PATIENCE: Duration = Duration::from_secs(60);

/// What has come of it.
pub(super) enum Control {
    Run {
        recording: Box<Recording>,
        /// The kinds of faults that this machine cannot inject.
        lacking: Vec<FaultKind>,
    },
    /// The system has to be searched in the world to fall back on.
    Obstacle(Obstacle),
    Interrupted,
}

impl Control {
    pub(super) fn run(space: &SearchSpace, settings: &Exploration<'_>, lab: &mut Lab) -> Result<Control, Failure> {
        let job = job(space, settings);

        let outcome = match lab.run_one(job.clone()) {
            // One cluster in many fails to start, which must not cost a night's search. A simulated one would fail again.
            Err(failure @ Failure::Harness(_)) if !space.world.repeats_exactly() && !interrupt::requested() => {
                tracing::warn!("the first cluster could not be run, and is tried again: {failure}");
                lab.run_one(job)
            }
            outcome => outcome,
        };

        if settings.has_fallback
            && !interrupt::requested()
            && let Some(reason) = obstacle_in(&outcome)
        {
            return Ok(Control::Obstacle(Obstacle::new(&reason)));
        }

        let trial = match outcome {
            Err(_) if interrupt::requested() => return Ok(Control::Interrupted),
            outcome => outcome?,
        };

        let lacking = trial.left_out().to_vec();
        let mut recording = Recording::of(trial)?;
        recording.spec.record_files = space.base().record_files;
        Ok(Control::Run { recording: Box::new(recording), lacking })
    }
}

fn job(space: &SearchSpace, settings: &Exploration<'_>) -> Job {
    let plain = space.plain_test_of(space.fewest_nodes());
    let time = SignedDuration::try_from(space.effort.healthy_run).unwrap_or_default();
    let spec = TestSpec { time, record_files: space.world.can_record_files(), ..plain };

    let mut job = Recording::job(spec, !settings.without.contains(&Mechanism::Feedback));
    job.study.patience = settings.has_fallback.then_some(PATIENCE);

    // With `all`, the run names the faults that the machine lacks. None is due before it ends.
    job.arguments = ["--faults", "all", "--fault-gap", "1h"].map(str::to_owned).into();
    job
}

/// Returns the reason why the run shows that the system cannot be searched in this world, if it does.
fn obstacle_in(outcome: &Result<Trial, Failure>) -> Option<String> {
    let trial = match outcome {
        Ok(trial) => trial,
        Err(failure) => return Some(failure.to_string()),
    };

    if let Some(halt) = trial.halt() {
        return Some(halt.reason);
    }

    // A program that misses something in this world gives up. It does not answer wrongly.
    let has_given_up = |symptom: &Symptom| symptom.finding.check().means_giving_up();
    let symptom = Symptom::of_trial(trial).into_iter().find(has_given_up)?;
    Some(format!("without any fault, {}", symptom.reason))
}
