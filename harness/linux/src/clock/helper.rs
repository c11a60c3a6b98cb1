//! `grudge clock`: a separate process for one request. The harness cannot trace the replicas itself: as their parent it
//! waits for them, and a parent that waits for children cannot also be their tracer. Reads one request on standard
//! input and writes one response on standard output, as JSON.
//!
//! It can be killed at any moment. The clocks of its targets are then right, or about to be, or as they were before, or
//! as requested.

use std::io::{self, Read, Write};
use std::process::Stdio;

use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use super::WholeNode;
use super::protocol::{ClockRequest, ClockResponse};

/// The name of the command.
pub const COMMAND: &str = "clock";

/// A request or a response, with the nodes whose clocks are changed as a whole.
#[derive(Serialize, Deserialize)]
struct WithNodes<T> {
    #[serde(flatten)]
    message: T,
    #[serde(default)]
    nodes: Vec<WholeNode>,
}

/// Runs this program with [`COMMAND`] as a separate process that executes the request.
///
/// # Errors
/// One sentence: the process could not be started or did not answer.
pub async fn ask(request: &ClockRequest) -> Result<ClockResponse, String> {
    ask_with_nodes(request, &mut Vec::new()).await
}

/// Does the same, and changes these nodes as well: all their processes, and their parameters for later programs.
pub async fn ask_with_nodes(request: &ClockRequest, nodes: &mut Vec<WholeNode>) -> Result<ClockResponse, String> {
    let no_helper = |error: io::Error| format!("cannot start the process that changes clocks: {error}");
    let program = std::env::current_exe().map_err(no_helper)?;
    let mut command = Command::new(program);
    command.arg(COMMAND).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);

    let mut child = command.spawn().map_err(no_helper)?;
    let request = WithNodes { message: request, nodes: nodes.clone() };
    let text = serde_json::to_vec(&request).map_err(|error| error.to_string())?;
    let mut input = child.stdin.take().expect("it was asked for");
    input.write_all(&text).await.map_err(no_helper)?;
    drop(input);

    let output = child.wait_with_output().await.map_err(no_helper)?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(format!("the process that changes clocks failed ({}): {}", output.status, stderr.trim()));
    }

    let answer: WithNodes<ClockResponse> = serde_json::from_slice(&output.stdout)
        .map_err(|error| format!("the process that changes clocks gave an invalid answer: {error}"))?;
    *nodes = answer.nodes;
    Ok(answer.message)
}

/// Reads a request, executes it, and writes the response.
///
/// # Errors
/// One sentence: clocks cannot be changed on this machine, or the request is invalid.
pub fn serve(mut input: impl Read, mut output: impl Write) -> Result<(), String> {
    let mut text = Vec::new();
    input.read_to_end(&mut text).map_err(|error| error.to_string())?;
    let WithNodes::<ClockRequest> { message: request, mut nodes } =
        serde_json::from_slice(&text).map_err(|error| format!("not a valid request: {error}"))?;

    let message = super::execute(&request, &mut nodes)?;
    let text = serde_json::to_vec(&WithNodes { message, nodes }).map_err(|error| error.to_string())?;
    output.write_all(&text).and_then(|()| output.flush()).map_err(|error| error.to_string())
}
