//! The Rust of `docs/rust.md`.
#![allow(dead_code, reason = "it only has to compile")]

use grudge::tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use grudge::tokio::net::TcpStream;
use grudge::{Call, Check, Client, Error, Gen, Harness, Invocation, Model, Outcome, Plan, Target, Workload};

use grudge::{Fault, FaultTarget, Operation, OperationOutcome, Witness};

struct Connection(BufReader<TcpStream>);

impl Client for Connection {
    const PROTOCOL: &str = "tickets";
    const WORKLOADS: &[&str] = &["tickets"];

    async fn connect(target: &Target) -> Result<Connection, Error> {
        Ok(Connection(BufReader::new(TcpStream::connect(target.address).await?)))
    }

    async fn invoke(&mut self, operation: &Invocation) -> Result<Outcome, Error> {
        let key = operation.key.as_deref().unwrap_or_default();
        self.0.write_all(format!("{} {key}\n", operation.f).as_bytes()).await?;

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
    Plan::new(take.limit(100).each_key(2)).check(Check::model::<Dispenser>()).build(setup)
});

fn harness() -> Harness {
    Harness::new().client::<Connection>().workload(TICKETS)
}

const SETS: Workload = Workload::new("sets", "additions to sets, which are read in the end", |setup| {
    let add = Gen::draw(|dice| Invocation::new("add").with(dice.unique()));
    let read = Invocation::new("read");
    let main = Gen::weighted([(9, add), (1, Gen::repeat(read.clone()))]).limit(200).each_key(3);
    Plan::new(main).finally(Gen::once(read).each_used_key()).check(Check::named("set")).build(setup)
});

fn stock() -> Check {
    Check::custom("no negative stock", |operations| {
        let is_negative = |read: &&Operation| read.completion.is_some_and(|end| end.value.as_i64() < Some(0));
        let mut reads = operations.iter().filter(|it| it.f() == "read" && it.outcome() == OperationOutcome::Ok);
        match reads.find(is_negative) {
            Some(read) => Err(Witness::of(read.key(), "the stock is negative".to_owned(), [*read])),
            None => Ok(()),
        }
    })
}

struct DropCache;

impl Fault for DropCache {
    const NAME: &str = "drop-cache";

    async fn start(node: &FaultTarget) -> Result<String, Error> {
        node.run(&["myctl", "--host", &node.address.to_string(), "drop-cache"]).await
    }
}

fn tickets_survive_kills() -> Result<(), grudge::Error> {
    let run = grudge::test(["tickets.toml", "--faults", "kill", "--time", "10s"])?;
    assert_eq!(run.verdict, grudge::Verdict::Valid, "{run}");
    Ok(())
}

fn no_seed_and_no_search_breaks_it() -> Result<(), grudge::Error> {
    let sweep = grudge::sweep(0..200, ["push", "--faults", "partition,kill"])?;
    assert_eq!(sweep.verdict, grudge::Verdict::Valid, "{sweep}");

    let search = grudge::explore(["push", "--runs", "500", "--seed", "1", "--fresh"])?;
    assert_eq!(search.verdict, grudge::Verdict::Valid, "{search}");
    Ok(())
}
