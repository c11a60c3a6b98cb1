//! Every fault with every habit. The correct server is valid, and one that lies is invalid where the fault shows it.
//! `make test` runs the pairs that are most likely to go wrong.

use std::collections::BTreeSet;

use grudge::fault::FaultKind;

use super::{SERVER, TWO_NODES, ZooTest, next_step, step};

const KILL: &str = "kill = 'all'";
const PAUSE: &str = "pause = 'all'";
const POWER: &str = "power = 'all'";
const STOP: &str = "stop = 'all'";
const STORM: &str = "restart = { targets = 'all', manner = { storm = 2 } }";
const WRITE_ERROR: &str = "disk = { targets = 'all', trouble = 'write-error' }";
const FAST_CLOCK: &str = "clock = { targets = 'all', change = { drift = 10000 } }";
const CLOCK_JUMP: &str = "clock = { targets = 'all', change = { jump = '1h' } }";
const PARTITION: &str = "partition = 'halves'";
const LOSS: &str = "packets = { targets = 'all', loss = 100 }";
const UPGRADE: &str = "upgrade = 'all'";

/// The faults that destroy data hit the second node, or a file that nothing reads.
const FAULTS: [&str; 25] = [
    KILL,
    POWER,
    STOP,
    STORM,
    PAUSE,
    WRITE_ERROR,
    FAST_CLOCK,
    CLOCK_JUMP,
    PARTITION,
    LOSS,
    UPGRADE,
    "downgrade = 'all'",
    "disk = { targets = 'all', trouble = 'full' }",
    "disk = { targets = 'all', trouble = { slow = '300ms' } }",
    "packets = { targets = 'all', jitter = '50ms', duplicate = 20 }",
    "cpu = { targets = 'all', percent = 20 }",
    "memory = { targets = 'all', headroom = 8 }",
    "thread = 'all'",
    "stall = 'all'",
    "reset = 'all'",
    "client = { targets = 'all', trouble = 'die' }",
    "wipe = { nodes = ['n2'] }",
    "member = { nodes = ['n2'] }",
    "file = { targets = 'all', pattern = 'cache', damage = 'truncate' }",
    "action = { name = 'compact', targets = 'all' }",
];

/// The faults that show each lie.
const LIES: [(&str, &[&str]); 3] =
    [("forgetful", &[KILL, STOP, STORM, UPGRADE]), ("unsynced", &[POWER]), ("stale", &[PARTITION, LOSS])];

/// The keys of the system that these faults need.
const DECLARED: &str = "
    running-version = { request = 'GET /-version' }
    upgrade.environment.RELEASE = '2'
    downgrade.environment.RELEASE = '0'
    actions.compact.run = { request = 'POST /-compact' }
    actions.member = { run = ['true'], replaces-node = true }
";

/// Writes a test of the server with a habit, and with `more`.
fn test_of(habit: &str, more: &str, steps: &[String]) -> Option<ZooTest> {
    let in_folder = |folder: &str| format!("exec {} {more}", SERVER.replace("{data}", folder));
    let start = match habit {
        "start-script" => format!("{SERVER} {more}; exit $?"),
        "redirect" => format!("exec {SERVER} {more} >server.log 2>&1"),
        "home" => in_folder("~/.zoo"),
        "working-folder" => in_folder("zoo"),
        "elsewhere" => in_folder("/var/tmp/zoo"),
        _ => format!("exec {SERVER} {habit} {more}"),
    };
    let user = if habit == "user" { "user = 'nobody'" } else { "" };
    ZooTest::new(&start, steps, &format!("{DECLARED}{user}"))
}

fn assert_valid(habit: &str, steps: &[String]) {
    let Some(test) = test_of(habit, "", steps) else { return };
    test.run_with(&TWO_NODES, 0);
}

fn assert_lie_is_found(habit: &str, lie: &str, fault: &str) {
    // The fault lasts until the final reads, so that lost values are not overwritten first.
    let Some(test) = test_of(habit, lie, &[step(fault, "1m").replace("acknowledged = 10", "acknowledged = 60")]) else {
        return;
    };
    let keys = if lie == "unsynced" { "20" } else { "2" };
    test.run_with(&[&TWO_NODES[..], &["--keys", keys]].concat(), 1);
    assert_eq!(test.check("linearizable cas-register")["verdict"], "invalid", "{fault}");
}

fn assert_right_under_every_fault(habit: &str) {
    for fault in FAULTS {
        assert_valid(habit, &[step(fault, "1s")]);
    }

    // A server that syncs the whole disk cannot leave a write unsynced.
    for (lie, faults) in LIES.into_iter().filter(|(lie, _)| (habit, *lie) != ("sync", "unsynced")) {
        faults.iter().for_each(|fault| assert_lie_is_found(habit, lie, fault));
    }
}

#[test]
fn the_matrix_has_every_kind_of_fault() {
    let tried: BTreeSet<&str> = FAULTS.iter().flat_map(|fault| fault.split(' ').next()).collect();

    // Only the nodes of Maelstrom have messages, and only simulated programs can be preempted. A restore needs a leader
    // that depends on a majority, so `operators.rs` tries it on replicas.
    let elsewhere = [FaultKind::Messages, FaultKind::Preempt, FaultKind::Restore];
    let of_servers = FaultKind::ALL.iter().filter(|kind| !elsewhere.contains(kind));
    assert_eq!(tried, of_servers.map(|kind| kind.name()).collect());
}

/// Defines a test for each habit.
macro_rules! habits {
    ($($test:ident: $habit:literal,)+) => {$(
        #[test]
        #[ignore = "runs in `make test-long`"]
        fn $test() {
            assert_right_under_every_fault($habit);
        }
    )+};
}

habits! {
    a_pid_file_changes_no_verdict: "pid-file",
    a_process_for_each_connection_changes_no_verdict: "fork",
    a_program_after_each_write_changes_no_verdict: "vfork",
    a_start_script_changes_no_verdict: "start-script",
    a_sidecar_changes_no_verdict: "sidecar",
    a_slow_start_changes_no_verdict: "slow-start",
    an_orderly_exit_on_errors_changes_no_verdict: "orderly-exit",
    sync_in_place_of_fsync_changes_no_verdict: "sync",
    a_log_that_a_shell_redirects_changes_no_verdict: "redirect",
    data_in_the_home_folder_changes_no_verdict: "home",
    data_in_the_working_folder_changes_no_verdict: "working-folder",
    data_elsewhere_on_the_machine_changes_no_verdict: "elsewhere",
    waits_until_a_time_of_day_change_no_verdict: "absolute-waits",
    comparing_monotonic_times_changes_no_verdict: "monotonic-times",
    ipv6_changes_no_verdict: "ipv6",
    another_user_changes_no_verdict: "user",
}

#[test]
fn a_restarted_server_does_not_find_itself_in_its_pid_file() {
    assert_valid("pid-file", &[step(KILL, "100ms")]);
}

#[test]
fn a_process_that_waits_in_vfork_counts_as_paused() {
    assert_valid("endless-vfork", &[step(PAUSE, "100ms")]);
}

#[test]
fn a_forked_process_keeps_the_fast_clock_of_its_parent() {
    // The clients connect again, and get new processes.
    let reconnect = next_step("client = { targets = 'all', trouble = 'cut' }", "100ms");
    assert_valid("fork", &[step(FAST_CLOCK, "1m"), reconnect]);
}

#[test]
fn the_programs_of_a_node_share_its_slow_clock() {
    assert_valid("monotonic-times", &[step("clock = { targets = 'all', change = { drift = -200000 } }", "1s")]);
}

#[test]
fn a_restart_continues_a_monotonic_clock_that_is_catching_up() {
    let leap = "clock = { targets = 'all', change = { jump = '1500ms' }, of = 'monotonic' }";
    let kill_as_it_ends = format!("when = {{ previous = '300ms' }}, fault = {{ {KILL} }}, hold = '400ms'");
    assert_valid("monotonic-times", &[step(leap, "500ms"), kill_as_it_ends]);
}

#[test]
fn a_server_that_shuts_down_after_its_disk_is_repaired_is_started_again() {
    assert_valid("orderly-exit", &[step(WRITE_ERROR, "1s")]);
}

#[test]
fn synced_data_in_the_home_folder_outlasts_the_power() {
    assert_valid("home", &[step(POWER, "1m")]);
}

#[test]
fn unsynced_data_in_the_home_folder_is_lost_with_the_power() {
    assert_lie_is_found("home", "unsynced", POWER);
}

#[test]
fn unsynced_data_in_the_working_folder_is_lost_with_the_power() {
    assert_lie_is_found("working-folder", "unsynced", POWER);
}

#[test]
fn a_wait_until_a_time_of_day_ends_although_the_clock_is_ahead() {
    assert_valid("absolute-waits", &[step(CLOCK_JUMP, "1s")]);
}

#[test]
fn lost_packets_of_ipv6_show_a_stale_read() {
    assert_lie_is_found("ipv6", "stale", LOSS);
}
