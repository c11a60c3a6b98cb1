//! The protocol of NATS, with one JetStream stream that has a replica on up to five nodes.
//!
//! A client is one connection to one node, which routes each request to the stream's leader and does not tell who
//! answered. Nothing is sent twice. See <https://docs.nats.io/reference/reference-protocols/nats-protocol>.

mod connection;
mod jetstream;
mod log;

use connection::NatsConnection;

use super::operations::{Clients, Operations};
use super::protocol_info::ProtocolInfo;

type Session = super::session::Session<NatsConnection>;

/// The protocol, for the list of protocols.
pub(super) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| Clients::of(workload, operations),
    command_line: |one, _| format!("nats --server {one} stream info {}", jetstream::STREAM),
    ..ProtocolInfo::named("nats")
};

/// Returns the operations of a workload, or none if this protocol does not support it.
fn operations(workload: &str) -> Option<Box<dyn Operations<Session>>> {
    (workload == "log").then(|| Box::<log::NatsLog>::default() as _)
}
