//! Clusters of processes with their default settings, which include fsync.

use std::fmt;
use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use crate::client::Client;

const ZOOKEEPER_JARS: &str = "/usr/share/java/slf4j-nop.jar:/usr/share/java/zookeeper.jar";

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum System {
    Raft,
    Etcd,
    Zab,
    ZooKeeper,
}

#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub system: System,
    pub nodes: u16,
    pub voters: u16,
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.system {
            System::Raft => "`raft`",
            System::Etcd => "etcd",
            System::Zab => "`zab`",
            System::ZooKeeper => "ZooKeeper",
        };

        write!(f, "{name}, {} voters", self.voters)?;
        match self.nodes - self.voters {
            0 => Ok(()),
            observers => write!(f, ", {observers} observers"),
        }
    }
}

pub struct Cluster {
    pub shape: Shape,
    first_port: u16,
    folder: TempDir,
    processes: Vec<Child>,
}

impl Shape {
    /// Starts the nodes, and waits until each serves.
    pub async fn start(self, grudge: &str) -> Result<Cluster> {
        static NEXT_PORT: AtomicU16 = AtomicU16::new(20_000);
        let first_port = NEXT_PORT.fetch_add(100, Ordering::Relaxed);
        let mut cluster = Cluster { shape: self, first_port, folder: TempDir::new()?, processes: Vec::new() };

        for node in 1..=self.nodes {
            let log = File::create(cluster.folder.path().join(format!("{node}.log")))?;
            let mut command = cluster.command(grudge, node)?;
            command.current_dir(&cluster.folder).stdout(log.try_clone()?).stderr(log);

            // SAFETY: the closure makes one system call, and allocates nothing.
            unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
            cluster.processes.push(command.spawn()?);
        }

        for node in 1..=self.nodes {
            let create = async || cluster.connect(node).await?.create(&format!("/ready-{node}")).await;
            let serves = async {
                while create().await.is_err() {
                    sleep(Duration::from_millis(100)).await;
                }
            };
            timeout(Duration::from_secs(60), serves).await.with_context(|| format!("{self:?} does not serve"))?;
        }
        Ok(cluster)
    }
}

impl Cluster {
    /// Returns a node's address for clients. No other process uses its host.
    pub fn address(&self, node: u16) -> String {
        let [_, high, middle, low] = std::process::id().to_be_bytes();
        format!("127.{}.{middle}.{low}:{}", 10 + high, self.first_port + node)
    }

    fn peer_address(&self, node: u16) -> String {
        self.address(node + 10)
    }

    pub async fn connect(&self, node: u16) -> Result<Client> {
        Client::connect(self.shape.system, &self.address(node)).await
    }

    /// Counts how often each node of a built-in replica has become the leader.
    pub fn elections(&self) -> Result<Vec<usize>> {
        let log = |node| fs::read_to_string(self.folder.path().join(format!("{node}.log")));
        (1..=self.shape.nodes).map(|node| Ok(log(node)?.matches(": leading").count())).collect()
    }

    fn command(&self, grudge: &str, node: u16) -> Result<Command> {
        let client = self.address(node);
        let peer = self.peer_address(node);
        let each = |text: &dyn Fn(u16) -> String| Vec::from_iter((1..=self.shape.nodes).map(text));

        let peers = each(&|other| format!("--peer={other}={}", self.peer_address(other))).join(" ");
        let options = format!("--id={node} --data={node} --client={client} {peers}");

        let (program, arguments) = match self.shape.system {
            System::Raft => (fs::canonicalize(grudge)?, format!("node raft {options}")),
            System::Zab => (fs::canonicalize(grudge)?, format!("node zab {options} --voters={}", self.shape.voters)),

            System::Etcd => {
                let members = each(&|other| format!("n{other}=http://{}", self.peer_address(other))).join(",");
                let arguments = format!(
                    "--name=n{node} --initial-cluster={members} --listen-peer-urls=http://{peer} \
                     --initial-advertise-peer-urls=http://{peer} --listen-client-urls=http://{client} \
                     --advertise-client-urls=http://{client}"
                );
                ("etcd".into(), arguments)
            }

            System::ZooKeeper => {
                let members = each(&|other| {
                    let election_port = self.first_port + 20 + other;
                    format!("server.{other}={}:{election_port};{}\n", self.peer_address(other), self.address(other))
                });
                let settings = "initLimit=10\nsyncLimit=5\nmaxClientCnxns=0\nadmin.enableServer=false";

                let data = self.folder.path().join(node.to_string());
                fs::create_dir(&data)?;
                fs::write(data.join("myid"), node.to_string())?;
                fs::write(data.join("zoo.cfg"), format!("dataDir=./{node}\n{settings}\n{}", members.concat()))?;

                let class = "org.apache.zookeeper.server.quorum.QuorumPeerMain";
                ("java".into(), format!("-Xmx1g -cp {ZOOKEEPER_JARS} {class} {node}/zoo.cfg"))
            }
        };

        let mut command = Command::new::<std::path::PathBuf>(program);
        command.args(arguments.split_whitespace());
        Ok(command)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}
