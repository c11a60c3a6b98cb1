//! The first tests of a search of programs, which look for what only another setting or a rare occasion brings about,
//! such as further calls on files.
//!
//! Such a search may end before chance has combined a parameter's value with enough undisturbed work.

use std::iter::Cycle;
use std::ops::Range;
use std::time::Duration;

use grudge_testbed::nemesis::episodes::cues::Cues;
use grudge_testbed::nemesis::episodes::{Drill, DrillAim, TimeScale};
use grudge_testbed::nemesis::{Step, Trigger};
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;
use rand::seq::IteratorRandom;
use rand_chacha::ChaCha8Rng;

use super::chance::draw_seed;
use super::space::SearchSpace;

/// The most tests of parameters. Further values are left to chance, and to later searches.
const MAX_SCOUTS: usize = 6;
const LENGTH: Duration = Duration::from_secs(12);
const ATTEMPTS_IN_RECOVERY: i32 = 3;

/// The drills whose outcome is a matter of luck: what a loss of power spares, who is elected, and who is hit.
const RECURRING_DRILLS: [Drill; 5] =
    [Drill::IdleCrashes, Drill::Succession, Drill::HardStart, Drill::Depositions, Drill::BusyCrashes];
/// The same for an application. What a service is doing when it is paused is luck, too.
const APPLICATION_DRILLS: [Drill; 4] =
    [Drill::ServiceOutages, Drill::ServiceOutages, Drill::IdleCrashes, Drill::HardStart];
/// The operations a second with which the services of an application are mostly in the middle of a request.
const BUSY_RATE: f64 = 70.0;
/// Each recurring drill is one in so many of the tests between those of the tour.
const DRILL_PERIOD: usize = 16;

/// The tests that take turns with the tour, since a slow system would otherwise spend its budget on them.
#[derive(Default)]
pub(super) struct Scouts {
    of_parameters: Vec<TestSpec>,
    of_leader: Option<TestSpec>,
    /// The position of the next test in the period of the recurring drills, if the search has those.
    drill_turns: Option<Cycle<Range<usize>>>,
}

impl Scouts {
    pub(super) fn new(space: &SearchSpace, scale: TimeScale, rng: &mut ChaCha8Rng) -> Scouts {
        Scouts {
            of_parameters: of_parameters(space, rng),
            of_leader: of_drill(Drill::LeaderOutages, space, scale, rng),
            drill_turns: (!space.is_of_front_ends()).then(|| (0..DRILL_PERIOD).cycle()),
        }
    }

    /// Takes the tests that come before the tour, which would otherwise begin without their calls.
    pub(super) fn take_first(&mut self) -> Vec<TestSpec> {
        self.of_parameters.split_off(self.of_parameters.len().saturating_sub(MAX_SCOUTS / 2))
    }

    /// Returns the next test, if one is due.
    pub(super) fn next(&mut self, space: &SearchSpace, scale: TimeScale, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        if let Some(test) = self.of_parameters.pop().or_else(|| self.of_leader.take()) {
            return Some(test);
        }

        let turn = self.drill_turns.as_mut()?.next()?;
        let drill = if is_application(space) { APPLICATION_DRILLS.get(turn) } else { RECURRING_DRILLS.get(turn) };
        let test = of_drill(*drill?, space, scale, rng)?;
        Some(TestSpec { seed: draw_seed(rng), ..test })
    }
}

/// Returns a plain test for each value of a parameter. Most of it is calm, and then one node is restarted.
fn of_parameters(space: &SearchSpace, rng: &mut ChaCha8Rng) -> Vec<TestSpec> {
    let Some(crash) = space.crash() else { return Vec::new() };

    let length = space.given_time().unwrap_or(LENGTH);
    let script = vec![Step::new(Trigger::Calm(length * 3 / 4), crash, length / 20)];
    let time = SignedDuration::try_from(length).unwrap_or_default();
    let plain = TestSpec { time, script, ..plain_test(space, space.fewest_nodes()) };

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

/// Returns the test of a drill in the smallest cluster that it fits, unless the search lacks its faults or its nodes.
pub(super) fn of_drill(drill: Drill, space: &SearchSpace, scale: TimeScale, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
    let nodes = space.nodes.iter().map(|(nodes, _)| *nodes).filter(|nodes| *nodes >= drill.min_nodes()).min()?;
    let mut test = plain_test(space, nodes);
    if drill == Drill::ServiceOutages && !space.is_fixed() {
        test.rate = test.rate.map(|rate| rate.max(BUSY_RATE));
    }
    if drill.aim() == DrillAim::TwoLeaders && space.can_use_spare_workers(&test) {
        test = space.with_spare_workers(test, scale);
    }

    let cues = Cues::default();
    let palette = space.palette(&test, scale, &cues);
    test.script = palette.drill(drill, rng);

    let estimate = palette.length(&test.script);
    let longest_outage = test.script.iter().filter_map(|step| step.hold).max()?;

    match drill.aim() {
        // In other tests clients give up sooner, and miss what a node answers when it is back. The liveness phase must
        // still have room for several attempts.
        DrillAim::LateAnswers | DrillAim::TwoLeaders if !space.is_fixed() => {
            let patience = SignedDuration::try_from(longest_outage + 2 * scale.recovery()).ok()?;
            test.timeout = test.timeout.max(patience.min(test.recovery / ATTEMPTS_IN_RECOVERY));
        }
        DrillAim::Losses => test = space.showing_each_loss(test),
        DrillAim::LateAnswers | DrillAim::TwoLeaders | DrillAim::RareWork => {}
    }
    Some(space.fitted_to_script(test, estimate))
}

/// Returns the drills that come before all other tests.
pub(super) fn rehearsals(space: &SearchSpace) -> [Drill; 2] {
    match is_application(space) {
        true => [Drill::ServiceOutages, Drill::Maintenance],
        false => [Drill::Maintenance, Drill::CatchUp],
    }
}

/// Returns true if the nodes are different services, and no replicas of one.
fn is_application(space: &SearchSpace) -> bool {
    space.system.roles.fixed_size().is_some() && !space.has_leader()
}

fn plain_test(space: &SearchSpace, nodes: usize) -> TestSpec {
    TestSpec { nodes, record_files: true, ..space.plain_test() }
}

#[cfg(test)]
mod tests {
    use grudge_testbed::fault::BackendKind;
    use grudge_testbed::spec::Overrides;
    use rand::SeedableRng;

    use super::super::measurements::Measurements;
    use super::super::space::SearchRequest;
    use super::*;

    fn space_of_etcd(overrides: Overrides) -> SearchSpace {
        let request = SearchRequest {
            base: TestSpec::usual("etcd".into(), None, 1, BackendKind::Processes),
            is_fixed: false,
            is_of_front_ends: false,
            file: None,
            workload: None,
            faults: None,
            overrides,
        };
        SearchSpace::new(request, BackendKind::Processes.into()).expect("etcd can be searched")
    }

    fn depositions(space: &SearchSpace, election: f64) -> TestSpec {
        let scale = Measurements { election: Some(election), ..Measurements::default() }.scale(space.base());
        of_drill(Drill::Depositions, space, scale, &mut ChaCha8Rng::seed_from_u64(1)).expect("etcd has a leader")
    }

    #[test]
    fn some_workers_stay_free_while_a_leader_is_replaced() {
        for election in [0.2, 1.5, 10.0] {
            let test = depositions(&space_of_etcd(Overrides::default()), election);
            let waiting = test.rate.expect("it has a rate") * election;
            assert!(waiting < test.concurrency as f64, "{waiting} of {} workers wait", test.concurrency);
        }
    }

    #[test]
    fn a_drill_keeps_the_number_of_workers_that_the_user_has_given() {
        let overrides = Overrides { concurrency: Some(4), ..Overrides::default() };
        assert_eq!(depositions(&space_of_etcd(overrides), 0.5).concurrency, 4);
    }

    #[test]
    fn a_drill_whose_workers_were_too_many_is_repeated_once_with_fewer() {
        let mut space = space_of_etcd(Overrides::default());
        let first = depositions(&space, 0.5);

        assert!(space.give_up_many_workers(&first));
        assert!(depositions(&space, 0.5).concurrency < first.concurrency);
        assert!(!space.give_up_many_workers(&first));
    }
}
