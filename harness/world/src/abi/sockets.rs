//! The structures of sockets. Their pointers are addresses in the memory of a program.

use super::plain::structures;

structures! {
    /// A `struct msghdr` (recvmsg(2)).
    struct Msghdr {
        peer: u64,
        peer_length: u32,
        padding: u32,
        buffers: u64,
        buffer_count: u64,
        control: u64,
        control_length: u64,
        flags: i32,
        last_padding: i32,
    }

    /// A `struct ifconf` (netdevice(7)).
    struct Ifconf {
        length: u32,
        padding: u32,
        buffer: u64,
    }
}
