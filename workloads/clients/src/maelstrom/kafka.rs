//! The client of Maelstrom's workload `kafka`, which keeps the position of a consumer in each of its logs.

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde_json::{Value, json};

use super::{MaelstromApi, ReplyReader, ResultKey};
use crate::operation::{Invocation, Outcome};
use crate::{Effect, Operations, RequestError};

/// The effect of every request. A client that loses its connection loses its positions, so its process must end, too.
const EFFECT: Effect = Effect::Write;

pub(super) struct Consumer {
    reader: ReplyReader,
    /// The next offset of each key that it polls.
    positions: BTreeMap<String, i64>,
}

/// Returns the highest offset of each key in the result of a poll. These are the offsets that the poll has committed.
pub fn highest_offsets(poll: &Value) -> impl Iterator<Item = (&str, i64)> {
    poll[0][1].as_object().into_iter().flatten().filter_map(|(key, records)| {
        let highest = records.as_array()?.iter().filter_map(|record| record[0].as_i64()).max()?;
        Some((key.as_str(), highest))
    })
}

impl Consumer {
    pub(super) fn new(reader: ReplyReader) -> Consumer {
        Consumer { reader, positions: BTreeMap::new() }
    }

    /// Chooses the keys to poll, and returns the committed offset of each, or `null`. A new key is read from its
    /// beginning: Maelstrom's client asks for the committed offsets, too, and does not use them either.
    async fn assign<S: MaelstromApi>(&mut self, session: &mut S, keys: &Value) -> Result<Value, RequestError> {
        let names: Vec<&str> = keys.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let request = json!({ "type": "list_committed_offsets", "keys": keys });
        let committed = match names.is_empty() {
            true => Value::Null,
            false => self.reader.call(session, EFFECT, &request, ResultKey::Offsets).await?,
        };

        let position = |key: &&str| ((*key).to_owned(), self.positions.get(*key).copied().unwrap_or(0));
        self.positions = names.iter().map(position).collect();
        Ok(names.into_iter().map(|key| (key, committed[key].clone())).collect())
    }

    async fn poll<S: MaelstromApi>(&mut self, session: &mut S) -> Result<Value, RequestError> {
        let request = json!({ "type": "poll", "offsets": self.positions });
        let messages = self.reader.call(session, EFFECT, &request, ResultKey::Messages).await?;
        let result = json!([["poll", messages]]);
        let highest: BTreeMap<&str, i64> = highest_offsets(&result).collect();

        // If the commit fails, so does the poll, and the next one must not skip its messages.
        if !highest.is_empty() {
            let request = json!({ "type": "commit_offsets", "offsets": highest });
            self.reader.call(session, EFFECT, &request, ResultKey::None).await?;
        }
        for (key, offset) in highest {
            let position = self.positions.entry(key.to_owned()).or_default();
            *position = offset.saturating_add(1).max(*position);
        }
        Ok(result)
    }

    /// Performs the step `["send", key, message]`.
    async fn send<S: MaelstromApi>(&self, session: &mut S, step: &Value) -> Result<Value, RequestError> {
        let request = json!({ "type": "send", "key": step[1], "msg": step[2] });
        let offset = self.reader.call(session, EFFECT, &request, ResultKey::Integer("offset")).await?;
        Ok(json!([["send", step[1], [offset, step[2]]]]))
    }
}

#[async_trait]
impl<S: MaelstromApi> Operations<S> for Consumer {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let result = match invocation.f {
            "assign" => self.assign(session, &invocation.value).await?,
            "poll" => self.poll(session).await?,
            "send" => self.send(session, &invocation.value[0]).await?,
            _ => return Ok(Outcome::info("crash")),
        };
        Ok(Outcome::ok(result, None))
    }
}
