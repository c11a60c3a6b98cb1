//! Messages of netlink(7), in which the kernel takes links, addresses and firewall rules.

use std::io;

use netlink_packet_core::{ErrorBuffer, NLA_F_NESTED, NLMSG_ERROR, NetlinkBuffer};
use netlink_sys::{Socket, SocketAddr};

/// Opens a socket to the kernel. It stays in the namespace of the calling thread.
pub(super) fn connect(protocol: i32) -> io::Result<Socket> {
    let socket = Socket::new(protocol)?;
    socket.bind_auto()?;
    socket.connect(&SocketAddr::new(0, 0))?;
    Ok(socket)
}

/// Puts a `struct nlmsghdr` before a payload: length, type, flags, sequence number and port id.
pub(super) fn message(kind: u16, flags: u16, sequence: u32, payload: &[u8]) -> Vec<u8> {
    const HEADER: usize = 16;

    let mut bytes = Vec::with_capacity(HEADER + payload.len());
    bytes.extend(((HEADER + payload.len()) as u32).to_ne_bytes());
    bytes.extend(kind.to_ne_bytes());
    bytes.extend(flags.to_ne_bytes());
    bytes.extend(sequence.to_ne_bytes());
    bytes.extend(0_u32.to_ne_bytes());
    bytes.extend(payload);
    bytes
}

/// Reads answers up to that to the message with this sequence number, and returns its payload. Fails with the first
/// error among them.
pub(super) fn answer(socket: &Socket, sequence: u32) -> io::Result<Vec<u8>> {
    loop {
        let (answers, _) = socket.recv_from_full()?;
        let mut rest = answers.as_slice();

        while !rest.is_empty() {
            let answer = NetlinkBuffer::new_checked(rest).map_err(io::Error::other)?;
            if answer.message_type() == NLMSG_ERROR {
                let error = ErrorBuffer::new_checked(answer.payload()).map_err(io::Error::other)?;
                if let Some(code) = error.code() {
                    return Err(io::Error::from_raw_os_error(-code.get()));
                }
            }

            if answer.sequence_number() == sequence {
                return Ok(answer.payload().to_vec());
            }
            rest = rest.get(answer.length().next_multiple_of(4) as usize..).unwrap_or_default();
        }
    }
}

pub(super) fn nested(kind: u16, attributes: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    attribute(kind | NLA_F_NESTED, &attributes.into_iter().collect::<Vec<_>>().concat())
}

pub(super) fn text(kind: u16, value: &str) -> Vec<u8> {
    attribute(kind, &[value.as_bytes(), &[0]].concat())
}

pub(super) fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    const HEADER: usize = 4;
    let length = u16::try_from(HEADER + value.len()).expect("an attribute holds less than 64 KiB");
    let mut bytes = [length.to_ne_bytes(), kind.to_ne_bytes()].concat();
    bytes.extend(value);
    // Attributes are padded to four bytes, but their length does not count the padding.
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}
