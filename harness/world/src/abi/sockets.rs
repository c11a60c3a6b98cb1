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

    /// A `struct in_pktinfo` (ip(7)).
    struct InPktinfo {
        interface: u32,
        local: [u8; 4],
        destination: [u8; 4],
    }

    /// A `struct in6_pktinfo` (ipv6(7)).
    struct In6Pktinfo {
        ip: [u8; 16],
        interface: u32,
    }

    /// A `struct tcp_info` (tcp(7)). Its times are in microseconds, and its windows in segments. For a listener,
    /// `unacknowledged` and `selectively_acknowledged` are the length and the limit of its queue.
    struct TcpInfo {
        state: u8,
        congestion_state: u8,
        retransmissions: u8,
        settings: [u8; 5],
        timeout: u32,
        delay_of_acknowledgements: u32,
        sent_segment_bytes: u32,
        received_segment_bytes: u32,
        unacknowledged: u32,
        selectively_acknowledged: u32,
        losses_and_last_times: [u32; 7],
        path_mtu: u32,
        receive_threshold: u32,
        round_trip: u32,
        round_trip_variation: u32,
        slow_start_threshold: u32,
        congestion_window: u32,
        advertised_segment_bytes: u32,
        further_counts: [u32; 4],
        rates: [u64; 2],
        acknowledged_bytes: u64,
        received_bytes: u64,
        newer_counts: [u64; 12],
    }
}
