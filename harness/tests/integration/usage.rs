//! Files and options as people type them: what is accepted, and how the rest leads to its remedy.

use std::fs;
use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use crate::binary::{command, printed, run, text};

/// Returns the test that `grudge sim` makes of a file and options.
fn resolved(file: &str, options: &str) -> Value {
    let (output, _folder) = run(file, &format!("sim test.toml --seed 1 --time 4s --json{options}"), 0);
    serde_json::from_slice::<Value>(&output.stdout).expect("the results are JSON")["spec"].take()
}

#[test]
fn a_system_may_give_its_nodes_as_a_number() {
    assert_eq!(resolved("like = 'raft'\nname = 'mine'\nnodes = 3", " --faults none")["nodes"], 3);
}

#[test]
fn a_step_may_name_its_fault_as_the_command_line_does() {
    let spec = resolved("system = 'raft'\nrate = 20\n[[script]]\nfault = 'kill:leader'\nhold = '1s'", "");
    assert_eq!(spec["script"][0]["fault"], json!({ "kill": "leader" }));
}

#[test]
fn options_may_be_spelt_as_for_jepsen() {
    let spec =
        resolved("system = 'raft'\nrate = 20", " -w set --nemesis kill --faults pause --nodes 3 --concurrency 3n");
    assert_eq!(
        (&spec["workload"], &spec["faults"], &spec["concurrency"]),
        (&json!("set"), &json!(["kill", "pause"]), &json!(9))
    );
}

#[test]
fn a_file_may_count_its_workers_per_node() {
    assert_eq!(
        resolved("system = 'raft'\nnodes = 3\nconcurrency = '4n'\nrate = 20", " --faults none")["concurrency"],
        12
    );
}

#[test]
fn a_simulation_goes_from_seed_to_seed_until_one_fails() {
    let line = "sim raft --nodes 3 --faults partition:leader --bug raft-stale-read --seed 3 --until-failure --jobs 1";
    let said = printed(&run("", line, 1).0);
    assert!(said.contains("--bug raft-stale-read --seed 3\n") && !said.contains("interrupted"), "{said}");
}

#[test]
fn a_mistake_leads_to_its_remedy() {
    let step = |keys: &str| format!("system = 'raft'\n[[script]]\n{keys}");
    let table = [
        ("name = 'x'\nclient_port = 1".to_owned(), "test test.toml", "did you mean `client-port`?"),
        ("name = 'x'\ncommand = 'python3 kv.py'".to_owned(), "test test.toml", r#"command = ["python3", "kv.py"]"#),
        ("system = 'raft'\ntime = 10".to_owned(), "test test.toml", r#"time = "10s""#),
        (step("when = { after = '3s' }\nfault = 'kill:one'"), "test test.toml", r#"`at = "3s"`"#),
        (step("fault = 'kill'"), "test test.toml", r#"as in "kill:leader""#),
        (step("fault = { kill = 'one', pause = 'one' }"), "test test.toml", "stand beside `fault`"),
        ("[[test]]\nsystem = 'raft'".to_owned(), "test test.toml", "use `grudge suite test.toml`"),
        ("like = 'raft'\nname = 'x'".to_owned(), "suite test.toml", "use `grudge test test.toml`"),
        (String::new(), "test test.tmol", "did you mean `test.toml`?"),
        (String::new(), "test tset.toml", "did you mean `test.toml`?"),
        (String::new(), "run raft", "did you mean `grudge test`?"),
        (String::new(), "suite run small", "did you mean `grudge suite small`?"),
        (String::new(), "test raft register", "`--workload register`"),
        ("like = 'raft'\nname = 'x'\n[[leader]]".to_owned(), "test test.toml", "[leader]"),
        (String::new(), "raft", "did you mean `grudge test raft`?"),
        (String::new(), "test raft --time-limit 10", "did you mean `--time`?"),
        (String::new(), "test raft --fresh", "it is an option of `explore`"),
        (String::new(), "test raft --nodes n1,n2", "--hosts"),
        (String::new(), "test raft --faults kill pause", "--faults kill,pause"),
        (String::new(), "sim --system raft", "`grudge sim raft`"),
        ("time = '1s'".to_owned(), "test test.toml", "must name its system"),
        (String::new(), "test raft --keys many", "expected a whole number"),
        (
            "name = 'x'\ncommand = ['x', '%{time}']\nclient-port = 1\nprotocol = 'redis'".to_owned(),
            "test test.toml",
            "{brace}time}",
        ),
        (String::new(), "sim raft --seed 1..5", "--seeds"),
        (String::new(), "sim raft --faults kill-leader", "did you mean `kill:leader`?"),
        (String::new(), "init kv.toml python3 kv.py", "-- python3"),
        (String::new(), "init kv.toml --port 8000 python3 kv.py", "-- python3"),
        ("[test]\nsystem = 'raft'".to_owned(), "test test.toml", "without `test` around"),
        (step("fault = 'kill:one'\nduration = '1s'"), "test test.toml", "perhaps `hold`"),
        ("system = 'raft'\nclients = 3".to_owned(), "test test.toml", "perhaps `concurrency`"),
        ("system = 'raft'\nduration = '5s'".to_owned(), "test test.toml", "perhaps `time`"),
        (step("fault = { kill = ['n1'] }"), "test test.toml", "{ nodes = […] }"),
    ];

    for (file, line, remedy) in table {
        let said = printed(&run(&file, line, 254).0);
        assert!(said.contains(remedy), "grudge {line} with {file}:\n{said}");
    }
}

#[test]
fn an_interrupted_simulation_has_a_report() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut sim = command(folder.path(), "sim raft --time 24h --rate 1 --faults none --seed 1");
    let sim = sim.stdout(Stdio::piped()).spawn().expect("the binary was built");

    // The mask of the signals that a process catches has a bit for each, from signal 1 on.
    let is_caught = || {
        let status = fs::read_to_string(format!("/proc/{}/status", sim.id())).unwrap_or_default();
        let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigCgt:")?.trim(), 16).ok());
        mask.is_some_and(|mask| mask & 1 << (Signal::SIGTERM as u64 - 1) != 0)
    };
    while !is_caught() {
        std::thread::yield_now();
    }
    kill(Pid::from_raw(sim.id().cast_signed()), Signal::SIGTERM).expect("it runs");

    let output = sim.wait_with_output().expect("it ends");
    assert!(output.status.code() == Some(2) && text(&output.stdout).contains("interrupted"), "{}", printed(&output));
}
