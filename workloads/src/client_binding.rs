//! The way in which clients reach a system: a known protocol, described requests, or the system's own client.

use std::fmt;
use std::sync::Arc;

use crate::client::{Asks, Connect, Reads, http};
use crate::registry::{Protocol, all};
use crate::workload::WorkloadInfo;

/// The way in which clients reach a system.
#[derive(Clone)]
#[allow(clippy::large_enum_variant, reason = "a run has one, and a box would change the public type")]
pub enum ClientBinding {
    /// In a protocol that is known here.
    Protocol(Protocol),
    /// In requests that are described.
    Http(Arc<http::HttpBinding>, Asks),
    /// By programs of their own, which can do these workloads. Here only nodes are asked for their roles.
    External(Vec<String>, Arc<dyn Connect>),
}

impl From<Protocol> for ClientBinding {
    fn from(protocol: Protocol) -> ClientBinding {
        ClientBinding::Protocol(protocol)
    }
}

impl ClientBinding {
    /// Returns true if the workload can run over it.
    pub(crate) fn can(&self, entry: &WorkloadInfo) -> bool {
        match self {
            ClientBinding::Protocol(protocol) => protocol.clients(entry.operations(), entry.program).is_some(),
            ClientBinding::Http(..) => {
                // The variants of `register` need a system that declares local reads.
                let has_local = self.reads() == Reads::Local && entry.like == Some("register");
                entry.operations() == "register" || has_local
            }
            ClientBinding::External(workloads, _) => {
                workloads.iter().any(|name| name == entry.name || entry.like == Some(name.as_str()))
            }
        }
    }

    /// Returns the protocol of its built-in clients.
    #[must_use]
    pub fn protocol(&self) -> Option<Protocol> {
        if let ClientBinding::Protocol(protocol) = self { Some(*protocol) } else { None }
    }

    /// Returns the consistency of a register's reads, as far as the system's description says it.
    pub(crate) fn reads(&self) -> Reads {
        match self {
            ClientBinding::Http(api, _) if api.reads == http::ReadGuarantee::Local => Reads::Local,
            ClientBinding::Http(..) | ClientBinding::Protocol(_) | ClientBinding::External(..) => Reads::Linearizable,
        }
    }

    /// Returns the workloads that can be done in it.
    #[must_use]
    pub fn workloads(&self) -> Vec<&'static str> {
        all().filter(|entry| self.can(entry)).map(|entry| entry.name).collect()
    }
}

impl fmt::Display for ClientBinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientBinding::Protocol(protocol) => write!(f, "the {protocol} protocol"),
            ClientBinding::Http(..) => f.write_str("a system described by `[http]`"),
            ClientBinding::External(..) => f.write_str("the system's own client (see `workloads` in its file)"),
        }
    }
}
