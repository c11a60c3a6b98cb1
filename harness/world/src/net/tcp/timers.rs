//! Retransmission and keep-alive, with the times of Linux.

use std::time::Duration;

use nix::errno::Errno;

use super::{Connection, SegmentKind, State};
use crate::net::options::KeepAlive;
use crate::net::{Event, Network, Role, SocketId};

/// The first timeout of a handshake (`TCP_TIMEOUT_INIT`). Each further timeout is twice as long, up to `TCP_RTO_MAX`.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_TIMEOUT: Duration = Duration::from_secs(120);

/// The repetitions after which a connection is given up (`tcp_synack_retries`, `tcp_retries2`, and what
/// `tcp_orphan_retries` comes to).
const SYN_ACK_RETRIES: u32 = 5;
const DATA_RETRIES: u32 = 15;
const ORPHAN_RETRIES: u32 = 8;

/// The time for which a connection without a program waits for the end of its peer (`tcp_fin_timeout`).
const FIN_TIMEOUT: Duration = Duration::from_secs(60);

impl Network {
    /// Starts the timer of a connection if it waits for its peer, and has none.
    pub(super) fn await_acknowledgement(&mut self, id: SocketId) {
        let now = self.now;
        let user_timeout = self.socket(id).options.user_timeout();
        let Connection { state, output, round_trip, retransmission, .. } = self.connection(id);

        let first = match state {
            _ if retransmission.is_some() => return,
            State::Connecting | State::Accepting(_) => HANDSHAKE_TIMEOUT,
            State::Open if !output.is_delivered() => round_trip.timeout(),
            State::Open | State::Closed => return,
        };

        let mut at = now + (first * (1 << output.retries.min(10))).min(MAX_TIMEOUT);
        if let Some(limit) = user_timeout {
            at = at.min(output.waiting_since + limit).max(now + Duration::from_millis(1));
        }

        let timer = self.agenda.add(at, Event::Retransmission(id));
        self.connection(id).retransmission = Some(timer);
    }

    pub(in crate::net) fn retransmit(&mut self, id: SocketId) {
        let now = self.now;
        let options = &self.socket(id).options;
        let (user_timeout, syn_retries) = (options.user_timeout(), options.syn_retries());

        let Connection { state, output, congestion, retransmission, is_orphan, last_heard, .. } = self.connection(id);
        *retransmission = None;

        let (segment, most) = match state {
            State::Connecting => (SegmentKind::Syn, syn_retries),
            State::Accepting(_) => (SegmentKind::SynAck, SYN_ACK_RETRIES),
            State::Open | State::Closed => {
                congestion.note_timeout();
                let segment = output.segment_at(output.acknowledged, *congestion).unwrap_or(SegmentKind::Probe);
                (segment, if *is_orphan { ORPHAN_RETRIES } else { DATA_RETRIES })
            }
        };

        // A peer that does not read is asked for as long as it answers.
        let is_only_full = matches!(segment, SegmentKind::Probe) && now - *last_heard <= 2 * MAX_TIMEOUT;
        let is_given_up = match user_timeout {
            Some(limit) => now - output.waiting_since >= limit,
            None => output.retries >= most && !is_only_full,
        };
        if is_given_up {
            return self.end_connection(id, Some(Errno::ETIMEDOUT));
        }

        output.retries += 1;
        if matches!(segment, SegmentKind::Data { .. }) {
            output.sent = output.sent.max(segment.end());
        }

        self.emit(id, segment);
        self.await_acknowledgement(id);
    }

    /// Sets the timer that notices a silent peer, if the socket is a connection that wants one.
    pub(in crate::net) fn watch_idle_connection(&mut self, id: SocketId) {
        let socket = self.socket(id);
        let Role::Connection(connection) = &socket.role else { return };

        let idle = match connection.state {
            State::Open if connection.is_orphan => Some(self.now + FIN_TIMEOUT),
            State::Open => socket.options.keep_alive().map(|settings| connection.last_heard + settings.idle),
            _ => None,
        };
        self.set_idle_timer(id, idle);
    }

    fn set_idle_timer(&mut self, id: SocketId, at: Option<Duration>) {
        let timer = at.map(|at| self.agenda.add(at, Event::KeepAlive(id)));
        let earlier = std::mem::replace(&mut self.connection(id).keep_alive, timer);
        self.agenda.cancel(earlier);
    }

    /// Follows `tcp_keepalive_timer` of Linux.
    pub(in crate::net) fn keep_alive(&mut self, id: SocketId) {
        let now = self.now;
        let options = &self.socket(id).options;
        let (settings, user_timeout) = (options.keep_alive(), options.user_timeout());

        let Connection { output, is_orphan, last_heard, probes, .. } = self.connection(id);
        if *is_orphan {
            return if output.is_delivered() { self.end_connection(id, None) } else { self.watch_idle_connection(id) };
        }

        // While something is not acknowledged, retransmission watches the peer.
        let Some(KeepAlive { idle, interval, probes: most }) = settings else { return };
        if !output.is_delivered() {
            return self.set_idle_timer(id, Some(now + idle));
        }

        let silence = now - *last_heard;
        if silence < idle {
            return self.watch_idle_connection(id);
        }

        if user_timeout.map_or(*probes >= most, |limit| silence >= limit && *probes > 0) {
            return self.abort(id, Errno::ETIMEDOUT);
        }

        *probes += 1;
        self.emit(id, SegmentKind::Probe);
        self.set_idle_timer(id, Some(now + interval));
    }
}
