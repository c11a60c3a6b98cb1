//! The steps that all commands with a cluster share: entering the sandbox, and starting the cluster there.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use grudge_linux::sandbox::{self, Network};
use grudge_nodes::replica::bugs::Bug;
use grudge_testbed::cluster::{Cluster, ClusterSpec, Node};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::console::stop::{self, Stop};
use grudge_testbed::fault::Preparation;
use grudge_testbed::store::RunFolder;
use grudge_testbed::system::System;
use grudge_workloads::client::{Peer, Target};
use tokio::runtime::Builder;

/// Describes a cluster with these optional parts, which keeps its files in a run folder.
pub(super) fn cluster_spec(
    system: &System,
    nodes: usize,
    bugs: &[Bug],
    seed: u64,
    prepare: BTreeSet<Preparation>,
    folder: &RunFolder,
) -> ClusterSpec {
    ClusterSpec {
        system: system.clone(),
        nodes,
        dir: folder.path().to_path_buf(),
        bugs: bugs.to_vec(),
        seed,
        env: BTreeMap::new(),
        connect: system.clients().asks(),
        prepare,
        patience: system.patience,
    }
}

/// Enters a sandbox, which must happen before the first thread is started, and runs `work` on a runtime there. Ctrl-C
/// requests a stop. Commands that use remote hosts need no namespaces here.
pub fn in_sandbox<T, F: Future<Output = Result<T, Failure>>>(
    network: Network,
    work: impl FnOnce(Stop) -> F,
) -> Result<T, Failure> {
    let entered = match network {
        Network::Own => sandbox::enter(network).map(drop),
        Network::Callers => sandbox::keep(),
    };
    entered.map_err(|error| Failure::Harness(error.into()))?;
    on_runtime(Builder::new_multi_thread(), work)
}

/// Does the same for a test of this system, which goes without a sandbox if it can and the kernel refuses one.
pub(crate) fn in_sandbox_for<T, F: Future<Output = Result<T, Failure>>>(
    system: &System,
    network: Network,
    work: impl FnOnce(Stop) -> F,
) -> Result<T, Failure> {
    if network != Network::Own || !system.can_run_bare() {
        return in_sandbox(network, work);
    }

    sandbox::enter_if_possible().map_err(|error| Failure::Harness(error.into()))?;
    if sandbox::is_bare() {
        tracing::warn!("no namespaces can be created here, so the nodes are plain processes that share all files");
    }
    on_runtime(Builder::new_multi_thread(), work)
}

pub(super) fn on_runtime<T, F: Future<Output = Result<T, Failure>>>(
    mut builder: Builder,
    work: impl FnOnce(Stop) -> F,
) -> Result<T, Failure> {
    let runtime =
        builder.enable_all().build().context("cannot start threads: is there a limit on processes (ulimit -u)?")?;

    let outcome = runtime.block_on(async {
        let (stopper, stop) = stop::pair();
        stop::on_signals(stopper).context("cannot install signal handlers")?;
        work(stop).await
    });

    // Clients that hang in the kernel must not keep the program from ending.
    runtime.shutdown_timeout(Duration::from_secs(1));
    outcome
}

/// Starts a cluster on this machine, and lets its restart policies act.
pub(super) async fn start_cluster(spec: ClusterSpec) -> Result<Cluster, Failure> {
    let cluster = Cluster::up(spec).await.map_err(anyhow::Error::from)?;
    cluster.follow_restart_policies().await;
    Ok(cluster)
}

/// Returns one target for each node that serves clients, with the usual options.
pub(super) fn targets(system: &System, nodes: &[Node], timeout: Duration) -> Vec<Target> {
    let nodes = nodes.iter().filter(|node| system.roles.serves_clients(node.id.0));
    let peers: Arc<[Peer]> = nodes.map(|node| Peer { node: node.name.clone(), address: node.client_address }).collect();

    let target = |peer: &Peer| Target {
        cluster: Arc::clone(&peers),
        access: system.clients().access(),
        ..Target::new(&peer.node, peer.address, timeout)
    };
    peers.iter().map(target).collect()
}

/// Waits for a cluster to start, or for an interrupt.
pub(super) async fn up<T>(starting: impl Future<Output = Result<T, Failure>>, stop: &mut Stop) -> Result<T, Failure> {
    let _status = StatusLine::new("starting");
    tokio::select! {
        cluster = starting => cluster,
        () = stop.wait() => Err(anyhow!("interrupted before the cluster was ready; nothing was tested").into()),
    }
}
