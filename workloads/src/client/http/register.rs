//! Operations on registers, by the calls of an [`HttpBinding`].

use std::sync::Arc;

use async_trait::async_trait;
use serde_json::Value;

use super::api::{Call, HttpBinding};
use super::line::Placeholders;
use super::outcome::{RegisterAnswer, meaning};
use super::session::{HttpResponse, Redirects, Session};
use super::value::held;
use crate::client::Effect;
use crate::client::error::RequestError;
use crate::client::operations::Operations;
use crate::operation::{Invocation, Outcome};

/// Operations on registers.
#[derive(Clone)]
pub(crate) struct HttpRegister {
    api: Arc<HttpBinding>,
}

impl HttpRegister {
    /// Creates the operations that `api` describes.
    pub(crate) fn new(api: Arc<HttpBinding>) -> Self {
        HttpRegister { api }
    }

    async fn read(&self, session: &mut Session, key: &str) -> Result<Outcome, RequestError> {
        let call = &self.api.read;
        let (result, answer) = self.step(session, call, Effect::None, &[("{key}", key.to_owned())]).await?;
        let value = match result {
            RegisterAnswer::Absent => Ok(Value::Null),
            RegisterAnswer::Done => held(&answer.body, &call.value),
        };
        Ok(value.map_or_else(Outcome::fail, |value| Outcome::ok(value, None)))
    }

    async fn write(&self, session: &mut Session, key: &str, value: &Value) -> Result<Outcome, RequestError> {
        let values = [("{key}", key.to_owned()), ("{value}", value.to_string())];
        self.step(session, &self.api.write, Effect::Write, &values).await?;
        Ok(Outcome::ok(value.clone(), None))
    }

    async fn cas(&self, session: &mut Session, key: &str, value: &Value) -> Result<Outcome, RequestError> {
        let Some(call) = &self.api.cas else { return Ok(Outcome::fail("unsupported")) };
        let Some([old, new]) = value.as_array().map(Vec::as_slice) else { return Ok(Outcome::fail("bad-arguments")) };
        let values = [("{key}", key.to_owned()), ("{old}", old.to_string()), ("{new}", new.to_string())];
        self.step(session, call, Effect::Write, &values).await?;
        Ok(Outcome::ok(value.clone(), None))
    }

    /// Makes a call and classifies its answer.
    async fn step(
        &self,
        session: &mut Session,
        call: &Call,
        effect: Effect,
        values: &Placeholders<'_>,
    ) -> Result<(RegisterAnswer, HttpResponse), RequestError> {
        let host = session.target().address.to_string();
        let request = call.filled(&host, values).ok_or_else(|| RequestError::Rejected("bad-request".to_owned()))?;

        let redirects = if self.api.follow_redirects { Redirects::Follow } else { Redirects::Ignore };
        let answer = session.step(effect, request, redirects).await?;
        let result = meaning(call, effect, &answer).inspect_err(|_| session.note_refusal(&answer.body))?;
        Ok((result, answer))
    }
}

#[async_trait]
impl Operations<Session> for HttpRegister {
    async fn perform(&mut self, session: &mut Session, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        match invocation.f {
            "read" => self.read(session, key).await,
            "write" => self.write(session, key, &invocation.value).await,
            "cas" => self.cas(session, key, &invocation.value).await,
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}
