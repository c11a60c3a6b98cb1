//! The first tests of a search of programs, which look for what only another setting or a rare occasion brings about,
//! such as further calls on files.
//!
//! Such a search may end before chance has combined a parameter's value with enough undisturbed work.

use std::time::Duration;

use grudge_testbed::nemesis::episodes::TimeScale;
use grudge_testbed::nemesis::episodes::cues::Cues;
use grudge_testbed::nemesis::{Step, Trigger};
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;
use rand::seq::IteratorRandom;
use rand_chacha::ChaCha8Rng;

use super::space::SearchSpace;

/// The most tests of parameters. Further values are left to chance, and to later searches.
const MAX_SCOUTS: usize = 6;
const LENGTH: Duration = Duration::from_secs(12);
const ATTEMPTS_IN_RECOVERY: i32 = 3;

/// Returns a plain test for each value of a parameter. Most of it is calm, and then one node is restarted.
pub(super) fn of_parameters(space: &SearchSpace, rng: &mut ChaCha8Rng) -> Vec<TestSpec> {
    let Some(crash) = space.crash() else { return Vec::new() };

    let length = space.given_time().unwrap_or(LENGTH);
    let script = vec![Step::new(Trigger::Calm(length * 3 / 4), crash, length / 20)];
    let time = SignedDuration::try_from(length).unwrap_or_default();
    let plain = TestSpec { time, script, nodes: space.fewest_nodes(), record_files: true, ..space.plain_test() };

    let settings = space.parameters.iter().flat_map(|(name, values)| values.iter().map(move |value| (name, value)));

    // Other requests bring about other calls, too.
    let api = space.api_workload().map(|info| info.name.to_owned());
    let workloads = [plain.workload.clone()].into_iter().chain(api).cycle();

    let mut tests = Vec::new();
    for ((name, value), workload) in settings.sample(rng, MAX_SCOUTS).into_iter().zip(workloads) {
        let mut test = TestSpec { workload, ..plain.clone() };
        test.parameters.insert(name.clone(), value.clone());
        tests.push(test);
    }
    tests
}

/// Returns the tests in which nodes stop, start, catch up and are maintained, the first one last.
pub(super) fn of_rare_work(space: &SearchSpace, scale: TimeScale, rng: &mut ChaCha8Rng) -> Vec<TestSpec> {
    let plain = TestSpec { nodes: space.fewest_nodes(), record_files: true, ..space.plain_test() };
    let cues = Cues::default();
    let palette = space.palette(&plain, scale, &cues);

    let mut tests = Vec::new();
    for script in palette.rehearsals(rng).into_iter().rev() {
        let estimate = palette.length(&script);
        tests.push(space.fitted_to_script(TestSpec { script, ..plain.clone() }, estimate));
    }
    tests
}

/// Returns the test in which the leader meets each plain outage, if the search has any.
pub(super) fn of_leader(space: &SearchSpace, scale: TimeScale, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
    let mut plain = TestSpec { nodes: space.fewest_nodes(), record_files: true, ..space.plain_test() };
    let cues = Cues::default();
    let palette = space.palette(&plain, scale, &cues);

    let script = palette.leader_outages(rng);
    let estimate = palette.length(&script);
    let outage = script.last()?.hold?;

    // In other tests clients give up sooner, and miss what a node answers when it is back. The liveness phase must
    // still have room for several attempts.
    if !space.is_fixed() {
        let patience = SignedDuration::try_from(outage + 2 * scale.recovery()).ok()?;
        plain.timeout = plain.timeout.max(patience.min(plain.recovery / ATTEMPTS_IN_RECOVERY));
    }
    Some(space.fitted_to_script(TestSpec { script, ..plain }, estimate))
}
