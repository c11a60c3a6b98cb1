//! setsockopt(2) and getsockopt(2).
//!
//! The network has the options that it depends on. For all others, a new socket of the real kernel says whether they exist and
//! which values they begin with. That socket is never bound or changed.

use std::os::fd::AsRawFd;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};

use super::sockets::is_netlink;
use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{Fd, Pointer, Room};
use crate::net::{Family, Honour, Network, Protocol, SocketId, name_of_option};

/// The longest value of an option that is read.
const MAX_OPTION_BYTES: usize = 256;

/// Linux knows no option with a higher number. It cannot be asked, since some options can only be set.
const LAST_OPTION: i32 = 127;

pub(super) fn set(
    network: &mut Network,
    call: &Call,
    descriptor: Fd,
    level: i32,
    name: i32,
    value: Pointer<u8>,
    length: i32,
) -> CallResult {
    let Some(socket) = call.descriptors.socket(descriptor) else {
        return Ok(if is_netlink(call, descriptor) { Outcome::DONE } else { Outcome::Pass });
    };

    let length = usize::try_from(length).map_err(|_| Errno::EINVAL)?;
    let value = call.tracee.read_array(value, length.min(MAX_OPTION_BYTES))?;

    let has_level = match level {
        libc::SOL_SOCKET | libc::IPPROTO_IP | libc::IPPROTO_TCP | libc::IPPROTO_UDP => true,
        libc::IPPROTO_IPV6 => network.family(socket) == Family::Ipv6,
        _ => false,
    };
    if !has_level || !(1..=LAST_OPTION).contains(&name) {
        return Err(Errno::ENOPROTOOPT.into());
    }

    match Honour::of(level, name) {
        Honour::Refused => return Err(CallError::absent(name_of_option(level, name), Errno::ENOPROTOOPT)),
        Honour::Pretended if value.iter().any(|byte| *byte != 0) => call.ignore(name_of_option(level, name)),
        Honour::Pretended | Honour::Full => {}
    }

    network.set_option(socket, level, name, value)?;
    Ok(Outcome::DONE)
}

pub(super) fn tell(
    network: &mut Network,
    call: &Call,
    descriptor: Fd,
    level: i32,
    name: i32,
    room: Room,
) -> CallResult {
    // These count the sockets and namespaces of the real machine (`asm-generic/socket.h`).
    const COOKIES: [i32; 2] = [57, 71];
    if level == libc::SOL_SOCKET && COOKIES.contains(&name) {
        return Err(CallError::absent("the cookie of a socket", Errno::ENOPROTOOPT));
    }

    let Some(socket) = call.descriptors.socket(descriptor) else { return Ok(Outcome::Pass) };
    let most = usize::try_from(call.tracee.read(room.length)?).map_err(|_| Errno::EINVAL)?;

    let mut value = match network.option(socket, level, name) {
        Some(value) => value,
        None => of_new_socket(network, socket, level, name, most.min(MAX_OPTION_BYTES))?,
    };
    value.truncate(most);

    call.tracee.write_array(room.start, &value)?;
    call.tracee.write(room.length, &(value.len() as i32))?;
    Ok(Outcome::DONE)
}

/// Asks the kernel for at most so many bytes of an option, on a new socket of the same kind as this one.
fn of_new_socket(network: &Network, like: SocketId, level: i32, name: i32, most: usize) -> Result<Vec<u8>, Errno> {
    let family = if network.family(like) == Family::Ipv4 { AddressFamily::Inet } else { AddressFamily::Inet6 };
    let kind = if network.protocol(like) == Protocol::Tcp { SockType::Stream } else { SockType::Datagram };

    // The real kernel may lack IPv6.
    let open = |family| socket(family, kind, SockFlag::SOCK_CLOEXEC, None);
    let new = open(family).or_else(|_| open(AddressFamily::Inet))?;

    let mut value = vec![0; most];
    let mut length = most as libc::socklen_t;

    // SAFETY: there is room for so many bytes.
    Errno::result(unsafe {
        libc::getsockopt(new.as_raw_fd(), level, name, value.as_mut_ptr().cast(), &raw mut length)
    })?;
    value.truncate(length as usize);
    Ok(value)
}
