//! Runs the replica of a program as a [`Service`].
//!
//! Its messages and records are encoded as MessagePack. That format describes itself, so every type with `Serialize`
//! works, also JSON values and untagged enums, which postcard could write but not read.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Node, Replica, Request};
use crate::replica::audit::{Audit, BrokenRule};
use crate::replica::request_id::RequestId;
use crate::replica::{NodeId, Time};
use crate::service::{Handled, HttpRequest, Io, Service};

/// The most messages that a node can send itself in one step. With more, it is taken to be in an endless loop.
const MAX_OWN_MESSAGES: u32 = 100_000;

/// The replica of a program as a service.
pub struct Adapter<R> {
    replica: R,
    /// The number of messages that it has sent itself in this step.
    own_messages: u32,
}

/// An encoded message.
#[derive(Clone, Serialize, Deserialize)]
pub struct NamedMessage {
    /// The name of its variant.
    pub name: String,
    pub bytes: Bytes,
}

/// The body of `POST /operations`.
#[derive(Serialize, Deserialize)]
pub(super) struct Operation {
    pub f: String,
    pub key: Option<String>,
    #[serde(default)]
    pub value: Value,
}

pub(super) fn encode(value: &impl Serialize) -> Bytes {
    rmp_serde::to_vec_named(value)
        .unwrap_or_else(|error| panic!("a message or record cannot be encoded: {error}"))
        .into()
}

impl<R: Replica> Service for Adapter<R> {
    type Message = NamedMessage;
    type Record = Bytes;
    type Timer = R::Timer;

    fn message_name(message: &NamedMessage) -> String {
        message.name.clone()
    }

    fn recover(io: &mut Io<Self>, records: Vec<Bytes>) -> Result<Self, String> {
        // Without a role, a node that has not heard of a leader would count as ready.
        if R::HAS_LEADER {
            io.role = "looking";
        }

        let records = records.iter().map(|bytes| rmp_serde::from_slice(bytes)).collect::<Result<_, _>>();
        let records = records.map_err(|error| format!("a record of the log cannot be decoded: {error}"))?;
        R::recover(&mut Node(io), records).map(|replica| Adapter { replica, own_messages: 0 })
    }

    fn request(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        if request.route() != ("POST", vec!["operations"]) {
            return Err(request.unknown());
        }

        let Operation { f, key, value } = request.json()?;
        self.replica.request(&mut Node(io), Request { id, f, key: key.unwrap_or_default(), value });
        Ok(None)
    }

    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, message: NamedMessage) {
        self.own_messages += u32::from(from == io.me);
        assert!(self.own_messages <= MAX_OWN_MESSAGES, "the node sends itself `{message:?}` without end");

        match rmp_serde::from_slice(&message.bytes) {
            Ok(message) => self.replica.receive(&mut Node(io), from, message),
            Err(error) => tracing::warn!(%from, %error, "dropped a message that cannot be decoded"),
        }
    }

    fn timer(&mut self, io: &mut Io<Self>, timer: R::Timer) {
        self.replica.timer(&mut Node(io), timer);
    }

    fn settle(&mut self, _: &mut Io<Self>) -> Time {
        self.own_messages = 0;
        Time::MAX
    }

    fn audit(&self, node: NodeId, cluster: &[(NodeId, &Self)]) -> Audit {
        let replicas: Vec<&R> = cluster.iter().map(|(_, adapter)| &adapter.replica).collect();
        self.replica.check_invariants(&replicas).map_err(|rule| BrokenRule { node, rule })
    }

    fn checkpoint(&self) -> Option<Vec<Bytes>> {
        Some(self.replica.checkpoint()?.iter().map(encode).collect())
    }
}

impl<R: Replica> fmt::Debug for Adapter<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(R::NAME)
    }
}

impl fmt::Debug for NamedMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}
