//! Registers: one key each, `grudge:register:<key>`, which holds the value as JSON. There is no `version`.

use async_trait::async_trait;
use redis::cmd;
use serde_json::Value;

use super::outcome::RequestError;
use super::session::Session;
use super::stored::Stored;
use crate::operation::{Invocation, Outcome};
use crate::operations::Operations;
use crate::{ClientOption, ClientOptions, Effect, Reads};

const ROOT: &str = "grudge:register";

/// Sets the key to the second argument if it holds the first. A key that does not exist holds `null`.
const CAS: &str = "
if (redis.call('GET', KEYS[1]) or 'null') ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2])
return 1";

/// Operations on registers.
pub(super) struct RedisRegister {
    reads: Reads,
    options: ClientOptions,
}

impl RedisRegister {
    /// Creates operations with reads of this kind.
    pub(super) fn new(reads: Reads) -> Self {
        RedisRegister { reads, options: ClientOptions::default() }
    }
}

#[async_trait]
impl Operations<Session> for RedisRegister {
    fn configure(&mut self, options: ClientOptions) {
        self.options = options;
    }

    fn honours(&self, option: ClientOption) -> bool {
        matches!(option, ClientOption::ValueSize | ClientOption::LocalReads)
    }

    async fn perform(&mut self, session: &mut Session, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let key = format!("{ROOT}:{key}");
        match invocation.f {
            "read" => read(session, &key, self.reads == Reads::Local || self.options.local_reads).await,
            "write" => write(session, &key, &invocation.value, self.options).await,
            "cas" => cas(session, &key, &invocation.value, self.options).await,
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}

async fn read(session: &mut Session, key: &str, is_local: bool) -> Result<Outcome, RequestError> {
    let stored: Option<Stored> = session.read(is_local, cmd("GET").arg(key)).await?;
    Ok(Outcome::ok(stored.map(Stored::into_value), None))
}

async fn write(
    session: &mut Session,
    key: &str,
    value: &Value,
    options: ClientOptions,
) -> Result<Outcome, RequestError> {
    let () = session.step(Effect::Write, cmd("SET").arg(key).arg(options.encode(value))).await?;
    Ok(Outcome::ok(value.clone(), None))
}

async fn cas(session: &mut Session, key: &str, value: &Value, options: ClientOptions) -> Result<Outcome, RequestError> {
    let Some([old, new]) = value.as_array().map(Vec::as_slice) else { return Ok(Outcome::fail("bad-arguments")) };

    let old = if old.is_null() { old.to_string() } else { options.encode(old) };
    let mut request = cmd("EVAL");
    request.arg(CAS).arg(1).arg(key).arg(old).arg(options.encode(new));

    let swapped: bool = session.step(Effect::Write, &request).await?;
    Ok(if swapped { Outcome::ok(value.clone(), None) } else { Outcome::fail("mismatch") })
}
