//! Writes and reads a second, of 64 connections that are spread over all nodes.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::try_join_all;

use crate::cluster::{Cluster, Shape};

const CLIENTS: u16 = 64;
const KEYS_PER_CLIENT: usize = 100;
/// The clusters take turns, so that all see the same moods of the machine. A JVM compiles its code in the first rounds.
const WARM_ROUNDS: usize = 4;
const ROUNDS: usize = 7;
const TURN: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
enum Load {
    Writes,
    Reads,
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Load::Writes => "writes",
            Load::Reads => "reads",
        })
    }
}

/// Prints the median rates, each with its ratio to that of the first cluster.
pub async fn compare(grudge: &str, shapes: &[Shape]) -> Result<()> {
    let mut clusters = Vec::new();
    for shape in shapes {
        let cluster = shape.start(grudge).await?;
        try_join_all((0..CLIENTS).map(|nth| fill(&cluster, nth))).await?;
        clusters.push(cluster);
    }

    println!(
        "\n| load | cluster | operations a second | slowest and fastest round | ratio |\n|---|---|---:|---:|---:|"
    );
    for load in [Load::Writes, Load::Reads] {
        let mut rates = vec![Vec::new(); clusters.len()];
        for round in 0..WARM_ROUNDS + ROUNDS {
            for (cluster, rates) in clusters.iter().zip(&mut rates) {
                let rate = measure(cluster, load).await?;
                rates.extend((round >= WARM_ROUNDS).then_some(rate));
            }
        }

        rates.iter_mut().for_each(|rates| rates.sort_by(f64::total_cmp));
        for (shape, own) in shapes.iter().zip(&rates) {
            let median = own[ROUNDS / 2];
            let ratio = median / rates[0][ROUNDS / 2];
            println!("| {load} | {shape} | {median:.0} | {:.0}, {:.0} | {ratio:.2} |", own[0], own[ROUNDS - 1]);
        }
    }
    Ok(())
}

fn key(client: u16, nth: usize) -> String {
    format!("/key-{client}-{}", nth % KEYS_PER_CLIENT)
}

async fn fill(cluster: &Cluster, nth: u16) -> Result<()> {
    let mut client = cluster.connect(1).await?;
    for number in 0..KEYS_PER_CLIENT {
        client.create(&key(nth, number)).await?;
    }
    Ok(())
}

async fn measure(cluster: &Cluster, load: Load) -> Result<f64> {
    let clients = try_join_all((0..CLIENTS).map(|nth| cluster.connect(nth % cluster.shape.nodes + 1))).await?;
    let begun = Instant::now();

    let tasks = clients.into_iter().zip(0..).map(|(mut client, nth)| {
        tokio::spawn(async move {
            let mut done = 0;
            while begun.elapsed() < TURN {
                match load {
                    Load::Writes => client.write(&key(nth, done)).await?,
                    Load::Reads => client.read(&key(nth, done)).await?,
                }
                done += 1;
            }
            Ok(done)
        })
    });

    let done: Result<usize> = try_join_all(tasks).await?.into_iter().sum();
    Ok(done? as f64 / begun.elapsed().as_secs_f64())
}
