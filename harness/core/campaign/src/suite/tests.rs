//! Tests of suite files, and of running suites with simulated tests.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::{Barrier, Mutex};
use std::time::Duration;

use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::stop;
use grudge_testbed::store::bundled::{BundledFile, BundledKind};
use tempfile::TempDir;

use super::outcome::TestOutcome;
use super::run::SuiteRunner;
use super::*;

fn suites() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../suites")
}

fn read(text: &str) -> Result<Suite, String> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    read_in(&folder, text, 1).map_err(|error| error.to_string())
}

fn read_in(folder: &TempDir, text: &str, seed: u64) -> Result<Suite, Failure> {
    let path = folder.path().join("nightly.toml");
    std::fs::write(&path, text).expect("a temporary file");
    Suite::read(&path, seed)
}

/// Returns the path of a test file with a script.
fn script() -> String {
    suites().join("../scripts/paused-holder.toml").display().to_string()
}

fn names(suite: &Suite) -> Vec<&str> {
    suite.tests.iter().map(|test| test.name.as_str()).collect()
}

#[test]
fn an_exact_test_needs_an_unchanged_file_with_a_seed() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    std::fs::write(folder.path().join("unseeded.toml"), "system = 'raft'").expect("a temporary file");
    std::fs::write(folder.path().join("seeded.toml"), "system = 'raft'\nseed = 7").expect("a temporary file");
    let exact = |keys: &str| read_in(&folder, &format!("[[test]]\nexact = true\n{keys}"), 1);

    assert_eq!(names(&exact("file = 'seeded.toml'").expect("it has a seed")), ["seeded-7"]);
    for keys in ["file = 'unseeded.toml'", "system = 'raft'", "file = 'seeded.toml'\nset.nodes = 5"] {
        assert!(exact(keys).is_err_and(|error| error.to_string().contains("`exact`")), "{keys}");
    }
}

#[test]
fn the_seed_of_an_exact_test_may_be_among_its_further_seeds() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    std::fs::write(folder.path().join("seeded.toml"), "system = 'raft'\nseed = 7").expect("a temporary file");

    for seeds in ["[7, 8]", "'7..9'", "[8]"] {
        let text = format!("[[test]]\nexact = true\nfile = 'seeded.toml'\nseeds = {seeds}");
        assert_eq!(names(&read_in(&folder, &text, 1).expect(seeds)), ["seeded-7", "seeded-8"]);
    }
}

#[test]
fn every_suite_of_the_repository_is_valid() {
    let mut count = 0;
    for entry in std::fs::read_dir(suites()).expect("a folder").flatten() {
        Suite::read(&entry.path(), 1).unwrap_or_else(|error| panic!("{error}"));
        count += 1;
    }
    assert!(count >= 3, "{count} suites");
}

#[test]
fn bundled_suites_are_valid_without_a_checkout() {
    for suite in BundledFile::of(BundledKind::Suite) {
        Suite::read(Path::new(suite.name), 1).unwrap_or_else(|error| panic!("{error}"));
    }
}

#[test]
fn a_matrix_has_all_combinations_in_the_order_of_the_file() {
    let suite = read(
        "seeds = '4..6'\nset = { time = '9s', nodes = 3 }\n[[matrix]]\nsystems = ['zab', 'raft']\n\
         workloads = ['lock', 'lease']\nset = { time = '7s', rate = 'max' }\n\
         exclude = [{ system = 'zab', workload = 'lease', because = 'its leases are sessions' }]",
    )
    .expect("the suite is valid");

    assert_eq!(
        names(&suite),
        ["zab-lock-4", "zab-lock-5", "raft-lock-4", "raft-lock-5", "raft-lease-4", "raft-lease-5"]
    );

    let TestSpec { time, nodes, concurrency, rate, seed, .. } = &suite.tests[1].spec;
    assert_eq!((time.as_secs(), *nodes, *concurrency, *rate, *seed), (7, 3, 6, None, 5));
    let left_out =
        ExcludedTests { what: "zab × lease × usual".to_owned(), because: "its leases are sessions".to_owned() };
    assert_eq!(suite.left_out, [left_out]);
}

#[test]
fn several_sets_of_faults_appear_in_the_names() {
    let suite =
        read("[[matrix]]\nsystems = ['zab']\nworkloads = ['set']\nfaults = ['kill:leader', 'none']\nseeds = [1]");
    assert_eq!(names(&suite.expect("the suite is valid")), ["zab-set-kill-leader-1", "zab-set-none-1"]);
}

#[test]
fn seeds_are_new_every_night_and_the_same_for_all_shards() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let text = "seeds = 2\n[[test]]\nsystem = 'zab'\n[[test]]\nsystem = 'raft'";
    let seeds = |base| -> Vec<u64> {
        let suite = read_in(&folder, text, base).unwrap_or_else(|error| panic!("{error}"));
        suite.tests.iter().map(|test| test.spec.seed).collect()
    };

    assert_eq!(seeds(1), seeds(1));
    assert!(seeds(1).iter().all(|seed| !seeds(2).contains(seed)));
}

#[test]
fn a_script_of_a_file_is_changed_by_its_own_entry_only() {
    let script = script();
    let text = format!(
        "seeds = [1]\nset = {{ nodes = 5 }}\n[[test]]\nfile = '{script}'\nexpect = 'invalid'\n\
         [[test]]\nname = 'fenced'\nfile = '{script}'\nworkload = 'lock'\nset = {{ time = '20s' }}"
    );

    let suite = read(&text).expect("the suite is valid");
    assert_eq!(names(&suite), ["paused-holder-1", "fenced-1"]);
    let specs: Vec<(usize, usize, &str)> =
        suite.tests.iter().map(|test| (test.spec.nodes, test.spec.script.len(), test.spec.workload.as_str())).collect();
    assert_eq!(specs, [(3, 2, "lock-unfenced"), (3, 2, "lock")]);
    assert_eq!((&suite.tests[0].expect, &suite.tests[1].expect), (&Expect::Invalid(None), &Expect::Valid));
}

#[test]
fn a_script_is_played_on_other_systems_than_its_file_says() {
    let script = script();
    let text = format!(
        "seeds = [1]\n[[matrix]]\nfile = '{script}'\nsystems = ['zab', 'redis']\n\
         workloads = ['lock-unfenced', 'lock']\n\
         exclude = [{{ system = 'zab', workload = 'lock', because = 'it takes long' }}]\n\
         [[test]]\nfile = '{script}'\nsystem = 'etcd'"
    );

    let suite = read(&text).expect("the suite is valid");
    let specs: Vec<(&str, &str, usize, usize)> = (suite.tests.iter())
        .map(|test| (test.name.as_str(), test.spec.system.name(), test.spec.nodes, test.spec.script.len()))
        .collect();
    let expected = [
        ("zab-lock-unfenced-paused-holder-1", "zab", 3, 2),
        // Redis is a single server.
        ("redis-lock-unfenced-paused-holder-1", "redis", 1, 2),
        ("redis-lock-paused-holder-1", "redis", 1, 2),
        ("paused-holder-1", "etcd", 3, 2),
    ];

    assert_eq!(specs, expected);
    assert_eq!(suite.left_out[0].what, "zab × lock × paused-holder");
    let again = format!("grudge test {script} --system redis --workload lock --nodes 1 ");
    assert!(suite.tests[2].again.starts_with(&again), "{}", suite.tests[2].again);
}

#[test]
fn errors_name_their_line() {
    let zab = "[[matrix]]\nsystems = ['zab']\nworkloads = ['lock']\n";
    let table = [
        ("seeds = 3\nbudgets = '2h'", "line 2"),
        ("budget = 'soon'", "line 1"),
        ("budget = '0s'", "`budget` must be more than 0"),
        ("seeds = true", "a list such as"),
        ("when-missing = 'cry'", "the choices are fail, skip"),
        ("seeds = 1", "the suite has no tests"),
        (&format!("{zab}node = 3"), "line 4"),
        (&format!("{zab}set = {{ nodes = 0 }}"), "line 1: zab-lock: the number of nodes must be 1 to 64"),
        (&format!("{zab}set = {{ rate = 'fast' }}"), "or \"max\""),
        (&format!("{zab}faults = ['quake']"), "the faults are partition, pause, kill"),
        (&format!("{zab}seeds = []"), "at least one seed"),
        (
            &format!("\n\n{zab}exclude = [{{ system = 'raft', because = 'no' }}]"),
            "line 3: `exclude` entry 1 matches no test",
        ),
        (&format!("{zab}exclude = [{{ system = 'zab' }}]"), "because"),
        (&format!("{zab}seeds = [1, 1]"), "two tests are called `zab-lock-1`"),
        ("[[matrix]]\nsystems = ['chubby']\nworkloads = ['lock']", "unknown system `chubby`"),
        ("[[matrix]]\nsystems = ['no.toml']\nworkloads = ['lock']", "no.toml"),
        ("[[matrix]]\nsystems = ['raft']\nworkloads = ['session']", "`session` is not supported by the etcd protocol"),
        ("[[test]]\nsystem = 'zab'\nset = { bugs = ['raft-stale-read'] }", "has no bug `raft-stale-read`"),
        ("[[test]]\nsystem = 'etcd'\nfaults = 'kill@point'", "have failpoints"),
        ("\n[[test]]\nworkload = 'lock'", "line 2: a [[test]] needs `system` or `file`"),
        (&format!("{zab}file = 'x.toml'\nfaults = ['kill']"), "line 1: `file` and `faults` cannot be combined"),
        ("[[test]]\nfile = 'x.toml'\nfaults = 'kill'", "`file` and `faults` cannot be combined"),
        ("[[test]]\nfile = 'no-such.toml'", "no-such.toml: No such file"),
    ];

    for (text, sentence) in table {
        let error = read(text).expect_err(text);
        assert!(error.contains(sentence) && error.contains("nightly.toml"), "{text}: {error}");
    }
}

/// Returns tests of so many seconds each.
fn tests_of(seconds: &[u64]) -> Vec<SuiteTest> {
    let entry =
        |(seed, seconds)| format!("[[test]]\nsystem = 'zab'\nseeds = [{seed}]\nset = {{ time = '{seconds}s' }}\n");
    let text: String = seconds.iter().enumerate().map(entry).collect();
    read(&text).expect("the suite is valid").tests
}

fn outcomes(rows: &[report::TestRow]) -> Vec<&str> {
    rows.iter().map(|row| row.outcome.name()).collect()
}

#[test]
fn tests_over_budget_make_room_for_shorter_ones() {
    let tests = tests_of(&[3_000, 10, 9_000, 20]);
    let (_stopper, stop) = stop::pair();
    let runner = SuiteRunner { jobs: 1, budget: Some(Duration::from_secs(4_000)) };
    let rows = runner.run(&tests, &stop, |_| TestOutcome::Valid, |_| {}).expect("threads start");
    assert_eq!(outcomes(&rows), ["valid", "valid", "not run", "valid"]);
    assert!(rows[2].outcome.reason().contains("budget of 1h 6m 40s"), "{}", rows[2].outcome.reason());
    assert!(rows[0].seconds.is_some() && rows[2].seconds.is_none());
}

#[test]
fn parallel_tests_keep_the_order_of_the_file() {
    let tests = tests_of(&[5, 4, 3, 2, 1]);
    let (_stopper, stop) = stop::pair();
    let threads = Mutex::new(HashSet::new());
    let reported = Mutex::new(Vec::new());
    let both = Barrier::new(2);
    let perform = |test: &SuiteTest| {
        threads.lock().expect("no panic").insert(std::thread::current().id());
        // The first runs until the last has begun.
        if matches!(test.spec.seed, 0 | 4) {
            both.wait();
        }
        TestOutcome::Unknown { reason: test.spec.seed.to_string() }
    };

    let runner = SuiteRunner { jobs: 2, budget: None };
    let rows = runner
        .run(&tests, &stop, perform, |row| reported.lock().expect("no panic").push(row.seed))
        .expect("threads start");
    assert_eq!(rows.iter().map(|row| row.outcome.reason()).collect::<Vec<_>>(), ["0", "1", "2", "3", "4"]);
    assert_eq!(threads.lock().expect("no panic").len(), 2);

    let mut reported = reported.into_inner().expect("no panic");
    reported.sort_unstable();
    assert_eq!(reported, [0, 1, 2, 3, 4]);
}

#[test]
fn an_interrupt_keeps_running_tests_and_begins_no_more() {
    let tests = tests_of(&[5, 4, 3]);
    let (stopper, stop) = stop::pair();
    let perform = |_: &SuiteTest| {
        stopper.stop();
        TestOutcome::Unknown { reason: "interrupted".to_owned() }
    };

    let rows = SuiteRunner { jobs: 1, budget: None }.run(&tests, &stop, perform, |_| {}).expect("threads start");
    assert_eq!(outcomes(&rows), ["unknown", "not run", "not run"]);
    assert_eq!(rows[2].outcome.reason(), "the suite was interrupted");
}
