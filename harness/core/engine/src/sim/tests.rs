//! Tests that overlapping and ending faults have the same effects as on real processes.

use std::fmt::Write as _;
use std::time::Duration;

use grudge_checkers::history::{History, Kind, Outcome};
use grudge_checkers::verdict::Verdict;
use grudge_nodes::kind::ReplicaKind;
use grudge_reports::summary;
use grudge_testbed::fault::{BackendKind, FaultKind};
use grudge_testbed::nemesis::schedule::RecordedFault;
use grudge_testbed::nemesis::{FaultGenerator, FaultSelector, LeaderDiscovery, Step, Trigger};
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::{System, SystemRef};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rayon::prelude::*;

use super::{SimulatedRun, Study, run, study};

/// A test of ten seconds with these additional lines, script included.
pub(super) fn spec(text: &str) -> TestSpec {
    let defaults = r#"
        system = "raft"
        nodes = 3
        concurrency = 6
        rate = 100.0
        seed = 1
        time = "10s"
        recovery = "10s"
    "#;

    let mut table: toml::Table = toml::from_str(defaults).expect("the default test parses");
    table.extend(toml::from_str::<toml::Table>(text).unwrap_or_else(|error| panic!("{text}: {error}")));
    table.try_into().unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn simulated(spec: &TestSpec) -> SimulatedRun {
    run(spec).unwrap_or_else(|error| panic!("{error}: {}", file(spec)))
}

/// The test as a file, with which `grudge sim` repeats it.
fn file(spec: &TestSpec) -> String {
    toml::to_string_pretty(spec).expect("a test is expressible")
}

/// A successful call that lies within that time (in seconds), at one of these nodes.
fn served(history: &History, nodes: &[&str], from: f64, to: f64) -> Option<String> {
    let within = |time: u64| (from..=to).contains(&(time as f64 / 1e9));
    let calls = history.operations().expect("the calls pair");
    let served = calls.iter().filter(|call| call.outcome() == Outcome::Ok).find(|call| {
        let there = call.invoke.node.as_deref().is_some_and(|node| nodes.contains(&node));
        there && within(call.invoke.time) && call.completion.is_some_and(|end| within(end.time))
    });
    served.map(|call| format!("{:?}", call.invoke))
}

const FREQUENT_SNAPSHOTS: &str = "parameters.snapshot-after = '20'";

/// Runs a test under frequent faults, and returns the first rule that one of its steps breaks.
fn first_broken_rule(keys: &str) -> Option<String> {
    let faults = "faults = ['partition', 'kill', 'power', 'pause']\nfault-gap = '0s..300ms'\nfault-hold = '100ms..1s'";
    let spec = spec(&format!("{faults}\nrate = 40.0\ntime = '6s'\n{keys}"));

    let run = study(&spec, Study { audits_each_step: true, ..Study::default() }).expect("the test is valid");
    run.violations.into_iter().min_by_key(|violation| violation.at).map(|violation| violation.what)
}

#[test]
fn no_step_of_a_correct_replica_breaks_a_rule() {
    for seed in grudge_testing::seeds(0..20) {
        for system in ["raft", "zab"] {
            for workload in ["reconfig", "lock"] {
                let keys = format!(
                    "system = '{system}'\nworkload = '{workload}'\nnodes = {}\nseed = {seed}\n{FREQUENT_SNAPSHOTS}",
                    3 + seed % 3
                );
                assert_eq!(first_broken_rule(&keys), None, "{keys}");
            }
        }
    }
}

#[test]
fn the_step_of_a_planted_bug_breaks_its_rule_before_it_does_harm() {
    let rules = [
        ("raft", "vote-lost", "the term and the vote"),
        ("raft", "member-overlap", "waits for the last one"),
        ("zab", "ack-before-fsync", "waits for the write"),
        ("zab", "epoch-before-log", "history before its epoch"),
        ("zab", "reconfig-no-old-quorum", "the old voters"),
    ];

    for (system, bug, rule) in rules {
        let keys = |seed| {
            format!(
                "system = '{system}'\nbugs = ['{system}-{bug}']\nworkload = 'reconfig'\nseed = {seed}\n{FREQUENT_SNAPSHOTS}"
            )
        };
        let broken: Vec<String> = (0..4).filter_map(|seed| first_broken_rule(&keys(seed))).collect();
        assert!(broken.iter().any(|it| it.contains(rule)), "{bug}, seeds 0 to 3: {broken:?}");
    }
}

fn one_register(system: &str, seed: u64) -> String {
    format!("system = '{system}'\nworkload = 'register'\nnodes = 3\nkeys = 1\nseed = {seed}")
}

#[test]
fn correct_paxos_and_quorums_keep_their_rules() {
    for system in ["paxos", "fast-paxos", "quorum"] {
        for seed in grudge_testing::seeds(0..10) {
            assert_eq!(first_broken_rule(&one_register(system, seed)), None, "{system}, seed {seed}");
        }
    }
}

#[test]
fn the_bugs_of_paxos_and_of_quorums_break_their_rules() {
    let rules = [
        ("paxos", "own-value", "a lower ballot"),
        ("fast-paxos", "ignore-votes", "a lower ballot"),
        ("quorum", "local-version", "is newer"),
    ];

    for (system, bug, rule) in rules {
        let keys = |seed| format!("{}\nbugs = ['{system}-{bug}']", one_register(system, seed));
        let mut broken = (0..20).filter_map(|seed| first_broken_rule(&keys(seed)));
        assert!(broken.any(|it| it.contains(rule)), "{bug}, seeds 0 to 19");
    }
}

#[test]
fn the_link_of_a_replaced_server_does_not_count_for_a_new_quorum() {
    // The new process cannot close the link of the old one. With these seeds, a change would then need its vote.
    let script = "script = [
        { when.at = '900ms', fault.messages = { targets = 'all', effect = 'drop', type = 'Close' }, hold = '1s' },
        { when.at = '1s', fault.member = 'one', hold = '50ms' },
    ]";

    for seed in [39, 47, 58] {
        let keys = format!("system = 'zab'\nworkload = 'reconfig'\nrate = 10.0\ntime = '4s'\nseed = {seed}\n{script}");
        assert_eq!(simulated(&spec(&keys)).verdict(), Verdict::Valid, "seed {seed}");
    }
}

#[test]
fn recovery_outlasts_the_lease_of_a_dead_holder() {
    let step = "script = [{ when = { ok = 'acquire' }, fault = { kill = 'all' }, hold = '3s' }]";
    let run = simulated(&spec(&format!("workload = 'lock'\nttl = '40s'\nrate = 20.0\nrequire.ok = 1\n{step}")));
    assert!(!matches!(run.verdict(), Verdict::Invalid { .. }) && run.simulated.as_secs() > 40, "{:?}", run.verdict());
}

#[test]
fn a_jump_of_the_wall_clock_moves_no_timer() {
    for system in ["raft", "zab"] {
        let mut spec = spec(
            r#"
            script = [
                { when = { at = "1s" }, fault = { clock = { targets = "all", change = { jump = "2m" } } }, hold = "3s" },
                { when = { at = "5s" }, fault = { kill = "leader" }, hold = "1s" },
            ]"#,
        );

        spec.system = system.into();
        let run = simulated(&spec);
        assert_eq!(run.verdict(), Verdict::Valid, "{system}");

        let late = served(&run.history, &["n1", "n2", "n3"], 7.0, 10.0);
        assert!(late.is_some(), "{system}: nobody leads after the clocks were set right");
    }
}

#[test]
fn disk_recovery_leaves_killed_nodes_down() {
    let run = simulated(&spec(
        r#"
        script = [
            { when = { at = "1s" }, fault = { disk = { targets = { nodes = ["n1"] }, trouble = "full" } }, hold = "2s" },
            { when = { at = "1s" }, fault = { kill = { nodes = ["n1"] } }, hold = "6s" },
        ]"#,
    ));

    assert_eq!(served(&run.history, &["n1"], 1.0, 7.0), None);
    assert!(served(&run.history, &["n1"], 7.0, 10.0).is_some(), "it is started again");
}

#[test]
fn a_disk_has_all_troubles_of_the_faults_in_force() {
    let run = simulated(&spec(
        r#"
        script = [
            { when = { at = "1s" }, fault = { disk = { targets = { nodes = ["n1"] }, trouble = "full" } }, hold = "6s" },
            { when = { at = "2s" }, fault = { disk = { targets = { nodes = ["n2"] }, trouble = "full" } }, hold = "5s" },
            { when = { at = "500ms" }, fault = { disk = { targets = "all", trouble = { slow = "10ms" } } }, hold = "2s" },
        ]"#,
    ));

    let writes = run.history.events.iter().filter(|event| {
        event.f == "write" && event.kind == Kind::Ok && (3.0..7.0).contains(&(event.time as f64 / 1e9))
    });
    assert_eq!(writes.count(), 0, "a majority has no room, although a third fault has ended");
    assert_eq!(run.verdict(), Verdict::Valid);
}

#[test]
fn the_nth_time_at_a_failpoint_is_counted_over_all_nodes() {
    let run = simulated(&spec(
        r#"
        nodes = 5
        script = [
            { when = { at = "1s" }, fault = { kill = "leader" }, hold = "1s" },
            { when = { point = "raft-voted", nth = 3 }, fault = { pause = "here" }, hold = "1s" },
        ]"#,
    ));

    let second = &run.schedule.faults[1];
    assert!(second.error.is_none(), "three nodes have voted, each once: {second:?}");
}

#[test]
fn a_scripted_fault_that_never_comes_is_told_with_its_reason() {
    let run = simulated(&spec(
        r#"
        script = [
            { when = { at = "1s" }, fault = { pause = "one" }, hold = "1s" },
            { when = { leader = 9 }, within = "2s", fault = { kill = "leader" } },
        ]"#,
    ));

    let spans = summary::faults(&run.history);
    let failure = spans[1].failure().expect("it was not injected");
    assert!(failure.contains("trigger not reached within 2s"), "{failure}");
}

#[test]
fn a_clock_that_is_wrong_is_not_made_wrong_again() {
    let run = simulated(&spec(
        r#"
        script = [
            { when = { at = "1s" }, fault = { clock = { targets = "all", change = { drift = 50000 } } }, hold = "3s" },
            { when = { at = "2s" }, fault = { clock = { targets = { nodes = ["n2"] }, change = { jump = "1s" } } } },
        ]"#,
    ));
    assert_eq!(run.schedule.faults[1].error.as_deref(), Some("the clock of n2 already has a fault"));
}

#[test]
#[ignore = "runs in `make test-long`: a share needs many seeds"]
fn nearly_all_faults_that_are_drawn_by_default_come() {
    for system in ["raft", "zab"] {
        let mut drawn = 0;
        let mut missed = Vec::new();
        for seed in 0..30 {
            let spec = TestSpec { seed, ..TestSpec::usual(system.into(), None, seed, BackendKind::Simulation) };
            for fault in simulated(&spec).schedule.faults {
                drawn += 1;
                missed.extend(fault.error.filter(|why| why.contains("not reached")));
            }
        }

        assert!(missed.len() * 20 < drawn, "{system}: {} of {drawn} never came: {missed:#?}", missed.len());
    }
}

#[test]
fn a_script_whose_faults_do_not_all_come_proves_nothing() {
    let kill = "[[script]]\nwhen = { at = '1s' }\nfault = { kill = 'one' }\nhold = '1s'\n";
    let table = [
        ("when = { leader = 9 }\nwithin = '2s'\nfault = { pause = 'all' }", "pause all: trigger not reached within 2s"),
        ("when = { at = '20s' }\nfault = { pause = 'all' }", "pause all: trigger not reached before the run ended"),
        (
            "when = { previous = '100ms' }\nfault = { kill = 'all' }\nhold = '1s'\n[[script]]\nwhen = { previous = '0s' }\n\
             fault = { kill = 'leader' }",
            "kill leader: the cluster has no leader",
        ),
    ];

    assert_eq!(simulated(&spec(kill)).verdict(), Verdict::Valid);
    for (step, why) in table {
        let verdict = simulated(&spec(&format!("{kill}[[script]]\n{step}"))).verdict();
        assert!(matches!(&verdict, Verdict::Unknown { reason } if reason.contains(why)), "{step}: {verdict}");
    }
}

#[test]
fn a_client_program_is_refused_where_it_would_not_be_run() {
    let mut spec = spec("");
    let client = vec!["python3".to_owned(), "client.py".to_owned()];
    spec.system = SystemRef::Described(Box::new(System { client, ..spec.system.system().expect("it is built in") }));
    let error = run(&spec).expect_err("its client cannot be simulated").to_string();
    assert!(error.contains("--client") && error.contains("python3 client.py"), "{error}");
}

const ALL: [(&str, &[&str]); 2] = [
    ("raft", &["register", "register-local", "lock", "set", "set-eventual", "multi", "lease"]),
    ("zab", &["register", "register-synced", "register-local", "lock", "set", "set-eventual", "multi", "session"]),
];

/// Two or three random faults that overlap in random ways.
fn overlapping(seed: u64) -> Vec<Step> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);

    // A change of members ends when the others have decided it, and not after its time. A restore overlaps nothing.
    let kinds =
        FaultKind::all(BackendKind::Simulation).filter(|kind| ![FaultKind::Member, FaultKind::Restore].contains(kind));
    let menu: Vec<FaultSelector> = kinds.map(FaultSelector::Any).collect();
    let drawn =
        FaultGenerator::new(seed, &menu, Some(ReplicaKind::Raft), LeaderDiscovery::Known).take(rng.random_range(2..=3));
    let mut at = rng.random_range(500..2_000);
    let steps = drawn.map(|step| {
        at += rng.random_range(0..1_500);
        let hold = Duration::from_millis(rng.random_range(100..5_000));
        Step { when: Trigger::At(Duration::from_millis(at)), hold: Some(hold), ..step }
    });
    steps.collect()
}

/// Describes the first effect that a fault lacked.
fn broken_promise(run: &SimulatedRun, spec: &TestSpec, entry: &RecordedFault) -> Option<String> {
    let done = entry.done.as_ref()?;
    let stop = entry.stop?;
    let hold = entry.hold?;

    let end = (entry.start + hold.as_secs_f64()).min(spec.time.as_secs_f64());
    if (stop - end).abs() > 0.001 {
        return Some(format!("{done} ended at {stop} instead of {end}"));
    }

    let (nodes, _) = done.silenced()?;
    // Clients of sessions move from node to node.
    let served = served(&run.history, &nodes, entry.start, stop).filter(|_| spec.workload != "session");
    served.map(|call| format!("{done} from {} to {stop}, and yet: {call}", entry.start))
}

#[test]
fn overlapping_faults_leave_replicas_correct() {
    let tests = ALL.iter().flat_map(|(system, workloads)| workloads.iter().map(move |workload| (*system, *workload)));
    let tests: Vec<(&str, &str, u64)> = tests
        .flat_map(|(system, workload)| (0..grudge_testing::scaled(3, 20)).map(move |seed| (system, workload, seed)))
        .collect();
    let wrong: Vec<String> = tests
        .into_par_iter()
        .filter_map(|(system, workload, seed)| {
            let mut spec = spec(&format!("system = '{system}'\nworkload = '{workload}'\nseed = {seed}"));
            spec.script = overlapping(seed);
            let run = simulated(&spec);
            let mut complaint = String::new();
            let promises = run.schedule.faults.iter().filter_map(|entry| broken_promise(&run, &spec, entry));

            promises.for_each(|promise| writeln!(complaint, "{promise}").expect("a string grows"));
            // Some overlapping faults cannot be injected, which the check `faults` reports.
            let others = run.judgements.iter().filter(|judged| !judged.finding && judged.checker != "faults");
            others.filter(|judged| judged.verdict != Verdict::Valid).for_each(|judged| {
                writeln!(complaint, "{}: {}", judged.checker, judged.verdict).expect("a string grows");
            });
            (!complaint.is_empty())
                .then(|| format!("{complaint}seed {seed}; `grudge sim` repeats it with\n{}", file(&spec)))
        })
        .collect();
    assert!(wrong.is_empty(), "{} runs are wrong; the first: {}", wrong.len(), wrong[0]);
}
