//! What programs do with TCP sockets. A call that would have to wait is `EAGAIN`.

use std::collections::VecDeque;
use std::net::SocketAddr;

use nix::errno::Errno;

use super::{Connection, Listener, SegmentKind, State, copy_of};
use crate::net::{Claim, Ends, Network, Port, Protocol, Role, SocketId};

/// The longest queue of a listener (`somaxconn`).
const MAX_BACKLOG: usize = 4_096;

impl Network {
    pub(crate) fn listen(&mut self, id: SocketId, backlog: i32) -> Result<(), Errno> {
        let backlog = usize::try_from(backlog).map_or(MAX_BACKLOG, |backlog| backlog.min(MAX_BACKLOG));
        match &mut self.socket_mut(id).role {
            Role::Mailbox(_) => return Err(Errno::EOPNOTSUPP),
            Role::Connection(_) => return Err(Errno::EINVAL),
            Role::Listener(listener) => {
                listener.backlog = backlog;
                return Ok(());
            }
            Role::Idle => {}
        }

        let local = self.ensure_bound(id)?;
        let port = Port { host: self.socket(id).host, protocol: Protocol::Tcp, number: local.port() };
        if self.is_taken(id, port, local.ip()) {
            return Err(Errno::EADDRINUSE);
        }

        self.socket_mut(id).role = Role::Listener(Listener { queue: VecDeque::new(), backlog });
        Ok(())
    }

    /// Returns true if a connection to this address of a node would be accepted.
    pub(crate) fn listens(&self, address: SocketAddr) -> bool {
        let Ok(host) = self.route(self.nodes, address.ip()) else { return false };
        self.listener_for(Ends { host, local: address, peer: address }).is_some()
    }

    pub(super) fn listener_for(&self, ends: Ends) -> Option<SocketId> {
        self.receiver_of(ends, Protocol::Tcp, |socket| matches!(socket.role, Role::Listener(_)))
    }

    /// Checks that a listener has a connection to be accepted.
    pub(crate) fn can_accept(&self, id: SocketId) -> Result<(), Errno> {
        match &self.socket(id).role {
            Role::Listener(listener) if listener.has_connection() => Ok(()),
            Role::Listener(_) => Err(Errno::EAGAIN),
            Role::Mailbox(_) => Err(Errno::EOPNOTSUPP),
            Role::Idle | Role::Connection(_) => Err(Errno::EINVAL),
        }
    }

    /// Takes the first connection of a listener that has one. Returns it with the address of its peer.
    pub(crate) fn accept(&mut self, id: SocketId) -> (SocketId, SocketAddr) {
        let Role::Listener(listener) = &mut self.socket_mut(id).role else { unreachable!("it can accept") };
        let accepted = listener.queue.pop_front().expect("it can accept");
        (accepted, self.connection(accepted).ends.peer)
    }

    /// Resets the connections that a listener has not handed out.
    pub(in crate::net) fn stop_listening(&mut self, id: SocketId) {
        let Role::Listener(listener) = std::mem::replace(&mut self.socket_mut(id).role, Role::Idle) else { return };
        for waiting in listener.queue {
            self.connection(waiting).is_orphan = true;
            self.abort(waiting, Errno::ECONNABORTED);
        }
    }

    pub(in crate::net) fn connect_stream(&mut self, id: SocketId, peer: SocketAddr) -> Result<(), Errno> {
        let socket = self.socket_mut(id);
        let connection = match &mut socket.role {
            Role::Idle => return self.begin_handshake(id, peer),
            Role::Connection(connection) if !connection.is_reported => connection,
            _ => return Err(Errno::EISCONN),
        };

        match connection.state {
            State::Connecting => Err(Errno::EALREADY),
            State::Closed => {
                socket.role = Role::Idle;
                Err(socket.error.take().unwrap_or(Errno::ECONNABORTED))
            }
            State::Accepting(_) | State::Open => {
                connection.is_reported = true;
                Ok(())
            }
        }
    }

    fn begin_handshake(&mut self, id: SocketId, peer: SocketAddr) -> Result<(), Errno> {
        let (ends, peer_host) = self.path_to(id, peer)?;
        if self.connections.contains_key(&ends) {
            return Err(Errno::EADDRNOTAVAIL);
        }

        // A socket that connects again needs another token.
        self.last_socket += 1;
        let claim = Claim::of(self.socket(id), ends.local.ip());
        let connection =
            Connection::new(ends, peer_host, SocketId(self.last_socket), claim, State::Connecting, self.now);
        self.connections.insert(ends, id);
        self.claims.add(ends.port(), claim);

        let socket = self.socket_mut(id);
        socket.local = Some(ends.local);
        socket.role = Role::Connection(connection);

        self.emit(id, SegmentKind::Syn);
        self.await_acknowledgement(id);
        Err(Errno::EINPROGRESS)
    }

    /// Returns the number of bytes that can be written now.
    pub(crate) fn room_to_write(&mut self, id: SocketId) -> Result<usize, Errno> {
        let socket = self.socket_mut(id);
        if let Some(error) = socket.error.take() {
            return Err(error);
        }

        let Role::Connection(connection) = &socket.role else { return Err(Errno::EPIPE) };
        match connection.state {
            State::Connecting | State::Accepting(_) => Err(Errno::EAGAIN),
            State::Open if connection.output.end.is_none() => {
                let room = socket.options.send_buffer().saturating_sub(connection.output.bytes.len());
                if room == 0 { Err(Errno::EAGAIN) } else { Ok(room) }
            }
            State::Open | State::Closed => Err(Errno::EPIPE),
        }
    }

    /// Writes bytes for which there is room.
    pub(crate) fn write(&mut self, id: SocketId, bytes: &[u8]) {
        self.note_output(id);
        self.connection(id).output.bytes.extend(bytes);
        self.send_more(id);
    }

    /// Notes that the last write had `MSG_MORE`. Linux would have held it back, so the next one must not wait for it.
    pub(crate) fn expect_more(&mut self, id: SocketId) {
        self.connection(id).output.small_end = 0;
    }

    /// Starts the time for which the output of a connection waits, unless some does already.
    fn note_output(&mut self, id: SocketId) {
        let now = self.now;
        let output = &mut self.connection(id).output;
        if output.is_delivered() {
            output.waiting_since = now;
        }
    }

    /// Returns the number of bytes that the peer has not acknowledged.
    pub(crate) fn unacknowledged_bytes(&self, id: SocketId) -> usize {
        if let Role::Connection(connection) = &self.socket(id).role { connection.output.bytes.len() } else { 0 }
    }

    /// Returns at most so many bytes, and none at the end of the input. They stay until [`Network::consume`].
    pub(crate) fn peek(&mut self, id: SocketId, most: usize) -> Result<Vec<u8>, Errno> {
        let socket = self.socket_mut(id);
        let Role::Connection(connection) = &socket.role else { return Err(Errno::ENOTCONN) };
        let input = &connection.input;

        // What has arrived comes before an error, and an orderly end hides one.
        if !input.bytes.is_empty() || input.has_ended() {
            return Ok(copy_of(&input.bytes, 0..most.min(input.bytes.len())));
        }

        match socket.error.take() {
            Some(error) => Err(error),
            None if input.is_shut || connection.state == State::Closed => Ok(Vec::new()),
            None => Err(Errno::EAGAIN),
        }
    }

    /// Removes bytes that were read, and tells the peer if that has opened the window.
    pub(crate) fn consume(&mut self, id: SocketId, count: usize) {
        let now = self.now;
        self.connection(id).input.tuning.note_read(count, now);

        let buffer = self.receive_buffer(id);
        let Connection { input, state, .. } = self.connection(id);
        input.bytes.drain(..count);

        let known_room = input.window_end.saturating_sub(input.next) as usize;
        let room = buffer.saturating_sub(input.bytes.len());
        if *state == State::Open && known_room < buffer / 2 && room >= known_room + buffer / 4 {
            self.emit(id, SegmentKind::Acknowledgement);
        }
    }

    pub(crate) fn shut_down(&mut self, id: SocketId, reads: bool, writes: bool) -> Result<(), Errno> {
        self.changed.push(id);
        let state = match &self.socket(id).role {
            Role::Mailbox(_) => return self.shut_down_mailbox(id, reads),
            Role::Idle => return Err(Errno::ENOTCONN),
            Role::Listener(_) if !reads => return Ok(()),
            Role::Listener(_) => {
                self.stop_listening(id);
                return Ok(());
            }
            Role::Connection(connection) => connection.state,
        };

        match state {
            State::Closed => return Err(Errno::ENOTCONN),
            State::Connecting | State::Accepting(_) => self.end_connection(id, Some(Errno::ECONNRESET)),
            State::Open => {
                self.connection(id).input.is_shut |= reads;
                if writes {
                    self.end_output(id);
                }
            }
        }
        Ok(())
    }

    fn end_output(&mut self, id: SocketId) {
        self.note_output(id);
        let Connection { output, input, .. } = self.connection(id);
        output.has_ended_first |= output.end.is_none() && !input.has_ended();
        output.end = Some(output.written());
        self.send_more(id);
    }

    pub(in crate::net) fn close_connection(&mut self, id: SocketId) {
        let aborts = self.socket(id).options.aborts_on_close();
        let connection = self.connection(id);
        connection.is_orphan = true;

        match connection.state {
            // The peer must learn that its bytes were not read (RFC 2525, 2.17).
            State::Open if aborts || !connection.input.bytes.is_empty() => self.abort(id, Errno::ECONNABORTED),
            State::Open => {
                self.end_output(id);
                self.watch_idle_connection(id);
            }
            State::Connecting | State::Accepting(_) | State::Closed => self.end_connection(id, None),
        }
    }
}
