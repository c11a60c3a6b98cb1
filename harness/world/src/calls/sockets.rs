//! The calls on sockets that move no bytes. Unix sockets are the kernel's.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::mem::offset_of;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;

use nix::errno::Errno;
use nix::libc;
use nix::sched::{CloneFlags, setns};
use nix::sys::socket::{self, UnixAddr};
use rand::RngExt;
use syscalls::Sysno;

use super::names::{self, Name, NewName};
use super::transfer::{await_other_socket, await_ready};
use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{Buffer, Fd, Ifconf, Ifreq, Pointer, Room, SockaddrIn6};
use crate::coverage::Coverage;
use crate::descriptor::{Kind, Stream, Streams, events};
use crate::halt::Halt;
use crate::machine::Machines;
use crate::net::{Family, Network, Protocol, SocketId, interfaces, netlink};
use crate::world::World;

/// The length of a `struct sockaddr_storage`.
const MAX_ADDRESS_BYTES: usize = 128;

/// The capability that a port below 1024 takes (`CAP_NET_BIND_SERVICE`).
const BINDS_LOW_PORTS: u32 = 10;
const FIRST_HIGH_PORT: u16 = 1_024;

const FLAGS: i32 = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;

/// Reads an address of any family.
fn read_address(call: &Call, address: Buffer) -> Result<Vec<u8>, Errno> {
    if address.length > MAX_ADDRESS_BYTES {
        return Err(Errno::EINVAL);
    }
    call.tracee.read_array(address.start, address.length)
}

/// Reads an address for a socket of the network; none if it is `AF_UNSPEC`.
pub(super) fn address_for(
    network: &Network,
    call: &Call,
    socket: SocketId,
    address: Buffer,
) -> Result<Option<SocketAddr>, Errno> {
    network.family(socket).decode(&read_address(call, address)?)
}

pub(super) fn is_netlink(call: &Call, descriptor: Fd) -> bool {
    call.descriptors.get(descriptor).is_some_and(|description| matches!(description.kind, Kind::Netlink(_)))
}

/// Lets the kernel make the stand-in for a socket of the world, in the place of the call.
fn stand_in(call: &mut Call, flags: i32) -> Result<Fd, CallError> {
    let kind = libc::SOCK_STREAM | flags & FLAGS;
    let descriptor = call.execute_instead(Sysno::socket, [libc::AF_UNIX as u64, kind as u64, 0, 0, 0, 0])?;
    Ok(Fd(descriptor as i32))
}

pub(super) fn open(
    network: &mut Network,
    machines: &Machines,
    call: &mut Call,
    family: i32,
    kind: i32,
    protocol: i32,
) -> CallResult {
    let family = match family {
        libc::AF_UNIX => return Ok(Outcome::Pass),
        libc::AF_INET => Family::Ipv4,
        libc::AF_INET6 => Family::Ipv6,
        libc::AF_NETLINK if protocol == libc::NETLINK_ROUTE => {
            let descriptor = stand_in(call, kind)?;
            call.descriptors.add(descriptor, Kind::Netlink(RefCell::default()), kind);
            return Ok(Outcome::descriptor(descriptor));
        }
        libc::AF_NETLINK => {
            return Err(CallError::absent(format!("netlink's protocol {protocol}"), Errno::EPROTONOSUPPORT));
        }
        _ => return Err(CallError::absent(format!("sockets of the family {family}"), Errno::EAFNOSUPPORT)),
    };

    let protocol = match (kind & !FLAGS, protocol) {
        (libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => Protocol::Tcp,
        (libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => Protocol::Udp,
        (libc::SOCK_RAW, _) => return Err(CallError::absent("raw sockets", Errno::EPERM)),
        _ => return Err(CallError::absent(format!("sockets of the protocol {protocol}"), Errno::EPROTONOSUPPORT)),
    };

    let descriptor = stand_in(call, kind)?;
    let socket = network.open(machines.host(call.machine), family, protocol);
    call.descriptors.add(descriptor, Kind::Socket(socket), kind);
    Ok(Outcome::descriptor(descriptor))
}

pub(super) fn bind(world: &mut World, call: &mut Call, descriptor: Fd, address: Buffer) -> CallResult {
    if let Some(socket) = call.descriptors.socket(descriptor) {
        // A datagram of a socket of IPv6 may go to an address of IPv4, but a bind does not take one.
        if world.network.family(socket) == Family::Ipv6 && address.length < size_of::<SockaddrIn6>() {
            return Err(Errno::EINVAL.into());
        }

        let address = address_for(&world.network, call, socket, address)?.ok_or(Errno::EAFNOSUPPORT)?;
        if (1..FIRST_HIGH_PORT).contains(&address.port()) && !may_bind_low_port(call, address.port())? {
            return Err(Errno::EACCES.into());
        }

        // The harness listens in the place of a node that has only pipes.
        world.network.bind(socket, address, call.is_of_harness)?;
        return Ok(Outcome::DONE);
    }
    if is_netlink(call, descriptor) {
        return Ok(Outcome::DONE);
    }

    let address = read_address(call, address)?;
    let Some(path) = address.get(offset_of!(libc::sockaddr_un, sun_path)..) else { return Ok(Outcome::Pass) };
    if path.is_empty() {
        return bind_to_any_name(&mut world.machines, call, descriptor);
    }

    // A Unix socket gets a name in a folder, unless its path begins with a zero.
    let path = path.split(|byte| *byte == 0).next().unwrap_or_default();
    let name = Name::resolve(&world.storage, call, Fd::WORKING_FOLDER, OsStr::from_bytes(path).as_ref());
    names::make_at(&mut world.storage, call, name, NewName::File)
}

/// Returns true if the caller has the capability for a port, or if its container needs none (ip(7)).
fn may_bind_low_port(call: &Call, port: u16) -> Result<bool, Halt> {
    if call.tracee.status()?.is_capable(BINDS_LOW_PORTS) {
        return Ok(true);
    }

    // The setting is that of the reader's network namespace. A world that cannot enter another has only one.
    let open =
        |process: &str| File::open(format!("/proc/{process}/ns/net")).map_err(Halt::at("open a network namespace"));
    let own = open("self")?;
    let has_entered = setns(open(&call.tracee.0.to_string())?, CloneFlags::CLONE_NEWNET).is_ok();

    let first = fs::read_to_string("/proc/sys/net/ipv4/ip_unprivileged_port_start").unwrap_or_default();
    if has_entered {
        setns(own, CloneFlags::CLONE_NEWNET).map_err(Halt::at("return to its network namespace"))?;
    }
    Ok(port >= first.trim().parse().unwrap_or(FIRST_HIGH_PORT))
}

/// Gives a Unix socket a free name of five digits (unix(7), "Autobind feature"). The kernel would draw one.
fn bind_to_any_name(machines: &mut Machines, call: &Call, descriptor: Fd) -> CallResult {
    let copy = call.descriptors.copy(descriptor)?;
    loop {
        let name = format!("{:05x}", machines.random(call.machine).random_range(0..1 << 20));
        match socket::bind(copy.as_raw_fd(), &UnixAddr::new_abstract(name.as_bytes())?) {
            Err(Errno::EADDRINUSE) => {}
            bound => return Ok(bound.map(|()| Outcome::DONE)?),
        }
    }
}

pub(super) fn listen(
    network: &mut Network,
    coverage: &mut Coverage,
    call: &Call,
    descriptor: Fd,
    backlog: i32,
) -> CallResult {
    coverage.note_server(call.process);

    let Some(socket) = call.descriptors.socket(descriptor) else { return Ok(Outcome::Pass) };
    network.listen(socket, backlog)?;
    Ok(Outcome::DONE)
}

pub(super) fn connect(world: &mut World, call: &mut Call, descriptor: Fd, peer: Buffer) -> CallResult {
    let description = world.description(call, descriptor)?;
    let socket = match &description.kind {
        Kind::Socket(socket) => *socket,
        Kind::Netlink(_) => return Ok(Outcome::DONE),
        Kind::Stream(stream) => return connect_unix(&mut world.streams, call, stream),
        _ => return Ok(Outcome::Pass),
    };

    let network = &mut world.network;
    let Some(peer) = address_for(network, call, socket, peer)? else { return disconnect(network, socket) };

    match network.connect(socket, peer) {
        Ok(()) => Ok(Outcome::DONE),
        Err(error @ (Errno::EINPROGRESS | Errno::EALREADY)) => {
            match await_ready(network, call, &description, 0, events::WRITABLE) {
                Outcome::Wait(wait) => Ok(Outcome::Wait(wait)),
                _ if call.has_waited() => Err(Errno::EINPROGRESS.into()),
                _ => Err(error.into()),
            }
        }
        Err(error) => Err(error.into()),
    }
}

/// Lets the kernel connect a Unix socket. It would wait while the queue of the listener is full.
fn connect_unix(streams: &mut Streams, call: &mut Call, stream: &Stream) -> CallResult {
    if call.is_executed() {
        return Ok(Outcome::Repeat);
    }

    streams.touch();
    if stream.is_nonblocking() {
        return Ok(Outcome::Pass);
    }

    match stream.without_waiting(|| call.execute()) {
        Err(CallError::Errno(Errno::EAGAIN)) => await_other_socket(call, stream),
        result => result.map(Outcome::Return),
    }
}

fn disconnect(network: &mut Network, socket: SocketId) -> CallResult {
    if network.protocol(socket) == Protocol::Tcp {
        return Err(CallError::unsupported("`connect` to AF_UNSPEC on a TCP socket"));
    }

    network.disconnect(socket);
    Ok(Outcome::DONE)
}

pub(super) fn accept(world: &mut World, call: &mut Call, descriptor: Fd, peer_room: Room, flags: i32) -> CallResult {
    let description = world.description(call, descriptor)?;
    let network = &mut world.network;
    let listener = match &description.kind {
        Kind::Socket(socket) => *socket,
        Kind::Stream(stream)
            if stream.is_listening() && stream.readiness() & (events::READABLE | events::ALWAYS) == 0 =>
        {
            return Ok(await_ready(network, call, &description, 0, events::READABLE));
        }
        _ => return Ok(Outcome::Pass),
    };

    match network.can_accept(listener) {
        Err(Errno::EAGAIN) => return Ok(await_ready(network, call, &description, 0, events::READABLE)),
        checked => checked?,
    }

    let accepted = stand_in(call, flags)?;
    let (socket, peer) = network.accept(listener);
    call.descriptors.add(accepted, Kind::Socket(socket), flags);

    call.tracee.write_address(peer_room, &network.family(socket).encode(peer))?;
    Ok(Outcome::descriptor(accepted))
}

pub(super) fn shut_down(
    network: &mut Network,
    streams: &mut Streams,
    call: &Call,
    descriptor: Fd,
    how: i32,
) -> CallResult {
    let Some(socket) = call.descriptors.socket(descriptor) else {
        streams.touch();
        return Ok(Outcome::Pass);
    };

    match how {
        libc::SHUT_RD => network.shut_down(socket, true, false)?,
        libc::SHUT_WR => network.shut_down(socket, false, true)?,
        libc::SHUT_RDWR => network.shut_down(socket, true, true)?,
        _ => return Err(Errno::EINVAL.into()),
    }
    Ok(Outcome::DONE)
}

pub(super) fn tell_own_address(network: &Network, call: &Call, descriptor: Fd, room: Room) -> CallResult {
    let address = match call.descriptors.socket(descriptor) {
        Some(socket) => network.family(socket).encode(network.local_address(socket)),
        None if is_netlink(call, descriptor) => netlink::address(netlink::PORT),
        None => return Ok(Outcome::Pass),
    };

    call.tracee.write_address(room, &address)?;
    Ok(Outcome::DONE)
}

pub(super) fn tell_peer_address(network: &Network, call: &Call, descriptor: Fd, room: Room) -> CallResult {
    let address = match call.descriptors.socket(descriptor) {
        Some(socket) => network.family(socket).encode(network.peer_address(socket)?),
        None if is_netlink(call, descriptor) => netlink::address(0),
        None => return Ok(Outcome::Pass),
    };

    call.tracee.write_address(room, &address)?;
    Ok(Outcome::DONE)
}

/// Answers an ioctl that asks for the bytes in a queue, which `count` returns.
pub(super) fn tell_count(
    network: &Network,
    call: &Call,
    descriptor: Fd,
    count: fn(&Network, SocketId) -> usize,
    place: Pointer<i32>,
) -> CallResult {
    let Some(socket) = call.descriptors.socket(descriptor) else { return Ok(Outcome::Pass) };
    call.tracee.write(place, &(count(network, socket) as i32))?;
    Ok(Outcome::DONE)
}

pub(super) fn describe_interface(
    machines: &Machines,
    call: &Call,
    command: u32,
    request: Pointer<Ifreq>,
) -> CallResult {
    let answer = interfaces::control(&machines.interfaces(call.machine), command, &call.tracee.read(request)?)?;
    call.tracee.write(request, &answer)?;
    Ok(Outcome::DONE)
}

pub(super) fn list_interfaces(machines: &Machines, call: &Call, list: Pointer<Ifconf>) -> CallResult {
    let asked = call.tracee.read(list)?;
    let mut entries = machines.interfaces(call.machine).map(|interface| interface.entry()).to_vec();

    // Without a buffer, only the length is asked for.
    if !asked.entries.is_null() {
        entries.truncate(asked.length as usize / size_of::<Ifreq>());
        call.tracee.write_array(asked.entries, &entries)?;
    }

    call.tracee.write(list, &Ifconf { length: size_of_val(entries.as_slice()) as u32, ..asked })?;
    Ok(Outcome::DONE)
}
