//! The order in which the simulator runs and absorbs tests. Clusters are tested through the commands that use them.

use std::time::Duration;

use grudge_testbed::console::stop;
use jiff::SignedDuration;

use super::*;

/// Returns short tests with these seeds. Their lengths differ, so that they do not end in their order.
fn tests(seeds: std::ops::Range<u64>) -> impl Iterator<Item = TestSpec> {
    let usual = TestSpec::usual("raft".into(), Some(3), 0, BackendKind::Simulation);
    seeds.map(move |seed| {
        let time = SignedDuration::from_millis(if seed % 3 == 0 { 900 } else { 50 });
        TestSpec { seed, time, faults: Vec::new(), ..usual.clone() }
    })
}

fn seed_of(trial: Trial) -> Result<u64, Failure> {
    Ok(trial.spec.seed)
}

#[test]
fn results_come_in_order_and_end_at_the_first_break_with_any_jobs() {
    for jobs in [1, 2, 5] {
        let mut seeds = Vec::new();
        let absorb = |_, seed: Result<u64, Failure>| {
            seeds.push(seed?);
            Ok(if seeds.len() == 7 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        };

        let mut lab = Lab::simulator(Some(jobs));
        lab.run_each(tests(0..u64::MAX), Budget::UNLIMITED, seed_of, absorb).expect("all can be simulated");
        assert_eq!(seeds, Vec::from_iter(0..7), "{jobs} jobs");
    }
}

#[test]
fn the_first_failure_is_returned() {
    let refuse = |trial: Trial| match trial.spec.seed {
        0..3 => Ok(()),
        seed => Err(Failure::BadArguments(seed.to_string())),
    };

    let failure = Lab::simulator(Some(4)).collect(tests(0..20), Budget::UNLIMITED, refuse).expect_err("runs fail");
    assert_eq!(failure.to_string(), "3");
}

#[test]
fn nothing_starts_without_time() {
    let seeds = Lab::simulator(Some(2)).collect(tests(0..9), Budget::of(Duration::ZERO), seed_of);
    assert!(seeds.expect("nothing has failed").is_empty());
}

#[test]
fn a_first_run_that_is_owed_starts_without_time() {
    for jobs in [1, 2] {
        let budget = Budget::of(Duration::ZERO).with_first_run();
        let seeds = Lab::simulator(Some(jobs)).collect(tests(0..9), budget, seed_of);
        assert_eq!(seeds.expect("nothing has failed"), [0], "{jobs} jobs");
    }
}

#[test]
fn results_end_at_a_stop_with_any_jobs() {
    for jobs in [1, 3] {
        let (stopper, stop) = stop::pair();
        let mut seeds = Vec::new();
        let absorb = |_, seed: Result<u64, Failure>| {
            seeds.push(seed?);
            if seeds.len() == 4 {
                stopper.stop();
            }
            Ok(())
        };

        let mut lab = Lab::simulator(Some(jobs));
        lab.run_each_until(&stop, tests(0..u64::MAX).map(Job::from), seed_of, absorb).expect("all can be simulated");
        assert_eq!(seeds, [0, 1, 2, 3], "{jobs} jobs");
    }
}

#[test]
#[should_panic(expected = "on another thread")]
fn a_panic_reaches_the_campaign() {
    let panic = |_| -> Result<(), Failure> { panic!("on another thread") };
    let _ = Lab::simulator(Some(2)).collect(tests(0..9), Budget::UNLIMITED, panic);
}

/// Has a test only after it has absorbed the one before.
struct OneByOne {
    seeds: Vec<u64>,
    is_waiting: bool,
}

impl Campaign for OneByOne {
    type Essence = u64;

    fn next(&mut self) -> Option<Job> {
        if self.is_waiting {
            return None;
        }

        self.is_waiting = true;
        tests(self.seeds.len() as u64..3).next().map(Job::from)
    }

    fn examiner(&self) -> impl FnOnce(Trial) -> Result<u64, Failure> + Send + use<> {
        seed_of
    }

    fn absorb(&mut self, _: Job, seed: Result<u64, Failure>) -> Result<(), Failure> {
        self.seeds.push(seed?);
        self.is_waiting = false;
        Ok(())
    }
}

#[test]
fn a_campaign_without_a_test_for_now_is_asked_again() {
    let mut campaign = OneByOne { seeds: Vec::new(), is_waiting: false };
    Lab::simulator(Some(3)).run(&mut campaign, Budget::UNLIMITED).expect("all can be simulated");
    assert_eq!(campaign.seeds, [0, 1, 2]);
}
