//! One connection, on which requests follow one another.
//!
//! A client library would reconnect and send buffered messages again, which hides attempts from the history.

use std::hash::{BuildHasher, RandomState};
use std::io;

use async_trait::async_trait;
use serde::Deserialize;
use serde_json::json;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::jetstream;
use crate::access::{Stream, io_token, tcp};
use crate::session::Connection;
use crate::{Effect, RequestError, Role, Target, transcript};

/// The limit of a line, far above a server's `INFO`.
const MAX_LINE_BYTES: u64 = 64 << 10;
/// The limit of a message: the server's default of 1 MiB, in Base64.
const MAX_MESSAGE_BYTES: usize = 2 << 20;
/// The header by which a server says that nobody listens on a subject, so that nobody has got the request.
const NO_RESPONDERS: &[u8] = b"NATS/1.0 503";

/// A connection with a subscription for answers.
pub(crate) struct NatsConnection {
    stream: BufReader<Stream>,
    /// The name of the server.
    pub(super) name: String,
    /// The prefix of the subjects of its answers, which is unique in the cluster.
    inbox: String,
    requests: u64,
}

/// The part of a server's greeting that a client uses.
#[derive(Deserialize)]
struct ServerInfo {
    server_name: String,
}

/// A unit of what a server sends.
#[derive(Debug, PartialEq)]
enum Frame {
    Message { subject: String, headers: Vec<u8>, body: Vec<u8> },
    Ping,
    Pong,
    Error(String),
    Other,
}

impl NatsConnection {
    /// Connects and logs in.
    pub(super) async fn connect(target: &Target) -> Result<NatsConnection, String> {
        // The server greets in plain text, and sends nothing more before the client begins TLS.
        let mut plain = BufReader::new(tcp(target.address).await?);
        let greeting = read_line(&mut plain).await.map_err(io_token)?;
        let info = greeting.strip_prefix("INFO ").and_then(|info| serde_json::from_str(info).ok());
        let ServerInfo { server_name: name } = info.ok_or("no-nats")?;

        let stream = BufReader::new(target.access.secure(plain.into_inner(), None).await?);
        let inbox = format!("_INBOX.{:x}", RandomState::new().hash_one(&name));
        let mut connection = NatsConnection { stream, name, inbox, requests: 0 };

        let login = target.access.login.clone().unwrap_or_default();
        let options = json!({
            "verbose": false, "headers": true, "no_responders": true, "user": login.user, "pass": login.password,
        });
        let hello = format!("CONNECT {options}\r\nSUB {}.* 1\r\nPING\r\n", connection.inbox);
        connection.send(hello.as_bytes()).await.map_err(io_token)?;

        loop {
            match connection.receive().await.map_err(io_token)? {
                Frame::Pong => return Ok(connection),
                Frame::Error(message) => return Err(crate::error::token(&message)),
                _ => {}
            }
        }
    }

    /// Publishes a message once, and returns the body of its answer.
    pub(super) async fn request(&mut self, effect: Effect, subject: &str, body: &str) -> Result<Vec<u8>, RequestError> {
        self.requests += 1;
        let reply = format!("{}.{}", self.inbox, self.requests);
        let lost = |_| RequestError::ConnectionLost(effect);
        transcript::request(format_args!("PUB {subject}\n{body}"));
        self.send(format!("PUB {subject} {reply} {}\r\n{body}\r\n", body.len()).as_bytes()).await.map_err(lost)?;

        loop {
            match self.receive().await.map_err(lost)? {
                Frame::Message { subject, headers, body } if subject == reply => {
                    transcript::answer(String::from_utf8_lossy(&[&headers[..], &body[..]].concat()));

                    let is_refused = headers.starts_with(NO_RESPONDERS);
                    return if is_refused { Err(RequestError::Rejected("no-responders".to_owned())) } else { Ok(body) };
                }
                // A server closes the connection after nearly every error.
                Frame::Error(message) => {
                    transcript::answer(format_args!("-ERR {message}"));
                    return Err(RequestError::ConnectionLost(effect));
                }
                _ => {}
            }
        }
    }

    async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.stream.flush().await
    }

    /// Receives a frame, and answers it if it is a ping.
    async fn receive(&mut self) -> io::Result<Frame> {
        let frame = read_frame(&mut self.stream).await?;
        if frame == Frame::Ping {
            self.send(b"PONG\r\n").await?;
        }
        Ok(frame)
    }
}

#[async_trait]
impl Connection for NatsConnection {
    type Error = RequestError;

    async fn open(target: &Target) -> Result<NatsConnection, String> {
        let mut connection = NatsConnection::connect(target).await?;
        jetstream::role(&mut connection, target).await.map_err(RequestError::token)?;
        Ok(connection)
    }

    /// It reads only during a request, which finds out that the connection has ended.
    fn is_healthy(&self) -> bool {
        true
    }

    async fn role(target: &Target) -> Result<Role, String> {
        let mut connection = NatsConnection::connect(target).await?;
        jetstream::role(&mut connection, target).await.map_err(RequestError::token)
    }
}

async fn read_line(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<String> {
    let mut line = String::new();
    from.take(MAX_LINE_BYTES).read_line(&mut line).await?;
    line.strip_suffix("\r\n").map(str::to_owned).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

async fn read_frame(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Frame> {
    let line = read_line(from).await?;
    let words: Vec<&str> = line.split_whitespace().collect();

    let (subject, header_bytes, total_bytes) = match words[..] {
        ["MSG", subject, .., total] => (subject, "0", total),
        ["HMSG", subject, .., headers, total] => (subject, headers, total),
        ["PING"] => return Ok(Frame::Ping),
        ["PONG"] => return Ok(Frame::Pong),
        ["-ERR", ..] => return Ok(Frame::Error(words[1..].join(" "))),
        _ => return Ok(Frame::Other),
    };

    let size = |text: &str, max| text.parse().ok().filter(|size| *size <= max).ok_or(io::ErrorKind::InvalidData);
    let total_bytes: usize = size(total_bytes, MAX_MESSAGE_BYTES)?;
    let header_bytes = size(header_bytes, total_bytes)?;

    // A message ends with a line break of its own.
    let mut headers = vec![0; total_bytes + 2];
    from.read_exact(&mut headers).await?;
    headers.truncate(total_bytes);

    let body = headers.split_off(header_bytes);
    Ok(Frame::Message { subject: subject.to_owned(), headers, body })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_message_is_split_into_headers_and_body() {
        let frame = read_frame(&mut &b"HMSG a.1 1 2 5\r\nHHabc\r\n"[..]).await.expect("it is whole");
        assert_eq!(frame, Frame::Message { subject: "a.1".to_owned(), headers: b"HH".into(), body: b"abc".into() });
    }

    #[tokio::test]
    async fn impossible_sizes_end_the_connection() {
        for bytes in ["MSG a 1 -1\r\n", "MSG a 1 99999999999\r\n", "HMSG a 1 9 2\r\nab\r\n", "MSG a 1 5\r\nab", "MSG"] {
            assert!(read_frame(&mut bytes.as_bytes()).await.is_err(), "{bytes}");
        }
    }
}
