//! A question that a system file tells the harness to ask a node: an HTTP request, or a command on this machine.

use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

use super::http::{self, Call};
use super::{Target, transcript};

/// The longest time that a file may allow for an answer.
pub(crate) const MAX_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) enum Question<'a> {
    Request {
        call: Box<Call>,
        /// The client port if absent.
        port: Option<u16>,
        /// Set if the answer is the status code, and not the body.
        by_status: bool,
    },
    Command(&'a [String]),
}

/// Returns the placeholders of a question to a node, with their values.
fn placeholders(target: &Target) -> [(&'static str, String); 2] {
    let id = target.node.trim_start_matches(|c: char| !c.is_ascii_digit());
    [("{ip}", target.address.ip().to_string()), ("{id}", id.to_owned())]
}

/// Replaces the address and the number of a node in a text.
pub(crate) fn fill(text: &str, target: &Target) -> String {
    placeholders(target).iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
}

impl Question<'_> {
    /// Asks a node, and returns its answer.
    pub(crate) async fn ask(&self, target: &Target) -> Result<Vec<u8>, String> {
        let (call, port, by_status) = match self {
            Question::Request { call, port, by_status } => (call, port.unwrap_or(target.address.port()), *by_status),
            Question::Command(words) => {
                return run_command(words.iter().map(|word| fill(word, target)).collect(), target.timeout).await;
            }
        };
        let address = SocketAddr::new(target.address.ip(), port);

        // The credentials and certificates apply only to the client port.
        let access = if port == target.address.port() { &target.access } else { &Arc::default() };
        let request = call.filled(&address.to_string(), &placeholders(target)).ok_or("bad-request")?;
        let response = http::ask(address, access, target.timeout, request).await?;

        match response.status {
            status if by_status => Ok(status.to_string().into_bytes()),
            200..300 => Ok(response.body),
            status => Err(format!("http-{status}")),
        }
    }
}

/// Runs a command and returns its output, without the white space around it.
async fn run_command(command: Vec<String>, time_limit: Duration) -> Result<Vec<u8>, String> {
    let (program, arguments) = command.split_first().ok_or("no-command")?;
    transcript::request(command.join(" "));

    let running = Command::new(program).args(arguments).stdin(Stdio::null()).kill_on_drop(true).output();
    let ended = timeout(time_limit, running).await.map_err(|_| "timeout")?;
    let output = ended.map_err(|error| error.kind().to_string().replace(' ', "-"))?;

    let printed = String::from_utf8_lossy(&output.stdout);
    if output.status.success() {
        transcript::answer(printed);
        return Ok(output.stdout.trim_ascii().to_vec());
    }

    transcript::answer(format_args!("({})\n{printed}{}", output.status, String::from_utf8_lossy(&output.stderr)));
    Err("command-failed".to_owned())
}
