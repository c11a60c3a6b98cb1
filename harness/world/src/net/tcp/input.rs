//! The arrival of a segment.

use nix::errno::Errno;

use super::{Connection, Input, PACKET_BYTES, Segment, SegmentKind, State};
use crate::net::{Claim, Ends, Host, Network, Payload, Role, Socket, SocketId};

impl Network {
    pub(in crate::net) fn receive_segment(&mut self, ends: Ends, sender: Host, segment: Segment) {
        if let Some(id) = self.connections.get(&ends).copied() {
            let known = self.connection(id).token;
            if known == segment.token {
                return self.receive_on(id, segment);
            }

            // The peer has forgotten the old connection, and begins a new one between the same addresses.
            if matches!(segment.kind, SegmentKind::Syn) && segment.token > known {
                self.end_connection(id, Some(Errno::ECONNRESET));
            } else {
                return;
            }
        }

        match (&segment.kind, self.listener_for(ends)) {
            (SegmentKind::Reset, _) => {}
            (SegmentKind::Syn, Some(listener)) => self.answer_syn(listener, ends, sender, &segment),
            _ => self.transmit(ends, sender, Payload::Segment(Segment { kind: SegmentKind::Reset, ..segment })),
        }
    }

    fn answer_syn(&mut self, listener: SocketId, ends: Ends, sender: Host, syn: &Segment) {
        let Socket { family, options, role: Role::Listener(queue), .. } = self.socket(listener) else {
            unreachable!("it listens");
        };

        // Linux takes one connection more than the backlog. The peer of a further one tries again.
        if queue.queue.len() > queue.backlog {
            return;
        }

        let claim = Claim::of(self.socket(listener), ends.local.ip());
        let mut connection = Connection::new(ends, sender, syn.token, claim, State::Accepting(listener), self.now);
        connection.echo = syn.sent;
        connection.output.window_end = syn.window_end;

        let role = Role::Connection(connection);
        let options = options.clone();
        let id =
            self.add(Socket { host: ends.host, family: *family, local: Some(ends.local), options, error: None, role });
        self.connections.insert(ends, id);
        self.claims.add(ends.port(), claim);

        self.emit(id, SegmentKind::SynAck);
        self.await_acknowledgement(id);
    }

    fn receive_on(&mut self, id: SocketId, segment: Segment) {
        let now = self.now;
        let connection = self.connection(id);
        connection.last_heard = now;
        connection.probes = 0;
        connection.echo = segment.sent;

        let ends_handshake = connection.state != State::Open && !matches!(segment.kind, SegmentKind::Syn);
        if ends_handshake || segment.acknowledged > connection.output.acknowledged {
            connection.round_trip.add(now - segment.echo);
        }

        match (connection.state, &segment.kind) {
            (State::Connecting, SegmentKind::Reset) => return self.end_connection(id, Some(Errno::ECONNREFUSED)),
            (_, SegmentKind::Reset) => {
                let error = if connection.input.has_ended() { Errno::EPIPE } else { Errno::ECONNRESET };
                return self.end_connection(id, Some(error));
            }

            (State::Connecting, SegmentKind::SynAck) => self.establish(id),
            (State::Accepting(_), SegmentKind::Syn) => return self.emit(id, SegmentKind::SynAck),
            (State::Connecting | State::Closed, _) | (State::Open, SegmentKind::Syn) => return,

            (State::Accepting(listener), _) => {
                let Some(Role::Listener(queue)) = self.sockets.get_mut(&listener).map(|it| &mut it.role) else {
                    return self.abort(id, Errno::ECONNABORTED);
                };
                queue.queue.push_back(id);
                self.changed.push(listener);
                self.establish(id);
            }
            (State::Open, _) => {}
        }

        self.note_acknowledgement(id, &segment);
        match segment.kind {
            SegmentKind::Data { position, bytes, is_last } => {
                let Connection { input, is_orphan, ends, peer_host, .. } = self.connection(id);

                // Nobody will ever read new bytes.
                if *is_orphan && !bytes.is_empty() && position + bytes.len() as u64 > input.next {
                    return self.abort(id, Errno::ECONNABORTED);
                }

                input.last_arrival = Some(now);
                if ends.host != *peer_host && bytes.len() as u64 >= PACKET_BYTES {
                    input.tuning.round_trip = now - segment.echo;
                }

                let is_in_order = position == input.next && input.early.is_empty() && !is_last;
                if input.add(position, bytes, is_last) {
                    self.changed.push(id);
                }
                if is_in_order { self.acknowledge_soon(id) } else { self.emit(id, SegmentKind::Acknowledgement) }
            }
            SegmentKind::SynAck | SegmentKind::Probe => self.emit(id, SegmentKind::Acknowledgement),
            SegmentKind::Syn | SegmentKind::Acknowledgement | SegmentKind::Reset => {}
        }

        let Connection { input, output, ends, claim, .. } = self.connection(id);
        if input.has_ended() && output.end.is_some() && output.is_delivered() {
            if output.has_ended_first {
                let (port, claim) = (ends.port(), *claim);
                self.claims.begin_time_wait(port, claim, now);
            }
            self.end_connection(id, None);
        }
    }

    fn establish(&mut self, id: SocketId) {
        let connection = self.connection(id);
        connection.state = State::Open;
        connection.output.retries = 0;

        let (host, peer_host) = (connection.ends.host, connection.peer_host);
        let timer = connection.retransmission.take();
        self.agenda.cancel(timer);
        self.watch_idle_connection(id);

        self.changed.push(id);
        if host != peer_host && host < self.nodes && peer_host < self.nodes {
            self.connected.push(host);
        }
    }

    /// Frees what the peer has got, and sends what it has room for or misses.
    fn note_acknowledgement(&mut self, id: SocketId, segment: &Segment) {
        let now = self.now;
        let buffer = self.socket(id).options.send_buffer();
        let Connection { output, congestion, retransmission, .. } = self.connection(id);

        let had_room = output.has_room(buffer);
        let has_advanced = segment.acknowledged > output.acknowledged;
        let has_opened = segment.window_end > output.window_end && output.sent == output.acknowledged;
        output.window_end = output.window_end.max(segment.window_end);

        let mut timer = None;
        if has_advanced || has_opened {
            let freed = segment.acknowledged.saturating_sub(output.acknowledged) as usize;
            congestion.note_acknowledgement(freed as u64, output.sent - output.acknowledged);

            output.bytes.drain(..freed.min(output.bytes.len()));
            output.acknowledged = output.acknowledged.max(segment.acknowledged);
            output.sent = output.sent.max(output.acknowledged);
            output.waiting_since = now;

            // After a timeout, all that was under way counts as lost.
            if std::mem::take(&mut output.retries) > 0 {
                output.sent = output.acknowledged;
            }
            timer = retransmission.take();
        }

        // Fast retransmit (RFC 5681, 3.2), once for each hole.
        let is_missed =
            segment.has_gap && segment.acknowledged == output.acknowledged && output.sent > output.acknowledged;
        let mut missed = None;
        if is_missed && output.resent.replace(output.acknowledged) != Some(output.acknowledged) {
            missed = output.segment_at(output.acknowledged, *congestion);
        }

        if !had_room && output.has_room(buffer) {
            self.changed.push(id);
        }
        self.agenda.cancel(timer);
        if let Some(missed) = missed {
            self.emit(id, missed);
        }
        self.send_more(id);
    }
}

impl Input {
    /// Adds the bytes of a segment. Returns true if there is something new to read.
    fn add(&mut self, position: u64, bytes: Vec<u8>, is_last: bool) -> bool {
        let before = self.next;
        if is_last {
            self.end = Some(position + bytes.len() as u64);
        }

        if self.early.get(&position).is_none_or(|known| known.len() < bytes.len()) {
            self.early.insert(position, bytes);
        }

        while let Some(first) = self.early.first_entry().filter(|first| *first.key() <= self.next) {
            let (position, bytes) = first.remove_entry();
            let new = bytes.get((self.next - position) as usize..).unwrap_or_default();
            self.bytes.extend(new);
            self.next += new.len() as u64;
        }

        if self.end == Some(self.next) {
            self.next += 1;
        }
        self.next > before
    }
}
