//! A test in Rust with a client, a workload, a model and a fault of its own, run from `cargo test`. The example in
//! `docs/examples/raft-kv` does the same for a replica.

mod campaigns;
mod invariants;
mod push;

use std::fs;

use grudge::tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use grudge::tokio::net::TcpStream;
use grudge::{
    Call, Check, Client, Error, Fault, FaultTarget, Gen, Harness, Invocation, Model, Outcome, Plan, Target, TestRun,
    Verdict, Workload,
};

use crate::binary::turn;
use crate::shown_output::assert_shown;

struct Connection(BufReader<TcpStream>);

impl Client for Connection {
    const PROTOCOL: &str = "tickets";
    const WORKLOADS: &[&str] = &["tickets", "panicking"];

    async fn connect(target: &Target) -> Result<Connection, Error> {
        Ok(Connection(BufReader::new(TcpStream::connect(target.address).await?)))
    }

    async fn invoke(&mut self, operation: &Invocation) -> Result<Outcome, Error> {
        self.0.write_all(format!("take {:?}\n", operation.key).as_bytes()).await?;

        let mut answer = String::new();
        self.0.read_line(&mut answer).await?;
        Ok(Outcome::ok(answer.trim().parse::<u64>()?, None))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Dispenser(u64);

impl Model for Dispenser {
    const NAME: &str = "dispenser";

    fn step(&self, call: &Call) -> Option<Dispenser> {
        call.may_return(self.0).then(|| Dispenser(self.0 + 1))
    }
}

const TICKETS: Workload = Workload::new("tickets", "clients take numbered tickets", |setup| {
    let take = Gen::repeat(Invocation::new("take"));
    let last = take.clone().limit(1).each_used_key();
    Plan::new(take.limit(50).each_key(2)).finally(last).check(Check::model::<Dispenser>()).build(setup)
});

const PANICKING: Workload = Workload::new("panicking", "its check has a mistake", |setup| {
    Plan::new(Gen::repeat(Invocation::new("take"))).check(Check::custom("wrong", |_| panic!("oops"))).build(setup)
});

struct Amnesia;

impl Fault for Amnesia {
    const NAME: &str = "amnesia";

    async fn start(node: &FaultTarget) -> Result<String, Error> {
        node.run(&["sh", "-c", "kill -USR1 $(cat pid) && echo signalled"]).await
    }
}

grudge::main!(
    Harness::new()
        .client::<Connection>()
        .workload(TICKETS)
        .workload(PANICKING)
        .fault::<Amnesia>()
        .replica::<invariants::Owned>()
        .replica::<push::Push>()
);

/// Tests the server with these faults and the options after them, and hands the run over while its folder exists.
fn with_run(faults: &str, inspect: impl FnOnce(Result<TestRun, Error>)) {
    let Some(_turn) = turn("a test in Rust") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = folder.path().join("tickets.toml");

    let server = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/integration/own_code/server.py");
    let command = format!(r#"["sh", "-c", "echo $$ > pid; exec python3 $0 {{ip}}", "{server}"]"#);
    let system =
        format!("name = 'tickets'\nprotocol = 'tickets'\nclient-port = 7000\nnodes.usual = 1\ncommand = {command}");
    fs::write(&file, system).expect("a temporary file");

    let options = "--time 2s --fault-gap 500ms --fault-hold 200ms --seed 1 --faults".split(' ');
    let paths = [&*file.to_string_lossy(), "--store", &*folder.path().to_string_lossy()].map(str::to_owned);
    inspect(grudge::test(paths.iter().map(String::as_str).chain(options).chain(faults.split(' '))));
}

#[test]
fn a_correct_server_is_valid_by_its_model() {
    with_run("pause", |run| {
        let run = run.expect("it runs");
        assert_eq!(run.verdict, Verdict::Valid, "{run}");
    });
}

#[test]
fn a_fault_of_the_program_shows_a_violation() {
    with_run("amnesia", |run| {
        let run = run.expect("it runs");
        assert_shown("rust.md", "tickets", &run.to_string());
        assert!(fs::read_to_string(run.folder.join("history.csv")).expect("its history").contains("signalled"));
    });
}

#[test]
fn a_panic_of_the_programs_check_is_not_blamed_on_grudge() {
    with_run("none --workload panicking", |run| {
        let error = run.expect_err("it has no verdict").to_string();
        assert!(error.contains(concat!("your check has panicked: oops (at ", file!())), "{error}");
        assert!(!error.contains("bug in grudge"), "{error}");
    });
}

#[test]
fn an_unknown_fault_is_an_error_that_lists_those_of_the_program() {
    with_run("amnesiac", |run| assert!(run.expect_err("there is none").to_string().contains(", amnesia, and `usual`")));
}

#[test]
fn the_manual_begins_with_the_example_that_is_compiled() {
    let example = |text: &'static str| text.split("```").nth(1).and_then(|block| block.split_once('\n')).map(|it| it.1);
    assert_eq!(example(include_str!("../../../../docs/rust.md")), example(include_str!("../../../src/README.md")));
}
