//! Asks a node how far it has got, and for a digest of what it has there, so that nodes can be compared.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::fmt::serde::unsigned_duration::friendly::compact;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::http::{Call, RequestLine, check_pointer, found};
use super::question::{MAX_TIMEOUT, Question};
use super::{ROLE_TIMEOUT, Target};

/// The longest reply of a node of Maelstrom that is read.
const MAX_REPLY_BYTES: u64 = 1 << 20;

/// A request that gives a node's position and a digest of its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct StateQuery {
    /// The HTTP request that asks a node for its state.
    ///
    /// It is a method and a path, in which `{ip}` is the node's address and `{id}` its number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<RequestLine>,
    /// Further headers of the request.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The request's body as text.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub body: String,
    /// The request's port (default `client-port`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// Instead of `request`: a command on this machine that prints the answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Instead of `request`, for a node of Maelstrom: the type of a message whose reply is the answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// A JSON pointer to the position in the answer, such as the index of the last entry that was applied. Required.
    pub position: String,
    /// A JSON pointer to the digest of the state at that position, or to the state itself. Required.
    pub digest: String,
    /// How long the answer may take (default `"500ms"`, at most 30 s).
    #[serde(default, skip_serializing_if = "Option::is_none", with = "compact::optional")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub timeout: Option<Duration>,
}

/// The answer of one node. Both parts are only compared for equality.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeState {
    /// How far it has got.
    pub position: Value,
    /// What it has there.
    pub digest: Value,
}

impl StateQuery {
    /// Checks that the description makes sense.
    ///
    /// # Errors
    /// One sentence that names the mistake.
    pub fn check(&self) -> Result<(), String> {
        let ways = [self.request.is_some(), !self.command.is_empty(), self.message.is_some()];
        if ways.into_iter().filter(|is_given| *is_given).count() != 1 {
            return Err("`state` needs exactly one of `request`, `command` and `message`".to_owned());
        }
        if self.request.is_none() && !(self.headers.is_empty() && self.body.is_empty() && self.port.is_none()) {
            return Err("`headers`, `body` and `port` of `state` can only be used with `request`".to_owned());
        }
        if self.timeout.is_some_and(|timeout| timeout.is_zero() || timeout > MAX_TIMEOUT) {
            return Err(format!("`timeout` of `state` must be above 0 and at most {MAX_TIMEOUT:?}"));
        }
        if self.position == self.digest {
            return Err("`position` and `digest` of `state` must point to different parts of the answer".to_owned());
        }

        self.call().iter().try_for_each(Call::check_request).map_err(|error| format!("state: {error}"))?;
        check_pointer(&self.position).and_then(|()| check_pointer(&self.digest))
    }

    /// Returns its request in the form of those of `[http]`, if it has one.
    #[must_use]
    pub fn call(&self) -> Option<Call> {
        let line = Call::new(self.request.clone()?);
        Some(Call { headers: self.headers.clone(), body: self.body.clone(), ..line })
    }

    /// Changes its request, if it has one.
    pub fn change_call(&mut self, change: impl FnOnce(&mut Call)) {
        let Some(mut call) = self.call() else { return };
        change(&mut call);

        self.request = Some(call.request);
        self.headers = call.headers;
        self.body = call.body;
    }

    /// Returns the time limit for an answer.
    #[must_use]
    pub fn patience(&self) -> Duration {
        self.timeout.unwrap_or(ROLE_TIMEOUT)
    }

    /// Asks a node.
    ///
    /// # Errors
    /// It has not answered in time, or its answer lacks a part.
    pub async fn ask(&self, target: &Target) -> Result<NodeState, String> {
        let answer = async {
            match (self.call(), &self.message) {
                (Some(call), _) => {
                    Question::Request { call: Box::new(call), port: self.port, by_status: false }.ask(target).await
                }
                (None, Some(kind)) => exchange_message(kind, target).await.map_err(|error| error.kind().to_string()),
                (None, None) => Question::Command(&self.command).ask(target).await,
            }
        };
        let answer = tokio::time::timeout(target.timeout, answer).await.map_err(|_| "timeout")??;

        // A node that has no state yet may say so by `null`.
        let part = |pointer: &str| {
            found(&answer, pointer)
                .filter(|value| !value.is_null())
                .ok_or_else(|| format!("its answer has no `{pointer}`"))
        };
        Ok(NodeState { position: part(&self.position)?, digest: part(&self.digest)? })
    }
}

/// Sends a node of Maelstrom a message of this type, and returns the body of its reply.
async fn exchange_message(kind: &str, target: &Target) -> std::io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(target.address).await?;
    stream.write_all(format!("{}\n", json!({ "type": kind, "msg_id": 1 })).as_bytes()).await?;

    let mut reply = Vec::new();
    BufReader::new(stream.take(MAX_REPLY_BYTES)).read_until(b'\n', &mut reply).await?;
    Ok(reply)
}
