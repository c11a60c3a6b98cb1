//! The connection of the harness to an agent.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use grudge_cluster::cluster::client::wire;
use grudge_linux::{mutex, tasks};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use super::messages::{AgentCommand, AgentMessage, AgentRequest, AgentResponse, Notification, VERSION};
use super::{Handshake, HostError};

/// Deadline of an agent's handshake: it creates its workspace first, and removes leftovers of another.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(20);
/// Interval between heartbeats.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// An agent that sends nothing for this time is lost. A host may be very busy.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(15);
/// Time that an agent has to clean up after its connection has ended.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);

/// A handle of one agent. The agent ends when the last handle is dropped, or with [`Agent::dismiss`].
#[derive(Clone, Debug)]
pub struct Agent {
    /// None after it was dismissed.
    orders: Arc<Mutex<Option<mpsc::UnboundedSender<AgentRequest>>>>,
    connection: Arc<AgentConnection>,
}

/// State of the connection to an agent.
#[derive(Debug)]
struct AgentConnection {
    host: String,
    next_id: AtomicU64,
    waiting: Mutex<BTreeMap<u64, oneshot::Sender<AgentResponse>>>,
    /// None once it was taken.
    news: Mutex<Option<mpsc::UnboundedReceiver<Notification>>>,
    last_received: Mutex<Instant>,
    /// The reason why it is lost, once it is.
    lost: watch::Sender<Option<String>>,
}

impl Agent {
    /// Takes the standard input and output of an agent that was started; `host` is its name in messages.
    ///
    /// # Errors
    /// The agent sends no handshake, or one of another version.
    pub async fn over(
        host: &str,
        orders: impl AsyncWrite + Send + Unpin + 'static,
        answers: impl AsyncRead + Send + Unpin + 'static,
    ) -> Result<(Agent, Handshake), HostError> {
        let mut answers = BufReader::new(answers);
        let hello = read_handshake(host, &mut answers).await?;

        let (request_sender, requests) = mpsc::unbounded_channel();
        let (news_sender, news) = mpsc::unbounded_channel();
        let connection = Arc::new(AgentConnection {
            host: host.to_owned(),
            next_id: AtomicU64::new(0),
            waiting: Mutex::default(),
            news: Mutex::new(Some(news)),
            last_received: Mutex::new(Instant::now()),
            lost: watch::Sender::new(None),
        });

        tasks::spawn(write_requests(requests, orders, Arc::clone(&connection)));
        tasks::spawn(read_messages(answers, news_sender, Arc::clone(&connection)));

        let agent = Agent { orders: Arc::new(Mutex::new(Some(request_sender))), connection };

        // The heartbeats hold only a weak reference, so that dropping the last handle still ends the agent.
        tasks::spawn(send_heartbeats(Arc::downgrade(&agent.orders), Arc::clone(&agent.connection)));
        Ok((agent, hello))
    }

    /// Returns the name of its host in messages.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.connection.host
    }

    /// Waits until it is lost, and returns the reason.
    pub(super) async fn lost(&self) -> HostError {
        let mut lost = self.connection.lost.subscribe();
        let why = lost.wait_for(Option::is_some).await.map(|why| why.clone());
        self.connection.error(why.ok().flatten())
    }

    /// Takes the receiver of its notifications. It can be called only once.
    pub(super) fn news(&self) -> mpsc::UnboundedReceiver<Notification> {
        mutex::lock(&self.connection.news).take().expect("the notifications are taken only once")
    }

    /// Sends a command and waits for the response.
    pub(super) async fn ask(&self, order: AgentCommand) -> Result<AgentResponse, HostError> {
        // The request is registered before it is sent, since its response may arrive at once.
        let id = self.connection.next_id.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        mutex::lock(&self.connection.waiting).insert(id, answer);

        if let Some(orders) = mutex::lock(&self.orders).as_ref() {
            drop(orders.send(AgentRequest { id, order }));
        }

        // If the agent was lost in between, only this request can still be waiting.
        if self.connection.lost.borrow().is_some() {
            mutex::lock(&self.connection.waiting).remove(&id);
        }

        match answered.await {
            Ok(AgentResponse::Failed(error)) => Err(self.failed(error)),
            Ok(answer) => Ok(answer),
            Err(_) => Err(self.connection.error(self.connection.lost.borrow().clone())),
        }
    }

    /// Sends a command that has no result.
    pub(super) async fn tell(&self, order: AgentCommand) -> Result<(), HostError> {
        match self.ask(order).await? {
            AgentResponse::Done => Ok(()),
            other => Err(self.unexpected(&other)),
        }
    }

    pub(super) fn unexpected(&self, answer: &AgentResponse) -> HostError {
        self.failed(format!("unexpected answer {answer:?}"))
    }

    fn failed(&self, said: String) -> HostError {
        HostError::Failed { host: self.host().to_owned(), said }
    }

    /// Ends the agent, and waits until it has cleaned up.
    pub(super) async fn dismiss(&self) {
        // This closes the agent's input, which tells it to end.
        mutex::lock(&self.orders).take();
        if timeout(SHUTDOWN_TIMEOUT, self.lost()).await.is_err() {
            tracing::warn!(
                "host {}: the agent is still running {SHUTDOWN_TIMEOUT:?} after its connection ended",
                self.host()
            );
        }
    }
}

impl AgentConnection {
    fn error(&self, why: Option<String>) -> HostError {
        let why = why.unwrap_or_else(|| "its connection has ended".to_owned());
        HostError::Lost { host: self.host.clone(), why }
    }

    /// Marks it as lost; the first reason counts.
    fn mark_lost(&self, why: String) {
        self.lost.send_if_modified(|lost| lost.is_none() && lost.replace(why).is_none());

        // Dropping the senders wakes every request that still waits.
        mutex::lock(&self.waiting).clear();
    }
}

async fn read_handshake(host: &str, answers: &mut BufReader<impl AsyncRead + Unpin>) -> Result<Handshake, HostError> {
    let lost = |why: String| HostError::Lost { host: host.to_owned(), why };
    match timeout(HANDSHAKE_TIMEOUT, wire::read_message(answers)).await {
        Ok(Ok(Some(AgentMessage::Hello(hello)))) if hello.version == VERSION => Ok(hello),
        Ok(Ok(Some(AgentMessage::Hello(hello)))) => {
            Err(lost(format!("its agent has protocol version {}, but this program has {VERSION}", hello.version)))
        }
        Ok(Ok(Some(_))) => Err(lost("its agent did not start with a handshake".to_owned())),
        Ok(Ok(None)) => Err(lost("its agent ended before the handshake".to_owned())),
        Ok(Err(error)) => Err(lost(error.to_string())),
        Err(_) => Err(lost(format!("its agent did not answer within {HANDSHAKE_TIMEOUT:?}"))),
    }
}

async fn write_requests(
    mut orders: mpsc::UnboundedReceiver<AgentRequest>,
    mut stream: impl AsyncWrite + Unpin,
    connection: Arc<AgentConnection>,
) {
    while let Some(request) = orders.recv().await {
        let written = async {
            stream.write_all(&wire::encode(&request)?).await?;
            stream.flush().await
        };

        let written: io::Result<()> = written.await;
        if let Err(error) = written {
            return connection.mark_lost(format!("cannot write to its agent: {error}"));
        }
    }

    // The end of its input tells the agent to end.
    drop(stream.shutdown().await);
}

async fn read_messages(
    mut stream: impl AsyncBufReadExt + Unpin,
    news: mpsc::UnboundedSender<Notification>,
    connection: Arc<AgentConnection>,
) {
    loop {
        let message = wire::read_message(&mut stream).await;
        *mutex::lock(&connection.last_received) = Instant::now();

        match message {
            Ok(Some(AgentMessage::Answer { id, answer })) => {
                if let Some(waiting) = mutex::lock(&connection.waiting).remove(&id) {
                    drop(waiting.send(answer));
                }
            }
            // If nothing reads the notifications, they are dropped.
            Ok(Some(AgentMessage::News(item))) => drop(news.send(item)),
            Ok(Some(AgentMessage::Hello(_))) => return connection.mark_lost("its agent was restarted".to_owned()),
            Ok(None) => return connection.mark_lost("its agent or the connection to it has ended".to_owned()),
            Err(error) => return connection.mark_lost(format!("invalid message from its agent: {error}")),
        }
    }
}

/// Sends heartbeats until the connection ends.
async fn send_heartbeats(
    orders: std::sync::Weak<Mutex<Option<mpsc::UnboundedSender<AgentRequest>>>>,
    connection: Arc<AgentConnection>,
) {
    loop {
        let Some(orders) = orders.upgrade() else { return };
        let id = connection.next_id.fetch_add(1, Ordering::Relaxed);
        let sent = mutex::lock(&orders)
            .as_ref()
            .map(|orders| orders.send(AgentRequest { id, order: AgentCommand::Ping }).is_ok());
        if sent != Some(true) {
            return;
        }

        drop(orders);
        sleep(HEARTBEAT_INTERVAL).await;
        let silent = mutex::lock(&connection.last_received).elapsed();
        if silent > SILENCE_TIMEOUT {
            return connection.mark_lost(format!("nothing received from its agent for {} s", silent.as_secs()));
        }
    }
}
