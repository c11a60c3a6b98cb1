//! A cluster under measurement.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use grudge::cluster::{Cluster, ClusterSpec, Node};
use grudge::fault::{Fault, InjectedFault};
use grudge::system::System;
use procfs::process::Process;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::etcd::EtcdClient;
use crate::load::Client;
use crate::zookeeper::ZkClient;

const TIMEOUT: Duration = Duration::from_secs(90);

pub struct Testbed {
    pub cluster: Cluster,
    /// The first leader, then its followers.
    pub nodes: Vec<Node>,
    pub is_zookeeper: bool,
    dir: tempfile::TempDir,
}

/// The members of a cluster. Only ZooKeeper's protocol has observers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Shape {
    pub voters: usize,
    pub observers: usize,
}

pub const THREE: Shape = Shape { voters: 3, observers: 0 };

pub fn is_zookeeper(system: &str) -> bool {
    matches!(system, "zab" | "zookeeper")
}

impl Testbed {
    /// Starts a system without the settings that its file has for short tests. A built-in replica is run by `grudge`.
    pub async fn up(name: &str, grudge: &str, shape: Shape) -> Result<Testbed> {
        let mut system = System::named(name)?;
        let dir = tempfile::tempdir()?;

        let mut unwanted = vec!["--events", "--snapshot-after", "--snapshot-piece", "--set"];
        if shape.observers == 0 {
            unwanted.push("--voters");
        } else {
            system.set_parameters(&serde_json::from_value(serde_json::json!({ "voters": shape.voters }))?)?;
        }

        // Each of these options takes one value, which is removed with it.
        while let Some(at) = system.command.iter().position(|word| unwanted.contains(&word.as_str())) {
            system.command.drain(at..at + 2);
        }

        for word in &mut system.command {
            *word = word.replace("-Xmx256m", "-Xmx2g").replace("{set:compiler-level}", "4").replace("{grudge}", grudge);
        }

        let connect = system.clients().asks();
        let spec = ClusterSpec {
            system,
            nodes: shape.voters + shape.observers,
            dir: dir.path().into(),
            bugs: Vec::new(),
            seed: 1,
            env: BTreeMap::new(),
            connect,
            prepare: BTreeSet::new(),
            patience: TIMEOUT,
        };

        let cluster = Cluster::up(spec).await?;
        let leader = cluster.leader().await.context("no node leads")?;
        let mut nodes = cluster.nodes().to_vec();
        nodes.sort_by_key(|node| node.id != leader.id);
        Ok(Testbed { cluster, nodes, is_zookeeper: is_zookeeper(name), dir })
    }

    pub async fn connect(&self, node: usize) -> Result<Box<dyn Client>> {
        let stream = TcpStream::connect(self.nodes[node % self.nodes.len()].client_address).await?;
        stream.set_nodelay(true)?;
        Ok(if self.is_zookeeper {
            Box::new(ZkClient::open(stream).await?)
        } else {
            Box::new(EtcdClient::open(stream).await?)
        })
    }

    /// Returns the current term or epoch.
    pub async fn term(&self) -> Result<f64> {
        Ok(self.connect(0).await?.write(0, &"term".into()).await? as f64)
    }

    fn processes(&self) -> Result<impl Iterator<Item = Process>> {
        let folder = self.dir.path().to_string_lossy();
        let all = procfs::process::all_processes()?.flatten();
        Ok(all.filter(move |it| it.cmdline().is_ok_and(|words| words.concat().contains(&*folder))))
    }

    /// Returns the processor time of each node so far in seconds, by the id of its process.
    pub fn processor_times(&self) -> Result<BTreeMap<i32, f64>> {
        let stats = self.processes()?.filter_map(|node| node.stat().ok());
        Ok(stats.map(|it| (it.pid, (it.utime + it.stime) as f64 / procfs::ticks_per_second() as f64)).collect())
    }

    /// Returns the peak resident memory of the largest node, in MB.
    pub fn memory(&self) -> Result<f64> {
        let peak_kib = self.processes()?.filter_map(|node| node.status().ok()?.vmhwm).max().context("no node runs")?;
        Ok(peak_kib as f64 * 1024.0 / 1e6)
    }

    pub async fn kill(&self, nodes: &[Node]) -> Result<InjectedFault> {
        let names = Vec::from_iter(nodes.iter().map(|node| &node.name));
        let fault: Fault = serde_json::from_value(serde_json::json!({ "kill": { "nodes": names } }))?;
        Ok(self.cluster.start(&fault, &mut ChaCha8Rng::seed_from_u64(1)).await?)
    }

    /// Restarts killed nodes, and returns the seconds until the last node serves a read of this key.
    pub async fn restart(&self, killed: InjectedFault, key: u64) -> Result<f64> {
        let begun = Instant::now();
        let read = async || self.connect(2).await?.read(key).await;
        let served = async {
            while !matches!(timeout(Duration::from_millis(500), read()).await, Ok(Ok(()))) {
                sleep(Duration::from_millis(20)).await;
            }
            begun.elapsed().as_secs_f64()
        };

        let (restarted, seconds) = tokio::join!(self.cluster.stop(killed), timeout(TIMEOUT, served));
        restarted?;
        seconds.context("it does not serve")
    }
}
