//! The first start of a cluster: its nodes together, one by one or as services, their `join`, and the `setup`.

use std::time::Duration;

use grudge_linux::container::Machine;
use grudge_linux::disk::Disk;
use grudge_linux::net::Net;
use grudge_linux::tasks::join_all;
use tokio::time::{Instant, sleep};

use super::process::NodeProcess;
use super::start::NodeStart;
use super::{ClusterError, ClusterSpec, NodeObserver, ready, services};

/// Pause before a command that has failed is repeated.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// A node with all that it needs to start.
pub(super) struct PlannedNode {
    pub start: NodeStart,
    pub disk: Option<Disk>,
    pub machine: Machine,
}

impl PlannedNode {
    pub(super) async fn start(
        self,
        net: Option<&Net>,
        observer: &NodeObserver,
        start_timeout: Duration,
    ) -> Result<NodeProcess, ClusterError> {
        let network = net.map(|net| net.namespace(self.start.node.index())).transpose()?;
        NodeProcess::start(self.start, network, self.machine, self.disk, start_timeout, observer).await
    }
}

/// Starts the nodes and waits until the cluster serves. Each process is added to `started`, also if a later one fails.
pub(super) async fn form(
    spec: &ClusterSpec,
    mut nodes: Vec<PlannedNode>,
    mut jobs: Vec<PlannedNode>,
    net: Option<&Net>,
    observer: &NodeObserver,
    started: &mut Vec<NodeProcess>,
) -> Result<(), ClusterError> {
    let start_timeout = spec.patience;
    let count = nodes.len();
    let setup = nodes[0].start.setup.clone();
    let joins: Vec<_> = nodes.iter().map(|node| node.start.join.clone()).collect();

    let batch_size = if spec.system.one_by_one { 1 } else { count };
    while started.len() < count {
        let first = started.len();
        let batch = nodes.drain(..batch_size);

        if spec.system.roles.has_services() {
            services::start(batch.collect(), std::mem::take(&mut jobs), net, observer, start_timeout, started).await?;
        } else {
            for process in join_all(batch.map(|node| node.start(net, observer, start_timeout))).await {
                started.push(process?);
            }
        }

        for (process, join) in started.iter().zip(&joins).skip(first) {
            until_success(process, "join", join, observer, start_timeout).await?;
        }

        // Clients may be unable to log in before the setup.
        match setup.is_empty() {
            true => ready::first_serving(observer, started.len(), &*observer.connect, start_timeout).await?,
            false => ready::first_accepting(observer, started.len(), start_timeout).await?,
        }
    }

    if setup.is_empty() {
        return Ok(());
    }

    until_success(&started[0], "setup", &setup, observer, start_timeout).await?;
    ready::serving(observer, start_timeout).await
}

/// Repeats a command, since the server that it talks to may still be starting.
async fn until_success(
    process: &NodeProcess,
    key: &'static str,
    command: &[String],
    observer: &NodeObserver,
    start_timeout: Duration,
) -> Result<(), ClusterError> {
    if command.is_empty() {
        return Ok(());
    }

    let deadline = Instant::now() + start_timeout;
    loop {
        let result = process.run(key, command, deadline).await;
        ready::no_crash(observer)?;

        // The last attempt must have some time left, or its timeout would hide the command's own error.
        match result {
            Err(ClusterError::Command { .. }) if Instant::now() + 2 * RETRY_INTERVAL < deadline => {
                sleep(RETRY_INTERVAL).await
            }
            result => return result,
        }
    }
}
