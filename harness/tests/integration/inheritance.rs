//! Nodes get nothing of the caller: no descriptor, no ignored signal, no power over the machine, and no bad luck from
//! the place of its project.
//!
//! The rights of a node are only read. No test may try them, since a failure would change the machine.

use std::fs;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::binary::{self, printed};

/// The commands that run a test, on real processes and in simulation.
const WORLDS: &[&str] = &["test", "sim"];

/// Shell commands after which a program inherits a descriptor and three ignored signals, one of them a real-time signal.
const CARELESS_CALLER: &str = "exec 7<test.toml; trap '' HUP QUIT 40";

/// A shell script that describes what it has inherited. Each line begins with its argument.
const WITNESS: &str = r#"
[ -e /proc/$$/fd/7 ] && echo "$1 descriptor: open" || echo "$1 descriptor: closed"
grep -E '^(Cap|SigIgn)' /proc/$$/status | sed "s/^/$1 /"
grep ' /proc/sysrq-trigger ' /proc/$$/mountinfo | cut -d ' ' -f 6 | sed "s/^/$1 sysrq: /"
"#;

/// The start of a server that keeps its data in that folder.
fn server(data: &str) -> String {
    format!("exec python3 {{here}}/server.py {{ip}} {data}")
}

/// A folder below `/tmp` with a test of the server of the zoo.
struct Project(TempDir);

impl Project {
    /// `keys` are those of the test, and `system` those of its system. A shell runs `start` on the node.
    fn new(keys: &str, start: &str, system: &str) -> Project {
        let test = format!(
            r#"
            nodes = 1
            concurrency = 2
            rate = 50.0
            seed = 1
            {keys}

            [system]
            name = "heir"
            command = ["sh", "-c", '''{start}''']
            client-port = 8000
            http.read = {{ request = "GET /{{key}}", absent = [{{ status = 404 }}] }}
            http.write = {{ request = "PUT /{{key}}", body = "{{value}}" }}
            {system}
            "#
        );

        let folder = tempfile::tempdir_in("/tmp").expect("a temporary folder");
        for (file, text) in [("test.toml", &*test), ("server.py", include_str!("zoo/server.py")), ("witness", WITNESS)]
        {
            fs::write(folder.path().join(file), text).expect("a temporary file");
        }
        Project(folder)
    }

    /// Runs the test from a shell that has run `prelude`, and returns its results.
    fn run(&self, world: &str, prelude: &str) -> Value {
        let line = format!("{prelude}; exec \"$0\" {world} test.toml --store {world} --json");
        let mut shell = Command::new("sh");
        shell.args(["-c", &line, env!("CARGO_BIN_EXE_grudge")]).current_dir(self.0.path());

        let output = shell.output().expect("sh runs");
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{line}\n{}", printed(&output)))
    }

    /// Returns the log of the node in the last run in that world.
    fn log(&self, world: &str) -> String {
        let family = if world == "sim" { "sim/sim-heir-register" } else { "test/heir-register" };
        fs::read_to_string(self.0.path().join(family).join("latest/nodes/n1/log")).expect("the node has a log")
    }
}

/// Runs the witness in a node, and in an action of it. Returns what both have said.
fn witnessed(world: &str) -> String {
    let keys = "time = '1s'\nscript = [{ when = { at = '0s' }, fault.action.name = 'look', hold = '10ms' }]";
    let start = format!("sh {{here}}/witness node; {}", server("{data}"));
    let action = "actions.look.run = ['sh', '-c', 'sh {here}/witness action >>{home}/log']";

    let project = Project::new(keys, &start, action);
    project.run(world, CARELESS_CALLER);
    project.log(world)
}

/// Returns the value of a line that the witness has written.
fn field<'a>(log: &'a str, name: &str) -> &'a str {
    let value = log.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.unwrap_or_else(|| panic!("`{name}` is missing:\n{log}")).trim()
}

fn mask(log: &str, name: &str) -> u64 {
    u64::from_str_radix(field(log, name), 16).expect("it is hexadecimal")
}

#[test]
fn nodes_and_actions_inherit_no_descriptor_and_no_ignored_signal() {
    let Some(_turn) = binary::turn("inheritance") else { return };
    let trapped = 0b101 | 1 << 39;

    for world in WORLDS {
        let log = witnessed(world);
        for program in ["node", "action"] {
            assert_eq!(field(&log, &format!("{program} descriptor")), "closed", "{world}:\n{log}");
            assert_eq!(mask(&log, &format!("{program} SigIgn")) & trapped, 0, "{world}:\n{log}");
        }
    }
}

#[test]
fn a_client_inherits_no_descriptor() {
    let Some(_turn) = binary::turn("inheritance") else { return };
    let project = Project::new("time = '1s'\nfaults = []", &server("{data}"), "");

    // The client has no need to answer.
    let test = fs::read_to_string(project.0.path().join("test.toml")).expect("it was written");
    let without_http: Vec<&str> = test.lines().filter(|line| !line.contains("http.")).collect();
    let client = "client = ['sh', '-c', 'sh {here}/witness client >>{here}/seen']\nworkloads = ['register']";
    fs::write(project.0.path().join("test.toml"), without_http.join("\n") + client).expect("a temporary file");

    let line = format!("{CARELESS_CALLER}; exec \"$0\" test test.toml --recovery 1s");
    let mut shell = Command::new("sh");
    let output = shell.args(["-c", &line, env!("CARGO_BIN_EXE_grudge")]).current_dir(project.0.path()).output();
    let output = output.expect("sh runs");

    let seen = fs::read_to_string(project.0.path().join("seen")).unwrap_or_else(|_| panic!("{}", printed(&output)));
    assert_eq!(field(&seen, "client descriptor"), "closed");
}

#[test]
fn nodes_and_actions_have_no_capability_to_set_the_clock_load_a_module_or_reboot() {
    let Some(_turn) = binary::turn("inheritance") else { return };

    // The numbers are those of linux/capability.h.
    let module_boot_and_time = 1 << 16 | 1 << 22 | 1 << 25;
    let users_and_low_ports = 1 << 6 | 1 << 7 | 1 << 10;

    for world in WORLDS {
        let log = witnessed(world);
        for program in ["node", "action"] {
            for set in ["CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb"] {
                assert_eq!(mask(&log, &format!("{program} {set}")) & module_boot_and_time, 0, "{world}:\n{log}");
            }

            let effective = mask(&log, &format!("{program} CapEff"));
            assert_eq!(effective & users_and_low_ports, users_and_low_ports, "{world}:\n{log}");
        }
    }
}

#[test]
fn a_node_has_the_trigger_that_reboots_on_a_read_only_mount() {
    let Some(_turn) = binary::turn("inheritance") else { return };
    if !grudge::linux::sandbox::has_all_users() || !fs::exists("/proc/sysrq-trigger").unwrap_or(false) {
        return;
    }

    let log = witnessed("test");
    assert!(field(&log, "node sysrq").starts_with("ro,"), "{log}");
}

#[test]
fn a_simulation_is_the_same_whatever_its_caller_has_left_open() {
    let Some(_turn) = binary::turn("inheritance") else { return };
    let project = Project::new("time = '1s'\nfaults = []", &format!("ls /proc/self/fd; {}", server("{data}")), "");

    let digest = |prelude| project.run("sim", prelude)["environment"]["world"]["digest"].as_str().map(str::to_owned);
    assert_eq!(digest("true").expect("a simulation has a digest"), digest(CARELESS_CALLER).expect("so has this one"));
}

#[test]
fn a_loss_of_power_spares_the_project_of_a_program_that_lies_elsewhere_than_its_test() {
    let Some(_turn) = binary::turn("inheritance") else { return };
    let keys = "time = '1s'\nscript = [{ when = { at = '100ms' }, fault.power = 'all', hold = '10ms' }]";
    let project = Project::new(keys, "START", "");

    let other = tempfile::tempdir_in("/tmp").expect("a temporary folder");
    let script = other.path().join("start.sh");
    let start =
        format!("cat $0-mark; echo kept >$0-mark; sync; exec python3 {}/server.py $1 $2", project.0.path().display());
    fs::write(&script, start).expect("a temporary file");

    let file = project.0.path().join("test.toml");
    let test = fs::read_to_string(&file).expect("it was written");
    let test = test.replace(r#""-c", '''START'''"#, &format!(r#""{}", "{{ip}}", "{{data}}""#, script.display()));
    fs::write(file, test).expect("a temporary file");

    project.run("test", "true");
    assert!(project.log("test").lines().any(|line| line == "kept"), "{}", project.log("test"));
}

#[test]
fn a_loss_of_power_empties_tmp_but_not_a_project_in_it() {
    let Some(_turn) = binary::turn("inheritance") else { return };
    let keys = "time = '1s'\nscript = [{ when = { at = '100ms' }, fault.power = 'all', hold = '10ms' }]";
    let start = format!(
        "cat {{here}}/mark {{here}}-mark; echo in-project >{{here}}/mark; echo beside >{{here}}-mark; sync; {}",
        server("{data}")
    );

    for world in WORLDS {
        let project = Project::new(keys, &start, "");
        project.run(world, "true");

        let log = project.log(world);
        let has_kept = |mark| log.lines().any(|line| line == mark);
        assert!(has_kept("in-project") && !has_kept("beside"), "{world}:\n{log}");
        assert!(!project.0.path().join("mark").exists(), "the node's changes stay its own");
    }
}
