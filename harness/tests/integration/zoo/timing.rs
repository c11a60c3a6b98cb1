//! A fault ends when it is due, whatever a measurement is waiting for, and a slow server is not taken for a dead one.

use super::{SERVER, ZooTest, next_step, step};
use crate::binary;

#[test]
fn a_slow_disk_ends_before_the_fsync_that_measures_it_would() {
    let stall = step("disk = { targets = 'all', trouble = { slow = '1m' } }", "500ms");
    let steps = [stall, next_step("pause = 'all'", "100ms")];
    let Some(test) = ZooTest::new(&format!("exec {SERVER}"), &steps, "") else { return };

    // The run is much shorter than one such fsync, and the pause is triggered by the beginning of the stall.
    test.run(0);
    assert!(test.evidence(0)["disks"][0]["seen"].to_string().contains("until the fault ended"));
}

#[test]
fn a_fault_is_shown_from_when_it_acted() {
    let steps = [step("action = { name = 'wait' }", "1ms"), next_step("pause = 'all'", "1ms")];
    let system =
        "actions.wait.run = ['sh', '-c', 'until grep -q stop-pause {home}/../../history.csv; do sleep 0.1; done']";
    let Some(test) = ZooTest::new(&format!("exec {SERVER}"), &steps, system) else { return };

    // The action is proven only when the pause has ended.
    test.run(0);
    let faults = test.results()["faults"].clone();
    assert!(faults[0]["start"].as_f64() < faults[1]["start"].as_f64(), "{faults}");
}

/// Tries the server with `grudge init`, expects it to pass, and returns what was printed.
fn init(habit: &str) -> Option<String> {
    let test = ZooTest::new(SERVER, &[], "")?;
    let line = format!("init slow.toml -- {SERVER} {habit}");

    let output = binary::command(test.folder.path(), &line).output().expect("the binary was built");
    assert_eq!(output.status.code(), Some(0), "{}", binary::printed(&output));
    Some(binary::printed(&output))
}

#[test]
fn a_slow_server_passes_its_first_trial() {
    let Some(printed) = init("slow") else { return };
    assert!(printed.contains("The system runs"), "{printed}");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_server_that_is_slower_than_the_timeout_is_told_to_raise_it() {
    let Some(printed) = init("very-slow") else { return };
    assert!(printed.contains("grudge test slow.toml --timeout 15s"), "{printed}");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_slow_server_with_one_thread_is_told_to_lower_the_concurrency() {
    let Some(printed) = init("very-slow one-connection") else { return };
    assert!(printed.contains("grudge test slow.toml --timeout 15s --concurrency 1"), "{printed}");
}

#[test]
fn workers_that_are_done_give_their_connections_to_the_others() {
    let Some(test) = ZooTest::new(&format!("exec {SERVER} one-connection"), &[], "") else { return };
    let printed = test.run_with(&["--time", "1s", "--concurrency", "3", "--recovery", "8s", "--require", "ok=1"], 0);
    assert!(printed.contains("liveness: valid"), "{printed}");
}
