//! A step of a replica, and its outputs.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use super::super::activity::ActivityKind;
use super::super::disk::FsyncError;
use super::super::network::Mistreatment;
use super::super::options::Transport;
use super::super::trace::TraceLine;
use super::super::violation::ViolationKind;
use super::failpoints::count_hit;
use super::{Death, ProcessInput, SimEvent, SimNode, World, encode_and_decode, live, panic_message};
use crate::replica::{Input, NodeId, Output, Replica, ReplicaEvent, Time};
use crate::runtime::limits::ARRIVING_INTERVAL;
use crate::runtime::outbox::{PushResult, ReadyOutput};

/// Minimum time until a tick. Virtual time must advance even if a replica requests a tick at once.
const MIN_TICK_DELAY: Duration = Duration::from_micros(10);
/// The time after which a write to a full disk is tried again.
const DISK_RETRY: Duration = Duration::from_millis(100);

impl<R: Replica> World<R> {
    /// Passes an input on to a process. It waits while the process is stopped or busy.
    pub(super) fn deliver_input(&mut self, at: usize, what: ProcessInput<R>) {
        let Some(process) = &mut self.nodes[at].process else { return };
        match &mut process.stopped {
            Some(waiting) => waiting.push_back(what),
            None => process.processor.push(what),
        }
        self.work(at);
    }

    /// Lets a process handle the inputs that it has time for.
    #[inline(never)]
    pub(super) fn work(&mut self, at: usize) {
        while let Some(process) = self.nodes[at].process.as_mut().filter(|process| process.stopped.is_none())
            && let Some(what) = process.processor.next(self.now, process.outbox.len())
        {
            self.spend(at, self.options.processor.step);
            self.handle_input(at, what);
        }
    }

    fn spend(&mut self, at: usize, work: Duration) {
        let SimNode { process: Some(process), id, .. } = &mut self.nodes[at] else { return };
        if let Some(next) = process.processor.spend(self.now, work) {
            self.events.push(next, SimEvent::NextTurn(*id));
        }
    }

    fn handle_input(&mut self, at: usize, what: ProcessInput<R>) {
        let node = &mut self.nodes[at];
        let Some(process) = &mut node.process else { return };
        let input = match what {
            ProcessInput::Tick => {
                process.tick = None;
                // The replica may have postponed its next tick since.
                if node.monotonic.read(self.now) < process.replica.wake() {
                    return self.schedule_tick(at);
                }

                self.trace.note(self.now, Some(node.id), || TraceLine::Tick);
                self.activity.note(self.now, node.id, || ActivityKind::TimedOut);
                Input::Tick
            }
            ProcessInput::Message { from, message, bytes } => {
                let message = match self.options.transport {
                    Transport::Encoded => encode_and_decode(&*message),
                    Transport::ByValue => *message,
                };

                self.trace.note(self.now, Some(node.id), || TraceLine::Message { from, message: message.clone() });
                let received = || ActivityKind::Received { name: process.replica.message_name(&message), from };
                self.activity.note(self.now, node.id, received);
                self.spend(at, self.options.processor.of_bytes(bytes));
                Input::Message { from, message }
            }
            ProcessInput::Request { client, request } => {
                self.trace.note(self.now, Some(node.id), || TraceLine::Request { client, request: (*request).clone() });
                self.activity.note(self.now, node.id, || ActivityKind::Requested);
                Input::Request { client, request: *request }
            }
            ProcessInput::Persisted(upto) => {
                process.outbox.persisted(upto);
                self.trace.note(self.now, Some(node.id), || TraceLine::Persisted(upto));
                self.activity.note(self.now, node.id, || ActivityKind::SyncReturned);
                self.release(at);
                if self.is_stopped(at) {
                    // A failpoint after the write has halted the replica.
                    return self.deliver_input(at, ProcessInput::Persisted(upto));
                }

                Input::Persisted(upto)
            }
            ProcessInput::FsyncFailed => return self.die(at, Death::FsyncFailed),
        };
        self.step(at, input);
    }

    fn is_stopped(&self, at: usize) -> bool {
        self.nodes[at].process.as_ref().is_some_and(|process| process.stopped.is_some())
    }

    fn step(&mut self, at: usize, input: Input<R>) {
        if self.is_over() {
            return;
        }

        let SimNode { process: Some(process), monotonic, wall, id, .. } = &mut self.nodes[at] else { return };
        let now = monotonic.read(self.now);
        if let Input::Tick = input {
            process.replica.read_wall_clock(now, wall.read(self.now));
        }

        let id = *id;
        let mut outputs = std::mem::take(&mut self.outputs);
        let stepped = catch_unwind(AssertUnwindSafe(|| {
            process.replica.step(now, input, &mut outputs);
            process.replica.check()
        }));

        let broken = match stepped {
            Ok(Ok(())) => None,
            Ok(Err(what)) => Some((ViolationKind::OwnInvariant, format!("{id} violated an invariant: {what}"))),
            Err(panic) => Some((ViolationKind::Panic, format!("{id} panicked: {}", panic_message(&*panic)))),
        };

        if let Some((kind, what)) = broken {
            self.record_violation(Some(id), kind, what);
            return self.die(at, Death::Broken);
        }

        self.audit_step(at, &outputs);
        self.push(at, outputs.drain(..));
        self.outputs = outputs;

        if let Some(process) = &mut self.nodes[at].process {
            for output in process.outbox.keep_alive(now, &process.replica) {
                self.emit(at, ReadyOutput::Output(output));
            }
        }

        self.sync(at);
        self.schedule_tick(at);
        self.assert_invariants();
        self.audit_if_due();
    }

    /// Queues the outputs of a replica. Writes go to the disk, and outputs that wait for nothing take effect.
    pub(super) fn push(&mut self, at: usize, outputs: impl IntoIterator<Item = Output<R>>) {
        for output in outputs {
            let SimNode { process: Some(process), disk, id, .. } = &mut self.nodes[at] else { return };
            let armed = &mut self.armed;
            let pending_failpoint = &mut process.pending_failpoint;
            let hit = |point| {
                *pending_failpoint = count_hit(armed, *id, point);
                pending_failpoint.is_some()
            };

            match process.outbox.push(output, hit) {
                PushResult::Ready(ready) => self.emit(at, ready),
                PushResult::Write(write) => disk.write(write),
                PushResult::Queued => {}
            }
        }
    }

    /// Releases the outputs that no longer wait for a write, up to an armed failpoint.
    #[inline(never)]
    pub(super) fn release(&mut self, at: usize) {
        while let Some(ready) = self.nodes[at].process.as_mut().and_then(|process| process.outbox.pop()) {
            self.emit(at, ready);
        }
    }

    fn emit(&mut self, at: usize, ready: ReadyOutput<R>) {
        let id = self.nodes[at].id;
        match ready {
            ReadyOutput::Output(Output::Send { to, message }) => {
                if let Some(process) = &self.nodes[at].process {
                    let sent = || ActivityKind::Sent { name: process.replica.message_name(&message), to };
                    self.activity.note(self.now, id, sent);
                }
                self.send(id, to, Box::new(message));
            }
            ReadyOutput::Output(Output::Reply { client, reply }) => self.send_reply(id, client, reply),
            ReadyOutput::Output(Output::Event(event)) => self.observe(id, event),
            ReadyOutput::Output(Output::Persist(_) | Output::Rewrite(_)) => {}
            ReadyOutput::Halt(point) => self.halt(at, point),
        }
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: Box<R::Message>) {
        if from == to || to.0 == 0 || to.0 > self.options.nodes {
            let what = format!("{from} sent a message to {to}, which is not its peer: {message:?}");
            return self.record_violation(Some(from), ViolationKind::StrayMessage, what);
        }

        let bytes = crate::replica::encoding::size(&*message);
        self.spend(self.index(from), self.options.processor.of_bytes(bytes));

        let on_wire = Duration::from_nanos((bytes as f64 * 1e9 / self.options.bandwidth) as u64);
        let sent = self.network.occupy(from, to, self.now, on_wire);
        let Some(sent) = sent else { return self.trace.note(self.now, Some(from), || TraceLine::Lost { to }) };

        let mut copies = self.network.copies(from, to);
        if let Some(how) = self.mistreatment(from, to, &message) {
            copies = copies.mistreated(how);
        }

        if let Some(delay) = copies.first {
            self.announce_arrival(from, to, sent + delay, on_wire);
        }

        if let Some(delay) = copies.second {
            self.schedule(sent + delay, SimEvent::Deliver { from, to, message: message.clone(), bytes });
        }

        match copies.first {
            Some(delay) => self.schedule(sent + delay, SimEvent::Deliver { from, to, message, bytes }),
            None => self.trace.note(self.now, Some(from), || TraceLine::Lost { to }),
        }
    }

    /// Asks the filter about a message. One on a link that is cut is lost anyway, and must not count as its work.
    fn mistreatment(&mut self, from: NodeId, to: NodeId, message: &R::Message) -> Option<Mistreatment> {
        let sender = self.index(from);
        let filter = self.message_filter.as_mut().filter(|_| self.network.lets_through(from, to))?;
        filter(from, &self.nodes[sender].process.as_ref()?.replica.message_name(message))
    }

    /// Tells the receiver of a message that is long on the wire that it is arriving, as the driver does.
    fn announce_arrival(&mut self, from: NodeId, to: NodeId, arrival: Time, on_wire: Duration) {
        let mut remaining = on_wire;
        while remaining > ARRIVING_INTERVAL
            && let Some(message) = R::arriving()
        {
            remaining -= ARRIVING_INTERVAL;
            let at = arrival.saturating_sub(remaining).max(self.now);
            self.schedule(at, SimEvent::Deliver { from, to, message: Box::new(message), bytes: 0 });
        }
    }

    fn observe(&mut self, node: NodeId, event: ReplicaEvent) {
        match event {
            ReplicaEvent::Leading { .. } => self.leader = Some(node),
            ReplicaEvent::Following { .. } | ReplicaEvent::Looking if self.leader == Some(node) => self.leader = None,
            _ => {}
        }

        if matches!(event, ReplicaEvent::Leading { .. } | ReplicaEvent::Following { .. } | ReplicaEvent::Looking) {
            self.notices.push((self.now, node, event.clone()));
        }

        self.activity.note(self.now, node, || ActivityKind::Reported(event.clone()));
        let agreed = self.agreement.check(node, &event);
        self.trace.note(self.now, Some(node), || TraceLine::Event(event));

        if let Err(broken) = agreed {
            self.record_violation(Some(node), ViolationKind::Replicas(broken.invariant), broken.to_string());
        }
    }

    pub(super) fn sync(&mut self, at: usize) {
        let SimNode { disk, id, fsyncs, process: Some(_), .. } = &mut self.nodes[at] else { return };
        if disk.begin_sync() {
            let end = self.now + self.options.fsync.draw(fsyncs) * (1 + disk.faults().slower);
            self.activity.note(self.now, *id, || ActivityKind::SyncBegan);
            self.end_sync_at(at, end);
        }
    }

    /// Sets the time at which the running fsync of a node returns.
    pub(super) fn end_sync_at(&mut self, at: usize, end: Time) {
        let node = &mut self.nodes[at];
        node.sync_ends = Some(end);
        self.events.push(end, SimEvent::Synced { node: node.id, incarnation: node.incarnation });
    }

    /// Ends an fsync. It ends even while the process is stopped; only the notification waits.
    pub(super) fn synced(&mut self, at: usize) {
        let SimNode { disk, process, .. } = &self.nodes[at];

        // As in the driver, a write to a full disk waits and is tried again.
        if disk.faults().full && process.is_some() {
            return self.end_sync_at(at, self.now + DISK_RETRY);
        }

        self.nodes[at].sync_ends = None;
        let what = match self.nodes[at].disk.end_sync() {
            Ok(upto) => ProcessInput::Persisted(upto),
            Err(FsyncError) => ProcessInput::FsyncFailed,
        };
        self.deliver_input(at, what);
    }

    pub(super) fn schedule_tick(&mut self, at: usize) {
        let SimNode { process: Some(process), monotonic, timing, incarnation, id, .. } = &mut self.nodes[at] else {
            return;
        };
        if process.stopped.is_some() {
            return;
        }

        let wanted = monotonic.when(process.replica.wake()).max(self.now + MIN_TICK_DELAY);

        // An earlier tick is enough: when it comes too early, it schedules the next one.
        if process.tick.is_some_and(|tick| tick <= wanted) {
            return;
        }

        let tick = wanted.saturating_add(self.options.tick_late.draw(timing));
        process.tick = Some(tick);
        let what = SimEvent::Tick { node: *id, incarnation: *incarnation, at: tick };
        self.schedule(tick, what);
    }

    fn assert_invariants(&mut self) {
        if self.invariants.is_empty() || self.is_over() {
            return;
        }

        let live = live(&self.nodes);
        let broken =
            self.invariants.iter().find_map(|(name, holds)| holds(&live).err().map(|what| format!("{name}: {what}")));
        if let Some(what) = broken {
            self.record_violation(None, ViolationKind::Property, what);
        }
    }
}
