//! Logs: one subject of the stream each, `grudge.<key>`. An offset is the sequence number in the stream.

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use tokio::time::timeout_at;

use super::Session;
use super::jetstream::{self, STREAM};
use crate::log::{LogClient, LogStore, Record};
use crate::operation::{Attempt, BAD_REPLY, Invocation, Outcome};
use crate::{ClientOption, ClientOptions, Effect, Operations, RequestError, decode};

/// Operations on logs.
#[derive(Default)]
pub(super) struct NatsLog {
    client: LogClient,
    options: ClientOptions,
}

#[async_trait]
impl Operations<Session> for NatsLog {
    fn configure(&mut self, options: ClientOptions) {
        self.options = options;
    }

    fn honours(&self, option: ClientOption) -> bool {
        option == ClientOption::ValueSize
    }

    async fn perform(&mut self, session: &mut Session, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let subjects = &mut Subjects { session, options: self.options };
        Ok(self.client.perform(subjects, invocation, self.options.misuse).await.into())
    }
}

struct Subjects<'a> {
    session: &'a mut Session,
    options: ClientOptions,
}

impl Subjects<'_> {
    /// Makes a request within the operation's deadline.
    async fn call(&mut self, effect: Effect, subject: &str, body: &str) -> Result<Option<Value>, RequestError> {
        let deadline = self.session.deadline();
        let connection = self.session.connection().ok_or(RequestError::NotSent)?;

        let answered = timeout_at(deadline, jetstream::call(connection, effect, subject, body)).await;
        self.session.checked(answered.unwrap_or(Err(RequestError::Timeout(effect))))
    }
}

#[async_trait]
impl LogStore for Subjects<'_> {
    async fn append(&mut self, log: i64, message: &Value) -> Attempt<i64> {
        let answer = self.call(Effect::Write, &format!("{STREAM}.{log}"), &self.options.encode(message)).await?;
        answer.and_then(|answer| answer["seq"].as_i64()).ok_or_else(|| Outcome::info(BAD_REPLY))
    }

    /// Asks the stream's leader for one message after the other. A consumer would deliver again after a timeout.
    async fn read(&mut self, log: i64, from: i64, limit: usize) -> Attempt<Vec<Record>> {
        let subject = format!("$JS.API.STREAM.MSG.GET.{STREAM}");
        let mut records: Vec<Record> = Vec::new();

        while records.is_empty() || (records.len() < limit && !self.is_short_of_time()) {
            let next = records.last().map_or(from.max(1), |last| last.offset.saturating_add(1));
            let request = json!({ "seq": next, "next_by_subj": format!("{STREAM}.{log}") });
            let Some(answer) = self.call(Effect::None, &subject, &request.to_string()).await? else { break };
            records.push(record(&answer["message"]).ok_or_else(|| Outcome::fail(BAD_REPLY))?);
        }
        Ok(records)
    }

    fn is_short_of_time(&self) -> bool {
        self.session.is_past_half_time()
    }
}

fn record(stored: &Value) -> Option<Record> {
    let data = BASE64_STANDARD.decode(stored["data"].as_str().unwrap_or_default()).ok()?;
    Some(Record { offset: stored["seq"].as_i64()?, message: decode(&data) })
}
