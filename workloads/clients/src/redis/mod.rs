//! Redis' protocol, of a server alone or of several under sentinels.
//!
//! # Guarantees
//!
//! A client is one connection to one server. There is nothing that reconnects, follows a redirection or sends anything
//! again: a [`link::RedisConnection`] hands each request to its connection once. When the connection breaks, or a call
//! outlives its deadline, the client is dead and its connection's task is aborted.
//!
//! # Sentinels
//!
//! A client asks the process at its node's port whether it is a server or a sentinel. A sentinel is asked for the
//! master, and the client connects there if that server confirms its role. Instead of listening for `+switch-master`,
//! the client asks again a few times a second, and is dead once its sentinel names another master. A call in the
//! history has the node of the sentinel, and its completion that of the server.

mod link;
mod lock;
mod log;
mod outcome;
mod recipes;
mod register;
mod role;
mod sentinel;
mod session;
mod set;
mod stored;
mod text;

use session::Session;

use super::Reads;
use super::operations::{Clients, Operations};
use super::protocol_info::ProtocolInfo;

/// The protocol, for the list of protocols.
pub(super) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| Clients::of(workload, operations),
    command_line: |one, _| format!("redis-cli -u redis://{one}"),
    follows_leader: true,
    ..ProtocolInfo::named("redis")
};

/// Returns the operations of a workload, or none if this protocol does not support it.
fn operations(workload: &str) -> Option<Box<dyn Operations<Session>>> {
    Some(match workload {
        "register" => Box::new(register::RedisRegister::new(Reads::Linearizable)),
        "register-local" | "register-unsynced" | "register-eventual" => {
            Box::new(register::RedisRegister::new(Reads::Local))
        }
        "log" => Box::<log::RedisLog>::default(),
        "lock" | "lock-unfenced" => Box::<lock::RedisLock>::default(),
        "set" | "set-eventual" => Box::<set::RedisSet>::default(),
        "queue" | "queue-at-least-once" | "ids" => Box::<recipes::RedisRecipes>::default(),
        _ => return None,
    })
}
