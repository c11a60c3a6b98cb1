//! `grudge node zab zoo.cfg` with other people's clients. The cases are in `servers.py`, and `make test-long` tries
//! those that are about ZooKeeper's behaviour on Apache ZooKeeper, too.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::binary::{is_installed, printed};

fn here() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/integration/zookeeper")
}

fn run(case: &str, server: &str) {
    if let Some(missing) = grudge_testing::missing_python_module("kazoo") {
        return grudge_testing::skip("kazoo", missing);
    }

    let mut python = Command::new("python3");
    python.arg("-B").arg(here().join("servers.py")).args([case, server]).env("GRUDGE", env!("CARGO_BIN_EXE_grudge"));
    let output = python.output().expect("python3 was there a moment ago");
    assert!(output.status.success(), "{}", printed(&output));
}

/// Declares cases for both servers.
macro_rules! as_zookeeper {
    ($($(#[$attribute:meta])* $case:ident,)+) => {
        $(
            #[test]
            $(#[$attribute])*
            fn $case() {
                run(stringify!($case), "grudge");
            }
        )+

        mod apache {$(
            #[test]
            #[ignore = "runs in `make test-long`"]
            fn $case() {
                if super::is_installed("zookeeper") {
                    super::run(stringify!($case), "apache");
                }
            }
        )+}
    };
}

as_zookeeper! {
    an_observer_serves_reads_and_writes,
    observers_make_no_quorum,
    voters_serve_without_their_observers,
    new_members_take_over_the_data,
    a_replacement_can_have_another_address,
    only_the_super_user_changes_members,
    logins_by_digest_can_be_forbidden,
    a_change_without_a_new_quorum_is_refused,
    lists_are_enforced_after_a_restart,
    a_server_without_a_quorum_serves_reads,
    a_leader_can_leave_clients_to_the_others,
    timeouts_of_sessions_have_limits,
    connections_are_limited_for_each_address,
    requests_beyond_the_limit_wait,
    the_log_has_its_own_directory,
    members_can_have_host_names,
    clients_with_tls_are_known_by_their_certificates,
    requests_get_zookeepers_answers,
    #[ignore = "runs in `make test-long`"]
    zkcli_works,
    #[ignore = "runs in `make test-long`"]
    curators_recipes_work,
}

/// Declares cases for what `zab` does in its own way.
macro_rules! only_here {
    ($($case:ident,)+) => {$(
        #[test]
        fn $case() {
            run(stringify!($case), "grudge");
        }
    )+};
}

only_here! {
    an_unknown_key_is_a_warning,
    a_wrong_value_is_an_error_with_its_line,
    a_directory_knows_its_member_and_its_voters,
    data_of_another_ensemble_are_refused,
    a_reconfigured_ensemble_can_move,
    a_member_that_has_lost_its_disk_elects_no_laggard,
}

#[test]
#[ignore = "runs in `make test-long`"]
fn kazoos_own_tests_pass() {
    let kazoo = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/kazoo");
    if !kazoo.join("source").exists() {
        return grudge_testing::skip("kazoo", "its source is missing: make kazoo-source");
    }

    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = format!("{}:{}", here().join("kazoo-path").display(), std::env::var("PATH").unwrap_or_default());
    let mut pytest = Command::new(kazoo.join("bin/python"));
    pytest.args(["-m", "pytest", "-q", "--timeout=120", "-o", "log_cli=false", "--ignore=kazoo/tests/test_build.py"]);
    pytest.args(["--color=no", "kazoo/tests"]).current_dir(kazoo.join("source"));
    pytest.envs([("PATH", path.as_str()), ("GRUDGE", env!("CARGO_BIN_EXE_grudge")), ("CI", "true")]);
    pytest.envs([("ZOOKEEPER_VERSION", "3.8.0"), ("ZOOKEEPER_CLASSPATH", "unused")]);
    pytest.env("TMPDIR", folder.path()).env("SERVER_LOG", folder.path().join("servers.log"));

    // The two that are skipped need Kerberos.
    let output = printed(&pytest.output().expect("the environment has a Python"));
    assert!(output.contains("490 passed, 2 skipped"), "{output}");
}
