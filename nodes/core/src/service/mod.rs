//! Replicas with an HTTP API: all that they share, so that a protocol is only its rules.
//!
//! A protocol implements [`Service`]: it handles requests, messages and timers, and acts through an [`Io`]. An
//! [`HttpReplica`] makes a [`Replica`](crate::replica::Replica) of it, for the driver and the simulator alike. HTTP
//! requests are values, so the simulator runs the code that parses and answers them, too.

mod config;
pub mod dns;
mod host;
mod http;
mod io;
mod json;
pub mod own;
mod probe;
pub mod registers;
mod server;
mod sockets;

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::config::ServiceConfig;
use self::dns::{DnsAnswer, DnsQuestion, DnsStatus};
pub use self::host::{HttpReplica, Launcher};
pub use self::http::{HttpRequest, HttpResponse};
pub use self::io::{Io, REQUEST_TIMEOUT};
pub use self::json::Json;
pub use self::probe::{HttpCheck, MysqlCheck, Probe};
pub use self::server::serve;
use crate::replica::audit::Audit;
use crate::replica::request_id::RequestId;
use crate::replica::{NodeId, Time, variant_name};

/// The result of handling a request: its response, or none if [`Io::reply`] will give it later. Errors are responses,
/// too, so that `?` can return them.
pub type Handled = Result<Option<HttpResponse>, HttpResponse>;

/// One node of a protocol, without I/O.
pub trait Service: Debug + Send + Sized + 'static {
    /// A message between nodes. The network may lose, repeat, delay and reorder it.
    type Message: Clone + Debug + Send + Serialize + DeserializeOwned;
    /// A record of the write-ahead log.
    type Record: Serialize + DeserializeOwned;
    /// The purpose of a timer. Timers cannot be cancelled: one that no longer matters is ignored.
    type Timer: Debug + Send;

    /// The settings that must be the same at all nodes and for as long as a log exists, each with its default.
    const FIXED_SETTINGS: &[(&str, &str)] = &[];

    /// Returns the name of a message's kind, such as `Prepare`.
    fn message_name(message: &Self::Message) -> String {
        variant_name(message)
    }

    /// Starts a node from the durable records of its earlier incarnations, oldest first.
    ///
    /// # Errors
    /// A sentence about a setting that is invalid.
    fn recover(io: &mut Io<Self>, records: Vec<Self::Record>) -> Result<Self, String>;

    /// Handles a request of a client, or one that another node has forwarded.
    fn request(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled;

    /// Forgets a request whose client has left.
    fn abandon(&mut self, _id: RequestId) {}

    /// Handles a DNS query, whose response is a [`DnsAnswer`]. The process takes queries if the service has the
    /// setting `dns-port`.
    fn resolve(&mut self, _io: &mut Io<Self>, _id: RequestId, _question: &DnsQuestion) -> Handled {
        Ok(Some(DnsAnswer::empty(DnsStatus::Refused).into()))
    }

    /// Handles a message, which may be from this node itself.
    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, message: Self::Message);

    /// Notes that a large message of a peer is arriving, behind which its other messages wait.
    fn hears(&mut self, _io: &Io<Self>, _from: NodeId) {}

    /// See [`Replica::keep_alive`](crate::replica::Replica::keep_alive).
    fn keep_alive(&self) -> Vec<(NodeId, Self::Message)> {
        Vec::new()
    }

    /// Handles a timer that was set by [`Io::after`].
    fn timer(&mut self, io: &mut Io<Self>, timer: Self::Timer);

    /// Returns records that can replace the whole log; none if the service compacts its log itself, or writes none.
    fn checkpoint(&self) -> Option<Vec<Self::Record>> {
        None
    }

    /// Runs after each input, for parts with a clock of their own. Returns the latest time for the next call.
    fn settle(&mut self, _io: &mut Io<Self>) -> Time {
        Time::MAX
    }

    /// Checks the invariants of the node `me`, beside all nodes that run. The simulator does that from time to time.
    ///
    /// # Errors
    /// The first that does not hold.
    fn audit(&self, _me: NodeId, _cluster: &[(NodeId, &Self)]) -> Audit {
        Ok(())
    }

    /// Checks that the step which the node `me` has just taken has kept the rules of its protocol. Only the explanation of
    /// a violation asks for that.
    ///
    /// # Errors
    /// The first rule that it has broken.
    fn audit_step(&self, _me: NodeId, _cluster: &[(NodeId, &Self)]) -> Audit {
        Ok(())
    }

    /// Lists the health checks that the process shall make over the network.
    fn probes(&self, _io: &Io<Self>) -> Vec<Probe> {
        Vec::new()
    }
}
