//! One end of a link between a follower and its leader. Packets arrive once and in order, or the link is closed.
//!
//! The network may lose, repeat, delay and reorder frames. Each packet is numbered and retransmitted until the other
//! end has acknowledged it; packets that arrive too early wait for the missing ones. Both ends identify the link by a
//! number that is unique over all their incarnations ([`Nonce`]), so a frame of an older link or for an older
//! incarnation is never accepted. These are the guarantees that ZAB expects of TCP. If they cannot be kept, the link is
//! closed and the follower joins again.
//!
//! An acknowledgement on this level only says that a packet has arrived. The packets `Ack` and `AckNewLeader` say that
//! a transaction is durable.

use std::collections::{BTreeMap, VecDeque};

use grudge_nodes_core::replica::{NodeId, Time};

use super::fragments::{self, Reassembly};
use super::message::{Direction, Frame, FrameBody, Nonce, Packet, ZabMessage};
use super::{ZabConfig, ZabEffect};

/// Maximum number of packets that are retransmitted before the first of them is acknowledged.
const MAX_RETRANSMITTED: u64 = 64;
/// No packet is sent while so many bytes are in flight. Heartbeats queue behind them.
const WINDOW_BYTES: usize = 2 << 20;
/// For each so many bytes in flight, a retransmission waits another tick, up to half of the link's timeout.
const BYTES_PER_TICK: usize = 128 << 10;
/// Packets from this size on can hold up the acknowledgements behind them.
const LARGE_BYTES: usize = 4 << 10;
/// A follower for which so many bytes of proposals wait is too slow. It has to join again.
const MAX_BACKLOG_BYTES: usize = 256 << 20;
/// Maximum number of packets that wait for a missing one.
const MAX_OUT_OF_ORDER: usize = 4096;

#[derive(Debug)]
pub(super) struct LinkEndpoint {
    peer: NodeId,
    direction: Direction,
    follower: Nonce,
    leader: Option<Nonce>,
    /// Packets that wait for room in the window, and the size of the proposals among them.
    unsent: VecDeque<Packet>,
    backlog: usize,
    /// Packets in flight, and their size.
    unacknowledged: VecDeque<Packet>,
    in_flight: usize,
    /// All packets below this number have arrived at the other end.
    acknowledged: u64,
    /// The time since which the oldest unacknowledged packet has been the oldest.
    waiting_since: Time,
    /// The time of its last transmission.
    sent_at: Time,
    /// Packets below this number are considered lost.
    lost: u64,
    /// The first lost packet that has not been retransmitted yet.
    repeated: u64,
    /// The number of the next packet to take. All below it have been taken.
    received: u64,
    /// That packet, if it has arrived in its turn, as nearly all do.
    due: Option<Packet>,
    /// The packets that have arrived before their turn, by their numbers.
    out_of_order: BTreeMap<u64, Packet>,
    reassembly: Reassembly,
    last_heard: Time,
}

impl LinkEndpoint {
    /// Creates the follower's end, before the leader has replied.
    pub(super) fn to_leader(now: Time, peer: NodeId, follower: Nonce) -> Self {
        LinkEndpoint::new(now, peer, Direction::ToLeader, follower, None)
    }

    /// Creates the leader's end.
    pub(super) fn to_follower(now: Time, peer: NodeId, follower: Nonce, leader: Nonce) -> Self {
        LinkEndpoint::new(now, peer, Direction::ToFollower, follower, Some(leader))
    }

    fn new(now: Time, peer: NodeId, direction: Direction, follower: Nonce, leader: Option<Nonce>) -> Self {
        LinkEndpoint {
            peer,
            direction,
            follower,
            leader,
            unsent: VecDeque::new(),
            backlog: 0,
            unacknowledged: VecDeque::new(),
            in_flight: 0,
            acknowledged: 0,
            waiting_since: now,
            sent_at: now,
            lost: 0,
            repeated: 0,
            received: 0,
            due: None,
            out_of_order: BTreeMap::new(),
            reassembly: Reassembly::default(),
            last_heard: now,
        }
    }

    /// Returns true if the frame belongs to this link. The leader's first reply contains its number for the link.
    pub(super) fn accepts(&self, frame: &Frame) -> bool {
        let answers = self.leader.is_none() || frame.leader == self.leader;
        frame.follower == self.follower && frame.leader.is_some() && answers
    }

    /// Sends a packet, as soon as the window has room.
    pub(super) fn send(&mut self, now: Time, packet: Packet, out: &mut Vec<ZabEffect>) {
        self.backlog += backlog_size(&packet);
        self.unsent.push_back(packet);
        self.fill_window(now, out);
    }

    fn fill_window(&mut self, now: Time, out: &mut Vec<ZabEffect>) {
        while self.in_flight < WINDOW_BYTES
            && let Some(packet) = self.unsent.pop_front()
        {
            self.backlog -= backlog_size(&packet);
            if let Some(fragments) = fragments::split(&packet) {
                fragments.rev().for_each(|fragment| self.unsent.push_front(fragment));
                continue;
            }

            if self.unacknowledged.is_empty() {
                assert!(self.in_flight == 0, "only unacknowledged packets are in flight");
                self.waiting_since = now;
                self.sent_at = now;
            }

            self.in_flight += packet.size();
            let number = self.acknowledged + self.unacknowledged.len() as u64;
            self.unacknowledged.push_back(packet.clone());
            self.frame(FrameBody::Packet { number, packet }, out);
        }
    }

    /// Sends a heartbeat.
    pub(super) fn ping(&self, beat: u64, out: &mut Vec<ZabEffect>) {
        self.frame(FrameBody::Ping { beat }, out);
    }

    /// Tells the other end that the link is closed.
    pub(super) fn close(&self, out: &mut Vec<ZabEffect>) {
        self.frame(FrameBody::Close, out);
    }

    fn frame(&self, body: FrameBody, out: &mut Vec<ZabEffect>) {
        let frame = Frame {
            follower: self.follower,
            leader: self.leader,
            direction: self.direction,
            received: self.received,
            body,
        };
        out.push(ZabEffect::Send { to: self.peer, message: ZabMessage::Frame(frame) });
    }

    /// Processes an accepted frame: its acknowledgement, and its packet if it has one.
    pub(super) fn receive(&mut self, now: Time, frame: Frame) {
        self.last_heard = now;
        self.leader = frame.leader;

        // Acknowledgements are cumulative. An old one removes nothing, and none can remove more than was sent.
        let arrived = frame.received.saturating_sub(self.acknowledged).min(self.unacknowledged.len() as u64);
        if arrived > 0 {
            self.in_flight -= self.unacknowledged.drain(..arrived as usize).map(|packet| packet.size()).sum::<usize>();
            self.acknowledged += arrived;
            self.waiting_since = now;
            self.sent_at = now;
        }

        // On a slow link, acknowledgements wait behind large packets. If they are missing because this direction is cut,
        // the other end hears nothing, and soon stops sending.
        if let FrameBody::Packet { number, packet } = &frame.body
            && *number == self.received
            && packet.size() >= LARGE_BYTES
        {
            self.excuse(now);
        }

        // A packet that was taken before is a duplicate. The next one in order is kept even if the buffer is full, or
        // the link would be stuck.
        if let FrameBody::Packet { number, packet } = frame.body
            && number >= self.received
            && (number == self.received || self.out_of_order.len() < MAX_OUT_OF_ORDER)
        {
            if number == self.received && self.out_of_order.is_empty() {
                self.due = Some(packet);
            } else {
                self.out_of_order.insert(number, packet);
            }
        }
    }

    /// Returns true if the packet of this number has not been taken yet.
    pub(super) fn awaits(&self, number: u64) -> bool {
        number >= self.received
    }

    /// Takes the next packet in order, if it has arrived.
    pub(super) fn next(&mut self) -> Option<Packet> {
        loop {
            let packet = self.due.take().or_else(|| self.out_of_order.remove(&self.received))?;
            self.received += 1;
            if let Some(whole) = self.reassembly.push(packet) {
                return Some(whole);
            }
        }
    }

    /// Restarts the wait for acknowledgements, which are late for a known reason, such as this peer's own disk.
    pub(super) fn excuse(&mut self, now: Time) {
        self.waiting_since = now;
        self.sent_at = now;
    }

    /// Retransmits packets that are considered lost: all unacknowledged ones after a tick without an acknowledgement,
    /// or at once while the other end has not replied at all. At most one window of them is in flight, which moves with
    /// each acknowledgement, so that a follower catches up with a leader that continues to send. Then sends the packets
    /// for which acknowledgements have made room.
    pub(super) fn retransmit(&mut self, now: Time, config: &ZabConfig, out: &mut Vec<ZabEffect>) {
        // Large packets take longer to arrive, and repeating them too early would only add to the queue.
        let ticks = (1 + (self.in_flight / BYTES_PER_TICK) as u32).min(config.sync_limit.div_ceil(2));
        let timeout = if self.leader.is_none() { Time::ZERO } else { config.tick * ticks };
        if !self.unacknowledged.is_empty() && now >= self.sent_at + timeout {
            self.sent_at = now;
            self.lost = self.acknowledged + self.unacknowledged.len() as u64;
            self.repeated = self.acknowledged;
        }

        assert!(
            self.lost <= self.acknowledged + self.unacknowledged.len() as u64,
            "only packets that were sent can be lost"
        );

        let first = self.repeated.max(self.acknowledged);
        let end = self.lost.min(self.acknowledged + MAX_RETRANSMITTED);
        for number in first..end {
            let packet = self.unacknowledged[(number - self.acknowledged) as usize].clone();
            self.frame(FrameBody::Packet { number, packet }, out);
        }

        self.repeated = first.max(end);
        self.fill_window(now, out);
    }

    /// Returns true if the other end is too slow, or for longer than `sync_limit` ticks was silent or acknowledged
    /// nothing.
    pub(super) fn is_dead(&self, now: Time, config: &ZabConfig) -> bool {
        let timeout = config.tick * config.sync_limit;
        let too_slow = self.backlog > MAX_BACKLOG_BYTES;
        let silent = now > self.last_heard + timeout;

        // If only one direction is cut, frames still arrive, but acknowledge nothing new.
        let stuck = !self.unacknowledged.is_empty() && now > self.waiting_since + timeout;

        too_slow || silent || stuck
    }
}

/// Returns the bytes that a packet adds to the backlog. Only new transactions count: other large packets are the log's own
/// transactions, and take no further memory.
fn backlog_size(packet: &Packet) -> usize {
    if matches!(packet, Packet::Proposal(_) | Packet::Inform(_)) { packet.size() } else { 0 }
}

/// Replies to a frame of an unknown link with a close.
pub(super) fn refuse(to: NodeId, frame: &Frame, out: &mut Vec<ZabEffect>) {
    // A close is never answered, or two peers would exchange them for ever.
    if frame.body == FrameBody::Close {
        return;
    }

    let direction = match frame.direction {
        Direction::ToLeader => Direction::ToFollower,
        Direction::ToFollower => Direction::ToLeader,
    };

    let close =
        Frame { follower: frame.follower, leader: frame.leader, direction, received: 0, body: FrameBody::Close };
    out.push(ZabEffect::Send { to, message: ZabMessage::Frame(close) });
}
