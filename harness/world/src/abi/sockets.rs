//! The structures of sockets.

use super::plain::structures;
use super::{Buffer, Pointer};

structures! {
    /// A `struct msghdr` (recvmsg(2)).
    struct Msghdr {
        peer: Pointer<u8>,
        peer_length: u32,
        padding: u32,
        buffers: Pointer<Buffer>,
        buffer_count: u64,
        control: Pointer<u8>,
        control_length: u64,
        flags: i32,
        last_padding: i32,
    }

    /// The fields of a [`Msghdr`] from the length of its control data on, without the padding behind them.
    struct MsghdrEnd {
        control_length: [u8; 8],
        flags: i32,
    }

    /// A `struct mmsghdr`, with the number of bytes that were moved (recvmmsg(2)).
    struct Mmsghdr {
        header: Msghdr,
        moved: u32,
        padding: u32,
    }

    /// A `struct cmsghdr`, which its data follows. Its length counts both (cmsg(3)).
    struct Cmsghdr {
        length: u64,
        level: i32,
        kind: i32,
    }

    /// The beginning of an address of IPv4 or IPv6. Ports are big-endian.
    struct AddressHead {
        family: u16,
        port: [u8; 2],
    }

    /// A `struct sockaddr_in` (ip(7)).
    struct SockaddrIn {
        head: AddressHead,
        ip: [u8; 4],
        padding: [u8; 8],
    }

    /// A `struct sockaddr_in6` without its scope, which old programs leave out (ipv6(7)).
    struct SockaddrIn6 {
        head: AddressHead,
        flow: u32,
        ip: [u8; 16],
    }

    /// A `struct linger` (socket(7)).
    struct Linger {
        is_on: i32,
        seconds: i32,
    }

    /// A `struct tcp_info` (tcp(7)).
    struct TcpInfo {
        state: u8,
        settings: [u8; 7],
        counters: [u64; 28],
    }
}
