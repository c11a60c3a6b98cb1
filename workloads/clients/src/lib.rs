//! Clients of the systems under test: the traits that a runner uses, and a module for each protocol.
// Some of the code that clients share is used only by those of databases.
#![cfg_attr(not(all(feature = "databases", feature = "etcd")), allow(dead_code, unused_imports))]

mod access;
mod bounded;
mod contain;
mod coordinated_log;
pub mod coordinator;
mod effect;
mod error;
#[cfg(feature = "etcd")]
pub mod etcd;
mod failed_assertion;
#[doc(hidden)]
pub mod fuzzing;
pub mod holders;
pub mod http;
mod leader;
pub mod log;
pub mod maelstrom;
mod membership;
mod names;
mod nats;
pub mod operation;
mod operations;
mod optimistic;
mod options;
pub mod own;
pub mod own_writes;
pub mod planner;
mod program;
mod protocol;
mod protocol_info;
mod question;
#[cfg(feature = "databases")]
pub(crate) mod redis;
pub mod rest;
mod session;
pub mod single_row;
#[cfg(feature = "databases")]
mod sql;
mod state_query;
mod tasks;
#[cfg_attr(not(feature = "tls"), path = "tls_left_out.rs")]
mod tls;
pub mod transaction;
pub mod transcript;
#[doc(hidden)]
pub mod users_code;
pub mod watch;
pub mod worker;
pub mod zookeeper;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use access::{Access, Login, Tls};
use async_trait::async_trait;
pub use contain::panic_is_contained;
pub use effect::Effect;
pub use error::RequestError;
pub use failed_assertion::FailedAssertion;
pub use leader::{Asks, Leader};
pub use membership::{Member, Membership};
pub use names::decode;
pub(crate) use names::{halves, numbers};
pub use operations::{ClientSession, Operations, wait_limit};
pub use options::{ClientOption, ClientOptions, SqlIsolation};
pub use program::Program;
pub use protocol::Protocol;
use serde::{Deserialize, Serialize};
pub use state_query::{NodeState, StateQuery};
pub use transcript::Exchange;

use crate::operation::{ErrorKind, Invocation, Outcome};
use crate::planner::Planner;

/// Address that a client connects to, with its timeouts.
#[derive(Clone, Debug)]
pub struct Target {
    /// The node's name, as the history shows it.
    pub node: String,
    /// The address of its client port. A client that talks to another node says so by [`Client::answered_by`].
    pub address: SocketAddr,
    /// All nodes, this one included, always in the same order: where a client that moves can go.
    pub cluster: Arc<[Peer]>,
    /// The time after which a call is given up and its outcome is unknown.
    pub timeout: Duration,
    /// The session's or lease's time to live where the protocol has one.
    pub ttl: Duration,
    /// Credentials and certificates.
    pub access: Arc<Access>,
    /// The choices of the test.
    pub options: ClientOptions,
}

impl Target {
    /// Creates the target for a single node that needs no credentials. Sessions live as long as the timeout.
    #[must_use]
    pub fn new(node: impl Into<String>, address: SocketAddr, timeout: Duration) -> Target {
        Target {
            node: node.into(),
            address,
            cluster: Arc::default(),
            timeout,
            ttl: timeout,
            access: Arc::default(),
            options: ClientOptions::default(),
        }
    }

    /// Returns the name of the node with that address. A node's other ports count, too.
    #[must_use]
    pub fn node_at(&self, address: SocketAddr) -> Option<&str> {
        let exact = self.cluster.iter().find(|peer| peer.address == address);
        let peer = exact.or_else(|| self.cluster.iter().find(|peer| peer.address.ip() == address.ip()));
        peer.map(|peer| peer.node.as_str())
    }
}

/// A node as a client that moves knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// Its name, as the history shows it.
    pub node: String,
    /// The address of its client port.
    pub address: SocketAddr,
}

/// A single-threaded client of one node.
///
/// A client makes each call at most once: it never retries inside an operation. That would fold two attempts into
/// one and make the history lie.
#[async_trait]
pub trait Client: Send {
    /// Makes the call. A client that is not alive any more answers [`Outcome::Fail`], having sent nothing. Every way
    /// in which the *system* can disappoint is an [`Outcome`]; a call that outlives its target's timeout ends as
    /// [`Outcome::Info`].
    async fn invoke(&mut self, invocation: &Invocation) -> Outcome;

    /// True if the client can take another call. After its connection or session is gone it cannot: the runner asks
    /// for a new client, and if no outcome was unknown, its process goes on under the same number.
    fn alive(&self) -> bool;

    /// Returns the node that got the last call, if that may be another than the client's own.
    fn answered_by(&self) -> Option<String> {
        None
    }

    /// Returns the words with which a node has refused the last call, if its error does not have them.
    fn refused_with(&self) -> Option<String> {
        None
    }

    /// Returns the kind of the last call's error, if it has one to name. Otherwise the harness derives that.
    fn error_kind(&self) -> Option<ErrorKind> {
        None
    }

    /// Closes the session or revokes the lease, within the target's timeout.
    async fn close(&mut self);
}

/// Role of a node, by its own answer over its client port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// It leads.
    Leader,
    /// It serves under a leader.
    Follower,
    /// It knows no leader and does not serve.
    Looking,
    /// It serves, and has no way to tell its role.
    Equal,
}

/// The reads that a client asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    /// A read sees every write that was acknowledged before it began.
    Linearizable,
    /// A read is served by the node that is asked, after that has caught up with its leader.
    Synced,
    /// A read is served by the node that is asked, from what it has.
    Local,
}

/// The operations that change nothing, for a client or a plan that does not list them.
pub const DEFAULT_READS: &[&str] = &["read"];

/// The default timeout of a request for a node's role.
pub const ROLE_TIMEOUT: Duration = Duration::from_millis(500);

/// Makes clients. The runner asks for a new one at the start, after each unknown outcome, and when a client
/// is no longer [alive](Client::alive).
#[async_trait]
pub trait Connect: Send + Sync {
    /// Connects a new client to that node.
    ///
    /// # Errors
    /// The node could not be reached now: a short token. The runner tries again with the worker's next operation,
    /// which it records as failed, since nothing was sent.
    async fn connect(&self, target: &Target) -> Result<Box<dyn Client>, String>;

    /// Ends whatever outlives a client that was dropped, such as its process. The next one may get another timeout.
    fn disconnect(&self) {}

    /// Asks a node for its role. From it the harness learns the leader, and when the cluster serves.
    ///
    /// # Errors
    /// The node did not answer in time: a short token.
    async fn role(&self, target: &Target) -> Result<Role, String>;

    /// Returns the timeout of a request for a node's role.
    fn patience(&self) -> Duration {
        ROLE_TIMEOUT
    }

    /// Returns the operations of its clients if they are plain HTTP requests, which the simulator can make, too.
    fn rest(&self) -> Option<&'static dyn rest::RestOperations> {
        None
    }

    /// Returns the process with the plan of its clients, if they are a program that can have one.
    fn planner(&self) -> Option<Arc<dyn Planner>> {
        None
    }

    /// Returns the operations that its clients know to change nothing, beside those that their workload declares.
    fn reads(&self) -> &'static [&'static str] {
        DEFAULT_READS
    }

    /// True if its clients support this operation of their workload. Only the built-in banks have an `audit`.
    fn can(&self, f: &str) -> bool {
        f != "audit"
    }

    /// True if its clients act on this option.
    fn honours(&self, _option: ClientOption) -> bool {
        false
    }
}
