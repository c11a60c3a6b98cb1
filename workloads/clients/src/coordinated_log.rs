//! A log on a coordinator: each message is the label of a sequential node, whose number is its offset.

use async_trait::async_trait;
use serde_json::Value;

use crate::coordinator::{Coordinator, Life, Recipe, Watching};
use crate::decode;
use crate::log::{LogClient, LogStore, Record};
use crate::operation::{Attempt, Invocation};

const ROOT: &str = "/grudge/logs";

#[async_trait]
impl Recipe for LogClient {
    async fn perform(
        &mut self,
        store: &mut dyn Coordinator,
        call: &Invocation,
        misuse: bool,
    ) -> Attempt<Option<Value>> {
        LogClient::perform(self, &mut Directories(store), call, misuse).await.map(Some)
    }
}

struct Directories<'a>(&'a mut dyn Coordinator);

#[async_trait]
impl LogStore for Directories<'_> {
    async fn append(&mut self, log: i64, message: &Value) -> Attempt<i64> {
        Ok(self.0.create(&format!("{ROOT}/{log}"), &message.to_string(), Life::Persistent).await?.number)
    }

    /// Needs no `sync`: a server that lags has a prefix of the log.
    async fn read(&mut self, log: i64, from: i64, limit: usize) -> Attempt<Vec<Record>> {
        let children = self.0.children(&format!("{ROOT}/{log}"), Watching::No).await?;
        let wanted = children.iter().filter(|child| child.number >= from).take(limit);
        Ok(wanted.map(|child| Record { offset: child.number, message: decode(child.label().as_bytes()) }).collect())
    }
}
