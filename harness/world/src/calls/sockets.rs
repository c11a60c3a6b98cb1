//! The calls on sockets that move no bytes. Unix sockets are the kernel's.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{UnixAddr, bind};
use rand::RngExt;
use syscalls::Sysno;

use super::{Call, CallError, CallResult, Outcome};
use crate::descriptor::{Kind, events};
use crate::net::interfaces::{NETLINK_PORT, netlink_address};
use crate::net::{Family, Protocol, SocketId};
use crate::world::World;

/// The length of a `struct sockaddr_storage`.
const MAX_ADDRESS_BYTES: usize = 128;

/// The longest value of an option that is read.
const MAX_OPTION_BYTES: usize = 256;

const FLAGS: i32 = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;

/// Reads an address of any family.
pub(super) fn read_address(call: &Call, address: u64, length: u64) -> Result<Vec<u8>, Errno> {
    let length = length as u32 as usize;
    if length > MAX_ADDRESS_BYTES { Err(Errno::EINVAL) } else { call.tracee.read_array(address, length) }
}

impl World {
    /// Lets the kernel make the stand-in for a socket of the world, in the place of the call.
    fn stand_in(&mut self, call: &Call, flags: i32) -> Result<i64, CallError> {
        let kind = libc::SOCK_STREAM | flags & FLAGS;
        self.execute_instead(call, Sysno::socket, [libc::AF_UNIX as u64, kind as u64, 0, 0, 0, 0])
    }

    pub(super) fn open_socket(&mut self, call: &Call) -> CallResult {
        let (kind, protocol) = (call.int(1), call.int(2));
        let family = match call.int(0) {
            libc::AF_UNIX => return Ok(Outcome::Pass),
            libc::AF_INET => Family::Ipv4,
            libc::AF_INET6 => Family::Ipv6,
            libc::AF_NETLINK if protocol == libc::NETLINK_ROUTE => {
                let descriptor = self.stand_in(call, kind)?;
                self.add_descriptor(call, descriptor, Kind::Netlink(RefCell::default()), kind);
                return Ok(Outcome::Return(descriptor));
            }
            libc::AF_NETLINK => return Err(Errno::EPROTONOSUPPORT.into()),
            _ => return Err(Errno::EAFNOSUPPORT.into()),
        };

        let protocol = match (kind & !FLAGS, protocol) {
            (libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => Protocol::Tcp,
            (libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => Protocol::Udp,
            (libc::SOCK_RAW, _) => return Err(Errno::EPERM.into()),
            _ => return Err(Errno::EPROTONOSUPPORT.into()),
        };

        let descriptor = self.stand_in(call, kind)?;
        let socket = self.network.open(self.machines[call.machine.0].host, family, protocol);
        self.add_descriptor(call, descriptor, Kind::Socket(socket), kind);
        Ok(Outcome::Return(descriptor))
    }

    /// Returns the socket of the call's first argument, if it is one of the network.
    pub(super) fn socket_of(&self, call: &Call) -> Option<SocketId> {
        match self.process(call.process).descriptors.get(&call.int(0))?.kind {
            Kind::Socket(socket) => Some(socket),
            _ => None,
        }
    }

    fn is_netlink(&self, call: &Call) -> bool {
        self.process(call.process).descriptors.get(&call.int(0)).is_some_and(|it| matches!(it.kind, Kind::Netlink(_)))
    }

    fn address_argument(&self, call: &Call, socket: SocketId) -> Result<Option<SocketAddr>, Errno> {
        self.network.family(socket).decode(&read_address(call, call.arguments[1], call.arguments[2])?)
    }

    pub(super) fn bind(&mut self, call: &Call) -> CallResult {
        if let Some(socket) = self.socket_of(call) {
            let address = self.address_argument(call, socket)?.ok_or(Errno::EAFNOSUPPORT)?;

            // The harness listens in the place of a node that has only pipes.
            self.network.bind(socket, address, self.is_harness(call.machine))?;
            return Ok(Outcome::DONE);
        }
        if self.is_netlink(call) {
            return Ok(Outcome::DONE);
        }

        // A Unix socket gets a name in a folder, unless its path begins with a zero.
        let address = read_address(call, call.arguments[1], call.arguments[2])?;
        if address.len() == size_of::<libc::sa_family_t>() {
            return self.bind_to_any_name(call);
        }

        let path = address.get(2..).and_then(|path| path.split(|byte| *byte == 0).next()).unwrap_or_default();
        let name = self.resolve(call, libc::AT_FDCWD, OsStr::from_bytes(path).as_ref());
        self.make_at(call, name)
    }

    /// Gives a Unix socket a free name of five digits (unix(7), "Autobind feature"). The kernel would draw one.
    fn bind_to_any_name(&mut self, call: &Call) -> CallResult {
        let socket = self.copy_descriptor(call, call.int(0))?;
        loop {
            let name = format!("{:05x}", self.machines[call.machine.0].random.random_range(0..1 << 20));
            match bind(socket.as_raw_fd(), &UnixAddr::new_abstract(name.as_bytes())?) {
                Err(Errno::EADDRINUSE) => {}
                bound => return Ok(bound.map(|()| Outcome::DONE)?),
            }
        }
    }

    pub(super) fn listen(&mut self, call: &Call) -> CallResult {
        self.note_server(call.thread);

        let Some(socket) = self.socket_of(call) else { return Ok(Outcome::Pass) };
        self.network.listen(socket, call.int(1))?;
        Ok(Outcome::DONE)
    }

    pub(super) fn connect(&mut self, call: &Call) -> CallResult {
        let description = self.description(call, call.int(0))?;
        let socket = match description.kind {
            Kind::Socket(socket) => socket,
            Kind::Netlink(_) => return Ok(Outcome::DONE),
            _ => {
                self.streams.is_touched = true;
                return Ok(Outcome::Pass);
            }
        };

        let Some(peer) = self.address_argument(call, socket)? else {
            return match self.network.protocol(socket) {
                Protocol::Udp => {
                    self.network.disconnect(socket);
                    Ok(Outcome::DONE)
                }
                Protocol::Tcp => Err(self.unsupported(call, "`connect` to AF_UNSPEC on a TCP socket")),
            };
        };

        match self.network.connect(socket, peer) {
            Ok(()) => Ok(Outcome::DONE),
            Err(error @ (Errno::EINPROGRESS | Errno::EALREADY)) => {
                match self.await_ready(call, &description, 0, events::WRITABLE)? {
                    Outcome::Wait(wait) => Ok(Outcome::Wait(wait)),
                    _ if self.state(call).has_waited => Err(Errno::EINPROGRESS.into()),
                    _ => Err(error.into()),
                }
            }
            Err(error) => Err(error.into()),
        }
    }

    pub(super) fn accept(&mut self, call: &Call) -> CallResult {
        let description = self.description(call, call.int(0))?;
        let listener = match &description.kind {
            Kind::Socket(socket) => *socket,
            Kind::Stream(stream) if stream.readiness() & (events::READABLE | events::ALWAYS) == 0 => {
                return self.await_ready(call, &description, 0, events::READABLE);
            }
            _ => return Ok(Outcome::Pass),
        };

        match self.network.can_accept(listener) {
            Err(Errno::EAGAIN) => return self.await_ready(call, &description, 0, events::READABLE),
            checked => checked?,
        }

        let flags = if call.number == Sysno::accept4 { call.int(3) } else { 0 };
        let descriptor = self.stand_in(call, flags)?;
        let (socket, peer) = self.network.accept(listener);
        self.add_descriptor(call, descriptor, Kind::Socket(socket), flags);

        let peer = self.network.family(socket).encode(peer);
        call.tracee.write_with_length(call.arguments[1], call.arguments[2], &peer)?;
        Ok(Outcome::Return(descriptor))
    }

    pub(super) fn shutdown(&mut self, call: &Call) -> CallResult {
        let Some(socket) = self.socket_of(call) else {
            self.streams.is_touched = true;
            return Ok(Outcome::Pass);
        };

        match call.int(1) {
            libc::SHUT_RD => self.network.shut_down(socket, true, false)?,
            libc::SHUT_WR => self.network.shut_down(socket, false, true)?,
            libc::SHUT_RDWR => self.network.shut_down(socket, true, true)?,
            _ => return Err(Errno::EINVAL.into()),
        }
        Ok(Outcome::DONE)
    }

    pub(super) fn tell_address(&mut self, call: &Call) -> CallResult {
        let is_own = call.number == Sysno::getsockname;
        let address = match self.socket_of(call) {
            Some(socket) if is_own => self.network.family(socket).encode(self.network.local_address(socket)),
            Some(socket) => self.network.family(socket).encode(self.network.peer_address(socket)?),
            None if self.is_netlink(call) => netlink_address(if is_own { NETLINK_PORT } else { 0 }),
            None => return Ok(Outcome::Pass),
        };

        call.tracee.write_with_length(call.arguments[1], call.arguments[2], &address)?;
        Ok(Outcome::DONE)
    }

    pub(super) fn set_socket_option(&mut self, call: &Call) -> CallResult {
        let Some(socket) = self.socket_of(call) else {
            return Ok(if self.is_netlink(call) { Outcome::DONE } else { Outcome::Pass });
        };

        let length = usize::try_from(call.int(4)).map_err(|_| Errno::EINVAL)?;
        let value = call.tracee.read_array(call.arguments[3], length.min(MAX_OPTION_BYTES))?;
        self.network.set_option(socket, call.int(1), call.int(2), value)?;
        Ok(Outcome::DONE)
    }

    pub(super) fn tell_socket_option(&mut self, call: &Call) -> CallResult {
        let Some(socket) = self.socket_of(call) else { return Ok(Outcome::Pass) };
        let [.., address, length_address, _] = call.arguments;

        let room = usize::try_from(call.tracee.read::<i32>(length_address)?).map_err(|_| Errno::EINVAL)?;
        let mut value = self.network.option(socket, call.int(1), call.int(2));
        value.truncate(room);

        call.tracee.write_array(address, &value)?;
        call.tracee.write(length_address, &(value.len() as u32))?;
        Ok(Outcome::DONE)
    }
}
