//! Operations on registers, by the calls of an [`HttpBinding`].

use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use serde_json::Value;

use super::api::{Call, HttpBinding};
use super::leader_search::LeaderSearch;
use super::line::Placeholders;
use super::outcome::{RegisterAnswer, is_of_follower, meaning};
use super::session::{HttpResponse, Redirects, Session};
use super::value::held;
use crate::Effect;
use crate::error::RequestError;
use crate::operation::{Invocation, Outcome};
use crate::operations::Operations;

/// The error of a call that no node has taken.
const NO_LEADER: &str = "no-leader";

/// Operations on registers.
#[derive(Clone)]
pub(crate) struct HttpRegister {
    api: Arc<HttpBinding>,
    search: LeaderSearch,
}

impl HttpRegister {
    /// Creates the operations that `api` describes.
    pub(crate) fn new(api: Arc<HttpBinding>) -> Self {
        HttpRegister { api, search: LeaderSearch::default() }
    }
}

/// Performs one operation.
struct Caller<'a> {
    api: &'a HttpBinding,
    search: &'a mut LeaderSearch,
    session: &'a mut Session,
}

impl Caller<'_> {
    async fn read(mut self, key: &str) -> Result<Outcome, RequestError> {
        let call = &self.api.read;
        let (result, answer) = self.step(call, Effect::None, &[("{key}", key.to_owned())]).await?;
        let value = match result {
            RegisterAnswer::Absent => Ok(Value::Null),
            RegisterAnswer::Done => held(&answer.body, &call.value),
        };
        Ok(value.map_or_else(Outcome::fail, |value| Outcome::ok(value, None)))
    }

    async fn write(mut self, key: &str, value: &Value) -> Result<Outcome, RequestError> {
        let values = [("{key}", key.to_owned()), ("{value}", value.to_string())];
        self.step(&self.api.write, Effect::Write, &values).await?;
        Ok(Outcome::ok(value.clone(), None))
    }

    async fn cas(mut self, key: &str, value: &Value) -> Result<Outcome, RequestError> {
        let Some(call) = &self.api.cas else { return Ok(Outcome::fail("unsupported")) };
        let Some([old, new]) = value.as_array().map(Vec::as_slice) else { return Ok(Outcome::fail("bad-arguments")) };
        let values = [("{key}", key.to_owned()), ("{old}", old.to_string()), ("{new}", new.to_string())];
        self.step(call, Effect::Write, &values).await?;
        Ok(Outcome::ok(value.clone(), None))
    }

    /// Makes a call and classifies its answer.
    async fn step(
        &mut self,
        call: &Call,
        effect: Effect,
        values: &Placeholders<'_>,
    ) -> Result<(RegisterAnswer, HttpResponse), RequestError> {
        let Caller { api, search, session } = self;
        let request_to = |address: SocketAddr| {
            call.filled(&address.to_string(), values).ok_or_else(|| RequestError::Rejected("bad-request".to_owned()))
        };

        let request = request_to(session.target().address)?;
        let redirects = if api.follow_redirects { Redirects::Follow } else { Redirects::Ignore };
        let mut answer = session.step(effect, request, redirects).await?;

        let is_refusal = |answer: &HttpResponse| is_of_follower(api, call, answer);
        if is_refusal(&answer) {
            let Some(of_leader) = search.ask_others(session, effect, request_to, is_refusal).await? else {
                session.note_refusal(&answer.body);
                return Err(RequestError::Rejected(NO_LEADER.to_owned()));
            };
            answer = of_leader;
        }

        let result = meaning(call, effect, &answer).inspect_err(|_| session.note_refusal(&answer.body))?;
        Ok((result, answer))
    }
}

#[async_trait]
impl Operations<Session> for HttpRegister {
    async fn perform(&mut self, session: &mut Session, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let caller = Caller { api: &self.api, search: &mut self.search, session };

        match invocation.f {
            "read" => caller.read(key).await,
            "write" => caller.write(key, &invocation.value).await,
            "cas" => caller.cas(key, &invocation.value).await,
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}
