//! Tests of simulated runs: they are exactly repeatable, and distinguish broken replicas from correct ones.

use grudge::nemesis::schedule::{ReplayTrigger, TargetMode};
use grudge::run::sim::{self, SimulatedRun};
use grudge::spec::TestSpec;
use grudge_checkers::history::{Event, Process};
use grudge_checkers::verdict::Verdict;
use grudge_testing::scaled;
use rayon::prelude::*;

/// Parses a test file over defaults that run for ten seconds with every fault.
fn spec(text: &str, seed: u64) -> TestSpec {
    let defaults = r#"
        faults = ["partition", "pause", "kill", "power", "clock", "disk", "packets"]
        nodes = 5
        concurrency = 10
        rate = 100.0
        time = "10s"
        timeout = "2s"
        ttl = "4s"
        recovery = "30s"
    "#;

    let mut table: toml::Table = toml::from_str(defaults).expect("the defaults parse");
    table.extend(toml::from_str::<toml::Table>(text).unwrap_or_else(|error| panic!("{text}: {error}")));
    table.insert("seed".to_owned(), i64::try_from(seed).expect("a seed is small").into());
    table.try_into().unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn run(spec: &TestSpec) -> SimulatedRun {
    sim::run(spec).unwrap_or_else(|error| panic!("{} seed {}: {error}", spec.name(), spec.seed))
}

/// Returns the command that repeats a run.
fn rerun_command(spec: &TestSpec) -> String {
    let bugs: String =
        spec.bugs.iter().map(|bug| format!(" --bug {}", grudge::console::names::value_name(bug))).collect();
    format!("grudge sim {} --workload {} --time 10s --seed {}{bugs}", spec.system, spec.workload, spec.seed)
}

const ALL: [&str; 12] = [
    "system = 'raft'\nworkload = 'register'",
    "system = 'raft'\nworkload = 'register-local'",
    "system = 'raft'\nworkload = 'lock'",
    "system = 'raft'\nworkload = 'set'",
    "system = 'raft'\nworkload = 'multi'",
    "system = 'raft'\nworkload = 'lease'",
    "system = 'zab'\nworkload = 'register'",
    "system = 'zab'\nworkload = 'register-local'",
    "system = 'zab'\nworkload = 'lock'",
    "system = 'zab'\nworkload = 'set'",
    "system = 'zab'\nworkload = 'multi'",
    "system = 'zab'\nworkload = 'session'",
];

#[test]
#[ignore = "runs in `make test-long`"]
fn the_same_seed_gives_the_same_run() {
    for text in ALL {
        let spec = spec(text, 11);
        let first = run(&spec);
        let second = run(&spec);
        let csv = |run: &SimulatedRun| String::from_utf8(run.csv().expect("a history is expressible")).expect("text");
        assert!(csv(&first) == csv(&second), "two histories of one seed: {}", rerun_command(&spec));
        assert_eq!(first.schedule, second.schedule, "{}", rerun_command(&spec));
        assert_eq!(first.simulated, second.simulated, "{}", rerun_command(&spec));
        assert!(first.operations() > 300, "{} operations: {}", first.operations(), rerun_command(&spec));
    }
}

#[test]
fn different_seeds_give_different_runs() {
    let digest = |seed| run(&spec(ALL[0], seed)).digest().expect("a history is expressible");
    assert_ne!(digest(1), digest(2));
}

/// The digests are the same on every machine. After a change to replicas, clients or nemesis, accept the new ones with
/// `INSTA_UPDATE=always cargo test -p grudge --test integration sim::`.
#[test]
fn the_histories_of_one_seed_are_known() {
    let line = |text: &&str| {
        let run = run(&spec(text, 7));
        let digest = run.digest().expect("a history is expressible");
        format!("{}: {} rows, digest {digest:08x}", text.replace('\n', ", "), run.history.events.len())
    };
    insta::assert_snapshot!(ALL.iter().map(line).collect::<Vec<_>>().join("\n"));
}

#[test]
fn the_number_of_threads_changes_nothing() {
    let digests = |threads: usize| -> Vec<u32> {
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build().expect("threads");
        let specs: Vec<TestSpec> = ALL.iter().flat_map(|text| (0..scaled(1, 2)).map(|seed| spec(text, seed))).collect();
        pool.install(|| specs.par_iter().map(|spec| run(spec).digest().expect("a history")).collect())
    };
    assert_eq!(digests(1), digests(4));
}

#[test]
fn correct_replicas_are_valid() {
    for text in ALL {
        let wrong: Vec<String> = (0..scaled(1, 15))
            .into_par_iter()
            .map(|seed| spec(text, seed))
            .filter_map(|spec| match run(&spec).verdict() {
                Verdict::Valid => None,
                verdict => Some(format!("{}: {verdict:?}", rerun_command(&spec))),
            })
            .collect();
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }
}

#[test]
#[ignore = "runs in `make test-long`"]
fn planted_bugs_are_found() {
    let bugs = [
        "system = 'raft'\nworkload = 'register'\nbugs = ['raft-stale-read']",
        "system = 'zab'\nworkload = 'register'\nbugs = ['zab-skip-trunc']",
        "system = 'raft'\nworkload = 'set'\nbugs = ['kv-index-early']",
        "system = 'raft'\nworkload = 'lease'\nbugs = ['lease-old-leader']",
        "system = 'raft'\nworkload = 'lease'\nbugs = ['lease-no-extend']",
        "system = 'zab'\nworkload = 'multi'\nbugs = ['zab-multi-zxid']",
        "system = 'zab'\nworkload = 'session'\nbugs = ['zab-stale-connect']",
    ];
    bugs.iter().for_each(|text| assert_some_seed_is_invalid(text));
}

#[test]
fn plain_reads_of_correct_replicas_are_not_linearizable() {
    for system in ["raft", "zab"] {
        assert_some_seed_is_invalid(&format!("system = '{system}'\nworkload = 'register-unsynced'"));
    }
}

fn assert_some_seed_is_invalid(text: &str) {
    let found = (0..200).into_par_iter().find_any(|&seed| {
        let simulated = run(&spec(text, seed));
        matches!(simulated.verdict(), Verdict::Invalid { .. })
    });
    assert!(found.is_some(), "none of 200 seeds finds it: {text}");
}

/// Returns the clients' events without their indexes, which depend on the nemesis rows between them.
fn clients(run: &SimulatedRun) -> Vec<Event> {
    let events = run.history.events.iter().filter(|event| event.process != Process::Nemesis);
    events.map(|event| Event { index: 0, ..event.clone() }).collect()
}

#[test]
fn a_replayed_schedule_gives_the_same_history() {
    for text in [ALL[0], ALL[5]] {
        for seed in 0..scaled(2, 5) {
            let spec = spec(text, seed);
            let first = run(&spec);
            let script = first.schedule.script(ReplayTrigger::Time, TargetMode::Done, grudge::spec::to_std(spec.time));
            assert!(!script.is_empty(), "{}", rerun_command(&spec));

            let played = run(&TestSpec { script, faults: Vec::new(), ..spec.clone() });
            let recorded = clients(&first);
            let replayed = clients(&played);
            let differ = recorded.iter().zip(&replayed).find(|(a, b)| a != b);
            assert!(differ.is_none(), "{}: {differ:?}", rerun_command(&spec));
            assert_eq!(recorded.len(), replayed.len(), "{}", rerun_command(&spec));
        }
    }
}

#[test]
fn an_interrupted_replay_does_not_say_that_all_tries_were_valid() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let command = |line: &str| crate::binary::command(folder.path(), line);
    let recorded = command("sim raft --nodes 3 --time 1s --faults none --seed 1").output().expect("grudge starts");
    assert_eq!(recorded.status.code(), Some(0));

    let mut replay = command("replay store/sim-raft-register/latest --sim --tries 100000 --store tries");
    let mut replay = replay.stdout(std::process::Stdio::null()).spawn().expect("grudge starts");
    while !folder.path().join("tries/sim-raft-register/latest").exists() {
        assert!(replay.try_wait().expect("it was started").is_none(), "the replay has ended by itself");
        std::thread::sleep(std::time::Duration::from_millis(10));
    }

    let pid = nix::unistd::Pid::from_raw(replay.id().cast_signed());
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).expect("it is still there");
    assert_eq!(replay.wait().expect("it ends").code(), Some(2));
}

#[test]
fn the_usual_faults_of_a_test_file_are_those_of_its_world() {
    let faults = |entries: &str, options: &str| {
        let file = format!("system = 'raft'\ntime = '5s'\nrate = 20\nfaults = {entries}");
        let (output, _) = crate::binary::run(&file, &format!("sim test.toml --seed 1 {options} --json"), 0);

        let results: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
        results["spec"]["faults"].as_array().unwrap_or_else(|| panic!("{results}")).clone()
    };
    assert_eq!(faults("['usual', 'member']", "--quiet"), faults("[]", "--faults usual,member"));
    assert!(faults("['none']", "--quiet").is_empty());
}
