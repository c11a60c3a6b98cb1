//! Runs that go on from snapshots, most of them of the server in `keeper.py`.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use grudge_testing::wait_until;

use super::{Checkout, RUN, assert_has};
use crate::binary::command;

const KEEPER: &str = include_str!("keeper.py");
const JOURNAL: &str = include_str!("journal.py");

const SEARCH: &str = "explore mine.toml --programs --workload register --rate 10 --concurrency 2 --keys 1 --seed 1 --jobs 1 \
                      --shrink 0s -vv";

const BRANCH: &str = "goes on from snapshot";
const SAME_DIGEST: &str = "a branch has the digest of its plain run";

#[test]
fn a_branch_has_the_digest_of_its_plain_run_whatever_the_last_one_has_destroyed() {
    let Some(checkout) = Checkout::with_server(KEEPER, "") else { return };
    let options = "--faults kill,power,stop --sources episodes --time 3s --runs 4 --audit-branches";
    let log = checkout.run(&format!("{SEARCH} {options}"), 0);

    assert!(log.matches(BRANCH).count() >= 2, "{log}");
    assert_eq!(log.matches(SAME_DIGEST).count(), 4, "{log}");
}

#[test]
fn the_doctor_knows_that_snapshots_work() {
    let Some(checkout) = Checkout::with_server(KEEPER, "") else { return };

    assert_has(&checkout.run("doctor", 0), "snapshots: simulated programs go on from snapshots");
}

#[test]
fn the_other_accidents_at_a_rare_call_go_on_from_there() {
    let Some(checkout) = Checkout::with_server(JOURNAL, "") else { return };
    let options = "--faults kill,power,stop --sources drills,crash-points --runs 8 --audit-branches";
    let log = checkout.run(&format!("{SEARCH} {options}"), 0);

    assert_has(&log, &format!("{BRANCH} 2"));
    assert_eq!(log.matches(SAME_DIGEST).count(), 8, "{log}");
}

#[test]
fn a_failure_that_only_a_snapshot_causes_is_no_finding() {
    let Some(checkout) = Checkout::with_server(KEEPER, "named") else { return };
    let log =
        checkout.run(&format!("{SEARCH} --faults pause --sources episodes --time 3s --runs 1 --audit-branches"), 0);

    assert_has(&log, "a branch differs from its plain run");
    assert_has(&log, "from a snapshot does not count");
}

#[test]
fn a_snapshot_that_keeps_a_server_from_working_does_not_take_its_verdict_away() {
    let Some(checkout) = Checkout::with_server(KEEPER, "sulks") else { return };
    let line =
        "sim mine.toml --faults none --time 2s --concurrency 2 --rate 20 --start-seed 7 --seeds 0..2 --jobs 1 -vv";
    let log = checkout.run(line, 0);

    assert_has(&log, "a branch has differed from its plain run");
    assert!(!log.contains(BRANCH), "{log}");
}

#[test]
fn runs_start_from_their_beginning_if_no_snapshot_can_be_taken() {
    let Some(checkout) = Checkout::with_server(KEEPER, "watches") else { return };
    let log = checkout.run(&format!("{SEARCH} --faults kill --sources episodes --time 3s --runs 2"), 0);

    assert_has(&log, "no snapshot of mine-register: process `python3`: it watches files with inotify");
    assert!(!log.contains(BRANCH), "{log}");
}

#[test]
fn a_series_of_seeds_with_one_start_has_a_snapshot_and_different_runs() {
    let Some(checkout) = Checkout::new("synced") else { return };
    let line = "sim mine.toml --faults kill --time 3s --concurrency 2 --start-seed 7 -vv";
    assert_has(&checkout.run(&format!("{line} --seeds 0..2 --jobs 1"), 0), BRANCH);

    let history_of = |seed: u64| {
        checkout.run(&format!("{line} --seed {seed}"), 0);
        checkout.read(&format!("{RUN}/history.csv"))
    };
    assert_ne!(history_of(0), history_of(1));
}

/// Counts the processes that work in a folder or have it in their command line.
fn processes_of(folder: &Path) -> usize {
    let name = folder.as_os_str().as_encoded_bytes();
    let names_it = |process: &std::fs::DirEntry| {
        let line = std::fs::read(process.path().join("cmdline")).unwrap_or_default();
        let is_there = process.path().join("cwd").read_link().is_ok_and(|working| working == folder);
        is_there || line.windows(name.len()).any(|part| part == name)
    };
    std::fs::read_dir("/proc").expect("it is mounted").flatten().filter(names_it).count()
}

fn folders_in(store: &Path, prefix: &str) -> usize {
    let folders = std::fs::read_dir(store).into_iter().flatten().flatten().filter(|entry| entry.path().is_dir());
    folders.filter(|folder| folder.file_name().to_string_lossy().starts_with(prefix)).count()
}

#[test]
fn no_snapshot_outlives_a_search_that_is_killed() {
    let Some(checkout) = Checkout::with_server(KEEPER, "") else { return };
    let folder = checkout.folder.path();
    let store = folder.join("store/explore-mine");

    let mut search = command(folder, &format!("{SEARCH} --faults kill --sources episodes --time 3s"));
    let mut search = search.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("the binary was built");
    let mut log = BufReader::new(search.stderr.take().expect("it is a pipe")).lines().map_while(Result::ok);

    assert!(log.any(|line| line.contains(BRANCH)), "the search has ended without a branch");
    assert!(processes_of(folder) > 1, "the trunk is not seen");
    assert_eq!([".trunk-", ".running-"].map(|prefix| folders_in(&store, prefix)), [1, 1]);
    search.kill().expect("it still runs");
    search.wait().expect("it is a child");

    assert!(wait_until(|| processes_of(folder) == 0), "processes are left");
    assert_eq!(folders_in(&store, "."), 0, "hidden folders are left");
}
