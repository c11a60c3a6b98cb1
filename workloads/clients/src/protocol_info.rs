//! The description that each protocol gives of itself.

use std::sync::Arc;

use super::{Connect, Membership, Program};

type MakeClients = fn(workload: &str, Program) -> Option<Arc<dyn Connect>>;

/// A client protocol, as the rest of the program needs it.
pub(super) struct ProtocolInfo {
    /// Its name in files.
    pub(super) name: &'static str,
    /// The feature for want of which this build leaves its clients out.
    pub(super) missing_feature: Option<&'static str>,
    /// Returns the clients of a workload, or none if the protocol does not support it.
    pub(super) clients: MakeClients,
    /// Returns the command line of the standard client program. `one` is the address of one node, and `all` those of
    /// all nodes, separated by commas.
    pub(super) command_line: fn(one: &str, all: &str) -> String,
    /// The workload of a test that names none, if that is not `register`.
    pub(super) usual_workload: Option<&'static str>,
    /// True if a client may go to another node than its own, to find the one that accepts writes.
    pub(super) follows_leader: bool,
    /// True if nodes say whether they lead.
    pub(super) tells_leader: bool,
    /// True if every write gets a version that is unique, and higher than those of all earlier writes.
    pub(super) numbers_writes: bool,
    /// True if what clients write is soft state, which nodes may forget.
    pub(super) is_ephemeral: bool,
    /// Returns the means to change the members of a running cluster, if the protocol has any.
    pub(super) membership: fn() -> Option<Arc<dyn Membership>>,
}

impl ProtocolInfo {
    /// Returns the defaults for a protocol of that name.
    pub(super) const fn named(name: &'static str) -> ProtocolInfo {
        ProtocolInfo {
            name,
            missing_feature: None,
            clients: |_, _| None,
            command_line: |_, _| String::new(),
            usual_workload: None,
            follows_leader: false,
            tells_leader: true,
            numbers_writes: false,
            is_ephemeral: false,
            membership: || None,
        }
    }
}
