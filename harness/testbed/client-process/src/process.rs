//! A client's process, and the pipes to it.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::FutureExt;
use futures::future::BoxFuture;
use grudge_clients::operation::{Outcome, of_program};
use grudge_linux::container::{self, Container, Launch, StartError, describe_exit};
use grudge_linux::kernel::procfs::ProcResult;
use grudge_linux::tasks;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use thiserror::Error;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::sync::watch;

use super::wire::{ClientAnswer, ClientRequest, encode, read_message};

/// A client's process with all its descendants, as faults see it.
pub struct ClientProcess {
    pub pid: Pid,
    scope: ProcessScope,
    ended: watch::Receiver<Option<ExitStatus>>,
    /// Set once a fault has killed it, or its end was reported.
    is_end_explained: AtomicBool,
}

/// The set of processes that a signal to a client reaches.
#[derive(Clone, Copy)]
enum ProcessScope {
    /// All processes of its container.
    Container(Container),
    /// Its process group, which is enough where no faults hit clients.
    Group(Pid),
}

/// The pipes to a client's process. Dropping it kills the process: after an unfinished request the pipes cannot be used
/// again.
pub(super) struct ClientPipe {
    pub(super) process: Arc<ClientProcess>,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

/// A reason why a request got no response.
#[derive(Debug, Error)]
pub(super) enum PipeError {
    /// The process had ended before the request.
    #[error("it has ended between two requests")]
    AlreadyEnded,
    /// The process ended after the request was sent.
    #[error("it ended without answering")]
    Died,
    /// The response is not a valid message.
    #[error("{0}")]
    Invalid(io::Error),
}

impl PipeError {
    pub(super) fn token(&self) -> &'static str {
        match self {
            PipeError::AlreadyEnded => of_program::GONE,
            PipeError::Died => of_program::DIED,
            PipeError::Invalid(_) => of_program::GARBAGE,
        }
    }

    /// Returns the outcome of the call that was requested.
    pub(super) fn outcome(&self) -> Outcome {
        match self {
            PipeError::AlreadyEnded => Outcome::fail(self.token()),
            PipeError::Died | PipeError::Invalid(_) => Outcome::info(self.token()),
        }
    }
}

impl ClientProcess {
    /// Returns the exit status, if the process has ended.
    pub(crate) fn ended(&self) -> Option<ExitStatus> {
        *self.ended.borrow()
    }

    /// Waits until the process was reaped; `None` if that cannot be observed.
    pub async fn reaped(&self) -> Option<ExitStatus> {
        let mut ended = self.ended.clone();
        ended.wait_for(Option::is_some).await.ok().and_then(|status| *status)
    }

    /// Notes that its end needs no further report. Returns true the first time.
    pub(super) fn explain_end(&self) -> bool {
        !self.is_end_explained.swap(true, Ordering::Relaxed)
    }

    /// Sends a signal to all its processes.
    pub fn signal(&self, signal: Signal) -> Result<(), String> {
        match self.ended() {
            Some(status) => Err(format!("it has ended: {}", describe_exit(status))),
            None => self.scope.signal(signal).map_err(|error| format!("{signal}: {error}")),
        }
    }

    /// Returns the ids of all its processes.
    pub fn pids(&self) -> ProcResult<Vec<i32>> {
        match self.scope {
            ProcessScope::Container(container) => container.processes(),
            ProcessScope::Group(leader) => Ok(vec![leader.as_raw()]),
        }
    }
}

impl ProcessScope {
    fn signal(self, signal: Signal) -> io::Result<()> {
        match (self, signal) {
            (ProcessScope::Container(container), Signal::SIGKILL) => Ok(container.kill()?),
            (ProcessScope::Container(container), _) => container.signal(signal).map_err(io::Error::other),
            (ProcessScope::Group(leader), _) => Ok(killpg(leader, signal)?),
        }
    }
}

/// The standard streams of a client.
struct Streams {
    input: OwnedFd,
    output: OwnedFd,
    errors: File,
}

/// A client that was just started.
struct StartedClient {
    /// Its main process.
    pid: Pid,
    scope: ProcessScope,
    /// Completes when it has ended.
    exit: BoxFuture<'static, io::Result<ExitStatus>>,
}

/// Starts a client in a container of its own.
fn start_in_container(
    command: &[String],
    environment: &BTreeMap<String, String>,
    streams: Streams,
) -> io::Result<StartedClient> {
    let mut init = container::command(&Launch { commands: vec![command.to_vec()], ..Launch::default() })?;
    init.envs(environment).stdin(streams.input).stdout(streams.output).stderr(streams.errors).kill_on_drop(true);

    let started = container::start(init, None).map_err(|error| match error {
        StartError::Program(_, cause) | StartError::Container(cause) => cause,
    })?;

    let container = started.container;
    let exit = started.ended().map(|ended| ended.map(|(status, _)| status));
    Ok(StartedClient { pid: container.main, scope: ProcessScope::Container(container), exit: exit.boxed() })
}

/// Starts a client without a container.
fn start_without_container(
    command: &[String],
    environment: &BTreeMap<String, String>,
    streams: Streams,
) -> io::Result<StartedClient> {
    let (program, arguments) = command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let mut command = Command::new(program);
    command.args(arguments).envs(environment).process_group(0).kill_on_drop(true);

    let mut child = command.stdin(streams.input).stdout(streams.output).stderr(streams.errors).spawn()?;
    let pid = child.id().and_then(|pid| i32::try_from(pid).ok()).map(Pid::from_raw);
    let pid = pid.expect("a child that was not waited for has a number");

    let exit = async move {
        let status = child.wait().await;
        // Its children must not outlive it.
        let _ = killpg(pid, Signal::SIGKILL);
        status
    };
    Ok(StartedClient { pid, scope: ProcessScope::Group(pid), exit: exit.boxed() })
}

impl ClientPipe {
    /// Starts a client's process, in a container of its own if faults are to reach its child processes.
    pub(super) fn spawn(
        command: &[String],
        environment: &BTreeMap<String, String>,
        log: &Path,
        in_container: bool,
    ) -> io::Result<ClientPipe> {
        let errors = OpenOptions::new().create(true).append(true).open(log)?;
        let (child_input, input) = io::pipe()?;
        let (output, child_output) = io::pipe()?;
        let streams = Streams { input: child_input.into(), output: child_output.into(), errors };

        let start = if in_container { start_in_container } else { start_without_container };
        let StartedClient { pid, scope, exit } = start(command, environment, streams)?;

        let (exit_sender, ended) = watch::channel(None);
        tasks::spawn(async move {
            match exit.await {
                Ok(status) => drop(exit_sender.send(Some(status))),
                Err(error) => tracing::error!("cannot wait for client process {pid} to end: {error}"),
            }
        });

        let input = ChildStdin::from_std(OwnedFd::from(input).into())?;
        let output = BufReader::new(ChildStdout::from_std(OwnedFd::from(output).into())?);
        let process = ClientProcess { pid, scope, ended, is_end_explained: AtomicBool::new(false) };
        Ok(ClientPipe { process: Arc::new(process), input, output })
    }

    /// Sends a request and waits for the response.
    pub(super) async fn ask(&mut self, request: &ClientRequest) -> Result<ClientAnswer, PipeError> {
        let line = encode(request).map_err(PipeError::Invalid)?;

        // If the first write fails, the client has seen nothing and the call has certainly failed. After any byte, its
        // outcome counts as unknown.
        let sent = self.input.write(&line).await.map_err(|_| PipeError::AlreadyEnded)?;
        self.input.write_all(&line[sent..]).await.map_err(|_| PipeError::Died)?;

        match read_message(&mut self.output).await {
            Ok(Some(answer)) => Ok(answer),
            Ok(None) => Err(PipeError::Died),
            Err(error) => Err(PipeError::Invalid(error)),
        }
    }
}

impl Drop for ClientPipe {
    fn drop(&mut self) {
        if let Err(error) = self.process.signal(Signal::SIGKILL) {
            tracing::debug!("client {}: {error}", self.process.pid);
        }
    }
}
