//! Commands on a node and requests to it, as a system file declares them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use grudge_clients::{Access, http};
use grudge_console::names::shortened;
use grudge_linux::container::{Container, describe_exit};
use grudge_system::own_fault::FaultTarget;
use grudge_system::{NodeCall, NodeRequest, OTHER_IP};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::launch::{DiskContent, Launcher, Streams};
use super::process::IncarnationHandle;
use super::start::ReleaseAge;
use super::tail::end_of;

/// The number of bytes at the end of a command's output that are read.
const MAX_OUTPUT_BYTES: u64 = 64 * 1024;

/// The number of characters to which an answer is shortened.
const MAX_ANSWER_CHARS: usize = 300;

/// Makes calls to a node as it is at one moment. It needs no lock of the cluster.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(super) launcher: Arc<Launcher>,
    pub(super) release: ReleaseAge,
    /// Its present incarnation; none while it is down.
    pub(super) running: Option<IncarnationHandle>,
}

/// Kills a container when dropped, unless it has ended.
struct ContainerGuard(Option<Container>);

impl Drop for ContainerGuard {
    fn drop(&mut self) {
        if let Some(container) = self.0 {
            container.abort();
        }
    }
}

impl Caller {
    /// Makes one attempt, numbered from 0. Returns the answer or the error in one line, without secrets.
    pub(crate) async fn call(&self, call: &NodeCall, attempt: usize, limit: Duration) -> Result<String, String> {
        let start = &self.launcher.start;
        let other = start.others.iter().cycle().nth(attempt).map_or(start.node.address, |other| (*other).into());
        let fill = |text: &String| text.replace(OTHER_IP, &other.to_string());

        let answered = async {
            match call {
                NodeCall::Command(line) => self.run(line.iter().map(fill).collect()).await,
                NodeCall::Request(call) => {
                    let filled = NodeRequest { request: fill(&call.request), body: fill(&call.body), ..call.clone() };
                    let address = if self.running.is_some() { start.node.address } else { other };
                    self.request(filled, SocketAddr::new(address, start.node.client_address.port()), limit).await
                }
                NodeCall::Function(call) => call.make(&self.fault_target()).await,
            }
        };

        let answer = timeout(limit, answered).await.unwrap_or_else(|_| Err(format!("no answer within {limit:?}")));
        let in_one_line = |text: String| {
            let masked = start.mask.apply(&text);
            shortened(&masked.split_whitespace().collect::<Vec<_>>().join(" "), MAX_ANSWER_CHARS)
        };
        answer.map(in_one_line).map_err(in_one_line)
    }

    /// Describes the node to a fault that the program has added.
    fn fault_target(&self) -> FaultTarget {
        let start = &self.launcher.start;
        let caller = self.clone();
        let run = move |command| {
            let caller = caller.clone();
            async move { caller.run(command).await }.boxed()
        };
        FaultTarget {
            name: start.node.name.clone(),
            address: start.node.client_address,
            data: start.data.clone(),
            run: Box::new(run),
        }
    }

    /// Sends a request to a node, which is given by its address for clients.
    async fn request(&self, call: NodeRequest, node: SocketAddr, limit: Duration) -> Result<String, String> {
        let start = &self.launcher.start;
        let address = SocketAddr::new(node.ip(), call.port.unwrap_or(node.port()));

        // The credentials and certificates apply only to the client port.
        let access = match address == node {
            true => Access { login: start.login.clone(), tls: start.tls.clone() },
            false => Access::default(),
        };

        let answer = http::request(address, &access, limit, &call.request.parse()?, call.body).await?;
        if answer.contains(&call.expect) { Ok(answer) } else { Err(format!("`{}` is not in {answer}", call.expect)) }
    }

    /// Runs a command on the node's machine, and returns its output.
    async fn run(&self, command: Vec<String>) -> Result<String, String> {
        let launch = match &self.running {
            Some(running) => self.launcher.beside(command, running.init().as_raw()),
            None => self.launcher.on_machine(vec![command], DiskContent::Installed),
        };

        let launcher = Arc::clone(&self.launcher);
        let release = self.release;
        let launched = spawn_blocking(move || {
            let output = tempfile::tempfile().map_err(|error| error.to_string())?;
            let started = launcher.launch(&launch, release, Streams::To(&output)).map_err(|error| error.to_string())?;
            Ok::<_, String>((ContainerGuard(Some(started.container)), started, output))
        });
        let (mut guard, started, output) = launched.await.map_err(|error| error.to_string())??;

        // A command ends with its node, as on a machine that fails.
        let node_ends = async {
            match &self.running {
                Some(running) => drop(running.reaped().await),
                None => std::future::pending().await,
            }
        };
        let (status, _) = tokio::select! {
            ended = started.ended() => ended.map_err(|error| error.to_string())?,
            () = node_ends => return Err("the node ended meanwhile".to_owned()),
        };
        guard.0 = None;

        let printed = end_of(output, MAX_OUTPUT_BYTES).map_err(|error| error.to_string())?;
        if status.success() { Ok(printed) } else { Err(format!("{}: {printed}", describe_exit(status))) }
    }
}
