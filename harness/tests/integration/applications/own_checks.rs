//! What a test in Python declares and asserts counts, and the names that it chooses do not.

use super::Project;

const SHORT: &str = "--time 3s --fault-gap 1s --fault-hold 500ms --recovery 2s --rate 20 --concurrency 2 --seed 1";

/// Simulates a plan of `own_checks.py` under a kind of fault, and expects an exit code and these texts.
fn expect(plan: &str, faults: &str, code: i32, texts: &[&str]) {
    let Some(project) = Project::with_images(&[]) else { return };
    let keys = format!("command = ['redis-server', '--protected-mode', 'no']\npython = 'own_checks.py:{plan}'");

    project.write("kv.toml", &format!("name = 'kv'\nclient-port = 6379\nnodes.usual = 1\n{keys}"));
    project.copy("own_checks.py", "own_checks.py");
    project.expect(&format!("sim kv.toml --faults {faults} {SHORT}"), code, texts);
}

#[test]
fn a_read_that_never_succeeds_is_unknown_under_any_name() {
    expect("blind", "pause", 2, &["no `get` succeeded"]);
}

#[test]
fn a_constructor_can_declare_reads_beside_an_attribute_that_is_no_declaration() {
    expect("blind_by_instance", "pause", 2, &["no `get` succeeded"]);
}

#[test]
fn an_operation_that_needs_no_server_is_suspect_under_any_name() {
    expect(
        "offline",
        "pause",
        2,
        &["if `assign` is an operation of your own that needs no server, declare it as `local`"],
    );
}

#[test]
fn an_operation_that_is_declared_as_local_may_succeed_during_a_pause() {
    expect("caching", "pause", 0, &["faults: valid"]);
}

#[test]
fn an_assertion_that_fails_during_a_fault_is_a_violation() {
    let texts = ["test assertions: invalid", "own_checks.py:", "assert total is not None", "raise `Fail`"];
    expect("asserting", "kill", 1, &texts);
}

#[test]
fn an_assertion_of_unittest_counts_like_an_assert() {
    expect("with_unittest", "none", 1, &["test assertions: invalid"]);
}

#[test]
fn an_assertion_in_a_group_of_exceptions_is_a_violation() {
    expect("grouping", "none", 1, &["test assertions: invalid", "assert super().invoke(op) < 5"]);
}

#[test]
fn a_group_of_network_errors_is_an_outcome() {
    expect("in_tasks", "kill", 0, &["ConnectionRefusedError"]);
}

#[test]
fn an_assertion_inside_a_library_is_no_violation() {
    expect("with_broken_library", "none", 2, &["clients: unknown"]);
}

#[test]
fn an_assertion_of_a_script_is_a_violation() {
    expect("scripted", "none", 1, &["an assertion of a script has failed", "assert total < 5"]);
}

#[test]
fn an_invariant_about_an_operation_that_never_occurs_is_undecided() {
    expect("misspelt", "none", 2, &["the invariant is about `dad`, but no operation has that name"]);
}

#[test]
fn an_operation_that_never_occurs_hides_no_violation() {
    expect("misspelt_and_wrong", "none", 1, &["the sums have grown"]);
}

#[test]
fn a_client_program_gets_a_long_timeout_when_recovery_stalls() {
    expect("slow_audit", "none", 2, &["answered single calls", "so it is slower than --timeout"]);
}
