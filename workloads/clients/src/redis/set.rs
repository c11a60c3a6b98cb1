//! Sets: one key each, `grudge:set:<key>`. `read` asks the master, `read-local` the server of the node itself.

use async_trait::async_trait;
use redis::cmd;

use super::outcome::RequestError;
use super::session::Session;
use super::stored::Stored;
use crate::operation::{Invocation, Outcome};
use crate::operations::Operations;
use crate::{ClientOption, ClientOptions, Effect, numbers};

const ROOT: &str = "grudge:set";

/// Operations on sets.
#[derive(Default)]
pub(super) struct RedisSet {
    options: ClientOptions,
}

#[async_trait]
impl Operations<Session> for RedisSet {
    fn configure(&mut self, options: ClientOptions) {
        self.options = options;
    }

    fn honours(&self, option: ClientOption) -> bool {
        matches!(option, ClientOption::ValueSize | ClientOption::LocalReads)
    }

    async fn perform(&mut self, session: &mut Session, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let key = format!("{ROOT}:{key}");
        let mut members = cmd("SMEMBERS");
        members.arg(&key);

        let elements: Vec<Stored> = match invocation.f {
            "add" => {
                let element = self.options.encode(&invocation.value);
                let () = session.step(Effect::Write, cmd("SADD").arg(&key).arg(element)).await?;
                return Ok(Outcome::ok(invocation.value.clone(), None));
            }
            "read" => session.read(self.options.local_reads, &members).await?,
            "read-local" => session.read(true, &members).await?,
            _ => return Ok(Outcome::fail("unsupported")),
        };
        Ok(Outcome::ok(numbers(elements.iter().map(|Stored(text)| text)), None))
    }
}
