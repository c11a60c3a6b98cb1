//! A packet socket (packet(7)) that copies frames from any device of the hub, and sends through any.
//!
//! Binding or closing such a socket waits until all processors have left the network stack, which takes tens of
//! milliseconds. So one socket serves a whole run, and only its filter changes.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};

use nix::errno::Errno;
use nix::libc::{self, c_int, sock_filter, sockaddr_ll, socklen_t};
use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Domain, Protocol, Socket, Type};

use super::frame::Frame;
use super::ports::LEAVING;

/// The wanted size of a socket's receive buffer, in bytes.
const BUFFER: usize = 8 << 20;
/// The option of `linux/if_packet.h` by which each frame follows a `virtio_net_hdr`.
const PACKET_VNET_HDR: c_int = 15;

pub(super) struct FrameSocket(Socket);

impl FrameSocket {
    /// Opens it in the namespace of the calling thread.
    pub(super) fn open(filter: &[sock_filter]) -> io::Result<FrameSocket> {
        let all_protocols = Protocol::from(c_int::from((libc::ETH_P_ALL as u16).to_be()));
        let socket = FrameSocket(Socket::new(Domain::from(libc::AF_PACKET), Type::RAW, Some(all_protocols))?);

        socket.set_filter(filter)?;
        socket.set_option(libc::SOL_PACKET, PACKET_VNET_HDR, &1_i32)?;
        socket.0.set_nonblocking(true)?;
        enlarge_buffer(&socket.0)?;
        Ok(socket)
    }

    /// Replaces the program that decides which frames are copied.
    pub(super) fn set_filter(&self, program: &[sock_filter]) -> io::Result<()> {
        let length = u16::try_from(program.len()).map_err(io::Error::other)?;
        let program = libc::sock_fprog { len: length, filter: program.as_ptr().cast_mut() };
        self.set_option(libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, &program)
    }

    fn set_option<T>(&self, level: c_int, name: c_int, value: &T) -> io::Result<()> {
        let value = std::ptr::from_ref(value).cast();
        // SAFETY: the kernel only reads the value, which has this length, and what it points to.
        Errno::result(unsafe { libc::setsockopt(self.0.as_raw_fd(), level, name, value, length_of::<T>()) })?;
        Ok(())
    }

    /// Reads a frame into the buffer. Returns its length and the place where it was seen: the index of a device, marked
    /// if the frame was [leaving](LEAVING).
    pub(super) fn receive(&self, buffer: &mut [u8]) -> nix::Result<(usize, u32)> {
        let mut address = link_address(0, 0);
        let mut address_length = length_of::<sockaddr_ll>();

        // SAFETY: the buffer and the address have the lengths that are passed with them.
        let length = Errno::result(unsafe {
            let bytes = buffer.as_mut_ptr().cast();
            libc::recvfrom(
                self.0.as_raw_fd(),
                bytes,
                buffer.len(),
                0,
                (&raw mut address).cast(),
                &raw mut address_length,
            )
        })?;

        let mark = if address.sll_pkttype == libc::PACKET_OUTGOING { LEAVING } else { 0 };
        Ok((length.cast_unsigned(), address.sll_ifindex.cast_unsigned() | mark))
    }

    /// Sends a frame through a device. The kernel takes it or drops it, but never blocks.
    pub(super) fn send(&self, frame: &Frame, device: u32) -> nix::Result<()> {
        let address = link_address(device, frame.ether_type());
        let bytes = frame.bytes();

        // SAFETY: the frame and the address have the lengths that are passed with them.
        let sent = unsafe {
            let address = (&raw const address).cast();
            libc::sendto(self.0.as_raw_fd(), bytes.as_ptr().cast(), bytes.len(), 0, address, length_of::<sockaddr_ll>())
        };
        Errno::result(sent).map(drop)
    }

    /// Returns the number of frames that have found the socket's buffer full since the last call.
    pub(super) fn take_overflows(&self) -> u32 {
        let mut counts = libc::tpacket_stats { tp_packets: 0, tp_drops: 0 };
        let mut length = length_of::<libc::tpacket_stats>();

        // SAFETY: the counts have the length that is passed with them. After a failure they are still zero.
        unsafe {
            let counts = (&raw mut counts).cast();
            libc::getsockopt(self.0.as_raw_fd(), libc::SOL_PACKET, libc::PACKET_STATISTICS, counts, &raw mut length);
        }
        counts.tp_drops
    }
}

impl AsFd for FrameSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Enlarges the receive buffer of a socket. Only the machine's own root may exceed `net.core.rmem_max`.
pub(in crate::net) fn enlarge_buffer(socket: &Socket) -> io::Result<()> {
    setsockopt(socket, sockopt::RcvBufForce, &BUFFER).or_else(|_| socket.set_recv_buffer_size(BUFFER))
}

fn length_of<T>() -> socklen_t {
    size_of::<T>() as socklen_t
}

fn link_address(device: u32, ether_type: u16) -> sockaddr_ll {
    sockaddr_ll {
        sll_family: libc::AF_PACKET as u16,
        sll_protocol: ether_type.to_be(),
        sll_ifindex: device.cast_signed(),
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 0,
        sll_addr: [0; 8],
    }
}
