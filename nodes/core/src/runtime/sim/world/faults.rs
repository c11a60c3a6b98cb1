//! Faults that a test or a nemesis injects.

use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::super::activity::ActivityKind;
use super::super::chaos::Crash;
use super::super::clock::{BEGINNING, Clock, ClockId, Jump};
use super::super::disk::DiskFaults;
use super::super::network::{DirectedLink, MessageFilter, between};
use super::super::options::Packets;
use super::super::trace::TraceLine;
use super::super::violation::ViolationKind;
use super::{Death, Process, ProcessInput, Processor, SimEvent, SimNode, World, panic_message};
use crate::replica::{Checkpoint, ClientId, NodeId, Recovered, Replica};
use crate::runtime::outbox::Outbox;

/// An fsync that would still take longer when its disk is healed is stalled, and not just slow.
const STALL: Duration = Duration::from_secs(1);

impl<R: Replica> World<R> {
    /// Crashes a node. If it is down, a power loss still takes its page cache.
    pub fn crash(&mut self, node: NodeId, how: Crash) {
        let at = self.index(node);
        if self.nodes[at].process.is_some() {
            return self.die(at, Death::Crash(how));
        }
        let SimNode { disk, crashes, .. } = &mut self.nodes[at];
        disk.crash(how, crashes);
    }

    /// Ends a node if it runs, and gives it an empty disk without faults.
    pub fn replace_disk(&mut self, node: NodeId) {
        self.crash(node, Crash::Kill);

        let at = self.index(node);
        self.nodes[at].disk = super::SimDisk::new();
        self.nodes[at].to_recover = None;
    }

    /// Ends a node if it runs, and reads its log; none if that is damaged.
    pub fn back_up(&mut self, node: NodeId) -> Option<Recovered<R::Record>> {
        self.crash(node, Crash::Kill);
        self.node(node).disk.open_log().ok().map(|(_, stored)| stored)
    }

    /// Ends all nodes, and gives each a new disk with a log. No message of the old cluster reaches the new one.
    pub fn restore(&mut self, log_of: impl Fn(NodeId) -> Checkpoint<R::Record>) {
        for node in self.ids() {
            self.replace_disk(node);
            let written = self.node(node).disk.open_log().and_then(|(mut log, _)| log.rewrite(&log_of(node)));
            written.expect("a new disk has no faults");
        }
        self.events.retain(|event| !matches!(event, SimEvent::Deliver { .. }));
    }

    /// Restarts a node from its disk. Has no effect if it is running, or broke an invariant of its own. If its log
    /// cannot be read it stays down, see [`death`](World::death).
    #[inline(never)]
    pub fn restart(&mut self, node: NodeId) {
        let at = self.index(node);
        if self.nodes[at].process.is_some() || self.nodes[at].death == Some(Death::Broken) {
            return;
        }

        if self.nodes[at].disk.faults().read_error {
            self.nodes[at].death = Some(Death::DiskUnreadable);
            return self.trace.note(self.now, Some(node), || TraceLine::Died(Death::DiskUnreadable));
        }

        let machine = &mut self.nodes[at];
        machine.incarnation += 1;
        machine.death = None;

        // The monotonic clock starts at a random value, so that no replica can rely on it across a restart.
        let shows = Duration::from_micros(machine.timing.random_range(0..3_600_000_000));
        machine.monotonic.set(self.now, shows);
        let wall = machine.wall.read(self.now);
        self.agreement.new_incarnation(node);

        let stored = match machine.disk.open() {
            Ok(stored) => stored,
            Err(error) => {
                machine.death = Some(Death::Broken);
                return self.record_violation(
                    Some(node),
                    ViolationKind::UnreadableLog,
                    format!("{node} cannot open its log: {error}"),
                );
            }
        };

        let incarnation = machine.incarnation;
        let count = stored.records.len();
        self.trace.note(self.now, Some(node), || TraceLine::Started { incarnation, records: count });

        self.activity.note(self.now, node, || ActivityKind::Started);

        let config = (self.configure)(node, incarnation, wall);
        match catch_unwind(AssertUnwindSafe(|| R::recover(config, shows, stored))) {
            Ok(replica) => {
                self.check_recovery(at, &replica);
                self.nodes[at].process = Some(Process {
                    replica,
                    outbox: Outbox::new(),
                    processor: Processor::new(),
                    tick: None,
                    stopped: None,
                    pending_failpoint: None,
                });
                self.schedule_tick(at);
                self.audit_if_due();
            }
            Err(panic) => {
                let what = format!("{node} panicked in recovery: {}", panic_message(&*panic));
                self.record_violation(Some(node), ViolationKind::PanicInRecovery, what);
                self.nodes[at].death = Some(Death::Broken);
            }
        }
    }

    /// Checks that a new incarnation has the persistent state of the last.
    fn check_recovery(&mut self, at: usize, replica: &R) {
        let SimNode { to_recover, id, .. } = &mut self.nodes[at];
        let expected = to_recover.take().filter(|_| !self.tolerates_forgetting);

        if let Some(change) = expected.and_then(|state| state.change_to(&replica.persistent_state())) {
            let what = format!("{id} has restarted without a write under way, but {change}");
            self.record_violation(Some(self.nodes[at].id), ViolationKind::ForgottenState, what);
        }
    }

    /// Ends the current incarnation of a node.
    #[inline(never)]
    pub(super) fn die(&mut self, at: usize, death: Death) {
        let id = self.nodes[at].id;
        self.trace.note(self.now, Some(id), || TraceLine::Died(death));
        self.activity.note(self.now, id, || ActivityKind::Died);

        if self.leader == Some(id) {
            self.leader = None;
        }

        let node = &mut self.nodes[at];
        node.death = Some(death);
        node.sync_ends = None;

        // A process that ends by itself leaves its page cache behind, as a killed one does.
        let how = match death {
            Death::Crash(how) => how,
            Death::FsyncFailed | Death::DiskUnreadable | Death::Broken => Crash::Kill,
        };

        node.disk.crash(how, &mut node.crashes);
        let process = node.process.take();

        let settled = process.as_ref().filter(|process| death != Death::Broken && process.outbox.len() == 0);
        node.to_recover = settled.map(|process| process.replica.persistent_state());

        self.rearm(process.and_then(|process| process.pending_failpoint));
        self.close_connections(id);
    }

    /// Pauses a process. Inputs that arrive meanwhile wait.
    pub fn pause(&mut self, node: NodeId) {
        let at = self.index(node);
        if let Some(process) = &mut self.nodes[at].process
            && process.stopped.is_none()
        {
            process.stopped = Some(VecDeque::new());
            self.trace.note(self.now, Some(node), || TraceLine::Paused);
        }
    }

    /// Resumes a process that was paused or halted at a failpoint. The waiting inputs of one connection keep their
    /// order, but those of different connections are interleaved at random, as a process polls its sockets one by one.
    #[inline(never)]
    pub fn resume(&mut self, node: NodeId) {
        let at = self.index(node);
        let Some(process) = &mut self.nodes[at].process else { return };
        let Some(waiting) = process.stopped.take() else { return };

        let waiting = interleave_sources(waiting, &mut self.nodes[at].resumes);
        let Some(process) = &mut self.nodes[at].process else { return };
        let held = process.outbox.resume();

        self.trace.note(self.now, Some(node), || TraceLine::Resumed);
        self.push(at, held);
        self.release(at);
        self.sync(at);
        self.schedule_tick(at);
        self.work(at);

        for input in waiting {
            self.deliver_input(at, input);
        }
    }

    /// Cuts links, in addition to those that are cut already.
    pub fn cut(&mut self, cuts: impl IntoIterator<Item = DirectedLink>) {
        let cuts: Vec<DirectedLink> = cuts.into_iter().collect();
        self.network.cut(&cuts);
        self.trace.note(self.now, None, || TraceLine::Cut(cuts));
    }

    /// Cuts all links between a node and the others, in both directions.
    pub fn isolate(&mut self, node: NodeId) {
        let others: Vec<NodeId> = self.ids().into_iter().filter(|&other| other != node).collect();
        self.cut(between(&[node], &others));
    }

    /// Restores all links.
    pub fn heal(&mut self) {
        self.partition += 1;
        self.network.heal();
        self.trace.note(self.now, None, || TraceLine::Healed);
    }

    /// Changes delay, loss and repetition of messages between all nodes; `None` restores the default.
    pub fn packets(&mut self, packets: Option<Packets>) {
        let ids = self.ids();
        let links = ids.iter().flat_map(|&from| ids.iter().map(move |&to| DirectedLink { from, to }));
        self.packets_on(links, packets);
    }

    /// Changes delay, loss and repetition of messages on some links; `None` restores the default.
    pub fn packets_on(&mut self, links: impl IntoIterator<Item = DirectedLink>, packets: Option<Packets>) {
        let links: Vec<DirectedLink> = links.into_iter().filter(|link| link.from != link.to).collect();
        for link in &links {
            self.network.set_packets(link.from, link.to, packets);
        }
        self.trace.note(self.now, None, || TraceLine::Packets(links, packets));
    }

    /// Shows each message between nodes to a filter before it is sent; `None` ends that.
    pub fn filter_messages(&mut self, filter: Option<MessageFilter>) {
        self.message_filter = filter;
    }

    /// Changes the rate of a node's clock, as a difference from virtual time in parts per million; 0 is the normal
    /// rate. It persists over restarts.
    ///
    /// # Panics
    /// At -1,000,000 or less, since a clock does not run backwards.
    pub fn set_clock_rate(&mut self, node: NodeId, clock: ClockId, ppm: i64) {
        let at = self.index(node);
        let machine = &mut self.nodes[at];
        match clock {
            ClockId::Wall => machine.wall.set_rate(self.now, ppm),
            ClockId::Monotonic => machine.monotonic.set_rate(self.now, ppm),
        }

        self.trace.note(self.now, Some(node), || TraceLine::ClockRate(clock, ppm));
        self.schedule_tick(at);
    }

    /// Sets a node's clock forward or back.
    ///
    /// # Panics
    /// If the monotonic clock is set back.
    pub fn jump_clock(&mut self, node: NodeId, clock: ClockId, by: Jump) {
        let at = self.index(node);
        let machine = &mut self.nodes[at];
        match (clock, by) {
            (ClockId::Wall, by) => machine.wall.jump(by),
            (ClockId::Monotonic, Jump::Forward(_)) => machine.monotonic.jump(by),
            (ClockId::Monotonic, Jump::Backward(_)) => panic!("a monotonic clock never goes backwards"),
        }

        self.trace.note(self.now, Some(node), || TraceLine::ClockJump(clock, by));
        self.schedule_tick(at);
    }

    /// Corrects the clocks of a node: the wall clock shows the time of day again, and both run as fast as virtual time.
    /// The monotonic clock continues from its current reading.
    pub fn correct_clocks(&mut self, node: NodeId) {
        let at = self.index(node);
        let machine = &mut self.nodes[at];
        machine.monotonic.set_rate(self.now, 0);
        machine.wall = Clock::new(self.now, BEGINNING + self.now);
        self.trace.note(self.now, Some(node), || TraceLine::ClocksRight);
        self.schedule_tick(at);
    }

    /// Replaces the faults of a node's disk.
    pub fn disk(&mut self, node: NodeId, faults: DiskFaults) {
        let at = self.index(node);
        self.nodes[at].disk.set(faults);

        // As on real processes, a stall of the disk ends with its fault.
        let is_stalled = self.nodes[at].sync_ends.is_some_and(|end| end > self.now + STALL);
        if is_stalled && faults.slower == 0 {
            self.end_sync_at(at, self.now);
        }
        self.trace.note(self.now, Some(node), || TraceLine::Disk(faults));
    }

    /// Ends all faults: restores links, packets, disks and clocks, disarms failpoints, resumes paused nodes and
    /// restarts dead ones.
    pub fn calm(&mut self) {
        self.chaos = None;
        self.disarm_if(|_| true);
        self.heal();
        self.packets(None);
        self.filter_messages(None);

        for node in self.ids() {
            self.disk(node, DiskFaults::default());
            self.correct_clocks(node);
            self.resume(node);
            self.restart(node);
        }
    }
}

/// The source of an input that waits for a stopped process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum InputSource {
    Timer,
    Disk,
    Peer(NodeId),
    Client(ClientId),
}

fn interleave_sources<R: Replica>(waiting: VecDeque<ProcessInput<R>>, rng: &mut ChaCha8Rng) -> Vec<ProcessInput<R>> {
    let count = waiting.len();
    let mut sources: BTreeMap<InputSource, VecDeque<ProcessInput<R>>> = BTreeMap::new();
    for input in waiting {
        let source = match &input {
            ProcessInput::Tick => InputSource::Timer,
            ProcessInput::Persisted(_) | ProcessInput::FsyncFailed => InputSource::Disk,
            ProcessInput::Message { from, .. } => InputSource::Peer(*from),
            ProcessInput::Request { client, .. } => InputSource::Client(*client),
        };
        sources.entry(source).or_default().push_back(input);
    }

    let mut sources: Vec<VecDeque<ProcessInput<R>>> = sources.into_values().collect();
    let mut order = Vec::with_capacity(count);
    while !sources.is_empty() {
        let next = rng.random_range(0..sources.len());
        order.extend(sources[next].pop_front());
        if sources[next].is_empty() {
            sources.swap_remove(next);
        }
    }

    order
}
