//! Shrinks a discovery in a world in which each run is costly and no two are the same.
//!
//! There is time for a few rounds, each of many runs side by side: one to find the episode that shows the defect, and
//! further ones to leave out what it does not need. The episode is repeated within each run, so the test fails more
//! often than the drawn one did.

use std::path::Path;
use std::time::Duration;

use jiff::SignedDuration;

use super::Reduction;
use crate::campaign::explain::needs::{self, Attempts, RepeatedTest};
use crate::campaign::explore::discovery::Discovery;
use crate::console::exit::Failure;
use crate::lab::{Budget, Lab};
use crate::nemesis::schedule::RecordedFault;
use crate::nemesis::{Step, Trigger, episodes};
use crate::report::Results;
use crate::report::explanation::Tries;
use crate::spec::TestSpec;

/// The runs of each candidate.
const TRIES: u32 = 4;
/// The number of the last episodes before the violation that are tried alone.
const SUSPECTS: usize = 3;
/// An episode is repeated until a run is about this long, but at most so many times.
const RUN_LENGTH: Duration = Duration::from_secs(15);
const MAX_TIMES: usize = 5;
/// The time of a run beyond its faults.
const MARGIN: Duration = Duration::from_secs(1);

/// Returns the smallest test that has shown the symptom of a discovery again. Runs are kept below `store`.
pub(super) fn reduce(
    discovery: &Discovery,
    lab: &mut Lab,
    budget: Budget,
    store: &Path,
) -> Result<Option<Reduction>, Failure> {
    let mut attempts = Attempts { symptom: discovery.symptom(), tries: TRIES, lab, budget, store };

    let candidates = suspects(discovery)?;
    let outcomes = attempts.run(candidates.iter().map(RepeatedTest::to_spec).collect())?;

    // Of those that fail equally often, the first is the smallest.
    let best = candidates.into_iter().zip(outcomes).rev().max_by_key(|(_, outcome)| outcome.tries.failed);
    let Some((mut test, mut outcome)) = best.filter(|(_, outcome)| outcome.folder.is_some()) else { return Ok(None) };

    let mut explanation;
    loop {
        let mut omissions = needs::omissions(&test, &mut attempts)?;
        explanation = needs::explanation(outcome.tries, &omissions);

        // A part is not needed if the test fails about as often without it.
        omissions.retain(|it| it.outcome.tries.failed > 0 && it.outcome.tries.failed + 1 >= outcome.tries.failed);
        let Some(smaller) = omissions.into_iter().max_by_key(|it| it.outcome.tries.failed) else { break };
        test = smaller.test;
        outcome = smaller.outcome;
    }

    // More repetitions give a defect that needs luck more chances.
    if is_unreliable(outcome.tries) && !test.steps.is_empty() {
        let longer = RepeatedTest { times: 3 * test.times, ..test.clone() };
        let again = attempts.run(vec![longer.to_spec()])?.remove(0);
        if again.tries.failed > outcome.tries.failed {
            test = longer;
            outcome = again;
        }
    }

    Ok(outcome.folder.map(|folder| Reduction { spec: test.to_spec(), folder, tries: outcome.tries, explanation }))
}

fn is_unreliable(tries: Tries) -> bool {
    tries.failed < tries.runs
}

/// Returns the last episodes before the violation one by one, the latest first, and then all of them together.
fn suspects(discovery: &Discovery) -> Result<Vec<RepeatedTest>, Failure> {
    let moment = Results::read(&discovery.folder)?.moment();
    let is_before = |fault: &&RecordedFault| moment.is_none_or(|moment| fault.start <= moment);
    let recorded: Vec<&RecordedFault> = discovery.schedule.faults.iter().take_while(is_before).collect();
    let steps: Vec<Step> = recorded.iter().map(|fault| fault.as_drawn()).collect();

    let mut first = 0;
    let mut all = Vec::new();
    for episode in episodes::split(&steps) {
        all.extend(injected(&discovery.spec, episode, &recorded[first..first + episode.len()]));
        first += episode.len();
    }

    let whole = RepeatedTest {
        spec: TestSpec { time: discovery.spec.time, ..plain(&discovery.spec) },
        steps: all.iter().flat_map(|episode| episode.steps.clone()).collect(),
        times: 1,
    };
    let is_single = all.len() == 1;
    Ok(all.into_iter().rev().take(SUSPECTS).chain((!is_single).then_some(whole)).collect())
}

/// Returns a test that repeats those faults of an episode that were injected, if any was.
fn injected(spec: &TestSpec, episode: &[Step], recorded: &[&RecordedFault]) -> Option<RepeatedTest> {
    // A step at a fixed time, as a measuring run has it, could not be repeated.
    let mut episode = episode.to_vec();
    if let Trigger::At(time) = episode[0].when {
        episode[0].when = Trigger::Calm(time);
    }

    let mut test = RepeatedTest { spec: plain(spec), steps: episode.clone(), times: 1 };
    for index in (0..episode.len()).rev().filter(|index| recorded[*index].done.is_none()) {
        test = test.without_step(index);
    }

    let calm = episode[0].calm().unwrap_or_default() + episode[0].gap.map_or(Duration::ZERO, |_| episode[0].patience());
    let end = recorded.iter().filter_map(|fault| fault.stop).reduce(f64::max)?;
    let length = calm + Duration::from_secs_f64((end - recorded[0].start).max(0.0)) + MARGIN;

    test.times = (RUN_LENGTH.div_duration_f64(length) as usize).clamp(1, MAX_TIMES);
    test.spec.time = SignedDuration::from_secs(length.as_secs().cast_signed() + 1);
    Some(test)
}

/// Returns a test without its faults, and without what only the search needs.
fn plain(spec: &TestSpec) -> TestSpec {
    TestSpec { script: Vec::new(), faults: Vec::new(), record_files: false, ..spec.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::sim;

    #[test]
    fn a_step_at_a_fixed_time_becomes_one_that_can_be_repeated() {
        let text = "system = 'raft'\nnodes = 3\nrate = 5.0\ntime = '1s'\nseed = 1\n\
                    [[script]]\nwhen = { at = '200ms' }\nfault = { kill = 'leader' }\nhold = '200ms'";
        let spec = TestSpec::parse(Path::new("test.toml"), text).expect("a test");
        let schedule = sim::run(&spec).expect("it runs").schedule;

        let test = injected(&spec, &spec.script, &[&schedule.faults[0]]).expect("its fault was injected");
        assert!(test.times > 1);
        assert_eq!(test.steps[0].calm(), Some(Duration::from_millis(200)));
    }
}
