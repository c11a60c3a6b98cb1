//! The etcd v3 protocol, over clients generated from the API's description.
//!
//! One client speaks over any [`transport`]: that of [`session`] over sockets, or that of the simulator.
//!
//! # Guarantees
//!
//! A client is one HTTP/2 connection to one node. No channel reconnects or balances, and nothing retries: a
//! [`link::EtcdConnection`] hands each request to its connection once, and knows whether the connection took it. When
//! the connection breaks, or an operation outlives its deadline, the client is dead and its connection's task is
//! aborted.
//!
//! # Leases
//!
//! A client that locks has one lease, granted at its first acquisition and renewed in the background three times in
//! its life. A dead client's lease expires.

mod api;
mod client;
mod coordinator;
mod from_wire;
mod lease;
mod link;
mod lock;
mod members;
mod multi;
pub(crate) mod outcome;
mod reconfig;
mod register;
mod role;
mod session;
mod set;
mod text;
mod to_wire;
#[doc(hidden)]
pub mod transport;
mod watch;
mod whole_api;

use std::sync::Arc;

pub use api::{Change, Condition, EtcdApi, KeyValue, LeaseGranted, Put, Span, Transaction, WatchUpdate};
pub use outcome::request_error;
use session::Session;
pub use whole_api::effect_of;

use super::operations::{Clients, Operations};
use super::protocol_info::ProtocolInfo;
use super::{Program, Reads};

/// The protocol, for the list of protocols.
pub(super) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, program| Clients::of(workload, move |workload| operations::<Session>(workload, program)),
    command_line: |_, all| format!("env ETCDCTL_API=3 etcdctl --endpoints {all} get '' --prefix"),
    membership: || Some(Arc::new(members::Members)),
    numbers_writes: true,
    ..ProtocolInfo::named("etcd")
};

/// Returns the operations of a workload, or none if this protocol does not support it.
#[must_use]
pub fn operations<S: EtcdApi>(workload: &str, program: Program) -> Option<Box<dyn Operations<S>>> {
    Some(match workload {
        "register" => Box::new(register::EtcdRegister::new(Reads::Linearizable)),
        "register-local" | "register-eventual" | "register-unsynced" => {
            Box::new(register::EtcdRegister::new(Reads::Local))
        }
        "lock" | "lock-unfenced" => Box::<lock::EtcdLock>::default(),
        "set" | "set-eventual" => Box::<set::EtcdSet>::default(),
        "multi" => Box::new(multi::EtcdPairs),
        "lease" => Box::new(lease::LeaseOperations),
        "watch" => Box::<watch::EtcdWatch>::default(),
        "etcd-api" => Box::<whole_api::WholeApi>::default(),
        "reconfig" => Box::<reconfig::EtcdReconfig>::default(),
        _ => return program.operations::<S, coordinator::EtcdCoordination>(),
    })
}
