//! The client of Maelstrom's workload `kafka`, which keeps the position of a consumer in each of its logs.

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde_json::{Value, json};

use super::{Session, malformed};
use crate::client::{Effect, Operations, RequestError};
use crate::operation::{Invocation, Outcome};

/// The effect of every request. A client that loses its connection loses its positions, so its process must end, too.
const EFFECT: Effect = Effect::Write;

/// An offset and its message, as the protocol writes them.
type Record = (i64, Value);

#[derive(Default)]
pub(super) struct Consumer {
    /// The next offset of each key that it polls.
    positions: BTreeMap<String, i64>,
}

impl Consumer {
    /// Chooses the keys to poll. A new one is read from its beginning: Maelstrom's client asks for the committed
    /// offsets, too, and does not use them either.
    async fn assign(&mut self, session: &mut Session, keys: &Value) -> Result<Value, RequestError> {
        let names: Vec<&str> = keys.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        if !names.is_empty() {
            let reply = session.call(EFFECT, json!({ "type": "list_committed_offsets", "keys": keys })).await?;
            reply.get("offsets").ok_or_else(|| malformed(EFFECT, "offsets"))?;
        }

        let position = |key: &str| (key.to_owned(), self.positions.get(key).copied().unwrap_or(0));
        self.positions = names.into_iter().map(position).collect();
        Ok(keys.clone())
    }

    async fn poll(&mut self, session: &mut Session) -> Result<Value, RequestError> {
        let mut reply = session.call(EFFECT, json!({ "type": "poll", "offsets": self.positions })).await?;
        let messages = reply.get_mut("msgs").map(Value::take).ok_or_else(|| malformed(EFFECT, "msgs"))?;
        let messages: Option<BTreeMap<String, Option<Vec<Record>>>> =
            serde_json::from_value(messages).map_err(|_| malformed(EFFECT, "msgs"))?;

        let messages = messages.into_iter().flatten().map(|(key, pairs)| (key, pairs.unwrap_or_default()));
        let messages: BTreeMap<String, Vec<Record>> = messages.filter(|(_, pairs)| !pairs.is_empty()).collect();
        let highest = messages.iter().filter_map(|(key, pairs)| Some((key, pairs.iter().map(|pair| pair.0).max()?)));
        let highest: BTreeMap<&String, i64> = highest.collect();

        // If the commit fails, so does the poll, and the next one must not skip its messages.
        if !highest.is_empty() {
            session.call(EFFECT, json!({ "type": "commit_offsets", "offsets": highest })).await?;
        }
        for (key, offset) in highest {
            let position = self.positions.entry(key.clone()).or_default();
            *position = offset.saturating_add(1).max(*position);
        }
        Ok(json!([["poll", messages]]))
    }
}

/// Performs the step `["send", key, message]`.
async fn send(session: &mut Session, step: &Value) -> Result<Value, RequestError> {
    let reply = session.call(EFFECT, json!({ "type": "send", "key": step[1], "msg": step[2] })).await?;
    let offset = reply["offset"].as_i64().ok_or_else(|| malformed(EFFECT, "offset"))?;
    Ok(json!([["send", step[1], [offset, step[2]]]]))
}

#[async_trait]
impl Operations<Session> for Consumer {
    async fn perform(&mut self, session: &mut Session, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let result = match invocation.f {
            "assign" => self.assign(session, &invocation.value).await?,
            "poll" => self.poll(session).await?,
            "send" => send(session, &invocation.value[0]).await?,
            _ => return Ok(Outcome::info("crash")),
        };
        Ok(Outcome::ok(result, None))
    }
}
