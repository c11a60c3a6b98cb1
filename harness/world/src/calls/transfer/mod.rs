//! The calls that move bytes, in all their forms and for all kinds of descriptors.

mod receive;
mod send;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use syscalls::Sysno;

use super::files::{SYNC_FLAGS, file_flags};
use super::{Call, CallResult, Outcome};
use crate::abi::{Msghdr, Timeval};
use crate::descriptor::{Description, Kind, events};
use crate::time;
use crate::tracee::Buffer;
use crate::wait::Wait;
use crate::world::World;
use std::mem::offset_of;

/// The fields of a [`Msghdr`] that a call writes. In a `struct mmsghdr`, its result follows.
const ADDRESS_LENGTH_OFFSET: u64 = offset_of!(Msghdr, peer_length) as u64;
const CONTROL_LENGTH_OFFSET: u64 = offset_of!(Msghdr, control_length) as u64;
const RESULT_OFFSET: u64 = size_of::<Msghdr>() as u64;

/// The most bytes that are copied to or from a stream at a time.
const PIECE_BYTES: usize = 256 << 10;

/// The arguments of such a call. Of several messages, only the first is moved.
struct Transfer {
    buffers: Vec<Buffer>,
    /// The flags of send(2) or recv(2).
    flags: i32,
    /// The position in a file, unless it is that of the description.
    offset: Option<u64>,
    /// The address of the peer's address, or 0. With it, the length of that for sending, or the address of the length.
    peer: u64,
    peer_length: u64,
    /// The address of its `struct msghdr`, or 0.
    header: u64,
    control: Buffer,
}

impl Transfer {
    fn of(call: &Call) -> Result<Transfer, Errno> {
        use Sysno::*;

        let [_, address, count, fourth, peer, peer_length] = call.arguments;
        let control = Buffer { address: 0, length: 0 };
        let plain =
            Transfer { buffers: Vec::new(), flags: 0, offset: None, peer: 0, peer_length: 0, header: 0, control };
        let one = || vec![Buffer { address, length: count as usize }];

        Ok(match call.number {
            read | write => Transfer { buffers: one(), ..plain },
            pread64 | pwrite64 => Transfer { buffers: one(), offset: Some(fourth), ..plain },
            readv | writev => Transfer { buffers: call.tracee.read_buffers(address, count)?, ..plain },
            preadv | pwritev | preadv2 | pwritev2 => {
                // Programs know that `RWF_NOWAIT` may be refused. It would let the page cache decide.
                if file_flags(call) & !(libc::RWF_HIPRI | libc::RWF_APPEND | SYNC_FLAGS) != 0 {
                    return Err(Errno::EOPNOTSUPP);
                }
                let offset = Some(fourth).filter(|offset| *offset != u64::MAX);
                Transfer { buffers: call.tracee.read_buffers(address, count)?, offset, ..plain }
            }
            recvfrom | sendto => Transfer { buffers: one(), flags: call.int(3), peer, peer_length, ..plain },
            _ => {
                let message: Msghdr = call.tracee.read(address)?;
                let sends = matches!(call.number, sendmsg | sendmmsg);
                Transfer {
                    buffers: call.tracee.read_buffers(message.buffers, message.buffer_count)?,
                    flags: call.int(if matches!(call.number, sendmsg | recvmsg) { 2 } else { 3 }),
                    offset: None,
                    peer: message.peer,
                    peer_length: if sends { message.peer_length.into() } else { address + ADDRESS_LENGTH_OFFSET },
                    header: address,
                    control: Buffer { address: message.control, length: message.control_length as usize },
                }
            }
        })
    }

    fn length(&self) -> usize {
        Buffer::total(&self.buffers)
    }

    fn has(&self, flag: i32) -> bool {
        self.flags & flag != 0
    }

    /// Returns the result of a call that has moved so many bytes.
    fn moved(&self, call: &Call, bytes: usize) -> CallResult {
        if !matches!(call.number, Sysno::sendmmsg | Sysno::recvmmsg) {
            return Ok(Outcome::count(bytes));
        }

        call.tracee.write(self.header + RESULT_OFFSET, &(bytes as u32))?;
        Ok(Outcome::Return(1))
    }
}

impl World {
    /// Returns true if a call with these flags waits for a description.
    fn blocks(description: &Description, flags: i32) -> bool {
        let is_nonblocking = match &description.kind {
            Kind::Stream(stream) => {
                fcntl(&stream.copy, FcntlArg::F_GETFL).is_ok_and(|flags| flags & libc::O_NONBLOCK != 0)
            }
            _ => description.is_nonblocking.get(),
        };
        !is_nonblocking && flags & libc::MSG_DONTWAIT == 0
    }

    /// Ends an evaluation that has found a description not ready for `event`. The call waits, or returns what it has
    /// moved so far, or fails with `EAGAIN`.
    pub(super) fn await_ready(&mut self, call: &Call, description: &Description, flags: i32, event: u32) -> CallResult {
        if World::blocks(description, flags) {
            let option = if event == events::READABLE { libc::SO_RCVTIMEO } else { libc::SO_SNDTIMEO };
            let deadline = self.deadline(call, self.time_limit(description, option));

            if !self.has_passed(call, deadline) {
                self.watch(call.thread, description.source());
                return Ok(Outcome::Wait(Wait::restartable(deadline)));
            }
        }

        Ok(match self.state(call).progress {
            0 => Outcome::Idle(-i64::from(libc::EAGAIN)),
            moved => Outcome::count(moved),
        })
    }

    fn time_limit(&self, description: &Description, option: i32) -> Option<std::time::Duration> {
        use std::os::fd::AsRawFd;

        match &description.kind {
            Kind::Socket(socket) => self.network.timeout(*socket, option),
            Kind::Stream(stream) => {
                let mut limit = Timeval::default();
                let mut length = size_of_val(&limit) as libc::socklen_t;

                // SAFETY: there is room for a `struct timeval`. A pipe leaves it as it is.
                unsafe {
                    libc::getsockopt(
                        stream.copy.as_raw_fd(),
                        libc::SOL_SOCKET,
                        option,
                        (&raw mut limit).cast(),
                        &raw mut length,
                    )
                };
                time::of_timeval(limit).ok().filter(|limit| !limit.is_zero())
            }
            _ => None,
        }
    }
}

/// Returns the descriptors that the control data of a message passes (unix(7), `SCM_RIGHTS`).
fn passed_descriptors(call: &Call, control: Buffer) -> Result<Vec<i32>, Errno> {
    // A `struct cmsghdr` is four words: two of its length, a level and a type. Its data follows.
    let words: Vec<i32> = call.tracee.read_array(control.address, control.length.min(1 << 16) / 4)?;
    let mut rest = &words[..];
    let mut descriptors = Vec::new();

    while let [length @ 16..=i32::MAX, _, level, kind, ..] = *rest {
        let words = (length as usize / 4).min(rest.len());
        if (level, kind) == (libc::SOL_SOCKET, libc::SCM_RIGHTS) {
            descriptors.extend(&rest[4..words]);
        }
        rest = rest.get((length as usize).div_ceil(8) * 2..).unwrap_or_default();
    }
    Ok(descriptors)
}
