//! Tests of shrinking, most with a runner that fails on a known condition, so that every simplification must be found.

use std::path::Path;
use std::time::Duration;

use grudge_checkers::verdict::Verdict;
use grudge_lab::{Lab, Trial};
use grudge_reports::CheckRecord;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::fault::{Fault, KillFault, PartitionFault, PartitionShape, PauseFault, Targets};
use grudge_testbed::finding::Findings;
use grudge_testbed::nemesis::{FailpointStop, LeaderDiscovery, Schedule, Step, Trigger};
use grudge_testbed::spec::TestSpec;
use grudge_testbed::spec::require::Require;
use jiff::SignedDuration;

use super::standard::Standard;
use super::{
    CandidateRunner, Goal, Origin, Original, SearchStats, ShrinkSearch, Shrinker, omissions, passes, scripted,
};
use crate::example_test;

/// Fails if the condition holds, for a limited number of candidates.
struct Fake {
    fails: fn(&TestSpec) -> bool,
    tried: usize,
    limit: usize,
}

impl Fake {
    fn new(fails: fn(&TestSpec) -> bool) -> Fake {
        Fake { fails, tried: 0, limit: usize::MAX }
    }
}

impl CandidateRunner for Fake {
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure> {
        candidate.check()?;
        self.tried += 1;
        Ok((self.fails)(candidate).then(|| candidate.clone()))
    }

    fn out_of_time(&self, _: SignedDuration) -> bool {
        self.tried >= self.limit
    }
}

/// Shrinks a failing test.
fn shrink(failing: TestSpec, runner: &mut Fake) -> TestSpec {
    ShrinkSearch::new(runner, &|_| {}).shrink(failing)
}

fn step(text: &str) -> Step {
    toml::from_str(text).expect(text)
}

/// Returns a long test: two faults that matter among many that do not.
fn long() -> TestSpec {
    let noise = "when = { calm = '1300ms' }\nfault = { pause = { nodes = ['n4', 'n5'] } }\nhold = '3100ms'";
    let mut script: Vec<Step> = (0..12).map(|_| step(noise)).collect();
    script[5] =
        step("when = { leader = 3, then = '777ms' }\nfault = { kill = { nodes = ['n5', 'n2'] } }\nhold = '4321ms'");
    script[9] = step(
        "when = { point = 'zab-established', node = 'n5', nth = 2 }\nwithin = '7s'\n\
         fault = { partition = { cuts = { n1 = ['n2', 'n5'] } } }\nhold = '2s'",
    );
    TestSpec { faults: Vec::new(), script, nodes: 5, concurrency: 10, keys: None, rate: Some(100.0), ..example_test() }
}

fn kills(spec: &TestSpec) -> usize {
    spec.script.iter().filter(|step| matches!(step.fault, Fault::Kill(_))).count()
}

fn cuts(spec: &TestSpec) -> usize {
    spec.script.iter().filter(|step| matches!(step.fault, Fault::Partition(_))).count()
}

#[test]
fn only_the_necessary_parts_of_a_test_remain() {
    let fails =
        |spec: &TestSpec| kills(spec) == 1 && cuts(spec) == 1 && spec.concurrency >= 3 && spec.time.as_secs() >= 11;
    let small = shrink(long(), &mut Fake::new(fails));
    assert_eq!(
        small.script,
        [
            step("when = { leader = 1 }\nfault = { kill = 'leader' }\nhold = '0s'"),
            step("when = { point = 'zab-established' }\nfault = { partition = 'leader' }\nhold = '0s'"),
        ]
    );
    assert_eq!((small.nodes, small.concurrency, small.keys, small.rate), (3, 3, Some(1), Some(1.0)));
    assert_eq!(small.time, SignedDuration::from_secs(11));
}

#[test]
fn times_are_as_round_as_they_can_be() {
    let fails = |spec: &TestSpec| {
        spec.script.iter().any(|step| {
            step.hold.is_some_and(|hold| hold >= Duration::from_millis(2_950))
                && matches!(step.when, Trigger::Calm(wait) if wait >= Duration::from_millis(1_234))
        })
    };

    let small = shrink(long(), &mut Fake::new(fails));
    let [only] = small.script.as_slice() else { panic!("one step is enough: {:?}", small.script) };
    assert_eq!(only.hold, Some(Duration::from_secs(3)));
    assert_eq!(only.when, Trigger::Calm(Duration::from_millis(1_300)));
}

#[test]
fn steps_at_absolute_times_keep_their_distance() {
    let script = vec![
        step("when = { at = '8100ms' }\nfault = { kill = 'one' }\nhold = '1s'"),
        step("when = { at = '9s' }\nfault = { pause = 'one' }\nhold = '1s'"),
    ];

    let spec = TestSpec { script, ..long() };
    let gap = |spec: &TestSpec| match spec.script.iter().map(|step| &step.when).collect::<Vec<_>>()[..] {
        [Trigger::At(one), Trigger::At(other)] => other.checked_sub(*one),
        _ => None,
    };

    assert_eq!(gap(&spec), Some(Duration::from_millis(900)));
    // The first moves together with the second until only the gap is left.
    let fails = |spec: &TestSpec| match spec.script.as_slice() {
        [Step { when: Trigger::At(one), .. }, Step { when: Trigger::At(other), .. }] => {
            *other >= *one + Duration::from_millis(900)
        }
        _ => false,
    };

    let small = shrink(spec, &mut Fake::new(fails));
    assert_eq!(gap(&small), Some(Duration::from_millis(900)));
    assert_eq!(small.script[0].when, Trigger::At(Duration::ZERO));
}

#[test]
fn a_test_without_a_failing_candidate_is_unchanged() {
    let spec = TestSpec { concurrency: 1, keys: Some(1), rate: Some(1.0), nodes: 3, ..long() };
    let mut runner = Fake::new(|_| false);
    assert_eq!(shrink(spec.clone(), &mut runner), spec);
    assert!(runner.tried > 50, "only {} candidates were tried", runner.tried);
}

#[test]
fn a_timeout_returns_the_smallest_test_so_far() {
    let mut runner = Fake { limit: 3, ..Fake::new(|spec| kills(spec) == 1) };
    let small = shrink(long(), &mut runner);
    assert_eq!(runner.tried, 3);
    assert!(kills(&small) == 1 && small.time < long().time);
}

/// A runner that refuses candidates that refer to the leader, as the harness does if a system's leader is unknown.
struct Leaderless(Fake);

impl CandidateRunner for Leaderless {
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure> {
        candidate.check_leaders(LeaderDiscovery::Unknown)?;
        self.0.still_fails(candidate)
    }

    fn out_of_time(&self, length: SignedDuration) -> bool {
        self.0.out_of_time(length)
    }
}

#[test]
fn refused_candidates_are_skipped() {
    let mut runner = Leaderless(Fake::new(|spec| kills(spec) == 1));
    let mut search = ShrinkSearch::new(&mut runner, &|_| {});
    let kill = step("when = { at = '1s' }\nfault = { kill = { nodes = ['n2'] } }\nhold = '1s'");
    let small = search.shrink(TestSpec { script: vec![kill], concurrency: 9, ..long() });
    assert_eq!(small.script, [step("when = { at = '0s' }\nfault = { kill = 'all' }\nhold = '0s'")]);
    assert_eq!(small.concurrency, 1, "later passes run too");

    let tried = search.tried.to_string();
    assert!(
        search.tried.refused > 0 && tried.contains("not be run (the first: `at 0ns: kill leader` needs"),
        "{tried}"
    );
}

/// A runner that compares all candidates of a pass, and notes how many those were.
struct Comparing {
    runner: Fake,
    compared: Vec<usize>,
}

impl CandidateRunner for Comparing {
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure> {
        self.runner.still_fails(candidate)
    }

    fn out_of_time(&self, length: SignedDuration) -> bool {
        self.runner.out_of_time(length)
    }

    fn rivals(&self) -> usize {
        usize::MAX
    }

    fn best_of(&mut self, rivals: &[TestSpec]) -> Result<Option<TestSpec>, Failure> {
        self.compared.push(rivals.len());
        self.runner.best_of(rivals)
    }
}

#[test]
fn a_single_pass_ends_with_its_first_comparison_that_finds_nothing() {
    let test = TestSpec { script: long().script[4..7].to_vec(), ..long() };
    let mut runner = Comparing { runner: Fake::new(|spec| kills(spec) == 1), compared: Vec::new() };

    let small = ShrinkSearch::new(&mut runner, &|_| {}).shrink_by(&[omissions::candidates], test);
    assert_eq!((small.script.len(), kills(&small)), (1, 1));
    assert_eq!(runner.compared, [3, 2, 1]);
}

/// A short test that fails in simulation.
const STALE_READ: &str = "system = 'raft'\nbugs = ['raft-stale-read']\nnodes = 3\nconcurrency = 12\nkeys = 1\n\
                          rate = 40.0\ntime = '1500ms'\nseed = 1\n\
                          [[script]]\nwhen = { at = '200ms' }\nfault = { partition = 'leader' }";

/// A test that still fails with very few operations.
const EARLY_CONTAINER: &str = "system = 'zab'\nbugs = ['zab-container-early']\nworkload = 'container'\nfaults = []\n\
                               nodes = 3\nconcurrency = 2\nrate = 20.0\ntime = '2s'\nseed = 0";

fn parsed(test: &str) -> TestSpec {
    TestSpec::parse(Path::new("test.toml"), test).expect("a test")
}

/// Runs a test that fails, and returns a shrinker for its findings, with its faults.
fn shrinker_for(spec: &TestSpec, jobs: usize, origin: Origin, time: Duration) -> (Shrinker, Schedule) {
    let mut lab = Lab::simulator(Some(jobs));
    let trial = lab.run_one(spec.clone()).expect("it runs");
    let schedule = trial.schedule().expect("it is in memory");

    let findings = Findings::of(trial.judgements());
    assert!(!findings.is_valid(), "the planted bug shows");
    (Shrinker::new(lab, Goal::Findings(findings), origin, time), schedule)
}

/// Shrinks a test, and returns the text of the result's file.
fn shrunk(test: &str, jobs: usize, origin: Origin, time: Duration) -> Option<String> {
    let spec = parsed(test);
    let (mut shrinker, schedule) = shrinker_for(&spec, jobs, origin, time);

    shrinker.search(&Original { spec: &spec, schedule: &schedule, moment: None }, &|_| {}).expect("it can be run");
    Some(shrinker.confirm(&|_| {}).expect("it can be run")?.text().expect("it can be written"))
}

/// Shrinks a test, and runs the result without its bug.
fn shrunk_and_fixed(test: &str) -> Trial {
    let small = shrunk(test, 1, Origin::Test { tries: 2 }, Duration::MAX).expect("it fails again");
    let mut spec = parsed(&small);
    spec.bugs.clear();
    Lab::simulator(None).run_one(spec).expect("it runs")
}

#[test]
fn a_small_test_with_few_operations_is_valid_without_its_bug() {
    let fixed = shrunk_and_fixed(EARLY_CONTAINER);

    assert!(fixed.operations() < Require::default().ok, "{:?}", fixed.spec);
    assert_eq!(fixed.verdict(), Verdict::Valid, "{:?}", fixed.spec);
}

#[test]
fn a_small_test_meets_a_minimum_of_operations_that_the_user_has_chosen() {
    let fixed = shrunk_and_fixed(&format!("require.ok = 12\n{EARLY_CONTAINER}"));
    assert_eq!((fixed.spec.require.ok, fixed.verdict()), (12, Verdict::Valid), "{:?}", fixed.spec);
}

#[test]
fn the_early_end_of_a_run_does_not_hide_that_a_candidate_has_too_few_operations() {
    let test = "system = 'paxos'\nbugs = ['paxos-own-value']\nnodes = 3\nrate = 30.0\ntime = '4s'\nseed = 1\n\
                fail-fast = true\nrequire.ok = 30\n\
                script = [{ when = { acknowledged = 20 }, fault = { kill = 'all' }, hold = '300ms' }]";

    let fixed = shrunk_and_fixed(test);
    assert_eq!(fixed.verdict(), Verdict::Valid, "{:?}", fixed.spec);
}

#[test]
fn a_test_that_ends_early_is_shortened_before_it_runs_to_its_end() {
    let mut runner = Fake::new(|spec| {
        assert!(spec.fail_fast || spec.time < SignedDuration::from_mins(1), "it would take {:#}", spec.time);
        spec.time >= SignedDuration::from_secs(5)
    });

    let small =
        shrink(TestSpec { fail_fast: true, time: SignedDuration::from_hours(1), ..example_test() }, &mut runner);
    assert_eq!((small.fail_fast, small.time), (false, SignedDuration::from_secs(5)));
}

#[test]
fn an_early_end_that_has_to_stay_is_tried_once_and_within_the_time_of_the_test() {
    let mut runner = Fake::new(|spec| spec.fail_fast);
    let test = TestSpec { fail_fast: true, time: SignedDuration::from_secs(3), ..long() };

    let small = ShrinkSearch::new(&mut runner, &|_| {}).let_run_to_its_end(&passes::BEFORE_ALL, test.clone());
    assert_eq!((small.fail_fast, small.time.as_secs()), (true, 1));

    let lengths = passes::without_early_end(&small, test.time).into_iter().map(|spec| spec.time.as_secs());
    assert_eq!(Vec::from_iter(lengths), [1, 2, 3]);
    assert!(passes::ALL.iter().flat_map(|pass| pass(&test)).all(|spec| spec.fail_fast), "no pass tries it again");
}

#[test]
fn a_real_test_that_has_ended_early_begins_with_little_more_time_than_it_has_used() {
    let schedule = toml::from_str("[[fault]]\nstart = 9.0\nwhen.calm = '1s'\ndrawn.kill = 'one'").expect("a schedule");
    let seconds = |fail_fast, moment| {
        let spec = &TestSpec { fail_fast, time: SignedDuration::from_hours(1), ..example_test() };
        Original { spec, schedule: &schedule, moment }.up_to_early_end().time.as_secs()
    };

    assert_eq!([seconds(true, Some(10.2)), seconds(true, Some(4.0))], [21, 18]);
    assert_eq!([seconds(true, None), seconds(false, Some(10.2))], [3_600; 2]);
}

#[test]
fn a_small_test_does_not_require_the_operations_that_only_its_bug_lets_succeed() {
    // Once the bug is fixed, a leader that is cut off answers no read.
    let fixed = shrunk_and_fixed(&format!("require.ok-during-faults = 3\n{STALE_READ}"));
    assert_eq!((fixed.spec.require.ok_during_faults, fixed.verdict()), (0, Verdict::Valid), "{:?}", fixed.spec);
}

#[test]
fn a_start_that_decides_all_checks_replaces_one_that_does_not() {
    let decided = parsed(STALE_READ);
    let undecided = parsed(&format!("require.ok = 100000\n{STALE_READ}"));

    let (mut shrinker, _) = shrinker_for(&decided, 1, Origin::Test { tries: 2 }, Duration::MAX);
    assert!(shrinker.still_fails(&undecided).expect("it can be run").is_some());

    let starts = [undecided, decided];
    assert_eq!(shrinker.better_start(&starts).map(|start| start.require), Some(Require::default()));
    assert_eq!(shrinker.better_start(&starts), None, "nothing is left to decide");
}

/// Shrinks a test whose bug needs no fault, but which is `unknown` without the kill of its leader.
fn shrunk_with_a_required_election(origin: Origin) -> (TestSpec, SearchStats) {
    let kill = "script = [{ when = { at = '100ms' }, fault = { kill = 'leader' }, hold = '500ms' }]";
    let spec = parsed(&format!("require.leader-changes = 1\n{kill}\n{EARLY_CONTAINER}"));
    let (mut shrinker, schedule) = shrinker_for(&spec, 1, origin, Duration::MAX);

    let end = shrinker.search(&Original { spec: &spec, schedule: &schedule, moment: None }, &|_| {});
    (shrinker.last_failure().expect("it fails again").spec.clone(), end.expect("it can be run").tried)
}

#[test]
fn a_fault_is_also_tried_without_the_trigger_of_its_end() {
    let test =
        "system = 'raft'\nscript = [{ when = { at = '1s' }, fault = 'pause:all', until = { acknowledged = 200 } }]";
    let candidates: Vec<TestSpec> = passes::ALL.iter().flat_map(|pass| pass(&parsed(test))).collect();

    assert!(candidates.iter().flat_map(|candidate| &candidate.script).any(|step| step.until.is_none()));
}

#[test]
fn a_rate_at_which_the_fault_only_comes_in_overtime_is_no_reduction() {
    let at_rate = |rate: f64| {
        let test = "system = 'raft'\ntime = '2s'\nrequire.ok = 1\n\
                    script = [{ when = { acknowledged = 40 }, within = '1m', fault = { kill = 'one' }, hold = '0s' }]";
        Lab::simulator(None).run_one(TestSpec { rate: Some(rate), ..parsed(test) }).expect("it runs")
    };
    let standard = Standard::of(&at_rate(100.0));

    assert!(standard.is_met_by(&at_rate(50.0)));
    assert!(!standard.is_met_by(&at_rate(5.0)));
}

#[test]
fn a_candidate_whose_failure_does_not_count_is_not_said_to_have_passed() {
    let (small, tried) = shrunk_with_a_required_election(Origin::Test { tries: 2 });

    assert_eq!(small.script.len(), 1);
    assert!(tried.to_string().contains("failed but left another check unknown"), "{tried}");
}

#[test]
fn a_search_keeps_no_fault_only_because_a_check_would_be_unknown_without_it() {
    let (small, _) = shrunk_with_a_required_election(Origin::Search);
    assert_eq!(small.script, []);
}

#[test]
fn a_candidate_that_misses_a_step_does_not_replace_a_test_that_misses_none() {
    let whole = parsed(STALE_READ);
    let never = "when = { acknowledged = 100000 }\nwithin = '100ms'\nfault = { kill = 'one' }";
    let with_missed_step = parsed(&format!("{STALE_READ}\n[[script]]\n{never}"));

    let (mut shrinker, _) = shrinker_for(&whole, 1, Origin::Test { tries: 2 }, Duration::MAX);
    let mut is_accepted = |test: &TestSpec| shrinker.still_fails(test).expect("it can be run").is_some();

    assert!(is_accepted(&with_missed_step), "it is better than no test");
    assert!(is_accepted(&whole));
    assert!(!is_accepted(&with_missed_step));
}

#[test]
fn the_small_test_does_not_depend_on_the_number_of_threads() {
    let small = |jobs| shrunk(STALE_READ, jobs, Origin::Test { tries: 2 }, Duration::MAX).expect("it fails again");
    assert_eq!(small(1), small(3));
}

#[test]
fn without_time_only_a_search_gets_a_test_which_is_the_original() {
    assert_eq!(shrunk(STALE_READ, 1, Origin::Test { tries: 2 }, Duration::ZERO), None);

    let original = shrunk(STALE_READ, 1, Origin::Search, Duration::ZERO).expect("it fails with its seed");
    assert!(original.contains("# failed in 1 of 1 runs") && original.contains("12 clients"), "{original}");
}

#[test]
fn unrunnable_tests_do_not_count_as_fixed() {
    let schedule = |text: &str| -> Schedule { toml::from_str(text).expect("a schedule") };
    let kill = schedule("[[fault]]\nstart = 1.0\nwhen = { calm = '1s' }\ndrawn = { kill = 'leader' }");
    let reproduced = |schedule: &Schedule| {
        let mut runner = Leaderless(Fake::new(|_| false));
        ShrinkSearch::new(&mut runner, &|_| {}).reproduce(&example_test(), schedule)
    };

    let error = reproduced(&kill).expect_err("it names the leader").to_string();
    assert!(error.contains("needs the leader"), "{error}");
    assert_eq!(reproduced(&schedule("")).expect("it can be run"), None);
}

#[test]
fn every_candidate_is_a_test_that_can_be_read_again() {
    for pass in passes::ALL {
        for candidate in pass(&long()) {
            let text = toml::to_string_pretty(&candidate).expect("a spec is expressible");
            assert_eq!(toml::from_str::<TestSpec>(&text).expect("what was written can be read"), candidate, "{text}");
            assert_ne!(candidate, long());
        }
    }
}

#[test]
fn nodes_of_a_larger_cluster_become_nodes_of_the_smaller() {
    let smaller = passes::ALL.into_iter().flat_map(|pass| pass(&long())).find(|spec| spec.nodes == 3);
    let script = smaller.expect("fewer nodes are tried").script;
    assert_eq!(script[0].fault, Fault::Pause(PauseFault(Targets::Nodes(vec!["n1".to_owned(), "n2".to_owned()]))));
    assert_eq!(script[5].fault, Fault::Kill(KillFault(Targets::Nodes(vec!["n2".to_owned()]))));
    assert!(matches!(&script[9].when, Trigger::Point(FailpointStop { node: Some(node), .. }) if node == "n2"));

    let Fault::Partition(PartitionFault(PartitionShape::Links(cuts))) = &script[9].fault else {
        panic!("{}", script[9])
    };
    assert_eq!(cuts["n1"].iter().collect::<Vec<_>>(), ["n2"]);
}

#[test]
fn recorded_faults_become_scripts() {
    let text = r#"
        [[fault]]
        start = 2.5
        stop = 4.0
        hold = "1500ms"
        when = { calm = "2s" }
        since = { acknowledged = 120 }
        drawn = { kill = "leader" }
        done = { kill = { nodes = ["n2"] } }

        [[fault]]
        start = 5.0
        error = "nobody leads"
        when = { calm = "1s" }
        drawn = { kill = "leader" }
    "#;

    let schedule: Schedule = toml::from_str(text).expect("a schedule");
    let specs = scripted(&example_test(), &schedule);
    let steps: Vec<String> = specs.iter().flat_map(|spec| &spec.script).map(ToString::to_string).collect();
    assert_eq!(
        steps,
        [
            "after 120 acknowledged operations: kill leader",
            "after 120 acknowledged operations: kill n2",
            "at 2.5s: kill leader",
            "at 2.5s: kill n2",
            "at 2.5s: kill n2",
            "at 5s: kill leader",
        ]
    );
    assert!(specs.iter().all(|spec| spec.faults.is_empty() && spec.check().is_ok()));
}

#[test]
fn failures_are_compared_by_their_checks() {
    let judged = |checker: &str, verdict: &str, finding: bool| -> CheckRecord {
        let mut json = serde_json::json!({"checker": checker, "verdict": verdict, "finding": finding});
        json["witness"] = serde_json::json!({"key": null, "reason": "because", "events": []});
        json["reason"] = "because".into();
        serde_json::from_value(json).expect("a judgement")
    };

    let one = [
        judged("linearizable", "invalid", false),
        judged("lag", "invalid", true),
        judged("liveness", "unknown", false),
    ];

    let more = [judged("linearizable", "invalid", false), judged("replicas", "invalid", false)];
    assert_eq!(Vec::from_iter(Findings::of(&one).names()), ["linearizable"]);
    assert!(Findings::of(&one).within(&Findings::of(&more)) && !Findings::of(&more).within(&Findings::of(&one)));
    assert!(Findings::of(&one[1..]).is_valid());
}
