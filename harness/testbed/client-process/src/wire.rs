//! The messages between the harness and a client process, one line of JSON each.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use grudge_clients::FailedAssertion;
use grudge_clients::operation::{ErrorKind, Invocation, Outcome};
use grudge_clients::{Access, ClientOptions, Exchange, Peer, Target};
use grudge_store::json;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};

/// The longest line in bytes: a set with a million elements fits.
const MAX_LINE_BYTES: u64 = 16 << 20;

/// A request to a client process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", expecting = "internally tagged enum Request")]
pub enum ClientRequest {
    Start(Box<StartRequest>),
    Open,
    Invoke { f: String, key: Option<String>, value: Value },
    Close,
}

/// The parameters of a client: its worker, workload and node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", expecting = "struct Start")]
pub struct StartRequest {
    pub worker: usize,
    pub workload: String,
    pub node: String,
    pub address: SocketAddr,
    pub cluster: Vec<Peer>,
    pub timeout_ms: u64,
    pub ttl_ms: u64,
    #[serde(flatten)]
    pub access: Access,
    #[serde(flatten)]
    pub options: ClientOptions,
}

impl StartRequest {
    pub(super) fn new(worker: usize, workload: &str, target: &Target) -> StartRequest {
        let milliseconds = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        StartRequest {
            worker,
            workload: workload.to_owned(),
            node: target.node.clone(),
            address: target.address,
            cluster: target.cluster.to_vec(),
            timeout_ms: milliseconds(target.timeout),
            ttl_ms: milliseconds(target.ttl),
            access: Access::clone(&target.access),
            options: target.options,
        }
    }

    pub(super) fn into_target(self) -> Target {
        Target {
            node: self.node,
            address: self.address,
            cluster: Arc::from(self.cluster),
            timeout: Duration::from_millis(self.timeout_ms),
            ttl: Duration::from_millis(self.ttl_ms),
            access: Arc::new(self.access),
            options: self.options,
        }
    }
}

/// The response of a client process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", expecting = "internally tagged enum Answer")]
pub enum ClientResponse {
    Ok {
        #[serde(default)]
        value: Value,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<i64>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        over: bool,
    },
    Fail {
        error: String,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        over: bool,
    },
    Info {
        error: String,
    },
}

/// A response, with the node that got the call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(expecting = "internally tagged enum Answer")]
pub(crate) struct ClientAnswer {
    #[serde(flatten)]
    pub response: ClientResponse,
    /// The node's name or address, if it may be another than the client's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// In the answer to `start`: the options of that request on which the program acts.
    #[serde(default, deserialize_with = "option_names", skip_serializing_if = "Option::is_none")]
    pub honours: Option<Vec<String>>,
    /// What the program has sent to the system for this request, and what came back.
    #[serde(default, deserialize_with = "exchanges", skip_serializing_if = "Vec::is_empty")]
    pub exchanges: Vec<Exchange>,
    /// The kind of the error, if the program names it.
    #[serde(default, rename = "error-kind", deserialize_with = "if_it_fits", skip_serializing_if = "Option::is_none")]
    pub error_kind: Option<ErrorKind>,
    /// Set if the program has found an answer of the system wrong.
    #[serde(default, deserialize_with = "if_it_fits", skip_serializing_if = "Option::is_none")]
    pub violation: Option<FailedAssertion>,
}

/// Reads an optional field. A program may use its key for something of its own, so another form counts as absent.
fn if_it_fits<'de, D: Deserializer<'de>, T: DeserializeOwned>(deserializer: D) -> Result<Option<T>, D::Error> {
    Ok(T::deserialize(Value::deserialize(deserializer)?).ok())
}

/// Reads `honours`. A program may use that key for something of its own, so another form counts as absent.
fn option_names<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<String>>, D::Error> {
    let names = Value::deserialize(deserializer)?;
    Ok(names.as_array().map(|names| names.iter().map(as_text).collect()))
}

/// Reads `exchanges`. They only illustrate an answer, so whatever has another form is left out, and the answer counts.
fn exchanges<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Exchange>, D::Error> {
    let exchange = |fields: &Value| {
        let request = as_text(fields.get("request")?);
        let answer = fields.get("answer").filter(|answer| !answer.is_null()).map(as_text);
        Some(Exchange { request, answer })
    };

    let listed = Value::deserialize(deserializer)?;
    Ok(listed.as_array().into_iter().flatten().filter_map(exchange).collect())
}

/// Returns a string as it is, and any other value as JSON.
fn as_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

impl From<ClientResponse> for ClientAnswer {
    fn from(response: ClientResponse) -> ClientAnswer {
        ClientAnswer { response, node: None, honours: None, exchanges: Vec::new(), error_kind: None, violation: None }
    }
}

impl ClientResponse {
    /// Success without a value.
    pub(super) const DONE: ClientResponse = ClientResponse::Ok { value: Value::Null, version: None, over: false };

    pub(super) fn new(outcome: Outcome, over: bool) -> ClientResponse {
        match outcome {
            Outcome::Ok { value, version } => ClientResponse::Ok { value, version, over },
            Outcome::Fail { error } => ClientResponse::Fail { error, over },
            Outcome::Info { error } => ClientResponse::Info { error },
        }
    }

    /// Returns the outcome of a call, and whether the client accepts no more calls. Success without a value means that
    /// the operation had the value of its invocation.
    pub(super) fn into_outcome(self, call: &Invocation) -> (Outcome, bool) {
        match self {
            ClientResponse::Ok { value: Value::Null, version, over } => {
                (Outcome::Ok { value: call.value.clone(), version }, over)
            }
            ClientResponse::Ok { value, version, over } => (Outcome::Ok { value, version }, over),
            ClientResponse::Fail { error, over } => (Outcome::Fail { error }, over),
            ClientResponse::Info { error } => (Outcome::Info { error }, true),
        }
    }
}

/// Encodes a message as a line.
pub fn encode(line: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut bytes = json::compact(line)?.into_bytes();
    bytes.push(b'\n');
    Ok(bytes)
}

/// Reads the next message; `None` at the end of the input. An invalid or too long line is
/// [`io::ErrorKind::InvalidData`].
pub async fn read_message<T: for<'a> Deserialize<'a>>(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Option<T>> {
    let mut line = Vec::new();
    let read = from.take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await?;

    let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
    match line.last() {
        None => Ok(None),
        Some(b'\n') => serde_json::from_slice(&line).map(Some).map_err(|error| {
            let start = String::from_utf8_lossy(&line[..line.len().min(200)]).trim_end().to_owned();
            invalid(format!("`{start}` is not a valid message: {error}"))
        }),
        Some(_) if read as u64 == MAX_LINE_BYTES => {
            Err(invalid(format!("a message is longer than {} MiB", MAX_LINE_BYTES >> 20)))
        }

        // The writer died in the middle of a line, which counts as the end of the input.
        Some(_) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read<T: for<'a> Deserialize<'a>>(line: &Value) -> T {
        serde_json::from_value(line.clone()).unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    #[test]
    fn a_call_has_the_same_fields_as_in_the_history() {
        let call = ClientRequest::Invoke { f: "cas".to_owned(), key: Some("0".to_owned()), value: json!([1, 2]) };
        let line = json!({ "type": "invoke", "f": "cas", "key": "0", "value": [1, 2] });
        assert_eq!(serde_json::to_value(&call).expect("a request serialises"), line);
        assert_eq!(read::<ClientRequest>(&line), call);
        assert_eq!(serde_json::to_value(ClientRequest::Open).expect("a request serialises"), json!({ "type": "open" }));
    }

    #[test]
    fn a_response_may_omit_optional_fields() {
        assert_eq!(read::<ClientResponse>(&json!({ "type": "ok" })), ClientResponse::DONE);
        let write = Invocation::new("write").with(7);
        let table = [
            (json!({ "type": "fail", "error": "lost", "over": true }), (Outcome::fail("lost"), true)),
            (json!({ "type": "info", "error": "timeout" }), (Outcome::info("timeout"), true)),
            (json!({ "type": "ok" }), (Outcome::ok(7, None), false)),
            (json!({ "type": "ok", "value": 8, "version": 1 }), (Outcome::ok(8, Some(1)), false)),
        ];

        for (line, outcome) in table {
            assert_eq!(read::<ClientResponse>(&line).into_outcome(&write), outcome, "{line}");
        }
    }

    #[test]
    fn optional_fields_of_another_form_do_not_lose_the_answer() {
        let foreign: ClientAnswer =
            read(&json!({ "type": "ok", "honours": "all", "exchanges": 2, "error-kind": "odd", "violation": false }));
        assert_eq!(foreign, ClientAnswer::from(ClientResponse::DONE));

        let exchanges = json!([{ "request": { "f": "read" }, "answer": 200 }, "GET /0"]);
        let answer: ClientAnswer = read(&json!({ "type": "ok", "exchanges": exchanges }));
        let as_json = Exchange { request: r#"{"f":"read"}"#.to_owned(), answer: Some("200".to_owned()) };
        assert_eq!(answer.exchanges, [as_json]);
    }

    #[tokio::test]
    async fn an_invalid_line_is_an_error_and_an_incomplete_one_ends_the_input() {
        let mut input: &[u8] = b"{\"type\":\"open\"}\nhello\n{\"type\":\"clo";
        assert_eq!(read_message::<ClientRequest>(&mut input).await.expect("a line"), Some(ClientRequest::Open));
        let error = read_message::<ClientRequest>(&mut input).await.expect_err("not a valid message");
        assert!(error.to_string().starts_with("`hello` is not a valid message"), "{error}");
        assert_eq!(read_message::<ClientRequest>(&mut input).await.expect("the end"), None);

        let long = vec![b'x'; usize::try_from(MAX_LINE_BYTES).expect("it fits") + 1];
        let error = read_message::<ClientRequest>(&mut long.as_slice()).await.expect_err("the line is too long");
        assert!(error.to_string().contains("longer than 16 MiB"), "{error}");
    }
}
