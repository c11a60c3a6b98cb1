//! Registers: one key each, `/grudge/register/<key>`. The `version` of the history is the mod revision.

use async_trait::async_trait;
use serde_json::Value;

use super::api::{Change, Condition, EtcdApi, Put};
use crate::error::RequestError;
use crate::operation::{Invocation, Outcome};
use crate::operations::Operations;
use crate::{ClientOption, ClientOptions, Reads, decode};

const ROOT: &str = "/grudge/register";

/// Operations on registers.
pub(super) struct EtcdRegister {
    reads: Reads,
    options: ClientOptions,
}

impl EtcdRegister {
    /// Creates operations with reads of this kind.
    pub(super) fn new(reads: Reads) -> Self {
        EtcdRegister { reads, options: ClientOptions::default() }
    }
}

#[async_trait]
impl<S: EtcdApi> Operations<S> for EtcdRegister {
    fn configure(&mut self, options: ClientOptions) {
        self.options = options;
    }

    fn honours(&self, option: ClientOption) -> bool {
        option == ClientOption::ValueSize
    }

    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let key = format!("{ROOT}/{key}");
        let value = &invocation.value;
        let encode = |value| self.options.encode(value).into_bytes();

        match invocation.f {
            "read" => Ok(match session.get(&key, self.reads).await? {
                Some(pair) => Outcome::ok(decode(&pair.value), Some(pair.mod_revision)),
                None => Outcome::ok(Value::Null, None),
            }),

            "write" => {
                let revision = session.put(Put { key, value: encode(value), lease: 0 }).await?;
                Ok(Outcome::ok(value.clone(), revision))
            }

            "cas" => {
                let Some([old, new]) = value.as_array().map(Vec::as_slice) else {
                    return Ok(Outcome::fail("bad-arguments"));
                };

                // An empty register is a key that does not exist.
                let condition = match old {
                    Value::Null => Condition::Created(key.clone(), 0),
                    old => Condition::Value(key.clone(), encode(old)),
                };

                let put = Change::Put(Put { key, value: encode(new), lease: 0 });
                let done = session.transact(Some(condition), vec![put]).await?;
                Ok(match done.succeeded {
                    true => Outcome::ok(value.clone(), done.revision),
                    false => Outcome::fail("mismatch"),
                })
            }

            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}
