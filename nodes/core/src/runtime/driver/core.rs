//! The task that owns the replica.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, UNIX_EPOCH};

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};

use super::StopReason;
use super::disk::WriteQueue;
use super::halt::FailpointFile;
use super::handle::{ClientInbox, ClientMessage, FromClient};
use super::identity::IdentityFile;
use super::peers::PeerQueues;
use crate::replica::failpoint::Failpoint;
use crate::replica::{ClientId, Input, NodeId, Output, Replica, ReplicaEvent};
use crate::runtime::limits::{MESSAGES_IN_A_ROW, TURN, WAITING_OUTPUTS};
use crate::runtime::outbox::{MAX_OUTPUTS, Outbox, PushResult, ReadyOutput};
use crate::runtime::{events, tasks};
use crate::storage::wal::{LogWrite, Recovered, WalError};

/// The time for which a replica that stops waits for its disk.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// A longer step is logged.
const LONG_STEP: Duration = Duration::from_millis(20);
/// Minimum time between two ticks.
const MIN_TICK_INTERVAL: Duration = Duration::from_millis(1);

/// Maximum time between two ticks.
const MAX_TICK_INTERVAL: Duration = Duration::from_secs(3_600);

/// The sources of a replica's inputs.
pub(super) struct Inbox<R: Replica> {
    pub(super) messages: mpsc::Receiver<(NodeId, R::Message)>,
    pub(super) clients: ClientInbox<R>,
    pub(super) synced: mpsc::UnboundedReceiver<Result<u64, WalError>>,
    pub(super) asked: oneshot::Receiver<()>,
    /// The reason for which the peers refuse this node.
    pub(super) refused: mpsc::Receiver<String>,
    /// The messages of peers since the last request of a client.
    pub(super) messages_in_a_row: usize,
}

pub(super) struct ReplicaTask<R: Replica> {
    id: NodeId,
    started: Instant,
    outbox: Outbox<R>,
    /// Empty between steps; kept for its capacity.
    outputs: Vec<Output<R>>,
    /// The writes of this turn, which share an fsync.
    batch: Vec<LogWrite<R::Record>>,
    /// The armed failpoint that was just reached.
    halt: Option<Failpoint>,
    writes: WriteQueue<R::Record>,
    peers: PeerQueues<R::Message>,
    clients: BTreeMap<ClientId, mpsc::Sender<R::Reply>>,
    /// The clients that wait for a single reply.
    askers: BTreeMap<ClientId, oneshot::Sender<R::Reply>>,
    failpoint_file: FailpointFile,
    /// The event file, if any.
    events: Option<events::EventWriter>,
    has_had_leader: bool,
}

enum WakeReason<R: Replica> {
    Input(Input<R>),
    Client(FromClient<R>),
    Gone(ClientId),
    Synced(Result<u64, WalError>),
    Asked,
    Refused(String),
}

/// The order of the sources is by urgency: completed writes release outputs, timers must be on time, and peers come
/// before clients. `queued` is the number of outputs that wait for the disk.
impl<R: Replica> Inbox<R> {
    fn is_turn_of_clients(&self, queued: usize) -> bool {
        self.messages_in_a_row >= MESSAGES_IN_A_ROW && queued < WAITING_OUTPUTS && !self.clients.requests.is_empty()
    }

    fn count(&mut self, reason: &WakeReason<R>) {
        match reason {
            WakeReason::Input(Input::Message { .. }) => self.messages_in_a_row += 1,
            WakeReason::Client(_) => self.messages_in_a_row = 0,
            _ => {}
        }
    }

    /// Returns the next event, if there is one. This costs much less than [`Inbox::next`].
    fn ready(&mut self, tick_due: bool, queued: usize) -> Option<WakeReason<R>> {
        if let Ok(synced) = self.synced.try_recv() {
            Some(WakeReason::Synced(synced))
        } else if tick_due {
            Some(WakeReason::Input(Input::Tick))
        } else if queued >= WAITING_OUTPUTS {
            None
        } else if !self.is_turn_of_clients(queued)
            && let Ok((from, message)) = self.messages.try_recv()
        {
            Some(WakeReason::Input(Input::Message { from, message }))
        } else if let Ok(client) = self.clients.gone.try_recv() {
            Some(WakeReason::Gone(client))
        } else {
            self.clients.requests.try_recv().ok().map(WakeReason::Client)
        }
    }

    /// Waits for the next event.
    async fn next(&mut self, wake: Instant, queued: usize) -> WakeReason<R> {
        let takes_messages = queued < MAX_OUTPUTS && !self.is_turn_of_clients(queued);
        tokio::select! {
            biased;
            _ = &mut self.asked => WakeReason::Asked,
            Some(reason) = self.refused.recv() => WakeReason::Refused(reason),
            Some(synced) = self.synced.recv() => WakeReason::Synced(synced),
            // A timer fires only when the runtime gets a turn.
            () = std::future::ready(()), if Instant::now() >= wake => WakeReason::Input(Input::Tick),
            () = sleep_until(wake) => WakeReason::Input(Input::Tick),
            Some((from, message)) = self.messages.recv(), if takes_messages => {
                WakeReason::Input(Input::Message { from, message })
            }
            Some(client) = self.clients.gone.recv() => WakeReason::Gone(client),
            Some(what) = self.clients.requests.recv(), if queued < WAITING_OUTPUTS => WakeReason::Client(what),
        }
    }
}

impl<R: Replica> ReplicaTask<R> {
    pub(super) fn new(
        id: NodeId,
        writes: WriteQueue<R::Record>,
        peers: PeerQueues<R::Message>,
        failpoint_file: FailpointFile,
        events: Option<events::EventWriter>,
    ) -> Self {
        ReplicaTask {
            id,
            started: Instant::now(),
            outbox: Outbox::new(),
            outputs: Vec::new(),
            batch: Vec::new(),
            halt: None,
            writes,
            peers,
            clients: BTreeMap::new(),
            askers: BTreeMap::new(),
            failpoint_file,
            events,
            has_had_leader: false,
        }
    }

    /// Runs the replica until it ends, and closes its log.
    pub(super) async fn run(
        mut self,
        config: R::Config,
        stored: Recovered<R::Record>,
        mut inbox: Inbox<R>,
    ) -> StopReason {
        let Err(stop) = self.steps(config, stored, &mut inbox).await;
        self.flush();
        drop(self);

        // Dropping the queue of writes ends the disk thread, whose channel closes once the directory is free.
        if timeout(CLOSE_TIMEOUT, async { while inbox.synced.recv().await.is_some() {} }).await.is_err() {
            tracing::warn!("stopping although a write is not finished");
        }
        stop
    }

    async fn steps(
        &mut self,
        config: R::Config,
        stored: Recovered<R::Record>,
        inbox: &mut Inbox<R>,
    ) -> Result<std::convert::Infallible, StopReason> {
        let mut replica = catch_panic(|| R::recover(config, Duration::ZERO, stored))?;
        if self.peers.rejoining_identity().is_some_and(IdentityFile::is_rejoining) {
            replica.rejoin();
        }

        self.learn_addresses(&mut replica);
        self.started = Instant::now();
        let mut last_tick = self.started;
        let mut turn_began = self.started;

        // A leader begins its next write when it learns that the last one is durable. It learns that after the inputs
        // that have come meanwhile, so that their entries are in that write.
        let mut durable = None;
        loop {
            while let Some(point) = self.halt.take() {
                self.halt_at(point).await;
            }

            let wanted = self.started.checked_add(replica.wake().min(self.outbox.wake()));
            let wake = wanted.unwrap_or_else(|| last_tick + MAX_TICK_INTERVAL).max(last_tick + MIN_TICK_INTERVAL);

            let now = Instant::now();
            let queued = self.outbox.len();

            // The network tasks share this thread, so ready inputs are taken only until the turn is over.
            let has_turn = now < turn_began + TURN;
            let reason = if has_turn && let Some(reason) = inbox.ready(now >= wake, queued) {
                reason
            } else if let Some(upto) = durable.take() {
                WakeReason::Input(Input::Persisted(upto))
            } else {
                self.flush();
                if !has_turn {
                    tokio::task::yield_now().await;
                }

                let reason = inbox.next(wake, queued).await;
                turn_began = Instant::now();
                reason
            };

            inbox.count(&reason);
            match reason {
                WakeReason::Input(input) => {
                    let is_tick = matches!(input, Input::Tick);
                    self.step(&mut replica, input)?;
                    if is_tick {
                        last_tick = Instant::now();
                    }
                    if let Some(reason) = replica.retirement() {
                        return Err(StopReason::Excluded(reason));
                    }
                }
                WakeReason::Client(ClientMessage::Connect { client, replies }) => {
                    // The end of a short session can arrive before its beginning.
                    if !replies.is_closed() {
                        self.clients.insert(client, replies);
                    }
                }
                WakeReason::Client(ClientMessage::Request { client, request }) => {
                    self.step(&mut replica, Input::Request { client, request })?;
                }
                WakeReason::Client(ClientMessage::Ask { client, request, reply }) => {
                    let has_left = reply.is_closed();
                    if !has_left {
                        self.askers.insert(client, reply);
                    }

                    self.step(&mut replica, Input::Request { client, request })?;
                    if has_left {
                        replica.abandon(client);
                    }
                }
                WakeReason::Gone(client) => {
                    self.clients.remove(&client);
                    if self.askers.remove(&client).is_some() {
                        replica.abandon(client);
                    }
                }
                WakeReason::Synced(Ok(upto)) => {
                    self.outbox.persisted(upto);
                    self.release();
                    durable = Some(upto);
                }
                WakeReason::Synced(Err(error)) => return Err(StopReason::Disk(error)),
                WakeReason::Asked => return Err(StopReason::Asked),

                WakeReason::Refused(_) if R::CAN_REJOIN => {
                    if !self.has_had_leader {
                        replica.rejoin();
                    }
                    self.peers.rejoining_identity().into_iter().for_each(|it| it.note_rejoining(!self.has_had_leader));
                }

                // A majority has accepted this node, so those that refuse it are the odd ones.
                WakeReason::Refused(_) if self.has_had_leader => {}
                WakeReason::Refused(reason) => return Err(StopReason::Excluded(reason)),
            }
        }
    }

    fn step(&mut self, replica: &mut R, input: Input<R>) -> Result<(), StopReason> {
        let now = self.started.elapsed();
        if let Input::Tick = input {
            replica.read_wall_clock(now, UNIX_EPOCH.elapsed().unwrap_or_default());
        }

        let mut outputs = std::mem::take(&mut self.outputs);
        catch_panic(|| {
            replica.step(now, input, &mut outputs);
            replica.check()
        })?
        .map_err(StopReason::Broken)?;

        if tracing::enabled!(tracing::Level::DEBUG) && self.started.elapsed() - now > LONG_STEP {
            tracing::debug!(took = ?(self.started.elapsed() - now), "a step was long");
        }

        let garbage = replica.take_garbage();
        if !garbage.is_empty() {
            tasks::discard(Box::new(garbage));
        }

        self.learn_addresses(replica);
        self.push(outputs.drain(..));
        self.outputs = outputs;

        for output in self.outbox.keep_alive(now, replica) {
            self.emit(ReadyOutput::Output(output));
        }
        Ok(())
    }

    fn learn_addresses(&mut self, replica: &mut R) {
        replica.take_addresses().into_iter().for_each(|(peer, addresses)| self.peers.learn(peer, addresses));
    }

    fn push(&mut self, outputs: impl IntoIterator<Item = Output<R>>) {
        for output in outputs {
            match self.outbox.push(output, |point| self.failpoint_file.is_armed(point)) {
                PushResult::Ready(ready) => self.emit(ready),
                PushResult::Write(write) => self.batch.push(write),
                PushResult::Queued => {}
            }
        }
    }

    fn release(&mut self) {
        while let Some(ready) = self.outbox.pop() {
            self.emit(ready);
        }
    }

    fn emit(&mut self, ready: ReadyOutput<R>) {
        match ready {
            ReadyOutput::Output(Output::Send { to, message }) => self.peers.send(to, message),
            ReadyOutput::Output(Output::Reply { client, reply }) => self.reply(client, reply),
            ReadyOutput::Output(Output::Event(event)) => self.report(&event),
            ReadyOutput::Output(Output::Persist(_) | Output::Rewrite(_)) => {
                unreachable!("an outbox turns writes into barriers")
            }
            ReadyOutput::Halt(point) => self.halt = Some(point),
        }
    }

    /// Stops the process at a failpoint, and continues with the outputs after it.
    async fn halt_at(&mut self, point: Failpoint) {
        self.report(&ReplicaEvent::Reached(point));
        self.flush();
        let peers = &self.peers;
        self.failpoint_file.stop_process(point, || peers.is_drained()).await;
        let held = self.outbox.resume();
        self.push(held);
    }

    fn report(&mut self, event: &ReplicaEvent) {
        log(self.id, event);
        self.has_had_leader |= matches!(event, ReplicaEvent::Leading { .. } | ReplicaEvent::Following { .. });

        if matches!(event, ReplicaEvent::Leading { .. } | ReplicaEvent::Following { .. })
            && let Some(identity) = self.peers.rejoining_identity().filter(|identity| identity.is_rejoining())
        {
            identity.note_rejoining(false);
        }

        if let Some(events) = &mut self.events {
            events.note(event);
        }
    }

    /// Hands the writes of this turn to the disk, and writes its events.
    fn flush(&mut self) {
        if !self.batch.is_empty() {
            // A disk thread that has ended has reported why.
            let _ = self.writes.send(std::mem::take(&mut self.batch));
        }

        if let Some(Err(error)) = self.events.as_mut().map(events::EventWriter::flush) {
            tracing::error!(%error, "no more events are written down");
            self.events = None;
        }
    }

    /// Sends a reply to a client. A client whose queue is full is disconnected, so that no reply is missing in the
    /// middle of a session.
    fn reply(&mut self, client: ClientId, reply: R::Reply) {
        if let Some(asker) = self.askers.remove(&client) {
            // It may have left just now.
            let _ = asker.send(reply);
        } else if let Some(replies) = self.clients.get(&client) {
            if replies.try_send(reply).is_err() {
                self.clients.remove(&client);
            }
        } else {
            // The replies for which clients give up waiting are often the large ones.
            tasks::discard(Box::new(reply));
        }
    }
}

/// Runs the replica's code. A panic counts as a broken invariant.
fn catch_panic<T>(run: impl FnOnce() -> T) -> Result<T, StopReason> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|panic| {
        let text = panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| panic.downcast_ref::<&str>().copied())
            .unwrap_or("a panic without a message");
        StopReason::Broken(text.to_owned())
    })
}

fn log(node: NodeId, event: &ReplicaEvent) {
    match event {
        ReplicaEvent::Leading { epoch } => tracing::info!(%node, epoch, "leading"),
        ReplicaEvent::Following { epoch, leader } => tracing::info!(%node, epoch, %leader, "following"),
        ReplicaEvent::Looking => tracing::info!(%node, "looking for a leader"),
        ReplicaEvent::Restored { position } => tracing::info!(%node, position, "restored from a snapshot"),
        ReplicaEvent::Applied { position, digest } => tracing::trace!(%node, position, digest, "applied"),
        ReplicaEvent::State { position, digest } => tracing::trace!(%node, position, digest, "state"),
        ReplicaEvent::Reached(point) => tracing::debug!(%node, ?point, "reached"),
    }
}
