//! Replicas that take the operations of any workload as they are: `POST /operations` with `f`, `key` and `value`.

use std::sync::Arc;

use async_trait::async_trait;
use serde_json::{Value, json};

use super::{RestApi, RestOperations, body_or_error, connect, unreadable};
use crate::operation::{Invocation, Outcome};
use crate::{Connect, Effect, RequestError};

pub(crate) fn clients() -> Arc<dyn Connect> {
    connect::clients(&PlainOperations)
}

pub(crate) fn command_line(one: &str, _all: &str) -> String {
    format!(r#"curl http://{one}/operations -d '{{"f": "read", "key": "0"}}'"#)
}

struct PlainOperations;

#[async_trait]
impl RestOperations for PlainOperations {
    async fn perform(&self, api: &mut dyn RestApi, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let Invocation { f, key, value } = invocation;
        let effect = if *f == "read" { Effect::None } else { Effect::Write };
        let request = json!({ "f": f, "key": key, "value": value }).to_string();

        let body = body_or_error(effect, api.call(effect, "POST", "/operations", request).await?)?;
        let result: Value = serde_json::from_slice(&body).map_err(|_| unreadable(effect))?;

        // In the histories of the built-in workloads, these repeat their argument.
        let is_acknowledgement = result.is_null() && ["write", "cas", "add"].contains(f);
        Ok(Outcome::ok(if is_acknowledgement { value.clone() } else { result }, None))
    }

    fn has_cas(&self) -> bool {
        true
    }
}
