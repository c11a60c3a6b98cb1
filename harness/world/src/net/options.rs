//! The options of sockets (socket(7), tcp(7)). Those that this network does not have are only remembered.

use std::collections::BTreeMap;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc::{self, IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET};

use super::interfaces::path_mtu;
use super::{Network, Protocol, Role, SocketId};
use crate::abi::{Linger, Plain, Timeval, bytes_of, split_value};
use crate::time;

/// The buffers of a socket that sets none, in bytes. Linux lets the first grow to this size on a fast link.
const SEND_BUFFER: i32 = 2_626_560;
const RECEIVE_BUFFER: i32 = 131_072;
/// The limits of a buffer that is set (`SOCK_MIN_SNDBUF`, `wmem_max`).
const MIN_BUFFER: i32 = 4_608;
const MAX_BUFFER: i32 = 212_992;

/// The options that have their effect here, and those that would have none on a network like this, such as priorities.
#[rustfmt::skip]
const HONOURED: [(i32, &[i32]); 4] = {
    use libc::*;
    [
        (SOL_SOCKET, &[
            SO_REUSEADDR, SO_REUSEPORT, SO_BROADCAST, SO_SNDBUF, SO_RCVBUF, SO_LINGER, SO_KEEPALIVE, SO_RCVTIMEO,
            SO_SNDTIMEO, SO_TIMESTAMP, SO_TIMESTAMPNS, SO_PRIORITY, SO_MARK, SO_OOBINLINE,
        ]),
        (IPPROTO_TCP, &[
            TCP_NODELAY, TCP_QUICKACK, TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT, TCP_SYNCNT, TCP_USER_TIMEOUT,
        ]),
        (IPPROTO_IP, &[
            IP_PKTINFO, IP_RECVTTL, IP_RECVTOS, IP_ADD_MEMBERSHIP, MCAST_JOIN_GROUP, IP_MULTICAST_LOOP, IP_MULTICAST_TTL,
            IP_MULTICAST_IF, IP_TTL, IP_TOS, IP_MTU_DISCOVER, IP_BIND_ADDRESS_NO_PORT,
        ]),
        (IPPROTO_IPV6, &[
            IPV6_V6ONLY, IPV6_RECVPKTINFO, IPV6_RECVHOPLIMIT, IPV6_RECVTCLASS, IPV6_UNICAST_HOPS, IPV6_MULTICAST_HOPS,
            IPV6_TCLASS, IPV6_MTU_DISCOVER,
        ]),
    ]
};

/// What becomes of an option that a program sets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Honour {
    Full,
    /// Its value is remembered, and has no effect.
    Pretended,
    /// It would promise what this network does not do, so programs must learn that it is missing.
    Refused,
}

impl Honour {
    pub(crate) fn of(level: i32, name: i32) -> Honour {
        match (level, name) {
            (SOL_SOCKET, libc::SO_ZEROCOPY)
            | (IPPROTO_TCP, libc::TCP_ULP | libc::TCP_FASTOPEN_CONNECT | libc::TCP_INQ)
            | (libc::IPPROTO_UDP, _) => Honour::Refused,
            _ if HONOURED.iter().any(|(known, names)| *known == level && names.contains(&name)) => Honour::Full,
            _ => Honour::Pretended,
        }
    }
}

/// Names an option that is not honoured for a reader: the usual ones as the manual does, and others by their numbers.
pub(crate) fn name_of_option(level: i32, name: i32) -> String {
    macro_rules! named {
        ($($level:ident: $($name:ident)*;)*) => {
            match (level, name) {
                $($((libc::$level, libc::$name) => concat!("`", stringify!($name), "`").to_owned(),)*)*
                _ => format!("the socket option {name} of level {level}"),
            }
        };
    }

    named! {
        SOL_SOCKET: SO_RCVLOWAT SO_BINDTODEVICE SO_ATTACH_FILTER SO_ZEROCOPY SO_TIMESTAMPING SO_RCVBUFFORCE SO_SNDBUFFORCE;
        IPPROTO_TCP: TCP_CORK TCP_DEFER_ACCEPT TCP_MAXSEG TCP_CONGESTION TCP_FASTOPEN TCP_FASTOPEN_CONNECT TCP_NOTSENT_LOWAT
            TCP_ULP TCP_INQ;
        IPPROTO_IP: IP_RECVERR IP_FREEBIND IP_TRANSPARENT IP_DROP_MEMBERSHIP IP_MULTICAST_ALL;
        IPPROTO_IPV6: IPV6_RECVERR IPV6_ADD_MEMBERSHIP IPV6_MULTICAST_LOOP IPV6_MULTICAST_IF;
        IPPROTO_UDP: UDP_SEGMENT UDP_GRO;
    }
}

/// The values that were set, by their level and name.
#[derive(Clone, Default)]
pub(super) struct Options(BTreeMap<(i32, i32), Vec<u8>>);

/// The settings of keep-alive.
pub(super) struct KeepAlive {
    pub idle: Duration,
    pub interval: Duration,
    pub probes: u32,
}

impl Options {
    /// Returns the value of an option, if it was set.
    fn value<T: Plain>(&self, level: i32, name: i32) -> Option<T> {
        let (value, _) = split_value(self.0.get(&(level, name))?)?;
        Some(value)
    }

    fn number(&self, level: i32, name: i32) -> i32 {
        self.value(level, name).or_else(|| usual_number(level, name)).unwrap_or(0)
    }

    fn count(&self, level: i32, name: i32) -> u32 {
        self.number(level, name).max(0).unsigned_abs()
    }

    pub(super) fn reuses_address(&self) -> bool {
        self.number(SOL_SOCKET, libc::SO_REUSEADDR) != 0
    }

    pub(super) fn reuses_port(&self) -> bool {
        self.number(SOL_SOCKET, libc::SO_REUSEPORT) != 0
    }

    pub(super) fn may_broadcast(&self) -> bool {
        self.number(SOL_SOCKET, libc::SO_BROADCAST) != 0
    }

    pub(super) fn loops_multicast(&self) -> bool {
        self.0.get(&(IPPROTO_IP, libc::IP_MULTICAST_LOOP)).is_none_or(|value| value.iter().any(|byte| *byte != 0))
    }

    pub(super) fn has_group(&self) -> bool {
        [libc::IP_ADD_MEMBERSHIP, libc::MCAST_JOIN_GROUP].iter().any(|name| self.0.contains_key(&(IPPROTO_IP, *name)))
    }

    pub(super) fn is_ipv6_only(&self) -> bool {
        self.number(IPPROTO_IPV6, libc::IPV6_V6ONLY) != 0
    }

    /// Returns true if small writes wait for an acknowledgement. Linux would hold back those under `TCP_CORK` instead, which
    /// then need not wait for each other.
    pub(super) fn has_nagle(&self) -> bool {
        [libc::TCP_NODELAY, libc::TCP_CORK].iter().all(|name| self.number(IPPROTO_TCP, *name) == 0)
    }

    pub(super) fn fixes_receive_buffer(&self) -> bool {
        self.0.contains_key(&(SOL_SOCKET, libc::SO_RCVBUF))
    }

    pub(super) fn send_buffer(&self) -> usize {
        self.count(SOL_SOCKET, libc::SO_SNDBUF) as usize
    }

    pub(super) fn receive_buffer(&self) -> usize {
        self.count(SOL_SOCKET, libc::SO_RCVBUF) as usize
    }

    /// Returns true if closing the socket resets its connection: it lingers for no time.
    pub(super) fn aborts_on_close(&self) -> bool {
        self.value(SOL_SOCKET, libc::SO_LINGER).is_some_and(|linger: Linger| linger.is_on != 0 && linger.seconds == 0)
    }

    pub(super) fn syn_retries(&self) -> u32 {
        self.count(IPPROTO_TCP, libc::TCP_SYNCNT)
    }

    pub(super) fn user_timeout(&self) -> Option<Duration> {
        let milliseconds = self.count(IPPROTO_TCP, libc::TCP_USER_TIMEOUT);
        if milliseconds == 0 { None } else { Some(Duration::from_millis(milliseconds.into())) }
    }

    pub(super) fn keep_alive(&self) -> Option<KeepAlive> {
        if self.number(SOL_SOCKET, libc::SO_KEEPALIVE) == 0 {
            return None;
        }

        let seconds = |name| Duration::from_secs(self.count(IPPROTO_TCP, name).into());
        let probes = self.count(IPPROTO_TCP, libc::TCP_KEEPCNT);
        Some(KeepAlive { idle: seconds(libc::TCP_KEEPIDLE), interval: seconds(libc::TCP_KEEPINTVL), probes })
    }
}

/// Returns the value of an option that was not set, if this network depends on it.
fn usual_number(level: i32, name: i32) -> Option<i32> {
    Some(match (level, name) {
        (SOL_SOCKET, libc::SO_SNDBUF) => SEND_BUFFER,
        (SOL_SOCKET, libc::SO_RCVBUF) => RECEIVE_BUFFER,
        (IPPROTO_TCP, libc::TCP_KEEPIDLE) => 7_200,
        (IPPROTO_TCP, libc::TCP_KEEPINTVL) => 75,
        (IPPROTO_TCP, libc::TCP_KEEPCNT) => 9,
        (IPPROTO_TCP, libc::TCP_SYNCNT) => 6,
        (IPPROTO_TCP, libc::TCP_MAXSEG) => super::tcp::PACKET_BYTES as i32,
        (IPPROTO_IPV6, libc::IPV6_V6ONLY) => 0,
        _ => return None,
    })
}

/// Returns the length of the value of an option, if it is not that of an `int`.
fn unusual_length(level: i32, name: i32) -> Option<usize> {
    match (level, name) {
        (SOL_SOCKET, libc::SO_LINGER) => Some(size_of::<Linger>()),
        (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => Some(size_of::<Timeval>()),
        (SOL_SOCKET, libc::SO_BINDTODEVICE) | (IPPROTO_IP, libc::IP_OPTIONS) | (IPPROTO_TCP, libc::TCP_CONGESTION) => {
            Some(0)
        }
        _ => None,
    }
}

impl Network {
    pub(crate) fn set_option(&mut self, id: SocketId, level: i32, name: i32, mut value: Vec<u8>) -> Result<(), Errno> {
        if level == IPPROTO_TCP && self.protocol(id) == Protocol::Udp {
            return Err(Errno::ENOPROTOOPT);
        }

        // The options of IP may be single bytes.
        let least = unusual_length(level, name).unwrap_or(if level == IPPROTO_IP { 0 } else { 4 });
        if value.len() < least {
            return Err(Errno::EINVAL);
        }
        if unusual_length(level, name).is_none() {
            value.resize(value.len().max(size_of::<i32>()), 0);
        }

        let number = value.first_chunk().map_or(0, |bytes| i32::from_le_bytes(*bytes));
        match (level, name) {
            // Linux doubles a size, for its own records.
            (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => {
                value = (2 * number.clamp(MIN_BUFFER / 2, MAX_BUFFER)).to_le_bytes().to_vec();
            }
            (SOL_SOCKET, libc::SO_LINGER | libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => value.truncate(least),
            (IPPROTO_TCP, libc::TCP_KEEPIDLE | libc::TCP_KEEPINTVL | libc::TCP_KEEPCNT) if number < 1 => {
                return Err(Errno::EINVAL);
            }
            _ => {}
        }

        self.socket_mut(id).options.0.insert((level, name), value);
        match (level, name) {
            (IPPROTO_TCP, libc::TCP_NODELAY) => self.send_more(id),
            (IPPROTO_TCP, libc::TCP_QUICKACK) if number != 0 => self.acknowledge_now(id),
            _ => self.watch_idle_connection(id),
        }
        Ok(())
    }

    /// Returns the value of an option; none if it is as on any new socket of Linux.
    pub(crate) fn option(&mut self, id: SocketId, level: i32, name: i32) -> Option<Vec<u8>> {
        let is_local =
            self.peer_address(id).map(|peer| self.route(self.socket(id).host, peer.ip()) == Ok(self.socket(id).host));
        let socket = self.socket_mut(id);
        let is_tcp = socket.protocol() == Protocol::Tcp;

        let number = match (level, name) {
            (IPPROTO_TCP, _) if !is_tcp => return None,
            (SOL_SOCKET, libc::SO_ERROR) => socket.error.take().map_or(0, |error| error as i32),
            (SOL_SOCKET, libc::SO_TYPE) if is_tcp => libc::SOCK_STREAM,
            (SOL_SOCKET, libc::SO_TYPE) => libc::SOCK_DGRAM,
            (SOL_SOCKET, libc::SO_DOMAIN) => socket.family.number(),
            (SOL_SOCKET, libc::SO_ACCEPTCONN) => matches!(socket.role, Role::Listener(_)).into(),
            (SOL_SOCKET, libc::SO_COOKIE | libc::SO_NETNS_COOKIE) => return Some(id.0.to_ne_bytes().to_vec()),
            (IPPROTO_TCP, libc::TCP_INFO) => return Some(bytes_of(&[socket.role.tcp_info()]).to_vec()),
            (IPPROTO_IP, libc::IP_MTU) | (IPPROTO_IPV6, libc::IPV6_MTU) => path_mtu(is_local.ok()?).cast_signed(),

            _ if unusual_length(level, name).is_some() => return socket.options.0.get(&(level, name)).cloned(),
            _ => socket.options.value(level, name).or_else(|| usual_number(level, name))?,
        };
        Some(number.to_le_bytes().to_vec())
    }

    pub(crate) fn is_on(&self, id: SocketId, level: i32, name: i32) -> bool {
        self.socket(id).options.number(level, name) != 0
    }

    /// Returns the time limit of a socket that is named `SO_RCVTIMEO` or `SO_SNDTIMEO`.
    pub(crate) fn timeout(&self, id: SocketId, name: i32) -> Option<Duration> {
        let limit = time::of_timeval(self.socket(id).options.value(SOL_SOCKET, name)?);
        limit.ok().filter(|limit| !limit.is_zero())
    }
}
