//! The client of the workload `log`, over any store that numbers the messages of each log.

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde_json::{Map, Value, json};

use super::transaction::integer;
use crate::operation::{Attempt, Invocation, Outcome};

/// The most messages of one log that a poll returns.
const MAX_POLLED: usize = 20;

/// A message with its place in its log.
pub struct Record {
    /// Its place.
    pub offset: i64,
    /// The value that was sent.
    pub message: Value,
}

/// Logs that are named by numbers.
#[async_trait]
pub trait LogStore: Send {
    /// Appends a message, and returns its offset.
    async fn append(&mut self, log: i64, message: &Value) -> Attempt<i64>;

    /// Reads at most `limit` messages, from an offset on.
    async fn read(&mut self, log: i64, from: i64, limit: usize) -> Attempt<Vec<Record>>;

    /// Returns true if a poll should return what it has. A store that needs many requests for one poll says so in time:
    /// a poll that times out begins anew, so on a slow machine its consumer would never get anywhere.
    fn is_short_of_time(&self) -> bool {
        false
    }
}

/// A producer and consumer.
#[derive(Default)]
pub struct LogClient {
    /// The next offset of each log that it polls; none before its first `assign`.
    positions: Option<BTreeMap<i64, i64>>,
}

impl LogClient {
    /// Performs `send`, `assign` or `poll`.
    pub(crate) async fn perform(
        &mut self,
        store: &mut dyn LogStore,
        call: &Invocation,
        misuse: bool,
    ) -> Attempt<Value> {
        match call.f {
            "send" => {
                let step = &call.value[0];
                let offset = store.append(integer(&step[1])?, &step[2]).await?;
                Ok(json!([["send", step[1], [offset, step[2]]]]))
            }
            "assign" => {
                let logs = call.value.as_array().into_iter().flatten();
                self.positions = Some(logs.map(|log| Ok((integer(log)?, 0))).collect::<Attempt<_>>()?);
                Ok(call.value.clone())
            }
            "poll" => self.poll(store, misuse).await,
            _ => Err(Outcome::fail("unsupported")),
        }
    }

    async fn poll(&mut self, store: &mut dyn LogStore, misuse: bool) -> Attempt<Value> {
        // After an error some positions have moved past messages that nobody got, so all are dropped.
        let mut positions = self.positions.take().ok_or_else(|| Outcome::fail("not-assigned"))?;

        let mut polled = Map::new();
        for (log, position) in &mut positions {
            // Only an empty poll says that all logs are at their ends.
            if !polled.is_empty() && store.is_short_of_time() {
                break;
            }

            let mut records = store.read(*log, *position, MAX_POLLED).await?;
            let Some(last) = records.last() else { continue };
            *position = last.offset.saturating_add(1);

            // The planted mistake has moved on past a message that it drops.
            if misuse && records.len() == MAX_POLLED {
                records.pop();
            }

            let pairs = records.into_iter().map(|Record { offset, message }| json!([offset, message]));
            polled.insert(log.to_string(), pairs.collect());
        }

        self.positions = Some(positions);
        Ok(json!([["poll", polled]]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Log 0 is empty, and every other has one message.
    struct HurriedStore;

    #[async_trait]
    impl LogStore for HurriedStore {
        async fn append(&mut self, _: i64, _: &Value) -> Attempt<i64> {
            Err(Outcome::fail("unsupported"))
        }

        async fn read(&mut self, log: i64, from: i64, _: usize) -> Attempt<Vec<Record>> {
            Ok(Vec::from_iter((log > 0 && from == 0).then(|| Record { offset: 0, message: json!(log) })))
        }

        fn is_short_of_time(&self) -> bool {
            true
        }
    }

    #[tokio::test]
    async fn polls_that_are_short_of_time_get_all_messages_before_one_is_empty() {
        let mut client = LogClient { positions: Some(BTreeMap::from([(0, 0), (1, 0), (2, 0)])) };
        let mut polls = Vec::new();
        for _ in 0..3 {
            polls.push(client.poll(&mut HurriedStore, false).await.ok().map(|steps| steps[0][1].clone()));
        }
        assert_eq!(polls, [json!({ "1": [[0, 1]] }), json!({ "2": [[0, 2]] }), json!({})].map(Some));
    }
}
