//! The ZooKeeper protocol.
//!
//! One [`Session`] speaks over any [`transport`]: that of [`sockets`], or that of the simulator.
//!
//! # Guarantees
//!
//! A client is one session on one connection to one node. When the connection breaks, when the session ends, or when a
//! call outlives its deadline, the client is dead: its connection's tasks are aborted, its socket is closed, and
//! whatever still had to be sent is dropped with it. So each request is sent at most once, and never after its
//! operation was given up. An answer longer than [`wire::MAX_FRAME_BYTES`] ends the connection before it is read.
//!
//! # Limits
//!
//! A session is carried over to another connection only through a [`RoamingApi`], by [`whole_api`], and by recipes with
//! the option `resume`. Otherwise it expires, as that of a crashed client does.

mod api;
mod configuration;
mod connection;
mod coordinator;
mod lease;
mod lock;
mod members;
mod multi;
mod outcome;
mod persistent_watch;
mod reconfig;
mod register;
mod roaming;
pub(crate) mod role;
mod session;
mod set;
mod sockets;
mod sweep;
mod text;
#[doc(hidden)]
pub mod transport;
mod watch;
pub(crate) mod whole_api;
pub(crate) mod wire;

pub use api::{
    CreateMode, MultiPart, RESUME_PAUSE, Resumed, RoamingApi, SUPER_USER, Stat, WatchKind, WatchReach, ZnodeApi,
    ZooKeeperApi,
};
pub use outcome::{ErrorCode, ZooKeeperError};
use session::Session;
use sockets::{AttendedSocket, PlainSocket};
pub use whole_api::FrameApi;

use super::operations::{Clients, Operations};
use super::protocol_info::ProtocolInfo;
use super::{Program, Reads};

/// The protocol, for the list of protocols.
pub(super) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, program| {
        let roaming = || Clients::of(workload, roaming_operations::<Session<PlainSocket>>);
        let of_frames = || Clients::of(workload, frame_operations::<whole_api::Sockets>);
        let staying = Clients::of(workload, move |workload| operations::<Session<AttendedSocket>>(workload, program));
        staying.or_else(roaming).or_else(of_frames)
    },
    command_line: |one, _| format!("zkCli.sh -server {one}"),
    numbers_writes: true,
    membership: || Some(std::sync::Arc::<members::ZooKeeperMembership>::default()),
    ..ProtocolInfo::named("zookeeper")
};

/// Returns the operations of a workload whose clients stay with one server, or none if it has none.
#[must_use]
pub fn operations<S: ZooKeeperApi>(workload: &str, program: Program) -> Option<Box<dyn Operations<S>>> {
    Some(match workload {
        "register" => Box::new(register::ZooKeeperRegister::new(Reads::Linearizable)),
        "register-synced" => Box::new(register::ZooKeeperRegister::new(Reads::Synced)),
        "register-local" | "register-eventual" | "register-unsynced" => {
            Box::new(register::ZooKeeperRegister::new(Reads::Local))
        }
        "lock" | "lock-unfenced" => Box::<lock::ZooKeeperLock>::default(),
        "set" | "set-eventual" => Box::<set::ZooKeeperSet>::default(),
        "multi" => Box::<multi::ZooKeeperPairs>::default(),
        "watch" => Box::<watch::ZooKeeperWatch>::default(),
        "persistent-watch" => Box::<persistent_watch::ZooKeeperPersistentWatch>::default(),
        "container" | "ttl" => Box::<sweep::ZooKeeperSweptNodes>::default(),
        "reconfig" => Box::<reconfig::ZooKeeperReconfig>::default(),
        _ => return program.operations::<S, coordinator::ZooKeeperCoordination>(),
    })
}

/// Returns the operations of a workload whose clients move between servers, or none if it has none.
#[must_use]
pub fn roaming_operations<S: RoamingApi>(workload: &str) -> Option<Box<dyn Operations<S>>> {
    match workload {
        "session" => Some(Box::<roaming::RoamingOperations>::default()),
        "lease" => Some(Box::<lease::SessionLeases<S>>::default()),
        _ => None,
    }
}

/// Returns the operations of a workload whose clients write their own frames, or none if it has none.
#[doc(hidden)]
#[must_use]
pub fn frame_operations<S: FrameApi>(workload: &str) -> Option<Box<dyn Operations<S>>> {
    match workload {
        "zookeeper-api" => Some(Box::<whole_api::WholeApi>::default()),
        _ => None,
    }
}
