//! The recipes that Redis has commands for: a queue is a list, and ids come from a counter.

use async_trait::async_trait;
use redis::cmd;

use super::outcome::RequestError;
use super::session::Session;
use super::stored::Stored;
use crate::operation::{Invocation, Outcome};
use crate::{ClientOptions, Effect, Operations};

const QUEUE: &str = "grudge:queue";
const IDS: &str = "grudge:ids";

/// Operations on a queue, and of a generator of ids.
#[derive(Default)]
pub(super) struct RedisRecipes {
    options: ClientOptions,
}

#[async_trait]
impl Operations<Session> for RedisRecipes {
    fn configure(&mut self, options: ClientOptions) {
        self.options = options;
    }

    async fn perform(&mut self, session: &mut Session, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let value: Option<Stored> = match (invocation.f, self.options.misuse) {
            ("enqueue", _) => {
                let () = session.step(Effect::Write, cmd("RPUSH").arg(QUEUE).arg(invocation.value.to_string())).await?;
                return Ok(Outcome::ok(invocation.value.clone(), None));
            }
            ("dequeue", false) => session.step(Effect::Write, cmd("LPOP").arg(QUEUE)).await?,

            // The planted mistake reads and removes in two steps, so two clients can return the same element.
            ("dequeue", true) => {
                let first = session.step(Effect::None, cmd("LINDEX").arg(QUEUE).arg(0)).await?;
                let () = session.step(Effect::Write, cmd("LPOP").arg(QUEUE)).await?;
                first
            }
            ("generate", false) => session.step(Effect::Write, cmd("INCR").arg(IDS)).await?,

            // The planted mistake reads the counter back, which another client may have raised by then.
            ("generate", true) => {
                let () = session.step(Effect::Write, cmd("INCR").arg(IDS)).await?;
                session.step(Effect::Write, cmd("GET").arg(IDS)).await?
            }
            _ => return Ok(Outcome::fail("unsupported")),
        };
        Ok(Outcome::ok(value.map(Stored::into_value), None))
    }
}
