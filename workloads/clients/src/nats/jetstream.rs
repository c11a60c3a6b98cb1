//! The requests of JetStream's API, whose bodies are JSON.
//!
//! See <https://docs.nats.io/reference/reference-protocols/nats_api_reference>.

use serde_json::{Value, json};

use super::connection::NatsConnection;
use crate::operation::BAD_REPLY;
use crate::{Effect, RequestError, Role, Target};

/// The name of the stream, and the first part of its subjects.
pub(super) const STREAM: &str = "grudge";
/// The most replicas that a stream can have.
const MAX_REPLICAS: usize = 5;

/// The codes of errors that are ordinary answers (`errors.json` of the server).
const NO_MESSAGE: u64 = 10037;
const NO_STREAM: u64 = 10059;

/// Makes a request. Returns none if the stream or the message does not exist.
pub(super) async fn call(
    connection: &mut NatsConnection,
    effect: Effect,
    subject: &str,
    body: &str,
) -> Result<Option<Value>, RequestError> {
    let answer = connection.request(effect, subject, body).await?;
    let answer: Value =
        serde_json::from_slice(&answer).map_err(|_| RequestError::Ambiguous(effect, BAD_REPLY.to_owned()))?;

    match answer.get("error").map(|error| error["err_code"].as_u64().unwrap_or(0)) {
        None => Ok(Some(answer)),
        Some(NO_MESSAGE | NO_STREAM) => Ok(None),
        // A leader may answer so after it has proposed the message.
        Some(code) => Err(RequestError::Ambiguous(effect, format!("jetstream-{code}"))),
    }
}

/// Asks for a node's role in the stream, and creates that if it is missing.
pub(super) async fn role(connection: &mut NatsConnection, target: &Target) -> Result<Role, RequestError> {
    let mut info = call(connection, Effect::None, &format!("$JS.API.STREAM.INFO.{STREAM}"), "").await?;
    if info.is_none() {
        let replicas = target.cluster.len().clamp(1, MAX_REPLICAS);
        let stream = json!({ "name": STREAM, "subjects": [format!("{STREAM}.*")], "num_replicas": replicas });
        info = call(connection, Effect::None, &format!("$JS.API.STREAM.CREATE.{STREAM}"), &stream.to_string()).await?;
    }

    Ok(match info.as_ref().map(|info| &info["cluster"]) {
        // A single server may have no cluster.
        Some(cluster) if cluster.is_null() || cluster["leader"] == connection.name => Role::Leader,
        Some(cluster) if cluster["leader"].is_string() => Role::Follower,
        _ => Role::Looking,
    })
}
