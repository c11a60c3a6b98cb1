//! A client of a Maelstrom node. It sends the bodies of its messages as lines to the harness, which delivers them.

use std::time::Duration;

use async_trait::async_trait;
use grudge_checkers_history::parse_json;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::MaelstromApi;
use crate::error::token;
use crate::operations::RealSession;
use crate::{Asks, ClientSession, Connect, Effect, RequestError, Role, Target, transcript};

pub(super) struct Session {
    /// None once it is unknown what was sent.
    stream: Option<BufReader<TcpStream>>,
    timeout: Duration,
    last_id: u64,
    /// The text of the last error.
    refusal: Option<String>,
}

impl MaelstromApi for Session {
    async fn exchange(&mut self, effect: Effect, request: &Value) -> Result<Value, RequestError> {
        let mut stream = self.stream.take().ok_or(RequestError::NotSent)?;
        let mut request = request.clone();
        self.last_id += 1;
        request["msg_id"] = self.last_id.into();
        transcript::request(&request);

        let reply = timeout_at(Instant::now() + self.timeout, reply_to(&mut stream, &request)).await;
        let reply = reply.map_err(|_| RequestError::Timeout(effect))?.ok_or(RequestError::ConnectionLost(effect))?;
        self.stream = Some(stream);
        transcript::answer(&reply);

        if reply["type"] == "error" {
            self.refusal = reply["text"].as_str().map(str::to_owned);
        }
        Ok(reply)
    }
}

/// Returns the reply to a request, or none if the connection has ended. Replies to earlier requests are skipped.
async fn reply_to(stream: &mut BufReader<TcpStream>, request: &Value) -> Option<Value> {
    stream.get_mut().write_all(format!("{request}\n").as_bytes()).await.ok()?;
    loop {
        let mut line = Vec::new();
        stream.read_until(b'\n', &mut line).await.ok()?;

        // Ids may have 128 bits.
        let reply = parse_json(str::from_utf8(&line).ok()?).ok()?;
        if reply["in_reply_to"] == request["msg_id"] {
            return Some(reply);
        }
    }
}

impl ClientSession for Session {
    type Error = RequestError;

    async fn sleep(&mut self, time: Duration) {
        sleep(time).await;
    }

    fn refused_with(&self) -> Option<String> {
        self.refusal.clone()
    }
}

#[async_trait]
impl RealSession for Session {
    async fn open(target: &Target) -> Result<Session, String> {
        let connected = timeout(target.timeout, TcpStream::connect(target.address)).await.map_err(|_| "timeout")?;
        let stream = connected.and_then(|stream| stream.set_nodelay(true).map(|()| stream));

        let stream = stream.map_err(|error| token(&error.kind().to_string()))?;
        Ok(Session { stream: Some(BufReader::new(stream)), timeout: target.timeout, last_id: 0, refusal: None })
    }

    fn begin(&mut self) {
        self.refusal = None;
    }

    fn alive(&self) -> bool {
        self.stream.is_some()
    }

    async fn close(&mut self) {
        self.stream = None;
    }

    /// The port of a node opens when it has answered `init`.
    async fn role(target: &Target) -> Result<Role, String> {
        Asks::default()
            .role(target)
            .await
            .map_err(|_| "no answer to `init` or `topology`; does it flush its output after each line?".to_owned())
    }
}
