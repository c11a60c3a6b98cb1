//! The driver: one [`Replica`] on a real clock, real sockets and a real disk.
//!
//! # Structure
//!
//! - A *core* task owns the replica and its clock. Only this task calls [`Replica::step`], and it carries out the
//!   outputs in order (`core.rs`). It shares one thread with the network: a step costs less than waking another thread.
//! - A *disk* thread owns the write-ahead log. It writes all queued records with a single fsync (group commit), and
//!   then notifies the core (`disk.rs`).
//! - Tasks send frames between peers over TCP. Since the network may lose messages, a full queue drops them, and a
//!   stalled connection is replaced (`peers.rs`, `listener.rs`).
//! - The data directory knows its node, and the directories of its peers (`identity.rs`).
//! - Another process can halt this one exactly at a [`Failpoint`](crate::replica::failpoint::Failpoint), which it
//!   names in a file (`halt.rs`).
//! - Front ends send requests through a [`Handle`]; they wait while its queue is full (`handle.rs`).
//!
//! # Termination
//!
//! The driver ends on request, when the disk fails (a replica that cannot persist must not acknowledge), and when the
//! replica breaks an invariant (its further behaviour would prove nothing). See [`StopReason`]. On a full disk it
//! waits.

mod core;
mod disk;
pub mod frame;
pub mod halt;
mod handle;
mod identity;
mod listener;
mod peers;
mod secret;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};

use crate::replica::{NodeId, Replica};
use crate::runtime::events::{self, EventsError};
use crate::runtime::tasks;
use crate::storage::wal::{self, Wal, WalError};

pub use handle::{ClientSession, Handle, Replies, Requests, Stopped};
pub use identity::Charter;
use identity::{IdentityError, IdentityFile, LogState};
pub use secret::PeerSecret;

/// Capacity of the queues to the core; senders wait while they are full.
const QUEUE_CAPACITY: usize = 1_024;

/// The environment of a replica: its addresses and files.
#[derive(Debug)]
pub struct DriverOptions {
    /// The cluster's name; peers of another cluster are refused.
    pub cluster: String,
    /// The replica's number.
    pub id: NodeId,
    /// The directory of its log.
    pub data: PathBuf,
    /// The listener for its peers; see [`listen`].
    pub listener: TcpListener,
    /// The addresses of its peers. An entry for the replica itself is ignored.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// The secret that peers must know, if any.
    pub secret: Option<PeerSecret>,
    /// The file to which it appends its [events], if any.
    pub events: Option<PathBuf>,
}

/// Further options of a node that runs as a process of its own.
#[derive(Debug, Default)]
pub struct ProcessOptions {
    /// The directory of the log's segments, if it is not the data directory.
    pub segments: Option<PathBuf>,
    /// The address at which its peers reach it.
    pub address: Option<String>,
    /// The identity that the data directory must have, if any.
    pub charter: Option<Charter>,
}

/// A driver that could not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// An address cannot be listened on.
    #[error("cannot listen for {whom} on {address}: {hint}")]
    Listen {
        /// Peers or clients.
        whom: &'static str,
        /// The address.
        address: SocketAddr,
        /// The error of the operating system.
        source: io::Error,
        /// A proposed correction.
        hint: &'static str,
    },
    /// The log cannot be used.
    #[error(transparent)]
    Log(#[from] WalError),
    /// The log was written for another member or cluster.
    #[error("the data directory {data} is not this node's: {difference}")]
    Identity {
        /// The directory.
        data: PathBuf,
        /// The difference, and how to correct it.
        difference: String,
    },
    /// The identity of the data directory cannot be read or written.
    #[error("cannot use the file `identity` in {data}")]
    IdentityFile {
        /// The directory.
        data: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The event file cannot be written.
    #[error(transparent)]
    Events(#[from] EventsError),
    /// A thread cannot be started.
    #[error("cannot start a thread: {0}")]
    Thread(#[from] io::Error),
}

/// The reason for which a driver ended.
#[derive(Debug, thiserror::Error)]
pub enum StopReason {
    /// It was asked to stop.
    #[error("stopped on request")]
    Asked,
    /// The log cannot be written any more.
    #[error("cannot write the log: {0}")]
    Disk(WalError),
    /// The replica broke an invariant or panicked.
    #[error("the replica failed: {0}")]
    Broken(String),
    /// The node is no member of its cluster, or no longer.
    #[error("{0}")]
    Excluded(String),
}

/// A running replica.
#[derive(Debug)]
pub struct Driver<R: Replica> {
    handle: Handle<R>,
    ask: Option<oneshot::Sender<()>>,
    stopped: tokio::task::JoinHandle<StopReason>,
    network: peers::PeerTasks,
}

/// Listens on an address. `whom` names the expected clients in the error.
///
/// # Errors
/// [`StartError::Listen`].
pub async fn listen(whom: &'static str, address: SocketAddr) -> Result<TcpListener, StartError> {
    TcpListener::bind(address).await.map_err(|source| {
        let hint = match source.kind() {
            io::ErrorKind::AddrInUse => "another process has this port: stop it, or choose another port",
            io::ErrorKind::AddrNotAvailable => "no interface has this address: choose one that this machine has",
            io::ErrorKind::PermissionDenied => "ports below 1024 need privileges: choose a higher one",
            _ => "choose another address",
        };
        StartError::Listen { whom, address, source, hint }
    })
}

/// Starts a replica from its data directory. Must be called inside a tokio runtime.
///
/// # Errors
/// See [`StartError`].
pub fn start<R: Replica>(options: DriverOptions, config: R::Config) -> Result<Driver<R>, StartError> {
    start_process(options, ProcessOptions::default(), config)
}

/// Starts a replica as [`start`] does, with further options.
///
/// # Errors
/// See [`StartError`].
#[inline(never)]
pub fn start_process<R: Replica>(
    options: DriverOptions,
    process: ProcessOptions,
    config: R::Config,
) -> Result<Driver<R>, StartError> {
    let data = &options.data;
    let differs = |difference| StartError::Identity { data: data.clone(), difference };

    // To open the log would create it, and the member would go on without its promises.
    let segments = process.segments.as_ref().unwrap_or(data);
    if identity::exists(data) && !wal::exists(segments) {
        return Err(differs("its log is missing: restore that, or replace the member".to_owned()));
    }

    let (wal, recovered) = Wal::<R::Record>::open_apart(data, segments)?;
    R::check_identity(&config, &recovered.records).map_err(differs)?;

    let log = match &recovered.records[..] {
        [] => LogState::Empty,
        records if R::has_changed_members(records) => LogState::Reconfigured,
        _ => LogState::Written,
    };
    let identity = process.charter.map(|charter| IdentityFile::open(data, &charter, log, R::CAN_REJOIN)).transpose();
    let identity = identity.map_err(|error| match error {
        IdentityError::Differs(difference) => differs(difference),
        IdentityError::Io(source) => StartError::IdentityFile { data: data.clone(), source },
    })?;

    let id = options.id;
    tracing::info!(node = %id, records = recovered.records.len(), torn_bytes = recovered.torn, "recovered the log");

    let events = options.events.as_deref().map(events::EventWriter::begin).transpose()?;
    let halt = halt::FailpointFile::new(&options.data);

    let (messages_in, messages) = mpsc::channel(QUEUE_CAPACITY);
    let (handle, clients) = handle::channel(QUEUE_CAPACITY);
    let (synced_in, synced) = mpsc::unbounded_channel();
    let (ask, asked) = oneshot::channel();
    let (refused_in, refused) = mpsc::channel(1);

    let writes = disk::start(wal, synced_in)?;
    let (network, peers) = peers::start::<R>(options, process.address, identity, messages_in, refused_in);

    let core = core::ReplicaTask::<R>::new(id, writes, peers, halt, events);
    let inbox = core::Inbox { messages, clients, synced, asked, refused, messages_in_a_row: 0 };
    let stopped = tasks::spawn(core.run(config, recovered, inbox));
    Ok(Driver { handle, ask: Some(ask), stopped, network })
}

impl<R: Replica> Driver<R> {
    /// Returns a handle for clients.
    #[must_use]
    pub fn handle(&self) -> Handle<R> {
        self.handle.clone()
    }

    /// Waits until the driver ends by itself. May be cancelled and called again until it has returned.
    pub async fn stopped(&mut self) -> StopReason {
        match (&mut self.stopped).await {
            Ok(stop) => stop,
            Err(_) => StopReason::Broken("the replica's task panicked".to_owned()),
        }
    }

    /// Stops the driver, and waits until its log and its sockets are closed.
    pub async fn stop(mut self) -> StopReason {
        if let Some(ask) = self.ask.take() {
            // It may have ended already.
            let _ = ask.send(());
        }
        self.network.close().await;
        self.stopped().await
    }
}

#[cfg(test)]
mod tests;
