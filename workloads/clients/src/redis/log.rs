//! Logs: one stream each, `grudge:log:<key>`. An offset is made of the two numbers of an entry's id.

use async_trait::async_trait;
use redis::cmd;
use serde_json::Value;

use super::outcome::RequestError;
use super::session::Session;
use super::stored::Stored;
use crate::log::{LogClient, LogStore, Record};
use crate::operation::{Attempt, BAD_REPLY, Invocation, Outcome};
use crate::{ClientOption, ClientOptions, Effect, Operations};

const ROOT: &str = "grudge:log";
/// An offset is an id's milliseconds times this, plus its sequence number.
const IDS_PER_MILLISECOND: i64 = 1_000_000;

/// Operations on logs.
#[derive(Default)]
pub(super) struct RedisLog {
    client: LogClient,
    options: ClientOptions,
}

#[async_trait]
impl Operations<Session> for RedisLog {
    fn configure(&mut self, options: ClientOptions) {
        self.options = options;
    }

    fn honours(&self, option: ClientOption) -> bool {
        matches!(option, ClientOption::ValueSize | ClientOption::LocalReads)
    }

    async fn perform(&mut self, session: &mut Session, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let streams = &mut Streams { session, options: self.options };
        Ok(self.client.perform(streams, invocation, self.options.misuse).await.into())
    }
}

struct Streams<'a> {
    session: &'a mut Session,
    options: ClientOptions,
}

#[async_trait]
impl LogStore for Streams<'_> {
    async fn append(&mut self, log: i64, message: &Value) -> Attempt<i64> {
        let mut request = cmd("XADD");
        request.arg(format!("{ROOT}:{log}")).arg("*").arg("m").arg(self.options.encode(message));

        let id: String = self.session.step(Effect::Write, &request).await?;
        offset(&id).ok_or_else(|| Outcome::info(BAD_REPLY))
    }

    async fn read(&mut self, log: i64, from: i64, limit: usize) -> Attempt<Vec<Record>> {
        let first = format!("{}-{}", from / IDS_PER_MILLISECOND, from % IDS_PER_MILLISECOND);
        let mut request = cmd("XRANGE");
        request.arg(format!("{ROOT}:{log}")).arg(first).arg("+").arg("COUNT").arg(limit);

        let entries: Vec<(String, Vec<Stored>)> = self.session.read(self.options.local_reads, &request).await?;
        let record = |(id, fields): (String, Vec<Stored>)| {
            Some(Record { offset: offset(&id)?, message: fields.into_iter().nth(1)?.into_value() })
        };
        entries.into_iter().map(record).collect::<Option<_>>().ok_or_else(|| Outcome::fail(BAD_REPLY))
    }
}

/// Converts the id of an entry, such as `1700000000000-2`.
fn offset(id: &str) -> Option<i64> {
    let (milliseconds, sequence) = id.split_once('-')?;
    let sequence = sequence.parse().ok().filter(|sequence| (0..IDS_PER_MILLISECOND).contains(sequence))?;
    milliseconds.parse::<i64>().ok()?.checked_mul(IDS_PER_MILLISECOND)?.checked_add(sequence)
}
