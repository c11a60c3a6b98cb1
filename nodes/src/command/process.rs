//! What every replica needs as a process: its driver, its front end, and the signals that stop it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use tokio::signal::unix::{SignalKind, signal};

use crate::replica::{NodeId, Replica};
use crate::runtime::driver::{self, Charter, Driver, Handle, StopReason};
use crate::runtime::tasks;
use crate::storage::wal;

/// The folders in which the originals keep their data. A backup of etcd has become a log before this is looked at.
const FOREIGN_FOLDERS: [(&str, &str); 3] =
    [("etcd", "member/snap"), ("Apache ZooKeeper", "version-2"), ("Consul", "serf")];

/// The addresses and files of a replica.
#[derive(Debug)]
pub(super) struct Process {
    pub(super) id: NodeId,
    pub(super) cluster: String,
    pub(super) data: PathBuf,
    /// The directory of the log's segments.
    pub(super) segments: PathBuf,
    /// The address on which it listens for peers.
    pub(super) listen: SocketAddr,
    /// The addresses of its peers, unless the replica tells them to the driver.
    pub(super) peers: BTreeMap<NodeId, SocketAddr>,
    /// The address at which its peers reach it, if they may not know that.
    pub(super) address: Option<String>,
    pub(super) charter: Option<Charter>,
    pub(super) events: Option<PathBuf>,
    pub(super) peer_secret_file: Option<PathBuf>,
}

/// Starts the driver and a front end, and waits until one of them ends.
pub(super) async fn run<R: Replica, S: Future<Output = anyhow::Result<()>> + Send + 'static>(
    process: Process,
    config: R::Config,
    serve: impl FnOnce(Handle<R>) -> S,
) -> anyhow::Result<StopReason> {
    let Process { id, cluster, data, segments, listen, peers, address, charter, events, peer_secret_file } = process;
    if !wal::exists(&segments) {
        [&data, &segments].into_iter().try_for_each(|dir| refuse_foreign_data(dir))?;
    }

    let mut terminate = signal(SignalKind::terminate()).context("cannot listen for SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot listen for SIGINT")?;

    let listener = driver::listen("peers", listen).await?;
    let read = |path: PathBuf| {
        driver::PeerSecret::read(&path).with_context(|| format!("cannot read the secret in {}", path.display()))
    };
    let secret = peer_secret_file.map(read).transpose()?;

    let options = driver::DriverOptions { cluster, id, data, listener, peers, secret, events };
    let further = driver::ProcessOptions { segments: Some(segments), address, charter };
    let mut driver: Driver<R> = driver::start_process(options, further, config)?;

    tracing::info!(node = %id, "serving");
    let mut front_end = tasks::spawn(serve(driver.handle()));
    let stop = tokio::select! {
        stop = driver.stopped() => stop,
        ended = &mut front_end => {
            ended.context("the front end panicked")??;
            bail!("the front end ended unexpectedly");
        }
        _ = terminate.recv() => driver.stop().await,
        _ = interrupt.recv() => driver.stop().await,
    };

    front_end.abort();
    match &stop {
        StopReason::Asked => tracing::info!(node = %id, "stopped"),
        StopReason::Excluded(_) => {}
        other => tracing::error!(node = %id, "{other}"),
    }

    Ok(stop)
}

/// Refuses to serve an empty state to somebody who expects that of another program.
pub(super) fn refuse_foreign_data(dir: &Path) -> anyhow::Result<()> {
    for (program, name) in FOREIGN_FOLDERS {
        let folder = dir.join(name);
        if std::fs::read_dir(&folder).is_ok_and(|mut entries| entries.next().is_some()) {
            bail!("{} has data of {program}, which cannot be read: use another directory", folder.display());
        }
    }
    Ok(())
}
