//! What only the kernel's `sock_diag` tells of Unix sockets (sock_diag(7)).

use std::io;

use netlink_packet_core::NLM_F_DUMP;
use netlink_packet_sock_diag::SockDiagMessage;
use netlink_packet_sock_diag::unix::{ShowFlags, StateFlags, UnixRequest};

use super::connections::SockDiag;

/// One of them.
#[derive(Clone, Debug)]
pub struct UnixSocket {
    /// Its number in the file system of sockets.
    pub inode: u64,
    /// Present if it is connected. It is 0 if the other end is closed, or not accepted yet.
    pub peer: Option<u64>,
    /// Present if it listens.
    pub backlog: Option<u32>,
    /// The directions in which it is shut down: 1 for reading, and 2 for writing.
    pub shutdown: u8,
}

/// Lists those of the calling thread's network namespace.
pub fn unix_sockets() -> io::Result<Vec<UnixSocket>> {
    let request = UnixRequest {
        state_flags: StateFlags::from_bits_retain(u32::MAX),
        inode: 0,
        show_flags: ShowFlags::PEER | ShowFlags::RQLEN,
        cookie: [0xff; 8],
    };

    let mut all = Vec::new();
    SockDiag::open()?.ask(SockDiagMessage::UnixRequest(request), NLM_F_DUMP, |message| {
        let SockDiagMessage::UnixResponse(socket) = message else { return };
        all.push(UnixSocket {
            inode: socket.header.inode.into(),
            peer: socket.peer().map(u64::from),
            backlog: socket.max_number_of_pending_connection(),
            shutdown: socket.shutdown_state().unwrap_or_default(),
        });
    })?;
    Ok(all)
}
