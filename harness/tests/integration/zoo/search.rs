//! What a search on real processes says while it runs.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

use serde_json::Value;

use super::{SERVER, TWO_NODES, ZooTest};
use crate::binary::{command, printed};

#[test]
fn a_finding_is_announced_before_the_search_ends() {
    // Each node keeps values of its own, so the first run fails, which has no fault.
    let Some(test) = ZooTest::new(&format!("exec {SERVER} alone"), &[], "") else { return };

    let line = "explore test.toml --real --faults kill --jobs 1 --shrink 0s --store store --json";
    let mut search = command(test.folder.path(), line);
    search.args(TWO_NODES).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut running = search.spawn().expect("the binary was built");

    let mut stderr = BufReader::new(running.stderr.take().expect("the stream is piped"));
    let mut said = String::new();
    while !said.contains("found with register: ") {
        let length = stderr.read_line(&mut said).expect("text");
        assert!(length > 0, "the search has announced nothing:\n{said}");
    }

    let interrupted = Command::new("kill").args(["-INT", &running.id().to_string()]).status().expect("kill exists");
    assert!(interrupted.success());
    stderr.read_to_string(&mut said).expect("text");

    let output = running.wait_with_output().expect("the process exits");
    let printed = format!("{}{said}", printed(&output));
    assert_eq!(output.status.code(), Some(1), "{printed}");

    let report: Value = serde_json::from_slice(&output.stdout).expect("the report is JSON");
    assert_eq!(report["interrupted"], true, "{printed}");
}
