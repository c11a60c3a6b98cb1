//! The structures by which programs ask for the interfaces of their host (netdevice(7), rtnetlink(7)).

use super::Pointer;
use super::plain::structures;

structures! {
    /// A `struct ifconf`.
    struct Ifconf {
        length: u32,
        padding: u32,
        entries: Pointer<Ifreq>,
    }

    /// A `struct ifreq`. The type of its value depends on the ioctl.
    struct Ifreq {
        name: [u8; 16],
        value: [u8; 24],
    }

    /// A `struct sockaddr` with the address of a network card.
    struct HardwareAddress {
        kind: u16,
        address: [u8; 6],
    }

    /// A `struct sockaddr_nl`.
    struct SockaddrNl {
        family: u16,
        padding: u16,
        port: u32,
        groups: u32,
    }

    /// A `struct nlmsghdr`.
    struct Nlmsghdr {
        length: u32,
        kind: u16,
        flags: u16,
        sequence: u32,
        port: u32,
    }

    /// A `struct nlmsgerr`.
    struct Nlmsgerr {
        error: i32,
        request: Nlmsghdr,
    }

    /// A `struct ifinfomsg`.
    struct Ifinfomsg {
        family: u8,
        padding: u8,
        hardware_type: u16,
        index: u32,
        flags: u32,
        changed_flags: u32,
    }

    /// A `struct ifaddrmsg`.
    struct Ifaddrmsg {
        family: u8,
        prefix: u8,
        flags: u8,
        scope: u8,
        index: u32,
    }

    /// A `struct rtmsg`.
    struct Rtmsg {
        family: u8,
        prefix: u8,
        source_prefix: u8,
        service: u8,
        table: u8,
        protocol: u8,
        scope: u8,
        kind: u8,
        flags: u32,
    }

    /// A `struct rtattr`, which its value follows.
    struct Rtattr {
        length: u16,
        kind: u16,
    }
}
