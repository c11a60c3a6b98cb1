//! Roles as targets, groups with leaders of their own, and the first leader.

use serde_json::json;

use super::{SERVER, ZooTest, step};
use crate::binary::{command, printed};

/// Two groups, which the second and the fourth node lead.
const GROUPS: &str = "
    roles = [{ name = 'left', nodes = '1-2', group = true }, { name = 'right', nodes = '3-4', group = true }]
    leader = { command = ['sh', '-c', 'echo $(({id} % 2))'], is = 0, timeout = '5s' }";

fn hit_by(fault: &str) -> Option<serde_json::Value> {
    let test = ZooTest::new(&format!("exec {SERVER}"), &[step(fault, "100ms")], GROUPS)?;
    test.run_with(&["--nodes", "4"], 0);
    Some(test.results()["faults"][0]["receipt"]["nodes"].clone())
}

#[test]
fn a_role_is_a_target() {
    let Some(nodes) = hit_by("pause = { role = 'right' }") else { return };
    assert_eq!(nodes, json!(["n3", "n4"]));
}

#[test]
fn each_group_has_a_leader_of_its_own() {
    let Some(nodes) = hit_by("pause = { role = 'right.leader' }") else { return };
    assert_eq!(nodes, json!(["n4"]));
}

#[test]
fn an_unknown_role_is_refused_with_the_known_ones() {
    let Some(test) = ZooTest::new(&format!("exec {SERVER}"), &[], GROUPS) else { return };
    let printed = test.run_with(&["--nodes", "4", "--faults", "kill:middle.leader"], 254);
    assert!(printed.contains("`middle` is not the name of a role") && printed.contains("(left, right)"), "{printed}");
}

#[test]
fn a_run_without_the_required_elections_is_unknown() {
    let Some(test) = ZooTest::new(&format!("exec {SERVER}"), &[step("pause = 'one'", "1ms")], GROUPS) else { return };
    let printed = test.run_with(&["--nodes", "2", "--require", "leader-changes=1"], 2);
    assert!(printed.contains("leader changes: 0") && printed.contains("the run had 0 leader changes"), "{printed}");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_search_of_a_cluster_that_elects_nobody_is_unknown() {
    let leader = "leader = { command = ['echo', '{id}'], is = 1, timeout = '5s' }";
    let Some(test) = ZooTest::new(&format!("exec {SERVER}"), &[], leader) else { return };

    let line = "explore test.toml --nodes 2 --faults partition:leader --runs 1 --time 4s --budget 5m --store store";
    let output = crate::binary::command(test.folder.path(), line).output().expect("the binary was built");
    let printed = crate::binary::printed(&output);
    assert_eq!(output.status.code(), Some(2), "{printed}");
    assert!(printed.contains("warning: no failover") && printed.contains("failover was not tested"), "{printed}");
}

#[test]
fn the_first_leader_is_the_one_that_the_test_asks_for() {
    let Some(_turn) = crate::binary::turn("zoo") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");

    let line = "test raft --nodes 3 --first-leader n2 --faults none --time 2s --store store";
    let output = crate::binary::command(folder.path(), line).output().expect("the binary was built");
    assert_eq!(output.status.code(), Some(0), "{}", crate::binary::printed(&output));

    let events = std::fs::read_to_string(folder.path().join("store/raft-register/latest/nodes/n2/events"));
    assert!(events.expect("n2 has events").lines().any(|line| line.starts_with("leading ")));
}

#[test]
#[ignore = "runs in `make test-long`"]
fn the_first_leader_wins_although_deposed_leaders_are_preferred() {
    let Some(_turn) = crate::binary::is_installed("zookeeper").then(|| crate::binary::turn("zoo")).flatten() else {
        return;
    };

    // n4 and n5 start only once the others have elected n3, which then takes turns with n5.
    let wait = "[ {id} -lt 4 ] || [ -e {home}/started ] || \
                until (exec 3<>/dev/tcp/n3/2181 && echo srvr >&3 && grep -q leader <&3); do sleep 0.1; done; \
                touch {home}/started; exec \"$@\"";
    let java = grudge::system::System::named("zookeeper").expect("it is built in").command;
    let command = json!([["bash", "-c", wait, "bash"].map(str::to_owned).to_vec(), java].concat());

    let file = format!("like = 'zookeeper'\nname = 'late'\ncommand = {command}");
    crate::binary::run(&file, "test test.toml --nodes 5 --first-leader n4 --faults none --time 1s", 0);
}

#[test]
fn a_follower_that_only_refuses_is_not_accused() {
    let Some(test) = ZooTest::new(&format!("exec {SERVER} refusing"), &[], "") else { return };
    let printed = test.run_with(&["--nodes", "2", "--faults", "none", "--recovery", "5s"], 2);
    assert!(printed.contains("`not-leader`"), "{printed}");
}

#[test]
fn init_says_why_the_answer_of_a_follower_is_not_recognized() {
    let Some(test) = ZooTest::new("", &[], "") else { return };
    let system = "name = 'zoo'
        command = ['python3', '{here}/server.py', '{ip}', '{data}', 'refusing']
        client-port = 8000
        nodes.usual = 2
        http.read = { request = 'GET /{key}', absent = [{ status = 404 }] }
        http.write = { request = 'PUT /{key}', body = '{value}' }
        http.not-leader = [{ is = 'no leader' }]";
    std::fs::write(test.folder.path().join("zoo.toml"), system).expect("a temporary file");

    let said = printed(&command(test.folder.path(), "init zoo.toml").output().expect("the binary was built"));
    assert!(said.contains("No entry of `not-leader` matches this"), "{said}");
    assert!(said.contains(r#"not-leader = [{ status = 503, is = "not the leader" }]"#), "{said}");
}

#[test]
fn the_workers_of_a_follower_that_refuses_find_the_leader() {
    let answer = "http.not-leader = [{ status = 503, is = 'not the leader' }]";
    let Some(test) = ZooTest::new(&format!("exec {SERVER} refusing"), &[step("kill = 'all'", "100ms")], answer) else {
        return;
    };
    test.run_with(&["--nodes", "3"], 0);
}
