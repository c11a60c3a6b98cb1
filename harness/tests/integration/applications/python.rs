//! Tests in Python, on a Redis server.

use std::process::Command;

use super::{Project, fixture};
use crate::binary::{command, printed};

const KILLS: &str = "--faults kill --time 2s --fault-gap 700ms --fault-hold 200ms --rate 100 --concurrency 2 --seed 1";
const NO_FAULTS: &str = "--faults none --time 1s --recovery 2s --concurrency 2 --seed 1";

/// Describes a server that keeps its writes or not, with that plan of `counters.py`.
fn counters(plan: &str, keeps_writes: &str) -> Option<Project> {
    let project = Project::with_images(&[])?;
    let command = ["redis-server", "--protected-mode", "no", "--appendonly", keeps_writes, "--appendfsync", "always"];
    let keys = format!("command = {command:?}\npython = 'counters.py:{plan}'");

    project.write("kv.toml", &format!("name = 'kv'\nclient-port = 6379\nnodes.usual = 1\n{keys}"));
    project.copy("counters.py", "counters.py");
    Some(project)
}

#[test]
fn a_correct_server_satisfies_the_model_and_the_invariant() {
    let Some(project) = counters("plan", "yes") else { return };
    let verdicts = ["linearizable counter: valid", "sums are unique: valid"];

    project.expect(&format!("test kv.toml {KILLS}"), 0, &verdicts);
    project.expect("check store/kv-plan/latest", 0, &verdicts);
}

#[test]
fn lost_writes_violate_both_in_simulation() {
    let Some(project) = counters("plan", "no") else { return };
    project.expect(&format!("sim kv.toml {KILLS}"), 1, &["linearizable counter: invalid", "was returned twice"]);
}

#[test]
fn a_script_gets_the_results_of_its_operations() {
    let Some(project) = counters("scripted", "no") else { return };
    project.expect(&format!("test kv.toml {NO_FAULTS} --timeout 20s"), 0, &["each worker has doubled: valid"]);
}

#[test]
fn an_exception_is_the_users_and_has_its_place() {
    for part in ["open", "invoke", "generator", "model", "invariant"] {
        let Some(project) = counters(&format!("wrong_{part}"), "no") else { return };
        let line = project.read("counters.py").lines().position(|line| line.contains("oops")).expect("it is there") + 1;

        let place = format!("counters.py:{line}, in mistake: KeyError: 'oops'");
        project.expect(&format!("test kv.toml {NO_FAULTS}"), 2, &[&place]);
    }
}

#[test]
fn nothing_but_refusals_in_the_end_is_no_violation() {
    let Some(project) = counters("sold_out", "no") else { return };
    project.expect(&format!("sim kv.toml {NO_FAULTS}"), 2, &["failed with `sold-out`, which may be the right answer"]);
}

#[test]
fn reads_that_time_out_in_the_end_are_no_refusals() {
    let Some(project) = counters("hanging", "no") else { return };
    project.expect(&format!("sim kv.toml {NO_FAULTS}"), 1, &["liveness: invalid"]);
}

#[test]
fn a_backlog_is_waited_for_as_long_as_it_shrinks() {
    let table = [("draining", 0, "liveness: valid"), ("endless", 2, "was still falling"), ("stuck", 1, "50 pending")];
    for (plan, code, text) in table {
        let Some(project) = counters(plan, "no") else { return };
        project.expect(&format!("sim kv.toml {NO_FAULTS}"), code, &[text]);
    }
}

#[test]
fn a_backlog_that_stays_is_reported_with_the_services_that_have_fallen_silent() {
    let Some(project) = counters("stuck", "no") else { return };
    let service = |name: &str, script: &str| {
        format!(
            "[[roles]]\nname = '{name}'\ncount = 1\nclients = false\nclient-port = 0\ncommand = ['sh', '-c', '{script}']\n"
        )
    };
    let hanging = service("mailer", "sleep 0.3; echo sent; sleep 1000");
    let working = service("indexer", "while sleep 0.5; do echo indexed; done");

    let system = project.read("kv.toml").replace("nodes.usual = 1\n", "");
    project.write("kv.toml", &format!("{system}\n[[roles]]\nname = 'kv'\ncount = 1\n{hanging}{working}"));
    project.write(
        "pause.toml",
        "system = 'kv.toml'\n[[script]]\nwhen = { at = '1s' }\nfault = { pause.role = 'kv' }\nhold = '200ms'",
    );

    let mut simulation = command(project.folder.path(), "sim pause.toml --time 2s --rate 20 --recovery 2s --seed 1");
    let screen = printed(&simulation.env_remove("GRUDGE_SUMMARY").output().expect("it runs"));
    assert!(screen.contains("\n  mailer has logged no line since 0."), "{screen}");
}

#[test]
fn a_number_that_falls_in_the_answers_of_the_server_is_waited_for() {
    let Some(project) = counters("quoting", "no") else { return };
    project.expect(&format!("sim kv.toml {NO_FAULTS}"), 0, &["liveness: valid"]);
}

#[test]
fn init_gives_a_backlog_a_second_trial() {
    for plan in ["silent", "draining"] {
        let Some(project) = counters(plan, "no") else { return };
        project.expect("init kv.toml", 0, &["grudge test kv.toml --rate 20"]);
    }
}

#[test]
fn a_file_without_its_plan_is_refused() {
    let Some(project) = counters("other", "no") else { return };
    project.expect("test kv.toml", 254, &["must assign a Plan to `other`"]);
}

#[test]
fn pytest_runs_tests_and_checks_histories() {
    if !Command::new("python3").args(["-c", "import pandas, pytest"]).output().is_ok_and(|it| it.status.success()) {
        return grudge_testing::skip("python", "pytest and pandas are not installed: make python");
    }

    let folder = tempfile::tempdir().expect("a temporary folder");
    let output = Command::new("python3")
        .args(["-Bm", "pytest", "-p", "grudge.pytest_plugin", "-p", "no:cacheprovider"])
        .arg(fixture("test_plugin.py"))
        .env("PYTHONPATH", fixture("../../../python"))
        .env("GRUDGE", env!("CARGO_BIN_EXE_grudge"))
        .current_dir(&folder)
        .output()
        .expect("it has run before");
    assert!(output.status.success(), "{}", printed(&output));
}
