//! The measurements. Each has a new cluster, and does the same number of operations on every system.

use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::LocalBoxFuture;

use crate::load::{Load, fill};
use crate::testbed::{Shape, THREE, Testbed};

pub type Figures = Vec<(&'static str, f64)>;
type Measure = fn(&Testbed) -> LocalBoxFuture<'_, Result<Figures>>;

pub struct Scenario {
    pub name: &'static str,
    /// The cluster, if it is for ZooKeeper's protocol alone. Otherwise there are three voters.
    pub ensemble: Option<Shape>,
    pub measure: Measure,
}

const fn of_all(name: &'static str, measure: Measure) -> Scenario {
    Scenario { name, ensemble: None, measure }
}

const fn of_ensemble(name: &'static str, shape: Shape) -> Scenario {
    Scenario { name, ensemble: Some(shape), measure: |it| Box::pin(capacity(it)) }
}

pub const SCENARIOS: [Scenario; 10] = [
    of_all("rates", |it| Box::pin(rates(it))),
    of_all("wide", |it| Box::pin(wide(it))),
    of_all("laggard", |it| Box::pin(laggard(it))),
    of_all("scale", |it| Box::pin(scale(it))),
    of_all("megabytes", |it| {
        Box::pin(elections(it, Load { clients: 16, operations: 320, keys: 16, size: Some(1_000_000), ..WRITES }))
    }),
    of_all("restart", |it| Box::pin(restart(it))),
    of_all("steady", |it| {
        Box::pin(elections(
            it,
            Load { clients: 10, operations: 300_000, interval: Some(Duration::from_millis(20)), ..WRITES },
        ))
    }),
    of_ensemble("three-voters", THREE),
    of_ensemble("seven-voters", Shape { voters: 7, observers: 0 }),
    of_ensemble("four-observers", Shape { voters: 3, observers: 4 }),
];

const WRITES: Load = Load { clients: 64, operations: 64_000, keys: 10_000, size: Some(100), interval: None };
const READS: Load = Load { size: None, ..WRITES };

async fn rates(testbed: &Testbed) -> Result<Figures> {
    fill(testbed, 0..WRITES.keys, 100).await?;
    // A JVM compiles its code in the first round.
    for load in [WRITES, READS] {
        load.run(testbed).await?;
    }

    let writes = WRITES.run(testbed).await?;
    let reads = READS.run(testbed).await?;
    let single = Load { clients: 1, operations: 4_000, ..WRITES }.run(testbed).await?;
    Ok(vec![
        ("writes a second, 64 clients", writes.rate),
        ("their p99, ms", writes.p99),
        ("writes a second, 1 client", single.rate),
        ("their p99, ms", single.p99),
        ("reads a second, 64 clients", reads.rate),
        ("their p99, ms", reads.p99),
        ("memory, MB", testbed.memory()?),
    ])
}

/// Measures what a cluster could serve if each node had a machine: the busiest node would be the limit.
async fn capacity(testbed: &Testbed) -> Result<Figures> {
    fill(testbed, 0..WRITES.keys, 100).await?;
    for load in [WRITES, READS] {
        load.run(testbed).await?;
    }

    let of_busiest = async |load: Load| {
        let before = testbed.processor_times()?;
        load.run(testbed).await?;

        let spent = |(node, time): (i32, f64)| Some(time - before.get(&node)?);
        let most = testbed.processor_times()?.into_iter().filter_map(spent).fold(0.0, f64::max);
        anyhow::Ok(load.operations as f64 / most)
    };

    let single = Load { clients: 1, operations: 4_000, ..WRITES };
    Ok(vec![
        ("reads for a processor second of the busiest node", of_busiest(Load { operations: 256_000, ..READS }).await?),
        ("writes for one", of_busiest(WRITES).await?),
        ("writes a second, 1 client", single.run(testbed).await?.rate),
    ])
}

/// Times one transaction that creates many keys beside 20,000 others. etcd takes at most 128 operations in one.
async fn wide(testbed: &Testbed) -> Result<Figures> {
    fill(testbed, 0..20_000, 100).await?;
    let mut client = testbed.connect(0).await?;
    let count = if testbed.is_zookeeper { 1_000 } else { 128 };
    let begun = Instant::now();
    client.create(20_000..20_000 + count, &"new".into()).await?;
    Ok(vec![("creates", count as f64), ("their time, ms", begun.elapsed().as_secs_f64() * 1e3)])
}

/// A follower misses 200 MB. Then enough is overwritten for every node to take a snapshot.
async fn laggard(testbed: &Testbed) -> Result<Figures> {
    fill(testbed, 0..1, 1_000).await?;
    let term = testbed.term().await?;
    let killed = testbed.kill(&testbed.nodes[2..]).await?;
    fill(testbed, 1..200_000, 1_000).await?;

    let back = testbed.restart(killed, 199_999).await?;
    let writes = Load { operations: 100_000, keys: 200_000, size: Some(1_000), ..WRITES }.run(testbed).await?;
    Ok(vec![
        ("back after, s", back),
        ("longest write, ms", writes.longest),
        ("elections", testbed.term().await? - term),
        ("memory, MB", testbed.memory()?),
    ])
}

/// Compares the rates with few keys and with 1,000,000 znodes or 500,000 keys.
async fn scale(testbed: &Testbed) -> Result<Figures> {
    let keys = if testbed.is_zookeeper { 1_000_000 } else { 500_000 };
    let load = Load { operations: 256_000, ..WRITES };
    fill(testbed, 0..load.keys, 100).await?;

    let term = testbed.term().await?;
    let few = load.run(testbed).await?;
    let few_reads = Load { size: None, ..load }.run(testbed).await?;
    fill(testbed, load.keys..keys, 100).await?;

    let many = Load { keys, ..load }.run(testbed).await?;
    let many_reads = Load { keys, size: None, ..load }.run(testbed).await?;
    Ok(vec![
        ("writes a second, few keys", few.rate),
        ("with many keys, percent of that", 100.0 * many.rate / few.rate),
        ("reads a second, few keys", few_reads.rate),
        ("with many keys, percent of that", 100.0 * many_reads.rate / few_reads.rate),
        ("elections", testbed.term().await? - term),
        ("memory, MB", testbed.memory()?),
    ])
}

async fn elections(testbed: &Testbed, load: Load) -> Result<Figures> {
    fill(testbed, 0..load.keys, 100).await?;
    let term = testbed.term().await?;
    let writes = load.run(testbed).await?;
    Ok(vec![
        ("writes a second", writes.rate),
        ("longest write, ms", writes.longest),
        ("elections", testbed.term().await? - term),
    ])
}

/// Times the restart of all nodes with 500 MB of data.
async fn restart(testbed: &Testbed) -> Result<Figures> {
    fill(testbed, 0..125_000, 4_000).await?;
    let killed = testbed.kill(&testbed.nodes).await?;
    let seconds = testbed.restart(killed, 124_999).await?;
    Ok(vec![("serves after, s", seconds)])
}
