//! `grudge node raft` as a server, with `etcdctl` and the gateway for JSON. The cases are in `servers.py`, and `make
//! test-long` tries those that are about etcd's behaviour on etcd, too.

mod whole_api;

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::binary::{is_installed, printed};

fn here() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/integration/etcd")
}

/// Runs a script of this folder, and returns its output.
fn run(python: &Path, script: &str, arguments: &[&str]) -> String {
    let mut python = Command::new(python);
    python.arg("-B").arg(here().join(script)).args(arguments).env("GRUDGE", env!("CARGO_BIN_EXE_grudge"));

    let output = python.output().expect("Python is installed");
    assert!(output.status.success(), "{}", printed(&output));
    printed(&output)
}

fn run_case(case: &str, server: &str) {
    if Command::new("etcdctl").arg("--help").output().is_err() {
        return grudge_testing::skip("etcdctl", "etcdctl is not installed");
    }

    if is_installed("etcd") {
        run(Path::new("python3"), "servers.py", &[case, server]);
    }
}

/// Declares cases for a server.
macro_rules! cases {
    ($server:literal: $($case:ident,)+) => {$(
        #[test]
        fn $case() {
            crate::etcd::run_case(stringify!($case), $server);
        }
    )+};
}

/// Declares cases for `raft` and for etcd.
macro_rules! as_etcd {
    ($($case:ident,)+) => {
        cases!("raft": $($case,)+);

        mod original {$(
            #[test]
            #[ignore = "runs in `make test-long`"]
            fn $case() {
                super::run_case(stringify!($case), "etcd");
            }
        )+}
    };
}

as_etcd! {
    members_have_their_own_client_addresses,
    a_single_node_grows_and_leaves_its_data_to_the_new_ones,
    a_learner_is_promoted_only_once_it_runs,
    the_lead_is_moved,
    a_lock_of_the_service_waits_for_etcdctls,
    a_waiter_that_gives_up_leaves_the_queue,
    an_observer_sees_each_proclamation_and_the_next_leader,
    a_watch_that_requires_a_leader_ends_without_one,
    a_large_revision_reaches_a_watch_whole,
    an_endpoint_can_be_a_url,
    the_gateway_refuses_bad_requests,
    the_version_and_the_metrics_are_served,
    an_alarm_stops_puts_until_it_is_disarmed,
    members_have_the_same_hash_of_a_revision,
    etcd_starts_from_a_backup,
}

cases! {
    "raft":
    a_member_with_a_new_disk_stops_until_it_is_replaced,
    a_backup_of_etcd_is_restored,
    a_directory_in_which_etcd_has_run_is_refused,
    a_cluster_keeps_its_id_until_it_is_restored,
    a_client_need_not_answer_while_its_link_is_busy,
    cancelled_calls_leave_their_connection_open,
    a_member_without_the_backup_of_the_others_stops,
    a_directory_knows_its_node_its_cluster_and_its_members,
    a_founder_that_has_lost_its_disk_is_told_so,
    a_member_that_was_away_follows_a_leader_that_it_does_not_know,
    a_stale_directory_does_not_end_a_cluster_that_works,
    the_quota_raises_an_alarm,
    users_and_roles_are_refused,
    names_of_hosts_are_advertised,
}

mod multi_paxos {
    cases! {
        "multi-paxos":
        members_have_their_own_client_addresses,
        a_founder_that_has_lost_its_disk_is_told_so,
        a_member_without_the_backup_of_the_others_stops,
    }
}

/// Returns the folder with python-etcd3's source and environment, or skips the test.
fn python_etcd3() -> Option<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/etcd3");
    if !folder.join("source").exists() {
        grudge_testing::skip("etcd3", "its source is missing: make etcd3-source");
        return None;
    }
    Some(folder)
}

#[test]
#[ignore = "runs in `make test-long`"]
fn python_etcd3s_own_tests_pass() {
    let Some(folder) = python_etcd3() else { return };
    let output = run(&folder.join("bin/python"), "client_suite.py", &[&folder.join("source").to_string_lossy()]);
    assert!(output.contains("81 passed, 1 deselected"), "{output}");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn calls_and_commands_get_etcds_answers() {
    if let Some(folder) = python_etcd3().filter(|_| is_installed("etcd")) {
        run(&folder.join("bin/python"), "comparison.py", &[]);
    }
}
