//! Operations on registers, by the calls of an [`HttpBinding`].

use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use http::Request;
use serde_json::Value;

use super::api::{Call, HttpBinding};
use super::line::Placeholders;
use super::matcher::ResponseMatcher;
use super::outcome::{RegisterAnswer, meaning};
use super::session::{HttpResponse, Redirects, Session};
use super::value::held;
use crate::client::Effect;
use crate::client::error::RequestError;
use crate::client::operations::Operations;
use crate::operation::{Invocation, Outcome};

/// The error of a call that no node has taken.
const NO_LEADER: &str = "no-leader";

/// Operations on registers.
#[derive(Clone)]
pub(crate) struct HttpRegister {
    api: Arc<HttpBinding>,
    /// The node that has last taken a request which the worker's own node had refused as a follower.
    last_leader: Option<SocketAddr>,
}

impl HttpRegister {
    /// Creates the operations that `api` describes.
    pub(crate) fn new(api: Arc<HttpBinding>) -> Self {
        HttpRegister { api, last_leader: None }
    }

    async fn read(&mut self, session: &mut Session, key: &str) -> Result<Outcome, RequestError> {
        let api = Arc::clone(&self.api);
        let call = &api.read;
        let (result, answer) = self.step(session, call, Effect::None, &[("{key}", key.to_owned())]).await?;
        let value = match result {
            RegisterAnswer::Absent => Ok(Value::Null),
            RegisterAnswer::Done => held(&answer.body, &call.value),
        };
        Ok(value.map_or_else(Outcome::fail, |value| Outcome::ok(value, None)))
    }

    async fn write(&mut self, session: &mut Session, key: &str, value: &Value) -> Result<Outcome, RequestError> {
        let values = [("{key}", key.to_owned()), ("{value}", value.to_string())];
        self.step(session, &Arc::clone(&self.api).write, Effect::Write, &values).await?;
        Ok(Outcome::ok(value.clone(), None))
    }

    async fn cas(&mut self, session: &mut Session, key: &str, value: &Value) -> Result<Outcome, RequestError> {
        let api = Arc::clone(&self.api);
        let Some(call) = &api.cas else { return Ok(Outcome::fail("unsupported")) };
        let Some([old, new]) = value.as_array().map(Vec::as_slice) else { return Ok(Outcome::fail("bad-arguments")) };
        let values = [("{key}", key.to_owned()), ("{old}", old.to_string()), ("{new}", new.to_string())];
        self.step(session, call, Effect::Write, &values).await?;
        Ok(Outcome::ok(value.clone(), None))
    }

    /// Makes a call and classifies its answer.
    async fn step(
        &mut self,
        session: &mut Session,
        call: &Call,
        effect: Effect,
        values: &Placeholders<'_>,
    ) -> Result<(RegisterAnswer, HttpResponse), RequestError> {
        let request = request_to(session.target().address, call, values)?;
        let redirects = if self.api.follow_redirects { Redirects::Follow } else { Redirects::Ignore };
        let mut answer = session.step(effect, request, redirects).await?;

        if self.is_of_follower(call, &answer) {
            let Some(of_leader) = self.look_for_leader(session, call, effect, values).await? else {
                session.note_refusal(&answer.body);
                return Err(RequestError::Rejected(NO_LEADER.to_owned()));
            };
            answer = of_leader;
        }

        let result = meaning(call, effect, &answer).inspect_err(|_| session.note_refusal(&answer.body))?;
        Ok((result, answer))
    }

    /// Sends a call to the other nodes in turn, and returns the first answer that is not a follower's. The call takes
    /// effect at most once, since it only goes on from a node that has certainly done nothing.
    async fn look_for_leader(
        &mut self,
        session: &mut Session,
        call: &Call,
        effect: Effect,
        values: &Placeholders<'_>,
    ) -> Result<Option<HttpResponse>, RequestError> {
        let target = session.target();
        let mut others = Vec::from_iter(target.cluster.iter().map(|peer| peer.address));

        // Workers begin at different nodes, so that a paused follower does not hold up all of them.
        let own = others.iter().position(|address| *address == target.address);
        others.rotate_left(own.unwrap_or_default());
        others.retain(|address| *address != target.address);
        others.sort_by_key(|address| Some(*address) != self.last_leader);

        for address in others {
            let answer = session.step_at(address, effect, request_to(address, call, values)?).await?;
            if let Some(answer) = answer.filter(|answer| !self.is_of_follower(call, answer)) {
                self.last_leader = Some(address);
                return Ok(Some(answer));
            }
        }
        Ok(None)
    }

    /// An answer that is also listed as unknown does not count, since the call may then have taken effect.
    fn is_of_follower(&self, call: &Call, answer: &HttpResponse) -> bool {
        let matches_any = |matchers: &[ResponseMatcher]| matchers.iter().any(|matcher| matcher.matches(answer));
        matches_any(&self.api.not_leader) && !matches_any(&call.unknown)
    }
}

fn request_to(address: SocketAddr, call: &Call, values: &Placeholders<'_>) -> Result<Request<String>, RequestError> {
    call.filled(&address.to_string(), values).ok_or_else(|| RequestError::Rejected("bad-request".to_owned()))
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
