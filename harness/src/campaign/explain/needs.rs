//! The faults that a violation needs, found by leaving out each in turn.

use std::ops::ControlFlow;
use std::path::Path;

use crate::campaign::shrink::passes;
use crate::campaign::symptom::{self, Symptom};
use crate::console::exit::Failure;
use crate::console::interrupt;
use crate::lab::{Budget, Job, Lab, Trial};
use crate::nemesis::schedule::RecordedFault;
use crate::nemesis::{Repeat, Schedule, Step, Trigger};
use crate::report::explanation::{Explanation, Need, Tries};
use crate::spec::TestSpec;
use crate::store::RunFolder;

/// A test that takes the same steps several times.
#[derive(Clone)]
pub(crate) struct RepeatedTest {
    /// The test without a script. Its time is that of one round.
    pub(crate) spec: TestSpec,
    pub(crate) steps: Vec<Step>,
    pub(crate) times: usize,
}

/// Runs tests to see how often they show a symptom.
pub(crate) struct Attempts<'a> {
    pub(crate) symptom: &'a Symptom,
    /// The runs of each test.
    pub(crate) tries: u32,
    pub(crate) lab: &'a mut Lab,
    pub(crate) budget: Budget,
    /// The folder for runs that are kept.
    pub(crate) store: &'a Path,
}

/// The runs of one test.
#[derive(Clone, Default)]
pub(crate) struct Outcome {
    pub(crate) tries: Tries,
    /// The first that has shown the symptom.
    pub(crate) folder: Option<RunFolder>,
}

/// A test without one of its parts.
pub(crate) struct Omission {
    /// That part, in words.
    part: String,
    pub(crate) test: RepeatedTest,
    pub(crate) outcome: Outcome,
}

impl RepeatedTest {
    pub(crate) fn to_spec(&self) -> TestSpec {
        let mut script = self.steps.clone();
        if let Some(last) = script.last_mut().filter(|_| self.times > 1) {
            last.repeat = Some(Repeat::Group { times: self.times, steps: self.steps.len() });
        }

        let time = self.spec.time * i32::try_from(self.times).unwrap_or(1);
        TestSpec { script, time, ..self.spec.clone() }
    }

    /// Leaves out a step. If the next one counts from it, that takes over its wait.
    pub(crate) fn without_step(&self, index: usize) -> RepeatedTest {
        let mut steps = self.steps.clone();
        let removed = steps.remove(index);

        // A fault that ended with that step now ends with the one after it.
        for (earlier, step) in steps[..index].iter_mut().enumerate() {
            if let Some(Trigger::Next { nth, .. }) = &mut step.until {
                *nth -= u64::from(earlier as u64 + *nth > index as u64);
            }
        }

        if let Some(next) = steps.get_mut(index) {
            take_over_wait(next, removed);
        }
        RepeatedTest { steps, ..self.clone() }
    }
}

/// Lets a step wait for what the removed step before it has waited for, as far as one trigger can.
fn take_over_wait(next: &mut Step, removed: Step) {
    let Trigger::Previous(delay) = next.when else {
        next.gap = next.gap.or(removed.calm().filter(|_| next.when.fires_at_node()));
        return;
    };

    next.when = match (removed.calm(), removed.when) {
        (_, Trigger::Previous(wait)) => Trigger::Previous(wait + delay),
        (_, Trigger::At(time)) => Trigger::At(time + delay),
        (_, other) if delay.is_zero() => {
            next.gap = removed.gap;
            next.within = removed.within;
            other
        }
        (Some(calm), _) => Trigger::Calm(calm + delay),
        (None, _) => Trigger::Previous(delay),
    };
}

/// Explains a recorded run. Returns none if its faults do not show the symptom again.
pub(super) fn of_run(
    spec: &TestSpec,
    schedule: &Schedule,
    mut attempts: Attempts<'_>,
) -> Result<Option<Explanation>, Failure> {
    let steps = schedule.faults.iter().map(RecordedFault::as_drawn).collect();
    let mut test =
        RepeatedTest { spec: TestSpec { faults: Vec::new(), script: Vec::new(), ..spec.clone() }, steps, times: 1 };
    for (index, _) in schedule.faults.iter().enumerate().rev().filter(|(_, fault)| fault.done.is_none()) {
        test = test.without_step(index);
    }

    let whole = attempts.run(vec![test.to_spec()])?.remove(0).tries;
    match whole.failed {
        0 => Ok(None),
        _ if test.steps.is_empty() => Ok(Some(Explanation::Needs { whole, parts: Vec::new() })),
        _ => Ok(explanation(whole, &omissions(&test, &mut attempts)?)),
    }
}

/// Runs a test without each of its faults, and without each of its unusual settings.
pub(crate) fn omissions(test: &RepeatedTest, attempts: &mut Attempts<'_>) -> Result<Vec<Omission>, Failure> {
    let steps = test.steps.iter().enumerate().map(|(index, step)| (step.to_string(), test.without_step(index)));
    let settings = passes::plainer_options(&test.spec).into_iter();
    let settings = settings.map(|spec| (test.spec.arguments_beyond(&spec), RepeatedTest { spec, ..test.clone() }));

    let parts: Vec<(String, RepeatedTest)> = steps.chain(settings).collect();
    let outcomes = attempts.run(parts.iter().map(|(_, test)| test.to_spec()).collect())?;
    Ok(parts.into_iter().zip(outcomes).map(|((part, test), outcome)| Omission { part, test, outcome }).collect())
}

/// Returns the explanation for a test with these tries, unless there was no time to leave anything out.
pub(crate) fn explanation(whole: Tries, omissions: &[Omission]) -> Option<Explanation> {
    let parts = omissions.iter().map(|it| Need { part: it.part.clone(), without: it.outcome.tries }).collect();
    omissions.iter().any(|it| it.outcome.tries.runs > 0).then_some(Explanation::Needs { whole, parts })
}

impl Attempts<'_> {
    /// Runs each test, in turns, so that all get equally many tries if the time ends.
    pub(crate) fn run(&mut self, tests: Vec<TestSpec>) -> Result<Vec<Outcome>, Failure> {
        // The first try has the test's own seed, and so its targets.
        let job = |turn: u32, label: usize| {
            let spec = TestSpec { seed: tests[label].seed ^ u64::from(turn), ..tests[label].clone() };
            Job { label, ..Job::from(spec) }
        };
        let jobs = (0..self.tries).flat_map(|turn| (0..tests.len()).map(move |label| job(turn, label)));

        let mut outcomes = vec![Outcome::default(); tests.len()];
        self.lab.run_each(jobs, self.budget, Ok, |job, trial| {
            match trial {
                Ok(trial) => outcomes[job.label].count(trial, self.symptom, self.store)?,
                // A test that could not be run says nothing, and is no try.
                Err(failure) => tracing::warn!("a try could not be run: {failure}"),
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(outcomes)
    }
}

impl Outcome {
    /// Counts a run, and keeps it in `store` if it is the first that shows the symptom.
    fn count(&mut self, trial: Trial, symptom: &Symptom, store: &Path) -> Result<(), Failure> {
        let symptoms = Symptom::of_trial(&trial);
        let has_failed = symptom.is_among(&symptoms);

        // A run that was not checked to its end is no try: it would make the part that it lacks look needed.
        let is_unchecked = symptom::doubt(trial.judgements(), &symptoms).is_some();
        if !has_failed && (is_unchecked || interrupt::requested()) {
            return Ok(());
        }

        self.tries.add(has_failed);
        if has_failed && self.folder.is_none() {
            self.folder = Some(trial.keep(store)?.folder);
        }
        Ok(())
    }
}
