//! The description that each protocol gives of itself.

use std::sync::Arc;

use super::{Connect, Membership, Program};

type MakeClients = fn(workload: &str, Program) -> Option<Arc<dyn Connect>>;

/// A client protocol, as the rest of the program needs it.
pub(super) struct ProtocolInfo {
    /// Its name in files.
    pub(super) name: &'static str,
    /// The clients of a workload; none if the protocol does not support it.
    pub(super) clients: MakeClients,
    /// The command line of the usual client program, for the address of one node and those of all, with commas.
    pub(super) command_line: fn(one: &str, all: &str) -> String,
    /// True if a client may go to another node than its own, to find the one that accepts writes.
    pub(super) follows_leader: bool,
    /// True if nodes say whether they lead.
    pub(super) tells_leader: bool,
    /// Changes the members of a running cluster, if the protocol can.
    pub(super) membership: fn() -> Option<Arc<dyn Membership>>,
}

impl ProtocolInfo {
    /// The defaults for a protocol of that name.
    pub(super) const fn named(name: &'static str) -> ProtocolInfo {
        ProtocolInfo {
            name,
            clients: |_, _| None,
            command_line: |_, _| String::new(),
            follows_leader: false,
            tells_leader: true,
            membership: || None,
        }
    }
}
