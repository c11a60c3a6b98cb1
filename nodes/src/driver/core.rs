//! The thread that owns the replica.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::StopReason;
use super::disk::WriteQueue;
use super::halt::FailpointFile;
use super::handle::{ClientInbox, FromClient};
use super::peers::PeerQueues;
use crate::events;
use crate::outbox::{Outbox, PushResult, ReadyOutput};
use crate::replica::{ClientId, Input, NodeId, Output, Replica, ReplicaEvent};
use crate::wal::WalError;

/// Maximum number of outputs that wait for the disk; beyond it no new input is accepted.
const MAX_QUEUED_OUTPUTS: usize = 16_384;
/// Minimum time between two ticks.
const SHORTEST_TICK: Duration = Duration::from_millis(1);

/// Maximum time between two ticks.
const LONGEST_TICK: Duration = Duration::from_secs(3_600);

/// The sources of a replica's inputs.
pub(super) struct Inbox<R: Replica> {
    pub(super) messages: mpsc::Receiver<(NodeId, R::Message)>,
    pub(super) clients: ClientInbox<R>,
    pub(super) synced: mpsc::UnboundedReceiver<Result<u64, WalError>>,
    pub(super) asked: oneshot::Receiver<()>,
}

pub(super) struct ReplicaThread<R: Replica> {
    id: NodeId,
    started: Instant,
    outbox: Outbox<R>,
    writes: WriteQueue<R::Record>,
    peers: PeerQueues<R::Message>,
    clients: BTreeMap<ClientId, mpsc::Sender<R::Reply>>,
    failpoint_file: FailpointFile,
    /// The event file, if any.
    events: Option<events::EventWriter>,
}

enum WakeReason<R: Replica> {
    Input(Input<R>),
    Client(FromClient<R>),
    Gone(ClientId),
    Synced(Result<u64, WalError>),
    Asked,
}

impl<R: Replica> ReplicaThread<R> {
    pub(super) fn new(
        id: NodeId,
        writes: WriteQueue<R::Record>,
        peers: PeerQueues<R::Message>,
        failpoint_file: FailpointFile,
        events: Option<events::EventWriter>,
    ) -> Self {
        let (outbox, clients) = (Outbox::new(), BTreeMap::new());
        ReplicaThread { id, started: Instant::now(), outbox, writes, peers, clients, failpoint_file, events }
    }

    /// Runs the replica until it ends, and closes its log.
    pub(super) async fn run(mut self, config: R::Config, records: Vec<R::Record>, inbox: Inbox<R>) -> StopReason {
        let stop = match self.steps(config, records, inbox).await {
            Ok(never) => match never {},
            Err(stop) => stop,
        };
        self.writes.close();
        stop
    }

    async fn steps(
        &mut self,
        config: R::Config,
        records: Vec<R::Record>,
        mut inbox: Inbox<R>,
    ) -> Result<std::convert::Infallible, StopReason> {
        let now = self.started.elapsed();
        let mut replica = catch_panic(|| R::recover(config, now, records))?;
        let mut ticked = self.started;
        loop {
            let wanted = self.started.checked_add(replica.wake()).unwrap_or_else(|| ticked + LONGEST_TICK);
            let wake = wanted.max(ticked + SHORTEST_TICK);
            match self.next(&mut inbox, wake).await {
                WakeReason::Input(input) => {
                    let is_tick = matches!(input, Input::Tick);
                    self.step(&mut replica, input)?;
                    if is_tick {
                        ticked = Instant::now();
                    }
                }
                WakeReason::Client(FromClient::Connect { client, replies }) => {
                    // The end of a short session can arrive before its beginning.
                    if !replies.is_closed() {
                        self.clients.insert(client, replies);
                    }
                }
                WakeReason::Client(FromClient::Request { client, request }) => {
                    self.step(&mut replica, Input::Request { client, request })?;
                }
                WakeReason::Gone(client) => {
                    self.clients.remove(&client);
                }
                WakeReason::Synced(Ok(upto)) => {
                    self.outbox.persisted(upto);
                    self.release();
                    self.step(&mut replica, Input::Persisted(upto))?;
                }
                WakeReason::Synced(Err(error)) => return Err(StopReason::Disk(error)),
                WakeReason::Asked => return Err(StopReason::Asked),
            }
        }
    }

    /// Waits for the next event. The order is by urgency: completed writes release outputs, timers must be on time, and
    /// peers come before clients.
    async fn next(&self, inbox: &mut Inbox<R>, wake: Instant) -> WakeReason<R> {
        let room = self.outbox.len() < MAX_QUEUED_OUTPUTS;
        tokio::select! {
            biased;
            _ = &mut inbox.asked => WakeReason::Asked,
            Some(synced) = inbox.synced.recv() => WakeReason::Synced(synced),
            // A timer fires only when the runtime gets a turn, which may be after 128 more inputs.
            () = std::future::ready(()), if Instant::now() >= wake => WakeReason::Input(Input::Tick),
            () = sleep_until(wake) => WakeReason::Input(Input::Tick),
            Some(client) = inbox.clients.gone.recv() => WakeReason::Gone(client),
            Some((from, message)) = inbox.messages.recv(), if room => WakeReason::Input(Input::Message { from, message }),
            Some(what) = inbox.clients.requests.recv(), if room => WakeReason::Client(what),
        }
    }

    fn step(&mut self, replica: &mut R, input: Input<R>) -> Result<(), StopReason> {
        let now = self.started.elapsed();
        let mut outputs = Vec::new();
        catch_panic(|| {
            replica.step(now, input, &mut outputs);
            replica.check()
        })?
        .map_err(StopReason::Broken)?;
        self.push(outputs);
        self.release();
        Ok(())
    }

    fn push(&mut self, outputs: Vec<Output<R>>) {
        for output in outputs {
            match self.outbox.push(output, |point| self.failpoint_file.is_armed(point)) {
                PushResult::Ready(ready) => self.emit(ready),
                PushResult::Write(write) => self.writes.queue(write),
                PushResult::Queued => {}
            }
        }
    }

    fn release(&mut self) {
        while let Some(ready) = self.outbox.pop() {
            self.emit(ready);
        }
        self.write_events();
    }

    fn emit(&mut self, ready: ReadyOutput<R>) {
        match ready {
            ReadyOutput::Output(Output::Send { to, message }) => self.peers.send(to, message),
            ReadyOutput::Output(Output::Reply { client, reply }) => self.reply(client, reply),
            ReadyOutput::Output(Output::Event(event)) => self.report(&event),
            ReadyOutput::Output(Output::Persist(_) | Output::Rewrite(_)) => {
                unreachable!("an outbox turns writes into barriers")
            }
            ReadyOutput::Halt(point) => {
                self.report(&ReplicaEvent::Reached(point));
                self.write_events();
                self.failpoint_file.stop_process(point, || self.peers.is_drained());
                let held = self.outbox.resume();
                self.push(held);
            }
        }
    }

    fn report(&mut self, event: &ReplicaEvent) {
        log(self.id, event);
        if let Some(events) = &mut self.events {
            events.note(event);
        }
    }

    fn write_events(&mut self) {
        if let Some(Err(error)) = self.events.as_mut().map(events::EventWriter::flush) {
            tracing::error!(%error, "no more events are written down");
            self.events = None;
        }
    }

    /// Sends a reply to a client. A client whose queue is full is disconnected, so that no reply is missing in the
    /// middle of a session.
    fn reply(&mut self, client: ClientId, reply: R::Reply) {
        let refused = match self.clients.get(&client) {
            Some(replies) => replies.try_send(reply).is_err(),
            None => false,
        };
        if refused {
            self.clients.remove(&client);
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
        ReplicaEvent::Reached(point) => tracing::debug!(%node, ?point, "reached"),
    }
}
