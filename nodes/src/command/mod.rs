//! `grudge node …`: one replica as a process.
//!
//! The process exits with 0 on SIGTERM or SIGINT, and with [`BROKEN`] when its replica breaks an invariant. An error
//! before it serves clients says how to correct it.

#[cfg(feature = "replicas")]
mod kv;
mod kv_args;
mod line;
mod log;
mod process;
#[cfg(feature = "replicas")]
mod restore;
#[cfg(feature = "zab")]
mod zoo;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail, ensure};
use tokio::net::TcpListener;

pub use kv_args::KvArgs;
pub use line::{NodeLine, ZooFileArgs};
use process::Process;

use crate::kind::{ReplicaKind, ReplicaVisitor, check_compiled};
use crate::replica::address::HostPort;
use crate::replica::bugs::Bug;
use crate::replica::history_limit::HistoryLimit;
use crate::replica::info::DirectoryChecks;
#[cfg(feature = "replicas")]
use crate::replica::replicated_log::ReplicatedLog;
use crate::replica::{NodeId, Replica};
use crate::runtime::driver::{self, Charter, Handle, StopReason};
use crate::service::{self, Launcher, ServiceConfig};
use crate::storage::snapshot::PIECE_BYTES;

/// Exit code of a replica that broke an invariant.
pub const BROKEN: i32 = 70;

/// A member of the cluster as it is written on the command line: `1=127.0.0.1:2380`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAddress {
    /// The member's number.
    pub id: NodeId,
    /// The address for its peers.
    pub address: HostPort,
}

impl FromStr for MemberAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let malformed = || format!("expected NUMBER=HOST:PORT, for example 1=10.0.0.1:2380, not {text:?}");
        let (id, address) = text.split_once('=').ok_or_else(malformed)?;
        let id = id.parse().ok().filter(|&id| id > 0).ok_or_else(malformed)?;
        Ok(MemberAddress { id: NodeId(id), address: address.parse().map_err(|_| malformed())? })
    }
}

const EXAMPLE: &str = "\
Example, a cluster of one node for etcdctl:
  grudge node raft --id 1 --data /tmp/n1 --peer 1=127.0.0.1:2380 --client 127.0.0.1:2379

Example, a ZooKeeper server (see docs/zookeeper.md):
  grudge node zab zoo.cfg";

/// The arguments of `grudge node`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = EXAMPLE)]
pub struct NodeArgs {
    /// The system that the node belongs to
    #[arg(value_enum)]
    pub protocol: ReplicaKind,
    /// Number of this node, one of those given with --peer
    #[arg(long, value_name = "NUMBER")]
    pub id: u64,
    /// Directory for the log and snapshots; created if missing
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// Address on which this node listens for its peers [default: its --peer address]
    #[arg(long, value_name = "IP:PORT")]
    pub listen: Option<SocketAddr>,
    /// Number and peer address of a member of the cluster; once for each member
    #[arg(long = "peer", value_name = "NUMBER=HOST:PORT", required = true)]
    pub peers: Vec<MemberAddress>,
    /// Address on which this node serves clients
    #[arg(long, value_name = "IP:PORT")]
    pub client: SocketAddr,
    /// Enable a planted bug (see `grudge list bugs`); can be repeated
    #[arg(long = "bug", value_name = "NAME", value_enum, hide_possible_values = true)]
    pub bugs: Vec<Bug>,
    /// Seed of the random timeouts
    #[arg(long, default_value_t = 0)]
    pub seed: u64,
    /// Append the node's own events to this file: changes of leader, and every entry it applies
    #[arg(long, value_name = "FILE")]
    pub events: Option<PathBuf>,
    /// Unit of all timeouts in milliseconds: the heartbeat interval of raft and multi-paxos, the tickTime of zab
    /// [default: 40, for zab 500]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..=60_000))]
    pub tick: Option<u64>,
    /// Number of applied entries after which raft, multi-paxos or zab takes a snapshot [default: the protocol's own]
    #[arg(long, value_name = "ENTRIES", value_parser = clap::value_parser!(u64).range(1..))]
    pub snapshot_after: Option<u64>,
    /// Size of the pieces in which they write and send a snapshot
    #[arg(long, value_name = "BYTES", default_value_t = PIECE_BYTES as u32, value_parser = clap::value_parser!(u32).range(1..=1 << 24))]
    pub snapshot_piece: u32,
    /// Old revisions that raft and multi-paxos keep: a number, or a time such as 5m [default: all, as etcd]
    #[arg(long, value_name = "N|TIME")]
    pub keep_history: Option<HistoryLimit>,
    /// A file with a secret that all members share; peers that do not know it are refused
    #[arg(long, value_name = "FILE")]
    pub peer_secret_file: Option<PathBuf>,
    /// A setting of the protocol, such as w=3 for a quorum (see docs/protocols.md), or for zab a key of zoo.cfg; can be
    /// repeated
    #[arg(long = "set", short = 'D', value_name = "NAME=VALUE", value_parser = parse_setting)]
    pub settings: Vec<(String, String)>,
    /// For zab, the number of members that vote; those with higher numbers are observers [default: all]
    #[arg(long, value_name = "COUNT", value_parser = parse_voters)]
    pub voters: Option<u64>,
    /// For raft and zab, join a cluster that exists, if the data directory is empty; its members must have added this
    /// node
    #[arg(long)]
    pub join: bool,
    /// Name of the cluster; connections from peers of another cluster are refused
    #[arg(long, default_value = "grudge")]
    pub cluster: String,
    /// The options of raft and multi-paxos.
    #[command(flatten)]
    pub kv: KvArgs,
}

fn parse_voters(text: &str) -> Result<u64, &'static str> {
    match text {
        "all" => Ok(u64::MAX),
        _ => text.parse().ok().filter(|count| *count > 0).ok_or("expected a number from 1 on, or `all`"),
    }
}

fn parse_setting(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE, for example w=3")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Runs a replica until it receives SIGTERM or SIGINT. Does not return if the replica breaks an invariant: the process
/// exits with [`BROKEN`].
///
/// # Errors
/// If the replica cannot start, or its disk fails.
pub fn run(args: &NodeArgs) -> anyhow::Result<()> {
    args.check()?;
    run_process(|runtime| args.protocol.visit(NodeProcess { args, runtime }))
}

/// A mistake in a `zoo.cfg`, or in the options beside it.
#[derive(Debug, thiserror::Error)]
#[error("{0:#}")]
pub struct InvalidSettings(anyhow::Error);

impl NodeLine {
    /// Runs the replica, as [`run`] does.
    ///
    /// # Errors
    /// If the replica cannot start, or its disk fails.
    pub fn run(&self) -> anyhow::Result<()> {
        match self {
            NodeLine::Options(args) => run(args),
            #[cfg(not(feature = "zab"))]
            NodeLine::ZooFile(_) => Ok(check_compiled(ReplicaKind::Zab)?),
            #[cfg(feature = "zab")]
            NodeLine::ZooFile(args) => run_process(|runtime| {
                check_bugs(&args.bugs, ReplicaKind::Zab).map_err(InvalidSettings)?;
                let server = args.server(wall_ms()?).map_err(InvalidSettings)?;
                runtime.block_on(server.run())
            }),
        }
    }
}

fn run_process(serve: impl FnOnce(&tokio::runtime::Runtime) -> anyhow::Result<StopReason>) -> anyhow::Result<()> {
    log::to_stderr();

    #[cfg(target_os = "linux")]
    {
        // The allocator asks for huge pages, with which each barely used region takes 2 MB. A refusal only costs memory.
        let _ = nix::sys::prctl::set_thp_disable(true);
        yield_to_running_processes();
    }

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .on_thread_start(crate::storage::background::lower_priority)
        .build()
        .context("cannot start the runtime")?;
    let stop = serve(&runtime)?;

    // Front ends may still wait for clients.
    runtime.shutdown_background();

    match stop {
        StopReason::Asked => Ok(()),
        StopReason::Broken(_) => std::process::exit(BROKEN),
        StopReason::Excluded(reason) => bail!(reason),
        StopReason::Disk(error) => Err(error).context("the node stopped because it cannot write its log"),
    }
}

/// Runs a replica behind the front end of its API.
struct NodeProcess<'a> {
    args: &'a NodeArgs,
    runtime: &'a tokio::runtime::Runtime,
}

impl ReplicaVisitor for NodeProcess<'_> {
    type Output = anyhow::Result<StopReason>;

    #[cfg(feature = "replicas")]
    fn etcd<L: ReplicatedLog>(self) -> Self::Output {
        self.runtime.block_on(self.args.serve_kv::<L>())
    }

    #[cfg(feature = "zab")]
    fn zookeeper(self) -> Self::Output {
        self.runtime.block_on(self.args.zoo_server()?.run())
    }

    fn http(self, launcher: Launcher) -> Self::Output {
        let NodeProcess { args, runtime } = self;
        let resolve = |(id, address)| Ok((id, resolve(&address)?));
        let peers: BTreeMap<_, _> = args.addresses().into_iter().map(resolve).collect::<anyhow::Result<_>>()?;

        let wall = Duration::from_millis(wall_ms()?.unsigned_abs());
        let config = args.service_config_with(peers.clone(), wall);
        launcher.check(&config).map_err(anyhow::Error::msg)?;

        let launcher = launcher.with_entropy().map_err(anyhow::Error::msg).context("cannot get random bytes")?;
        let dns_port = config.dns_port().map_err(anyhow::Error::msg)?;
        let serve = |handle, listener| service::serve(handle, listener, dns_port);
        let process = Process { peers, cluster: launcher.cluster_name(&args.cluster, &config), ..args.process()? };
        runtime.block_on(replica(args, process, (launcher, config), serve))
    }
}

/// Runs a replica whose front end has one port.
async fn replica<R, F, S>(args: &NodeArgs, process: Process, config: R::Config, serve: F) -> anyhow::Result<StopReason>
where
    R: Replica,
    F: FnOnce(Handle<R>, TcpListener) -> S,
    S: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let listener = driver::listen("clients", args.client).await?;
    process::run(process, config, |handle| serve(handle, listener)).await
}

fn resolve(address: &HostPort) -> anyhow::Result<SocketAddr> {
    address.resolve().with_context(|| format!("cannot find the host of --peer {address}"))
}

fn check_bugs(bugs: &[Bug], kind: ReplicaKind) -> anyhow::Result<()> {
    match bugs.iter().find(|bug| bug.protocol() != kind.name()) {
        Some(bug) => bail!("--bug {bug:?} exists in {}, not in {}", bug.protocol(), kind.name()),
        None => Ok(()),
    }
}

impl NodeArgs {
    /// Checks the arguments against each other, which clap cannot do.
    ///
    /// # Errors
    /// One sentence that says how to correct them.
    pub fn check(&self) -> anyhow::Result<NodeId> {
        check_compiled(self.protocol)?;

        let id = NodeId(self.id);
        let peers = self.addresses();
        let known: BTreeSet<NodeId> = self.peers.iter().map(|member| member.id).collect();
        ensure!(known.len() == self.peers.len(), "two members have the same number: give each --peer its own");
        ensure!(
            peers.contains_key(&id),
            "no address for --id {0}: add --peer {0}=HOST:PORT or --listen IP:PORT",
            self.id
        );

        // Port 0 may be given twice, since the kernel chooses a free port for each listener.
        let in_use = peers.into_values().chain([self.client.into()]).filter(|address| address.port != 0);
        let in_use: Vec<String> = in_use.map(|address| address.to_string()).collect();
        ensure!(
            in_use.iter().collect::<BTreeSet<_>>().len() == in_use.len(),
            "an address is given twice: each --peer and --client needs its own"
        );

        let protocol = self.protocol.name();
        let has_etcd_api = [ReplicaKind::Raft, ReplicaKind::MultiPaxos].contains(&self.protocol);
        let restore = self.kv.restore.clone().filter(|_| self.protocol == ReplicaKind::Zab);
        ensure!(
            has_etcd_api || self.kv == KvArgs { restore, ..KvArgs::default() },
            "--name, --advertise-client, --quota and --restore are options of raft and multi-paxos, not of {protocol}"
        );
        self.kv.check()?;

        check_bugs(&self.bugs, self.protocol)?;
        #[cfg(feature = "zab")]
        if self.protocol == ReplicaKind::Zab {
            self.check_zab()?;
            return Ok(id);
        }

        ensure!(self.voters.is_none(), "--voters: {protocol} has no observers");
        ensure!(!self.join || self.protocol == ReplicaKind::Raft, "--join: the members of {protocol} do not change");
        ensure!(!self.join || known.iter().any(|other| *other != id), "--join: give the present members with --peer");

        let known: Vec<&str> = self.protocol.info().settings.iter().map(|(name, _)| *name).collect();
        if let Some((name, _)) = self.settings.iter().find(|(name, _)| !known.contains(&name.as_str())) {
            ensure!(!known.is_empty(), "--set {name}: {protocol} has no settings");
            bail!("--set {name}: the settings of {protocol} are {}", known.join(", "));
        }

        Ok(id)
    }

    /// Describes the process of a replica that tells the driver of its peers itself.
    fn process(&self) -> anyhow::Result<Process> {
        let id = NodeId(self.id);
        tracing::info!(node = %id, client = %self.client, seed = self.seed, bugs = ?self.bugs, "starting");

        let checks = self.protocol.info().directory;
        let charter = Charter {
            protocol: self.protocol.name(),
            cluster: self.cluster.clone(),
            node: id,
            members: self.addresses().into_keys().collect(),
            is_joining: self.join,
            checks_peers: checks == DirectoryChecks::IdentityAndPeers,
            restored: None,
        };

        Ok(Process {
            id,
            cluster: self.cluster.clone(),
            data: self.data.clone(),
            segments: self.data.clone(),
            listen: resolve(&self.addresses()[&id])?,
            peers: BTreeMap::new(),
            address: None,
            charter: (checks != DirectoryChecks::Off).then_some(charter),
            events: self.events.clone(),
            peer_secret_file: self.peer_secret_file.clone(),
        })
    }

    /// Returns the peer addresses of all members; for this one, `--listen` takes precedence.
    fn addresses(&self) -> BTreeMap<NodeId, HostPort> {
        let mut addresses = self.advertised_addresses();
        addresses.extend(self.listen.map(|address| (NodeId(self.id), address.into())));
        addresses
    }

    /// Returns the addresses at which the members are reached by their peers.
    fn advertised_addresses(&self) -> BTreeMap<NodeId, HostPort> {
        let own = self.listen.map(|address| (NodeId(self.id), address.into()));
        own.into_iter().chain(self.peers.iter().map(|member| (member.id, member.address.clone()))).collect()
    }

    /// Returns the seed of this replica. Replicas with the same `--seed` must not draw the same timeouts.
    fn own_seed(&self) -> u64 {
        self.seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(self.id)
    }

    #[cfg(feature = "zab")]
    fn tick(&self) -> Option<Duration> {
        self.tick.map(Duration::from_millis)
    }

    /// Returns the configuration of a service with an HTTP API; `wall` is the current time since 1970. It looks up no
    /// names: a member that is given by one gets the unspecified address.
    #[must_use]
    pub fn service_config(&self, wall: Duration) -> ServiceConfig {
        let unresolved = |host: &str| host.parse().unwrap_or(IpAddr::from(Ipv4Addr::UNSPECIFIED));
        let member = |(id, HostPort { host, port })| (id, SocketAddr::new(unresolved(&host), port));
        self.service_config_with(self.addresses().into_iter().map(member).collect(), wall)
    }

    fn service_config_with(&self, members: BTreeMap<NodeId, SocketAddr>, wall: Duration) -> ServiceConfig {
        let defaults = self.protocol.info().settings.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));

        ServiceConfig {
            protocol: self.protocol.name(),
            id: NodeId(self.id),
            members,
            seed: self.own_seed(),
            wall,
            bugs: self.bugs.clone(),
            settings: defaults.chain(self.settings.clone()).collect(),
        }
    }
}

/// Lets a running process go on when it wakes this one (`SCHED_BATCH`, see sched(7)). Where nodes and clients share
/// processors, each request would otherwise interrupt its sender and be handled alone. A refusal only costs speed.
#[cfg(target_os = "linux")]
fn yield_to_running_processes() {
    use nix::libc::{SCHED_BATCH, SCHED_OTHER, sched_getscheduler, sched_param, sched_setscheduler};
    // SAFETY: the only pointer is to a value that outlives the call, which only reads it.
    unsafe {
        // Another policy is the user's choice.
        if sched_getscheduler(0) == SCHED_OTHER {
            sched_setscheduler(0, SCHED_BATCH, &sched_param { sched_priority: 0 });
        }
    }
}

/// Returns a number that does not follow from the seed.
#[cfg(feature = "zab")]
fn random_number() -> anyhow::Result<u64> {
    getrandom::u64().map_err(anyhow::Error::msg).context("cannot get a random number")
}

fn wall_ms() -> anyhow::Result<i64> {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).context("the system clock is before 1970")?;
    i64::try_from(wall.as_millis()).context("the system clock is out of range")
}

#[cfg(all(test, feature = "replicas"))]
mod tests;
