//! The control messages that come and go with the bytes of a socket (cmsg(3)).

use std::net::IpAddr;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc::{self, IPPROTO_IP, IPPROTO_IPV6, SOL_SOCKET};

use crate::abi::{Buffer, Cmsghdr, Fd, In6Pktinfo, InPktinfo, Plain, Pointer, bytes_of, split_value};
use crate::calls::Call;
use crate::net::interfaces::Interface;
use crate::net::{Arrival, Family, Network, SocketId};
use crate::time::{self, ClockKind};

/// The most bytes of control messages that are read.
const MAX_BYTES: usize = 1 << 16;

/// The number of routers that a packet may still pass.
const HOPS: i32 = 64;

pub(super) struct ControlMessage {
    level: i32,
    kind: i32,
    data: Vec<u8>,
}

/// A message in the memory of a program.
struct Placed {
    message: ControlMessage,
    data: Pointer<u8>,
}

impl ControlMessage {
    fn new<T: Plain>(level: i32, kind: i32, value: T) -> ControlMessage {
        ControlMessage { level, kind, data: bytes_of(&[value]).to_vec() }
    }

    /// Returns the stamp of a time of day, if this is the name of an option for stamps.
    fn stamp(kind: i32, time: Duration) -> Option<ControlMessage> {
        match kind {
            libc::SO_TIMESTAMP => Some(ControlMessage::new(SOL_SOCKET, kind, time::timeval(time))),
            libc::SO_TIMESTAMPNS => Some(ControlMessage::new(SOL_SOCKET, kind, time::timespec(time))),
            _ => None,
        }
    }
}

fn read(call: &Call, control: Buffer) -> Result<Vec<Placed>, Errno> {
    let bytes = call.tracee.read_array(control.start, control.length.min(MAX_BYTES))?;
    let mut rest = bytes.as_slice();
    let mut messages = Vec::new();

    while let Some((header, behind)) = split_value::<Cmsghdr>(rest)
        && let Some(length) = (header.length as usize).checked_sub(size_of::<Cmsghdr>())
    {
        let length = length.min(behind.len());
        let message = ControlMessage { level: header.level, kind: header.kind, data: behind[..length].to_vec() };
        messages.push(Placed { message, data: control.start.field(bytes.len() - behind.len()) });

        rest = behind.get(length.next_multiple_of(align_of::<Cmsghdr>())..).unwrap_or_default();
    }
    Ok(messages)
}

/// Writes as many messages as there is room for. Returns their length, and whether any is missing.
pub(super) fn write(call: &Call, room: Buffer, messages: &[ControlMessage]) -> Result<(usize, bool), Errno> {
    let mut bytes = Vec::new();
    let mut is_cut = false;

    for ControlMessage { level, kind, data } in messages {
        let length = size_of::<Cmsghdr>() + data.len();
        if bytes.len() + length > room.length {
            is_cut = true;
            break;
        }

        bytes.extend(bytes_of(&[Cmsghdr { length: length as u64, level: *level, kind: *kind }]));
        bytes.extend(data);
        bytes.resize(bytes.len().next_multiple_of(align_of::<Cmsghdr>()).min(room.length), 0);
    }

    call.tracee.write_array(room.start, &bytes)?;
    Ok((bytes.len(), is_cut))
}

// ---- Unix sockets

/// Returns the descriptors that control messages pass (unix(7), `SCM_RIGHTS`).
pub(super) fn passed_descriptors(call: &Call, control: Buffer) -> Result<Vec<Fd>, Errno> {
    let mut descriptors = Vec::new();

    for Placed { message, .. } in read(call, control)? {
        if (message.level, message.kind) == (SOL_SOCKET, libc::SCM_RIGHTS) {
            let (numbers, _) = message.data.as_chunks();
            descriptors.extend(numbers.iter().map(|number| Fd(i32::from_ne_bytes(*number))));
        }
    }
    Ok(descriptors)
}

/// Replaces the real times with which the kernel has stamped a message by the present one.
pub(super) fn correct_stamps(call: &Call, control: Buffer) -> Result<(), Errno> {
    for Placed { message, data } in read(call, control)? {
        if message.level == SOL_SOCKET
            && let Some(stamp) = ControlMessage::stamp(message.kind, call.read_clock(ClockKind::Wall))
        {
            call.tracee.write_array(data, &stamp.data[..stamp.data.len().min(message.data.len())])?;
        }
    }
    Ok(())
}

// ---- UDP

/// Returns the address from which control messages want a datagram to be sent, if they name one (ip(7), `IP_PKTINFO`).
pub(super) fn chosen_source(call: &Call, control: Buffer) -> Result<Option<IpAddr>, Errno> {
    let mut source = None;

    for Placed { message: ControlMessage { level, kind, data }, .. } in read(call, control)? {
        match (level, kind) {
            (IPPROTO_IP, libc::IP_PKTINFO) => {
                source = split_value(&data).map(|(info, _): (InPktinfo, _)| info.local.into())
            }
            (IPPROTO_IPV6, libc::IPV6_PKTINFO) => {
                source = split_value(&data).map(|(info, _): (In6Pktinfo, _)| info.ip.into())
            }
            _ => call.ignore(format!("the control message {kind} of level {level}")),
        }
    }
    Ok(source.map(|ip: IpAddr| ip.to_canonical()).filter(|ip| !ip.is_unspecified()))
}

/// Returns what a socket has asked to be told of each datagram.
pub(super) fn of_datagram(
    network: &Network,
    [loopback, other]: &[Interface; 2],
    call: &Call,
    socket: SocketId,
    arrival: &Arrival,
) -> Vec<ControlMessage> {
    let wants = |level, name| network.is_on(socket, level, name);
    let interface = if arrival.to.is_loopback() { loopback } else { other };

    let time = call.read_clock(ClockKind::Wall).saturating_sub(call.now - arrival.time);
    let stamps = [libc::SO_TIMESTAMP, libc::SO_TIMESTAMPNS].into_iter().filter(|name| wants(SOL_SOCKET, *name));
    let mut messages = Vec::from_iter(stamps.filter_map(|name| ControlMessage::stamp(name, time)).take(1));

    if let IpAddr::V6(ip) = Family::Ipv6.express(arrival.to)
        && wants(IPPROTO_IPV6, libc::IPV6_RECVPKTINFO)
    {
        let info = In6Pktinfo { ip: ip.octets(), interface: interface.index() };
        messages.push(ControlMessage::new(IPPROTO_IPV6, libc::IPV6_PKTINFO, info));
    }

    let of_family = match arrival.to {
        IpAddr::V4(to) => {
            let local = if to.is_loopback() { to } else { interface.address() };
            let info = InPktinfo { interface: interface.index(), local: local.octets(), destination: to.octets() };
            vec![
                (libc::IP_PKTINFO, ControlMessage::new(IPPROTO_IP, libc::IP_PKTINFO, info)),
                (libc::IP_RECVTTL, ControlMessage::new(IPPROTO_IP, libc::IP_TTL, HOPS)),
                (libc::IP_RECVTOS, ControlMessage::new(IPPROTO_IP, libc::IP_TOS, 0_u8)),
            ]
        }
        IpAddr::V6(_) => vec![
            (libc::IPV6_RECVHOPLIMIT, ControlMessage::new(IPPROTO_IPV6, libc::IPV6_HOPLIMIT, HOPS)),
            (libc::IPV6_RECVTCLASS, ControlMessage::new(IPPROTO_IPV6, libc::IPV6_TCLASS, 0_i32)),
        ],
    };

    let wanted = of_family.into_iter().filter(|(option, message)| wants(message.level, *option));
    messages.extend(wanted.map(|(_, message)| message));
    messages
}
