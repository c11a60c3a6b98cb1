//! A node's files are its own, and faults and triggers reach them.

use std::path::Path;

use super::{SERVER, TWO_NODES, ZooTest, next_step, step};

/// Returns a step whose fault comes when a value has certainly been written, and lasts until the final reads.
fn after_a_write(fault: &str) -> String {
    format!("when = {{ acknowledged = 40 }}, fault = {{ {fault} }}")
}

#[test]
fn nodes_share_no_folder_and_leave_nothing_on_the_machine() {
    let name = format!(".zoo-{}", std::process::id());
    let start = format!("exec {} alone", SERVER.replace("{data}", &format!("~/{name}")));
    let Some(test) = ZooTest::new(&start, &[], "") else { return };

    // Two servers without replication agree only if they have the same files.
    let printed = test.run_with(&[&TWO_NODES[..], &["--time", "3s", "--keys", "1"]].concat(), 1);
    assert!(printed.contains("faults: none"), "{printed}");
    assert!(!Path::new(&std::env::var("HOME").unwrap_or_default()).join(name).exists());
}

#[test]
fn each_node_has_its_own_table_of_hosts() {
    let start = format!("echo 10.0.0.{{id}} added >> /etc/hosts; exec {SERVER}");
    let system = "setup = ['sh', '-c', 'grep added /etc/hosts']";
    let Some(test) = ZooTest::new(&start, &[], system) else { return };

    test.run_with(&[&TWO_NODES[..], &["--time", "2s"]].concat(), 0);
    let log = test.text("nodes/n1/log");
    assert!(log.contains("10.0.0.1 added") && !log.contains("10.0.0.2 added"), "{log}");
}

#[test]
fn a_given_file_outside_the_folder_of_its_node_stays_off_the_machine() {
    let file = format!("/var/tmp/zoo-{}.conf", std::process::id());
    let start = format!("grep -q n{{id}} {file} && exec {SERVER}");
    let Some(test) = ZooTest::new(&start, &[step("power = 'all'", "100ms")], &format!("files.'{file}' = 'n{{id}}'"))
    else {
        return;
    };

    test.run_with(&TWO_NODES, 0);
    assert!(!Path::new(&file).exists());
}

#[test]
fn a_file_that_is_removed_from_the_machine_stays_removed_for_its_node_only() {
    let folder = tempfile::tempdir_in("/var/tmp").expect("a temporary folder");
    let file = folder.path().join("shared");
    std::fs::write(&file, "of the machine").expect("a temporary file");

    let path = file.display();
    let start = format!("if [ -e {{data}}/cache ]; then [ ! -e {path} ]; else rm {path}; fi && exec {SERVER}");
    let Some(test) = ZooTest::new(&start, &[step("power = 'all'", "100ms")], "") else { return };
    test.run(0);
    assert!(file.exists());
}

/// Kills the server at its third rename of a value, and returns whether the renamed file was there afterwards.
fn is_draft_left(moment: &str) -> Option<bool> {
    let start = format!("if [ -e {{data}}/draft ]; then echo draft is left; fi; exec {SERVER}");
    let when = format!("when = {{ {moment} = 'rename', file = 'key-*', nth = 3 }}");

    // One client makes one call at a time.
    let test = ZooTest::new(&start, &[format!("{when}, fault = {{ kill = 'here' }}, hold = '100ms'")], "")?;
    let printed = test.run_with(&["--concurrency", "1"], 0);
    assert!(printed.contains(&format!("{moment} the rename of data/key-")), "{printed}");

    let held = test.results()["faults"][0]["receipt"]["held"]["file"].clone();
    assert!(held.as_str().is_some_and(|file| file.starts_with("data/key-")), "{held}");
    Some(test.text("nodes/n1/log").contains("draft is left"))
}

#[test]
fn a_kill_before_a_rename_leaves_the_old_name() {
    assert_ne!(is_draft_left("before"), Some(false));
}

#[test]
fn a_kill_after_a_rename_leaves_the_new_name() {
    assert_ne!(is_draft_left("after"), Some(true));
}

#[test]
fn a_trigger_on_a_file_sees_what_the_action_before_it_does() {
    let steps = [
        step("action = { name = 'compact' }", "100ms"),
        "when = { before = 'rename', file = 'cache' }, fault = { kill = 'here' }, hold = '100ms'".to_owned(),
    ];
    let system = "actions.compact.run = { request = 'POST /-compact' }";
    let Some(test) = ZooTest::new(&format!("exec {SERVER}"), &steps, system) else { return };

    // The action is repeated when the node is back.
    test.run(0);
    assert_eq!(test.evidence(0)["action"][0]["answers"]["run"], "done");
}

/// Runs a test in which the values of a dead node are damaged so, and returns the words of the receipt.
fn damage_values(damage: &str) -> Option<String> {
    let damage = format!("file = {{ targets = 'all', pattern = '{{data}}/key-*', which = 'all', {damage} }}");
    let test =
        ZooTest::new(&format!("exec {SERVER}"), &[after_a_write("kill = 'all'"), next_step(&damage, "1ms")], "")?;
    test.run_with(&["--keys", "1"], 1);
    Some(test.evidence(1)["files"][0]["seen"].to_string())
}

#[test]
fn a_bit_is_flipped_on_a_node_that_is_down() {
    let Some(seen) = damage_values("damage = 'flip', offset = -1") else { return };
    assert!(seen.contains("instead of 0x"), "{seen}");
}

#[test]
fn a_file_is_removed_on_a_node_that_is_down() {
    let Some(seen) = damage_values("damage = 'remove'") else { return };
    assert!(seen.contains("is gone"), "{seen}");
}

#[test]
fn an_older_copy_comes_back_at_the_end_of_the_fault() {
    let restore = step("file = { targets = 'all', pattern = 'cache', damage = 'restore' }", "1m");
    let steps = [restore, next_step("action = { name = 'change' }", "1ms")];
    let system = "actions.change.run = ['sh', '-c', 'echo newer and much longer than before > {data}/cache']";
    let Some(test) = ZooTest::new(&format!("exec {SERVER}"), &steps, system) else { return };

    test.run(0);
    assert_eq!(test.text("nodes/n1/data/cache"), "nothing reads this");
}

#[test]
fn a_pattern_that_matches_no_file_makes_the_run_unknown() {
    let damage = step("file = { targets = 'all', pattern = '*.wal', damage = 'remove' }", "1ms");
    let Some(test) = ZooTest::new(&format!("exec {SERVER}"), &[damage], "") else { return };
    assert!(test.run(2).contains("no file of n1 matches `*.wal`"));
}

#[test]
fn a_wiped_node_is_installed_again_and_has_nothing_else() {
    let start =
        format!("echo found $(ls {{data}}) $(cat ~/.zoo-mark mark); echo old | tee ~/.zoo-mark >mark; exec {SERVER}");
    let system = "init = ['touch', '{data}/installed']\nfiles.'{data}/given' = ''";
    let Some(test) = ZooTest::new(&start, &[after_a_write("wipe = 'all'")], system) else { return };

    test.run_with(&["--keys", "1"], 1);
    let log = test.text("nodes/n1/log");
    let found: Vec<&str> = log.lines().filter(|line| line.starts_with("found")).collect();
    assert_eq!(found, ["found given installed"; 2]);
}
