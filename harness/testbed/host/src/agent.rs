//! The agent: runs one node on its host and executes the requests of the harness.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use async_trait::async_trait;
use grudge_clients::{Client, Connect, Role, Target};
use grudge_cluster::cluster::Cluster;
use grudge_cluster::cluster::client::wire;
use grudge_cluster::cluster::tail::Tail;
use grudge_cluster::fault::{FaultKind, Proof};
use grudge_linux::net::{ExemptConnection, ProbeSocket, REPEAT};
use grudge_linux::{mutex, tasks};
use grudge_system::Need;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tokio::io::{AsyncBufRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, spawn_blocking};
use tokio::time::{sleep, timeout};

use super::interfaces;
use super::messages::{
    AgentCommand, AgentMessage, AgentRequest, AgentResponse, Handshake, Notification, StartNode, VERSION,
};
use super::workspace::Workspace;

/// The agent ends if it receives nothing from the harness for this time.
const IDLE_LIMIT: Duration = Duration::from_secs(60);
/// Interval at which the node's log and events are read.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The longest time for which a round of datagrams is sent if nothing ends it.
const MAX_ROUND_TIME: Duration = Duration::from_secs(30);

/// Serves requests until the input ends, or until none has arrived for a minute.
///
/// # Errors
/// The input is not a valid request, or responses can no longer be written.
pub async fn serve(
    workspace: Workspace,
    exempt: Option<&str>,
    mut input: impl AsyncBufRead + Unpin,
    output: impl AsyncWrite + Unpin + Send + 'static,
) -> Result<()> {
    let exempt = exempt.map(str::parse).transpose().map_err(|why: String| anyhow!(why))?;

    let (messages, queue) = mpsc::unbounded_channel();
    let mut writer = tasks::spawn(write_messages(queue, output));
    messages.send(AgentMessage::Hello(handshake(&workspace)?)).ok();

    let server = Arc::new(AgentServer {
        workspace,
        exempt,
        messages,
        node: OnceLock::new(),
        prober: OnceLock::new(),
        round: Mutex::default(),
        proofs: Mutex::default(),
        last_proof: AtomicU64::default(),
    });

    loop {
        let request: AgentRequest = tokio::select! {
            request = timeout(IDLE_LIMIT, wire::read_message(&mut input)) => match request {
                Ok(Ok(Some(request))) => request,
                Ok(Ok(None)) => return Ok(()),
                Ok(Err(error)) => return Err(error).context("cannot read the requests of grudge"),
                Err(_) => bail!("nothing received from grudge for {IDLE_LIMIT:?}"),
            },
            ended = &mut writer => return ended?.context("cannot answer grudge"),
        };

        // Requests run concurrently, so that a slow fault delays neither heartbeats nor the end of another.
        let server = Arc::clone(&server);
        tasks::spawn(async move {
            let executed = server.execute(request.order).await;
            let answer = executed.unwrap_or_else(|error| AgentResponse::Failed(format!("{error:#}")));
            server.send(AgentMessage::Answer { id: request.id, answer });
        });
    }
}

async fn write_messages(
    mut queue: mpsc::UnboundedReceiver<AgentMessage>,
    mut output: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    while let Some(message) = queue.recv().await {
        output.write_all(&wire::encode(&message)?).await?;
        output.flush().await?;
    }
    Ok(())
}

fn handshake(workspace: &Workspace) -> Result<Handshake> {
    let kernel = nix::sys::utsname::uname().context("cannot read the kernel's name and version")?;
    Ok(Handshake {
        version: VERSION,
        program: std::env::current_exe().context("cannot find grudge's own program file")?,
        folder: workspace.folder.clone(),
        kernel: kernel.release().to_string_lossy().into_owned(),
        addresses: interfaces::all().context("cannot list the addresses of this host")?,
        sources: interfaces::sources().context("cannot list the addresses of this host")?,
    })
}

/// The agent's state, shared by all requests that it executes at once.
struct AgentServer {
    workspace: Workspace,
    exempt: Option<ExemptConnection>,
    messages: mpsc::UnboundedSender<AgentMessage>,
    node: OnceLock<AgentNode>,
    prober: OnceLock<Arc<ProbeSocket>>,
    /// The task of the current round of datagrams.
    round: Mutex<Option<AbortHandle>>,
    /// The proofs that the harness has not asked for yet, by their numbers.
    proofs: Mutex<BTreeMap<u64, Proof>>,
    last_proof: AtomicU64,
}

/// Refuses all connections: only the harness sends requests to the node.
struct NullConnect;

#[async_trait]
impl Connect for NullConnect {
    async fn connect(&self, _target: &Target) -> Result<Box<dyn Client>, String> {
        Err("an agent has no clients".to_owned())
    }

    async fn role(&self, _target: &Target) -> Result<Role, String> {
        Err("an agent does not ask nodes for their role".to_owned())
    }
}

/// The node, and what has been reported of it.
struct AgentNode {
    cluster: Cluster,
    reported: Arc<Mutex<ReportedState>>,
}

/// Position up to which the node's files and crashes have been reported.
struct ReportedState {
    log: Tail,
    events: Tail,
    crashes: usize,
}

impl AgentServer {
    async fn execute(self: &Arc<AgentServer>, command: AgentCommand) -> Result<AgentResponse> {
        match command {
            AgentCommand::Ping => Ok(AgentResponse::Done),
            AgentCommand::Examine { faults, needs } => self.examine(faults, needs).await,
            AgentCommand::Start(parameters) => self.start(*parameters).await,
            AgentCommand::Runs => Ok(AgentResponse::Runs(self.node()?.cluster.running().await == [true])),

            AgentCommand::Fault { fault, seed } => {
                let begun = self.node()?.cluster.begin_fault(&fault, &mut ChaCha8Rng::seed_from_u64(seed)).await;
                Ok(begun.map_or_else(AgentResponse::NoFault, |begun| self.acted(begun.id, begun.proof)))
            }
            AgentCommand::Stop { id } => {
                let ended = self.node()?.cluster.end_fault(id).await;
                Ok(ended.map_or_else(AgentResponse::NoFault, |proof| self.acted(id, proof)))
            }
            AgentCommand::Prove { proof } => {
                let proof = mutex::lock(&self.proofs).remove(&proof);
                let receipt = proof.context("there is no such proof")?.receipt().await;
                Ok(receipt.map_or_else(AgentResponse::NoFault, |receipt| AgentResponse::Receipts(vec![receipt])))
            }
            AgentCommand::OtherFaults { are_active } => {
                self.node()?.cluster.set_other_faults(are_active).await;
                Ok(AgentResponse::Done)
            }
            AgentCommand::HealAll => {
                let healed = self.node()?.cluster.heal_all().await;
                Ok(healed.map_or_else(AgentResponse::NoFault, AgentResponse::Receipts))
            }
            AgentCommand::Listen { at } => self.listen(at),

            AgentCommand::Shut { deaf_to, mute_to } => {
                let firewall = self.workspace.firewall.clone().map_err(|why| anyhow!(why))?;
                let exempt = self.exempt;
                spawn_blocking(move || firewall.drop_packets(&deaf_to, &mute_to, exempt)).await??;
                Ok(AgentResponse::Done)
            }

            AgentCommand::Probe { round, to } => self.probe(round, to),

            AgentCommand::Down => {
                let node = self.node()?;
                node.cluster.end().await;
                self.report_news(node);
                Ok(AgentResponse::Done)
            }
        }
    }

    /// Keeps a proof until the harness asks for it.
    fn acted(&self, id: u64, proof: Proof) -> AgentResponse {
        let number = self.last_proof.fetch_add(1, Ordering::Relaxed);
        mutex::lock(&self.proofs).insert(number, proof);
        AgentResponse::Acted { id, proof: number }
    }

    fn send(&self, message: AgentMessage) {
        // If nothing reads the messages, the agent is about to end.
        drop(self.messages.send(message));
    }

    fn node(&self) -> Result<&AgentNode> {
        self.node.get().context("no node was started on this host")
    }

    /// Finds the faults that this host cannot inject, and the needs that it does not meet.
    async fn examine(&self, faults: BTreeSet<FaultKind>, needs: Vec<Need>) -> Result<AgentResponse> {
        let firewall = self.workspace.firewall.clone().map(drop);

        // The checks block, and some start a runtime of their own.
        let examined = spawn_blocking(move || {
            let unable = faults.into_iter().filter_map(|kind| Some((kind, unsupported(kind, &firewall)?))).collect();
            let missing = needs.into_iter().filter(|need| !need.is_met()).collect();
            AgentResponse::Examined { unable, missing }
        });
        Ok(examined.await?)
    }

    async fn start(self: &Arc<AgentServer>, parameters: StartNode) -> Result<AgentResponse> {
        let StartNode { start, prepare, patience: start_timeout } = parameters;
        let reported = ReportedState {
            log: Tail::from_its_start(start.log.clone()),
            events: Tail::from_its_start(start.events.clone()),
            crashes: 0,
        };

        let cluster = Cluster::alone(start, &prepare, Arc::new(NullConnect), start_timeout).await?;
        let node = AgentNode { cluster, reported: Arc::new(Mutex::new(reported)) };
        if self.node.set(node).is_err() {
            bail!("this host already runs a node");
        }

        let server = Arc::clone(self);
        tasks::spawn(async move {
            while let Ok(node) = server.node() {
                server.report_news(node);
                sleep(POLL_INTERVAL).await;
            }
        });
        Ok(AgentResponse::Done)
    }

    /// Reports news of the node. Its output before a crash is reported before the crash.
    fn report_news(&self, node: &AgentNode) {
        let reported = &mut *mutex::lock(&node.reported);

        // The crashes are read first, so that everything that a node wrote before its crash is read afterwards.
        let crashes = node.cluster.crashes();
        self.forward_lines(&mut reported.log, Notification::Log);
        self.forward_lines(&mut reported.events, Notification::Events);

        for crash in &crashes[reported.crashes..] {
            self.send(AgentMessage::News(Notification::Crash(crash.clone())));
        }
        reported.crashes = crashes.len();
    }

    /// Sends all new lines of a file.
    fn forward_lines(&self, tail: &mut Tail, notification: fn(String) -> Notification) {
        loop {
            let lines = tail.new_lines();
            if lines.is_empty() {
                return;
            }
            self.send(AgentMessage::News(notification(lines)));
        }
    }

    /// Opens the socket for probes, and answers with its port.
    fn listen(&self, at: Ipv4Addr) -> Result<AgentResponse> {
        let socket = std::net::UdpSocket::bind((at, 0)).with_context(|| format!("cannot open a UDP socket at {at}"))?;
        socket.set_nonblocking(true)?;

        let prober = ProbeSocket::new(socket)?;
        let port = prober.port()?;
        if self.prober.set(Arc::new(prober)).is_err() {
            bail!("this host already has a socket for probes");
        }

        Ok(AgentResponse::Listens(port))
    }

    /// Starts a round of datagrams and ends the previous one.
    fn probe(self: &Arc<AgentServer>, round: u64, to: Vec<((usize, usize), SocketAddr)>) -> Result<AgentResponse> {
        let prober = Arc::clone(self.prober.get().context("this host has no socket for probes")?);
        let server = Arc::clone(self);

        let task = tasks::spawn(async move {
            let report_heard = |link| server.send(AgentMessage::News(Notification::Heard { round, link }));
            let send = async {
                loop {
                    for (link, address) in &to {
                        prober.send(round, *link, *address).await;
                    }
                    sleep(REPEAT).await;
                }
            };
            drop(timeout(MAX_ROUND_TIME, async { tokio::join!(prober.listen(round, report_heard), send) }).await);
        });

        let before = mutex::lock(&self.round).replace(task.abort_handle());
        if let Some(before) = before {
            before.abort();
        }
        Ok(AgentResponse::Done)
    }
}

/// Returns the reason why a kind of fault cannot be injected here, if there is one. Each is tested.
fn unsupported(kind: FaultKind, firewall: &Result<(), String>) -> Option<String> {
    match kind {
        FaultKind::Partition => firewall.clone().err(),
        kind => (kind.about().missing)(),
    }
}
