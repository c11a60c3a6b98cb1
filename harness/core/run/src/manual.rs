//! A cluster without a test, for use by hand.

use std::collections::BTreeSet;
use std::path::Path;

use grudge_linux::sandbox::Network;
use grudge_nodes::replica::bugs::Bug;
use grudge_testbed::cluster::Node;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::store::RunFolder;
use grudge_testbed::system::System;
use jiff::Timestamp;

use super::session;

/// A cluster on this machine that runs until Ctrl-C.
pub struct ManualCluster<'a> {
    pub system: &'a System,
    pub nodes: usize,
    /// The planted bugs that are enabled.
    pub bugs: &'a [Bug],
    /// The seed of the nodes' random timeouts.
    pub seed: u64,
}

impl ManualCluster<'_> {
    /// Starts the cluster with a folder below `store`, calls `ready` with its nodes and the name of its leader, and
    /// stops it after Ctrl-C. The conditions of [`super::test()`] apply.
    pub fn run(self, store: &Path, ready: impl FnOnce(&[Node], Option<&str>)) -> Result<(), Failure> {
        let ManualCluster { system, nodes, bugs, seed } = self;
        system.check_nodes(nodes)?;
        system.accept(bugs)?;
        system.check_credentials()?;
        system.installation().install()?;
        system.installation().check()?;

        let folder = RunFolder::create(store, &format!("{}-up", system.title()), Timestamp::now())?;
        session::in_sandbox(Network::Own, |mut stop| async move {
            let cluster_spec = session::cluster_spec(system, nodes, bugs, seed, BTreeSet::new(), &folder);
            let cluster = session::up(session::start_cluster(cluster_spec), &mut stop).await?;

            let leader = cluster.leader().await.map(|leader| leader.name);
            ready(cluster.nodes(), leader.as_deref());

            stop.wait().await;
            cluster.down().await;
            Ok(())
        })
    }
}
