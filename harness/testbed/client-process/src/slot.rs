//! The slot of a worker: its current client process, which is replaced after it has died.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use grudge_clients::FailedAssertion;
use grudge_clients::holders::Holders;
use grudge_clients::operation::{ErrorKind, Invocation, Outcome, of_program};
use grudge_clients::planner::Planner;
use grudge_clients::worker::Worker;
use grudge_clients::{Client, Connect, Role, Target, transcript};
use grudge_linux::mutex::lock;
use tokio::sync::watch;
use tokio::time::timeout;

use super::process::{ClientPipe, ClientProcess, PipeError};
use super::wire::{ClientAnswer, ClientRequest, ClientResponse, StartRequest};

/// Time limit for a client program to be ready.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// The configuration that all clients of a run share.
pub struct ClientConfig {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// Runs each client in a container of its own, as client faults need it.
    pub in_containers: bool,
    /// The name of the workload.
    pub workload: String,
    /// The folder for their standard error.
    pub logs: PathBuf,
    /// Additional environment variables.
    pub environment: BTreeMap<String, String>,
    /// The harness's own connector, which asks nodes for their role.
    pub asks: Arc<dyn Connect>,
}

impl ClientConfig {
    /// Returns the file that has the standard error of a worker's processes.
    pub(crate) fn log(&self, worker: usize) -> PathBuf {
        self.logs.join(format!("{worker}.log"))
    }
}

/// What the slots of a run share.
pub(super) struct Shared {
    pub(super) config: ClientConfig,
    pub(super) planner: Option<Arc<dyn Planner>>,
    pub(super) holders: Mutex<Holders>,
    /// The number of times that a program has failed by itself.
    pub(super) failures: AtomicUsize,
    /// The first assertion of a program that has failed.
    pub(super) violation: OnceLock<ReportedViolation>,
}

/// An assertion that has failed in a client program.
#[derive(Clone, Debug)]
pub struct ReportedViolation {
    /// The worker whose program has reported it.
    pub worker: usize,
    /// What the program has said.
    pub assertion: FailedAssertion,
}

/// The state in which faults keep the client of a slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientState {
    /// No fault is active.
    #[default]
    Free,
    /// The client is stopped, and timeouts of its calls are suspended.
    Paused,
    /// The client was killed and is not replaced yet.
    Dead,
}

/// The slot of one worker. Clones share it.
#[derive(Clone)]
pub struct ClientSlot(Arc<SlotInner>);

struct SlotInner {
    worker: usize,
    shared: Arc<Shared>,
    state: watch::Sender<ClientState>,
    /// The current process, or the last one.
    process: Mutex<Option<Arc<ClientProcess>>>,
    /// The pipes to that process, unless a request is in progress.
    pipe: Mutex<Option<ClientPipe>>,
    /// The target of its clients, once it is known.
    target: Mutex<Option<Target>>,
    /// The options that its program has named in the answer to `start`, if it has named any.
    honours: Mutex<Option<Vec<String>>>,
}

/// A session of the slot's current process.
struct SlotSession {
    slot: ClientSlot,
    process: Arc<ClientProcess>,
    target: Target,
    over: bool,
    /// The node that the last answer has named.
    answered_by: Option<String>,
    /// The kind of error that it has named.
    error_kind: Option<ErrorKind>,
}

impl ClientSlot {
    pub(super) fn new(worker: usize, shared: Arc<Shared>) -> ClientSlot {
        ClientSlot(Arc::new(SlotInner {
            worker,
            shared,
            state: watch::Sender::default(),
            process: Mutex::default(),
            pipe: Mutex::default(),
            target: Mutex::default(),
            honours: Mutex::default(),
        }))
    }

    /// Returns the options on which its program says that it acts; none if it does not say.
    pub(super) fn honours(&self) -> Option<Vec<String>> {
        lock(&self.0.honours).clone()
    }

    /// Returns the state of its client, as faults change it.
    pub(crate) fn state(&self) -> watch::Receiver<ClientState> {
        self.0.state.subscribe()
    }

    /// Returns the current process, if it is alive.
    pub fn process(&self) -> Option<Arc<ClientProcess>> {
        lock(&self.0.process).clone().filter(|process| process.ended().is_none())
    }

    /// Returns true if its client is alive and free of faults.
    pub(crate) fn is_free(&self) -> bool {
        self.process().is_some() && *self.0.state.borrow() == ClientState::Free
    }

    /// Sets the client's fault state and returns its process if it is alive. It holds the lock, so no replacement can
    /// start in between.
    pub fn set_state(&self, state: ClientState) -> Option<Arc<ClientProcess>> {
        let process = lock(&self.0.process);
        self.0.state.send_replace(state);

        if let (ClientState::Dead, Some(killed)) = (state, &*process) {
            killed.explain_end();
        }
        process.clone().filter(|process| process.ended().is_none())
    }

    /// Starts the first process.
    pub(super) async fn fill(&self, target: &Target) -> Result<(), String> {
        *lock(&self.0.target) = Some(target.clone());
        self.refill().await.map(drop)
    }

    /// Starts a new process before it is needed, and returns it once it is ready.
    pub async fn refill(&self) -> Result<Arc<ClientProcess>, String> {
        let target = lock(&self.0.target).clone().ok_or("it was never started")?;

        let pipe = self.spawn(&mut lock(&self.0.process))?;
        let pipe = self.start(pipe, &target).await?;
        let process = Arc::clone(&pipe.process);
        self.release_pipe(pipe);
        Ok(process)
    }

    /// Takes the pipes to the current process, or starts a new one if that has ended.
    async fn acquire_pipe(&self, target: &Target) -> Result<ClientPipe, String> {
        *lock(&self.0.target) = Some(target.clone());
        let idle = lock(&self.0.pipe).take();
        if let Some(pipe) = idle {
            if pipe.process.ended().is_none() {
                return Ok(pipe);
            }
            self.report(&pipe.process, &PipeError::AlreadyEnded);
        }

        // The state is read under the lock that `set_state` holds, so a client that was just killed stays dead until
        // its fault ends.
        let pipe = {
            let mut process = lock(&self.0.process);
            if *self.0.state.borrow() == ClientState::Dead {
                return Err("client-dead".to_owned());
            }
            self.spawn(&mut process)?
        };
        self.start(pipe, target).await
    }

    /// Sends a new process its parameters.
    async fn start(&self, mut pipe: ClientPipe, target: &Target) -> Result<ClientPipe, String> {
        let start = StartRequest::new(self.0.worker, &self.0.shared.config.workload, target);
        let answer = timeout(START_TIMEOUT, pipe.ask(&ClientRequest::Start(Box::new(start)))).await;
        let answer = answer.map_err(|_| format!("no answer to `start` within {} s", START_TIMEOUT.as_secs()))?;
        let answer = answer.map_err(|error| self.report(&pipe.process, &error))?;

        *lock(&self.0.honours) = answer.honours;
        match answer.response {
            ClientResponse::Ok { .. } => Ok(pipe),
            ClientResponse::Fail { error, .. } | ClientResponse::Info { error } => Err(error),
        }
    }

    fn spawn(&self, process: &mut Option<Arc<ClientProcess>>) -> Result<ClientPipe, String> {
        let ClientConfig { command, in_containers, environment, .. } = &self.0.shared.config;
        let log = self.0.shared.config.log(self.0.worker);
        let pipe = ClientPipe::spawn(command, environment, &log, *in_containers).map_err(|error: io::Error| {
            tracing::warn!("cannot start client {} (`{}`): {error}", self.0.worker, command.join(" "));
            of_program::MISSING.to_owned()
        })?;

        *process = Some(Arc::clone(&pipe.process));
        Ok(pipe)
    }

    fn release_pipe(&self, pipe: ClientPipe) {
        *lock(&self.0.pipe) = Some(pipe);
    }

    /// Reports the error that is the end of a process, unless a fault has killed that. Returns the short token that the
    /// history gets.
    fn report(&self, process: &ClientProcess, error: &PipeError) -> String {
        if process.explain_end() {
            self.count_failure(error);
        }
        error.token().to_owned()
    }

    /// Counts a failure of the program. The first of a run is a warning; a program that fails once may fail at every
    /// request, so the others are only logged.
    fn count_failure(&self, cause: impl Display) {
        let worker = self.0.worker;
        if self.0.shared.failures.fetch_add(1, Ordering::Relaxed) > 0 {
            return tracing::info!("client {worker}: {cause}");
        }

        let log = self.0.shared.config.log(worker);
        tracing::warn!("the program of client {worker} has failed: {cause}; its log is {}", log.display());
    }
}

#[async_trait]
impl Connect for ClientSlot {
    async fn connect(&self, target: &Target) -> Result<Box<dyn Client>, String> {
        let mut pipe = self.acquire_pipe(target).await?;
        let opened = pipe.ask(&ClientRequest::Open).await.map_err(|error| self.report(&pipe.process, &error))?;
        let process = Arc::clone(&pipe.process);
        self.release_pipe(pipe);

        match opened.response {
            ClientResponse::Ok { .. } => Ok(Box::new(SlotSession {
                slot: self.clone(),
                process,
                target: target.clone(),
                over: false,
                answered_by: None,
                error_kind: None,
            })),

            // The requests that open a session are of interest only if they fail.
            ClientResponse::Fail { error, .. } | ClientResponse::Info { error } => {
                transcript::extend(opened.exchanges);
                Err(error)
            }
        }
    }

    /// A program learns its timeout only at its start, so its process has to go.
    fn disconnect(&self) {
        if let Some(pipe) = lock(&self.0.pipe).take() {
            pipe.process.explain_end();
        }
    }

    async fn role(&self, target: &Target) -> Result<Role, String> {
        self.0.shared.config.asks.role(target).await
    }

    fn patience(&self) -> Duration {
        self.0.shared.config.asks.patience()
    }
}

impl SlotSession {
    /// Updates the record of lock holders with this worker's calls.
    fn update_holders(&self, update: impl FnOnce(&mut Holders, Worker)) {
        update(&mut lock(&self.slot.0.shared.holders), Worker(self.slot.0.worker));
    }

    /// Returns the name of the node with that address, with or without a port. Any other text stays as it is.
    fn name_of(&self, node: String) -> String {
        let address = node.parse().ok().or_else(|| Some(SocketAddr::new(node.parse().ok()?, 0)));
        address.and_then(|address| self.target.node_at(address)).map_or(node, str::to_owned)
    }

    fn owns(&self, pipe: &ClientPipe) -> bool {
        Arc::ptr_eq(&pipe.process, &self.process) && self.process.ended().is_none()
    }

    async fn ask(&mut self, request: &ClientRequest) -> Result<ClientAnswer, PipeError> {
        // A process that has replaced this one does not know this session.
        let mut pipe = lock(&self.slot.0.pipe).take_if(|pipe| self.owns(pipe)).ok_or(PipeError::AlreadyEnded)?;
        let mut answer = pipe.ask(request).await?;
        self.slot.release_pipe(pipe);

        if let Some(assertion) = answer.violation.take() {
            let worker = self.slot.0.worker;
            self.slot.0.shared.violation.get_or_init(|| ReportedViolation { worker, assertion });
        }
        Ok(answer)
    }
}

#[async_trait]
impl Client for SlotSession {
    async fn invoke(&mut self, invocation: &Invocation) -> Outcome {
        let Invocation { f, key, value } = invocation.clone();
        self.update_holders(|holders, worker| holders.called(worker, invocation));

        self.answered_by = None;
        self.error_kind = None;

        let (outcome, over) = match self.ask(&ClientRequest::Invoke { f: f.to_owned(), key, value }).await {
            Ok(answer) => {
                transcript::extend(answer.exchanges);
                self.answered_by = answer.node.map(|node| self.name_of(node));
                self.error_kind = answer.error_kind;

                let planner = &self.slot.0.shared.planner;
                if let (Some(planner), ClientResponse::Fail { over: false, .. }) = (planner, &answer.response) {
                    planner.refusals().note(Worker(self.slot.0.worker));
                }

                // In the operations of a plan, null is a result like any other.
                match planner.is_some() {
                    true => answer.response.into_outcome(&Invocation::new(f)),
                    false => answer.response.into_outcome(invocation),
                }
            }
            Err(error) => {
                self.slot.report(&self.process, &error);
                (error.outcome(), true)
            }
        };

        if matches!(&outcome, Outcome::Info { error } if error == of_program::EXCEPTION) {
            self.slot.count_failure(format_args!("it has met an error that it does not know in `{f}`"));
        }

        self.update_holders(|holders, worker| holders.ended(worker, invocation, &outcome));
        self.over = over;
        outcome
    }

    fn alive(&self) -> bool {
        !self.over && self.process.ended().is_none()
    }

    fn answered_by(&self) -> Option<String> {
        self.answered_by.clone()
    }

    fn error_kind(&self) -> Option<ErrorKind> {
        self.error_kind
    }

    async fn close(&mut self) {
        self.over = true;

        // The operations are over, so a program that exits in place of an answer has lost nothing.
        if let Err(error) = self.ask(&ClientRequest::Close).await {
            tracing::info!("client {}, on `close`: {error}", self.slot.0.worker);
        }
    }
}

impl Drop for SlotSession {
    fn drop(&mut self) {
        self.update_holders(Holders::gone);
    }
}
