//! Finds a node's role without a protocol for it. A node serves if its client port accepts connections. The description
//! of the system may give a request or a command that tells whether it leads.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use jiff::fmt::serde::unsigned_duration::friendly::compact;
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::http::{Call, RequestLine, check_pointer, found, same};
use super::question::{MAX_TIMEOUT, Question, fill};
use super::{Client, Connect, ROLE_TIMEOUT, Role, Target};

/// A request that finds out if a node leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Leader {
    /// The HTTP request that asks a node for its role.
    ///
    /// It is a method and a path, in which `{ip}` is the node's address and `{id}` its number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<RequestLine>,
    /// Further headers of the request.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// Form fields, instead of `body`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub form: BTreeMap<String, String>,
    /// The request's body as text.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub body: String,
    /// The request's port (default `client-port`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// Instead of `request`: a command that prints the answer. It runs beside Grudge, not on the node.
    ///
    /// `{ip}` is the node's address and `{id}` its number:
    /// `["kvctl", "--host", "{ip}", "role"]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// A JSON pointer to what is compared (default: the whole answer).
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub pointer: String,
    /// A regular expression that takes a part of the answer: `'^\w+'` takes `leader` out of `leader 7`.
    ///
    /// The part is its first group, or its whole match if it has no group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<String>,
    /// `true` compares the status code instead of the body.
    ///
    /// An example is `is = 200` with `follows = 503`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_status: bool,
    /// The answer of a leader. Required.
    ///
    /// It is a value of JSON, or the same as a text, in which `{ip}` is the node's address and `{id}` its number.
    pub is: Value,
    /// The answer of a follower (default: any other). A node with neither answer does not serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<Value>,
    /// How long the answer may take (default `"500ms"`, at most 30 s).
    ///
    /// Faults of the leader wait for the answer.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "compact::optional")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub timeout: Option<Duration>,
}

impl Leader {
    /// Checks that the description makes sense.
    ///
    /// # Errors
    /// One sentence that names the mistake.
    pub fn check(&self) -> Result<(), String> {
        if self.request.is_some() != self.command.is_empty() {
            return Err("`leader` needs either `request` or `command`".to_owned());
        }
        if self.port.is_some() && self.request.is_none() {
            return Err("`port` of `leader` can only be used with `request`".to_owned());
        }
        if self.request.is_none() && !(self.headers.is_empty() && self.form.is_empty() && self.body.is_empty()) {
            return Err("`headers`, `form` and `body` of `leader` can only be used with `request`".to_owned());
        }
        if self.by_status && (self.request.is_none() || !self.pointer.is_empty()) {
            return Err("`by-status` of `leader` can only be used with `request`, and without `pointer`".to_owned());
        }
        if self.timeout.is_some_and(|timeout| timeout.is_zero() || timeout > MAX_TIMEOUT) {
            return Err(format!("`timeout` of `leader` must be above 0 and at most {MAX_TIMEOUT:?}"));
        }

        if let Some(Err(error)) = self.part.as_deref().map(Regex::new) {
            return Err(format!("`part` of `leader` is no regular expression: {error}"));
        }

        self.call().iter().try_for_each(Call::check_request).map_err(|error| format!("leader: {error}"))?;
        check_pointer(&self.pointer)
    }

    /// Returns its request in the form of those of `[http]`; none if a command asks the node.
    #[must_use]
    pub fn call(&self) -> Option<Call> {
        let line = Call::new(self.request.clone()?);
        Some(Call { headers: self.headers.clone(), form: self.form.clone(), body: self.body.clone(), ..line })
    }

    /// Changes its request, if it has one.
    pub fn change_call(&mut self, change: impl FnOnce(&mut Call)) {
        let Some(mut call) = self.call() else { return };
        change(&mut call);

        self.request = Some(call.request);
        self.headers = call.headers;
        self.form = call.form;
        self.body = call.body;
    }

    async fn ask(&self, target: &Target) -> Result<Role, String> {
        let question = match self.call() {
            Some(call) => Question::Request { call: Box::new(call), port: self.port, by_status: self.by_status },
            None => Question::Command(&self.command),
        };
        Ok(self.role(&question.ask(target).await?, &|text| fill(text, target)))
    }

    /// Compares an answer with `is` and `follows`, in which `fill` substitutes the placeholders.
    fn role(&self, answer: &[u8], fill: &dyn Fn(&str) -> String) -> Role {
        let actual = found(answer, &self.pointer).and_then(|whole| self.part_of(whole));
        let is = |value: &Value| match value {
            Value::String(text) => actual.as_ref().is_some_and(|actual| same(actual, &fill(text).into())),
            value => actual.as_ref().is_some_and(|actual| same(actual, value)),
        };

        match &self.follows {
            _ if is(&self.is) => Role::Leader,
            Some(follows) if !is(follows) => Role::Looking,
            _ => Role::Follower,
        }
    }

    /// Returns what `part` takes of an answer; none if it does not match.
    fn part_of(&self, answer: Value) -> Option<Value> {
        let Some(pattern) = &self.part else { return Some(answer) };
        let text = answer.as_str().map_or_else(|| answer.to_string(), str::to_owned);

        let groups = Regex::new(pattern).ok()?.captures(&text)?;
        Some(groups.get(1).or(groups.get(0))?.as_str().into())
    }
}

/// Asks nodes for their roles, and makes no clients: those are programs of their own.
#[derive(Clone, Debug, Default)]
pub struct Asks {
    /// The request that finds the leader, if the system has one.
    pub leader: Option<Leader>,
}

#[async_trait]
impl Connect for Asks {
    async fn connect(&self, _target: &Target) -> Result<Box<dyn Client>, String> {
        Err("no-client-of-ours".to_owned())
    }

    async fn role(&self, target: &Target) -> Result<Role, String> {
        match &self.leader {
            Some(leader) => leader.ask(target).await,
            None => accepts(target.address, target.timeout).await.map(|()| Role::Equal),
        }
    }

    fn patience(&self) -> Duration {
        let configured = self.leader.as_ref().and_then(|leader| leader.timeout);
        configured.unwrap_or(ROLE_TIMEOUT)
    }
}

/// Checks that the port accepts a connection.
async fn accepts(address: SocketAddr, time_limit: Duration) -> Result<(), String> {
    match timeout(time_limit, TcpStream::connect(address)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(error.kind().to_string().replace(' ', "-")),
        Err(_) => Err("connect-timeout".to_owned()),
    }
}
