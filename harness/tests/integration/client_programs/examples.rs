//! The client programs of the ready-made tests: that of Eureka against a server that lies, and that of `etcdctl`
//! against a stand-in that does.

use serde_json::Value;

use super::{LIAR, Run, Shipped};
use crate::binary::turn;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts");
const EUREKA: Shipped = Shipped { system: "eureka-like", protocol: "eureka", library: "py_eureka_client" };

/// No call of a busy machine times out.
const PATIENCE: &str = "--timeout 30s --recovery 10s";

/// Runs a test until it has the expected verdict, or accuses. A busy machine needs longer until enough lies were told.
fn run_until(verdict: &str, run_for: impl Fn(&str) -> Run) -> Run {
    let is_decided = |run: &Run| [verdict, "invalid"].contains(&run.verdict());
    let run = ["1s", "4s"].into_iter().map(&run_for).find(is_decided).unwrap_or_else(|| run_for("16s"));

    assert_eq!(run.verdict(), verdict, "{}", run.printed());
    run
}

/// Demands that this check has failed, and that the program has not.
fn assert_is_noticed(run: &Run, checker: &str) {
    let printed = run.printed();
    let has_failed = |check: &Value| check["checker"] == checker && check["verdict"] == "invalid";

    assert!(run.checks().iter().any(has_failed), "{printed}");
    assert!(!printed.contains("the program of client"), "{printed}");
}

/// Tests `eureka_adapter.py`, and expects a verdict. Returns `None`, and skips the test, if this machine cannot run it.
fn eureka(lie: &str, verdict: &str) -> Option<Run> {
    let _turn = turn("eureka").filter(|_| EUREKA.is_installed())?;

    // The library would otherwise load all root certificates for each request, which takes 100 ms.
    let (certificates, program) = (format!("SSL_CERT_DIR={LIAR}"), format!("{SCRIPTS}/eureka_adapter.py"));
    let client = vec!["env", "-u", "SSL_CERT_FILE", &certificates, "python3", &program];

    let mut system = EUREKA.with_liar(lie);
    system.insert("client".to_owned(), client.into());

    // With many keys, few lost writes are overwritten.
    let options = format!("--nodes 1 --concurrency 1 --keys 30 {PATIENCE}");
    Some(run_until(verdict, |time| Run::of(&system, "register-eventual", &format!("{options} --time {time}"))))
}

/// Tests `etcdctl.py`, and expects a verdict. The stand-in asks no node.
fn etcdctl(lie: &str, verdict: &str) -> Option<Run> {
    let _turn = turn("etcdctl")?;

    let path = format!("PATH={LIAR}:{}", std::env::var("PATH").expect("there is a PATH"));
    let (lie, program) = (format!("LIE={lie}"), format!("{SCRIPTS}/etcdctl.py"));

    Some(run_until(verdict, |time| {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let locks = format!("LOCKS={}", folder.path().display());

        let mut system = EUREKA.with_liar("honest");
        system.insert("client".to_owned(), vec!["env", &path, &lie, &locks, "python3", &program].into());
        Run::of(&system, "lock-unfenced", &format!("--nodes 1 --concurrency 2 --keys 1 {PATIENCE} --time {time}"))
    }))
}

#[test]
#[ignore = "runs in `make test-long`"]
fn an_honest_eureka_is_valid_although_it_hangs_up() {
    eureka("hang-up", "valid");
}

#[test]
fn an_honest_eureka_is_valid() {
    eureka("honest", "valid");
}

#[test]
fn an_answer_of_eureka_that_is_no_xml_is_invalid() {
    let Some(run) = eureka("garble", "invalid") else { return };
    assert_is_noticed(&run, "written values");
    assert!(run.read("history.csv").contains("no XML"), "{}", run.printed());
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_value_that_eureka_invents_is_invalid() {
    let Some(run) = eureka("invent", "invalid") else { return };
    assert_is_noticed(&run, "written values");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_write_that_eureka_loses_is_invalid() {
    let Some(run) = eureka("lose", "invalid") else { return };
    assert_is_noticed(&run, "durability");
}

#[test]
fn an_honest_etcdctl_is_valid() {
    etcdctl("honest", "valid");
}

#[test]
fn a_lock_that_etcdctl_grants_twice_is_invalid() {
    let Some(run) = etcdctl("repeat", "invalid") else { return };
    assert_is_noticed(&run, "linearizable mutex");
}

#[test]
fn garbage_from_etcdctl_is_unknown_and_the_program_lives_on() {
    let Some(run) = etcdctl("garble", "unknown") else { return };
    let history = run.read("history.csv");

    // One for each kind of garbage, and no other failure of the program.
    assert_eq!(history.matches(",client-exception").count(), 4, "{history}");
    assert_eq!(history.matches(",client-").count(), 4, "{history}");
}
