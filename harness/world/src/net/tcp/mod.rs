//! TCP (RFC 9293) with the errors, events and timers of Linux (tcp(7)).
//!
//! It has a handshake, acknowledgements, windows, retransmission with back-off and keep-alive, so that partitions and
//! lost packets show as they do on real sockets. Slow start, Nagle's algorithm and delayed acknowledgements make
//! programs wait where Linux does.

mod calls;
mod info;
mod input;
mod pacing;
mod timers;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use nix::errno::Errno;

use super::{Claim, Ends, Event, Host, Network, Payload, Role, SocketId};
use crate::descriptor::events::{HANG_UP, READ_HANG_UP, READABLE, WRITABLE};
use crate::time::Entry;
use pacing::{ACKNOWLEDGEMENT_DELAY, BufferTuning, CongestionWindow, RoundTrip};

/// The most bytes of one segment. Linux hands so many to a network card at once.
const MAX_SEGMENT_BYTES: u64 = 64 << 10;

/// The most bytes of one packet on the wire (the MSS): between hosts, and on the loopback.
pub(super) const PACKET_BYTES: u64 = 1_448;
const LOOPBACK_PACKET_BYTES: u64 = 32_768;

/// A socket that listens.
pub(super) struct Listener {
    /// The connections that wait to be accepted.
    queue: VecDeque<SocketId>,
    backlog: usize,
}

impl Listener {
    pub(super) fn has_connection(&self) -> bool {
        !self.queue.is_empty()
    }
}

/// One end of a connection. Positions count the bytes of a direction from 0, and its end counts as one more.
pub(super) struct Connection {
    ends: Ends,
    peer_host: Host,
    /// Tells its segments from those of an earlier connection between the same addresses.
    token: SocketId,
    claim: Claim,
    state: State,
    /// Set once `connect` has reported its result, or if the connection was accepted.
    is_reported: bool,
    /// Set if no program has it any more.
    is_orphan: bool,
    output: Output,
    input: Input,
    round_trip: RoundTrip,
    congestion: CongestionWindow,
    /// The time at which the peer has sent its last segment, which each answer repeats (RFC 7323).
    echo: Duration,
    /// The time of the last segment from the peer.
    last_heard: Duration,
    /// The probes of keep-alive since then.
    probes: u32,
    retransmission: Option<Entry>,
    delayed_acknowledgement: Option<Entry>,
    keep_alive: Option<Entry>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// It has sent a SYN.
    Connecting,
    /// It has answered one for this listener.
    Accepting(SocketId),
    Open,
    /// It is over: it was refused or reset, has timed out, or both sides have ended it.
    Closed,
}

#[derive(Default)]
struct Output {
    /// The bytes from `acknowledged` on.
    bytes: VecDeque<u8>,
    acknowledged: u64,
    sent: u64,
    /// The position up to which the peer has room.
    window_end: u64,
    /// The position of the end, once the program has written all.
    end: Option<u64>,
    /// The timeouts since the last acknowledgement. After one, nothing new is sent.
    retries: u32,
    /// The time since which something is not acknowledged.
    waiting_since: Duration,
    /// The position that was last sent again without a timeout.
    resent: Option<u64>,
    /// The position behind the last packet that was not full. No other such is sent until that is acknowledged.
    small_end: u64,
    /// Set if it has ended before the input did.
    has_ended_first: bool,
}

#[derive(Default)]
struct Input {
    bytes: VecDeque<u8>,
    /// The position of the next byte from the peer.
    next: u64,
    /// Segments that have overtaken others.
    early: BTreeMap<u64, Vec<u8>>,
    /// The position of the end, once it is known.
    end: Option<u64>,
    /// The end of the window as the peer last got it.
    window_end: u64,
    /// The position that the peer was last told.
    acknowledged: u64,
    /// The time at which bytes have last arrived.
    last_arrival: Option<Duration>,
    /// Set while the program answers soon, so that acknowledgements wait for its answers (`pingpong` in Linux).
    is_answered: bool,
    tuning: BufferTuning,
    is_shut: bool,
}

#[derive(Clone)]
pub(super) struct Segment {
    token: SocketId,
    kind: SegmentKind,
    acknowledged: u64,
    window_end: u64,
    /// Set if its sender misses bytes before some that it has, which a selective acknowledgement would tell.
    has_gap: bool,
    sent: Duration,
    /// The time at which the segment was sent that it answers.
    echo: Duration,
}

#[derive(Clone)]
enum SegmentKind {
    Syn,
    SynAck,
    Data {
        position: u64,
        bytes: Vec<u8>,
        is_last: bool,
    },
    Acknowledgement,
    /// It asks for an acknowledgement.
    Probe,
    Reset,
}

impl Segment {
    pub(super) fn length(&self) -> usize {
        if let SegmentKind::Data { bytes, .. } = &self.kind { bytes.len() } else { 0 }
    }
}

impl Input {
    fn has_ended(&self) -> bool {
        self.end.is_some_and(|end| self.next > end)
    }
}

impl Output {
    /// Returns the position behind the last byte that was written.
    fn written(&self) -> u64 {
        self.end.unwrap_or(self.acknowledged + self.bytes.len() as u64)
    }

    /// Returns true if the peer has acknowledged all that was written, and the end if there is one.
    fn is_delivered(&self) -> bool {
        self.acknowledged >= self.written() + u64::from(self.end.is_some())
    }

    /// Returns true if a third of the buffer is free (`sk_stream_is_writeable`).
    fn has_room(&self, buffer: usize) -> bool {
        buffer.saturating_sub(self.bytes.len()) >= self.bytes.len() / 2
    }

    /// Returns the segment that begins at a position, as far as the peer's window and that of congestion allow.
    fn segment_at(&self, position: u64, congestion: CongestionWindow) -> Option<SegmentKind> {
        let written = self.written();
        let allowed = self.window_end.min(self.acknowledged + congestion.bytes);
        let stop = written.min(allowed).min(position + MAX_SEGMENT_BYTES).max(position);

        let is_last = self.end == Some(stop);
        if position > written || (stop == position && !is_last) {
            return None;
        }

        let range = (position - self.acknowledged) as usize..(stop - self.acknowledged) as usize;
        Some(SegmentKind::Data { position, bytes: copy_of(&self.bytes, range), is_last })
    }
}

fn packet_bytes(host: Host, peer: Host) -> u64 {
    if host == peer { LOOPBACK_PACKET_BYTES } else { PACKET_BYTES }
}

/// Copies a range of a queue, in its two pieces.
fn copy_of(bytes: &VecDeque<u8>, range: std::ops::Range<usize>) -> Vec<u8> {
    let (front, back) = bytes.as_slices();
    let split = front.len();
    [
        &front[range.start.min(split)..range.end.min(split)],
        &back[range.start.max(split) - split..range.end.max(split) - split],
    ]
    .concat()
}

impl Connection {
    fn new(ends: Ends, peer_host: Host, token: SocketId, claim: Claim, state: State, now: Duration) -> Box<Connection> {
        Box::new(Connection {
            ends,
            peer_host,
            token,
            claim,
            state,
            is_reported: state != State::Connecting,
            is_orphan: false,
            output: Output { waiting_since: now, ..Output::default() },
            input: Input::default(),
            round_trip: RoundTrip::default(),
            congestion: CongestionWindow::new(packet_bytes(ends.host, peer_host), now),
            echo: now,
            last_heard: now,
            probes: 0,
            retransmission: None,
            delayed_acknowledgement: None,
            keep_alive: None,
        })
    }

    fn packet_bytes(&self) -> u64 {
        packet_bytes(self.ends.host, self.peer_host)
    }

    pub(super) fn peer(&self) -> Option<SocketAddr> {
        if self.state == State::Open { Some(self.ends.peer) } else { None }
    }

    pub(super) fn unread_bytes(&self) -> usize {
        self.input.bytes.len()
    }

    /// Returns the events that `tcp_poll` of Linux does.
    pub(super) fn readiness(&self, send_buffer: usize) -> u32 {
        match self.state {
            State::Connecting | State::Accepting(_) => return 0,
            State::Closed => return READABLE | READ_HANG_UP | WRITABLE | HANG_UP,
            State::Open => {}
        }

        let is_read_shut = self.input.is_shut || self.input.has_ended();
        let is_write_shut = self.output.end.is_some();
        let conditions = [
            (is_read_shut || !self.input.bytes.is_empty(), READABLE),
            (is_read_shut, READ_HANG_UP),
            (is_write_shut || self.output.has_room(send_buffer), WRITABLE),
            (is_read_shut && is_write_shut, HANG_UP),
        ];
        conditions.into_iter().filter(|(holds, _)| *holds).fold(0, |events, (_, event)| events | event)
    }
}

impl Network {
    fn connection(&mut self, id: SocketId) -> &mut Connection {
        match &mut self.socket_mut(id).role {
            Role::Connection(connection) => connection,
            _ => unreachable!("the caller has checked the role"),
        }
    }

    /// Returns the size of the buffer for the input of a connection, which grows unless its program has set it.
    fn receive_buffer(&mut self, id: SocketId) -> usize {
        let options = &self.socket(id).options;
        let size = options.receive_buffer();
        if options.fixes_receive_buffer() { size } else { size.max(self.connection(id).input.tuning.bytes) }
    }

    /// Sends a segment of a connection, which also says what has arrived and what there is room for.
    fn emit(&mut self, id: SocketId, kind: SegmentKind) {
        let sent = self.now;
        let buffer = self.receive_buffer(id);
        let Connection { ends, peer_host, token, input, echo, delayed_acknowledgement, .. } = self.connection(id);

        // A window never shrinks.
        let room = buffer.saturating_sub(input.bytes.len());
        input.window_end = input.window_end.max(input.next + room as u64);
        input.acknowledged = input.next;

        let has_gap = !input.early.is_empty();
        let segment = Segment {
            token: *token,
            kind,
            acknowledged: input.next,
            window_end: input.window_end,
            has_gap,
            sent,
            echo: *echo,
        };

        let (ends, peer_host) = (*ends, *peer_host);
        let timer = delayed_acknowledgement.take();
        self.agenda.cancel(timer);
        self.transmit(ends, peer_host, Payload::Segment(segment));
    }

    /// Acknowledges bytes that have arrived in order: at once, or else with the answer that the program is likely to send
    /// (RFC 1122, 4.2.3.2).
    fn acknowledge_soon(&mut self, id: SocketId) {
        let due = self.now + ACKNOWLEDGEMENT_DELAY;
        let connection = self.connection(id);

        let Input { next, acknowledged, is_answered, .. } = connection.input;
        if !is_answered || next - acknowledged > connection.packet_bytes() {
            self.emit(id, SegmentKind::Acknowledgement);
        } else if connection.delayed_acknowledgement.is_none() {
            let timer = self.agenda.add(due, Event::DelayedAcknowledgement(id));
            self.connection(id).delayed_acknowledgement = Some(timer);
        }
    }

    /// Sends an acknowledgement that waits, and lets no further ones wait until the program answers soon again.
    pub(super) fn acknowledge_now(&mut self, id: SocketId) {
        let Role::Connection(connection) = &mut self.socket_mut(id).role else { return };
        connection.input.is_answered = false;

        if connection.delayed_acknowledgement.is_some() {
            self.emit(id, SegmentKind::Acknowledgement);
        }
    }

    /// Sends what is new and fits into the windows, if the socket is a connection.
    pub(super) fn send_more(&mut self, id: SocketId) {
        let now = self.now;
        let socket = self.socket(id);
        if !matches!(socket.role, Role::Connection(_)) {
            return;
        }
        let has_nagle = socket.options.has_nagle();

        loop {
            let packet = self.connection(id).packet_bytes();
            let Connection { state, output, input, congestion, round_trip, .. } = self.connection(id);
            if *state != State::Open || output.retries > 0 {
                break;
            }

            // Nagle's algorithm (RFC 896), in the form of Minshall that Linux has.
            let unsent = output.written().saturating_sub(output.sent);
            if output.end.is_none()
                && (unsent == 0 || has_nagle && unsent < packet && output.small_end > output.acknowledged)
            {
                break;
            }

            congestion.before_sending(now, round_trip.timeout());
            let Some(segment) = output.segment_at(output.sent, *congestion) else { break };

            output.sent = segment.end();
            if has_nagle && output.sent == output.written() && unsent % packet != 0 {
                output.small_end = output.sent;
            }

            input.is_answered |= input.last_arrival.is_some_and(|arrival| now - arrival < ACKNOWLEDGEMENT_DELAY);
            self.emit(id, segment);
        }
        self.await_acknowledgement(id);
    }

    /// Ends a connection without a word to its peer. Its program learns the error, if there is one.
    fn end_connection(&mut self, id: SocketId, error: Option<Errno>) {
        let connection = self.connection(id);
        let before = std::mem::replace(&mut connection.state, State::Closed);
        connection.output.bytes = VecDeque::new();

        let ends = connection.ends;
        let claim = connection.claim;
        let timers =
            [connection.retransmission.take(), connection.delayed_acknowledgement.take(), connection.keep_alive.take()];
        let is_unowned = connection.is_orphan || matches!(before, State::Accepting(_));

        for timer in timers {
            self.agenda.cancel(timer);
        }
        if before != State::Closed {
            self.connections.remove(&ends);
            self.claims.remove(ends.port(), claim);
        }

        if is_unowned {
            self.sockets.remove(&id);
        } else if before != State::Closed {
            self.socket_mut(id).error = error;
            self.changed.push(id);
        }
    }

    /// Resets a connection.
    fn abort(&mut self, id: SocketId, error: Errno) {
        if self.connection(id).state != State::Closed {
            self.emit(id, SegmentKind::Reset);
        }
        self.end_connection(id, Some(error));
    }

    // ---- faults

    /// Resets those of the open connections that `is_hit` chooses by their socket, host and peer's host. Returns their
    /// addresses.
    pub(crate) fn reset(&mut self, is_hit: impl Fn(SocketId, Host, Host) -> bool) -> Vec<String> {
        let mut described = Vec::new();
        for id in self.connections_where(|id, it| it.state == State::Open && is_hit(id, it.ends.host, it.peer_host)) {
            let Ends { local, peer, .. } = self.connection(id).ends;
            described.push(format!("{local} → {peer}"));
            self.abort(id, Errno::ECONNABORTED);
        }
        described
    }

    /// Lets a host forget its connections. Their peers learn of that only when they send again.
    pub(crate) fn unplug(&mut self, host: Host) {
        for id in self.connections_where(|_, connection| connection.ends.host == host) {
            self.end_connection(id, None);
        }
        self.claims.forget(host);
    }

    fn connections_where(&self, is_meant: impl Fn(SocketId, &Connection) -> bool) -> Vec<SocketId> {
        let mut found = Vec::new();
        for (id, socket) in &self.sockets {
            if matches!(&socket.role, Role::Connection(connection) if is_meant(*id, connection)) {
                found.push(*id);
            }
        }
        found
    }
}

impl SegmentKind {
    /// Returns the position behind a segment of data.
    fn end(&self) -> u64 {
        match self {
            SegmentKind::Data { position, bytes, is_last } => position + bytes.len() as u64 + u64::from(*is_last),
            _ => unreachable!("only data has a position"),
        }
    }
}
