//! The calls that move bytes, in all their forms and for all kinds of descriptors.

mod control;
mod receive;
mod send;
mod splice;

use std::mem::offset_of;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;

use super::files::SYNC_FLAGS;
use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{Buffer, Fd, Mmsghdr, Msghdr, Pointer, Room};
use crate::descriptor::{Description, Kind, Stream, events};
use crate::net::{Network, Protocol};
use crate::wait::Wait;
use crate::world::World;
pub(super) use receive::receive;
pub(super) use send::{send, send_file};
pub(super) use splice::{splice, splice_memory, tee};

/// The most bytes that are copied to or from a stream at a time.
const PIECE_BYTES: usize = 256 << 10;

/// The most messages of one call (`UIO_MAXIOV`).
const MAX_MESSAGES: u32 = 1_024;

/// The interval at which a call tries a Unix socket again whose queue is full.
const RETRY_INTERVAL: Duration = Duration::from_millis(1);

/// The forms in which a call names its bytes.
#[derive(Clone, Copy)]
pub(super) enum Bytes {
    One(Buffer),
    /// With an offset in a file.
    OneAt(Buffer, u64),
    /// So many buffers.
    Many(Pointer<Buffer>, u64),
    /// With an offset and the flags of preadv2(2).
    ManyAt(Pointer<Buffer>, u64, u64, i32),
    /// With the flags of send(2), and the address of the receiver.
    To(Buffer, i32, Buffer),
    /// With the flags of recv(2), and room for the address of the sender.
    From(Buffer, i32, Room),
    /// With those flags.
    Message(Pointer<Msghdr>, i32),
    /// The same for one of several.
    Messages(Pointer<Mmsghdr>, i32),
}

/// What all forms come to. What a form lacks is null or empty.
#[derive(Default)]
struct Transfer {
    buffers: Vec<Buffer>,
    /// The flags of send(2) or recv(2).
    flags: i32,
    /// The position in a file, unless it is that of the description.
    offset: Option<u64>,
    /// The flags of preadv2(2) or pwritev2(2).
    file_flags: i32,
    receiver: Buffer,
    sender: Room,
    header: Pointer<Msghdr>,
    control: Buffer,
    /// The place for the number of bytes, if the call returns a number of messages.
    result: Pointer<u32>,
}

impl Transfer {
    fn read(call: &Call, bytes: Bytes) -> Result<Transfer, CallError> {
        let plain = Transfer::default();

        Ok(match bytes {
            Bytes::One(buffer) => Transfer { buffers: vec![buffer], ..plain },
            Bytes::OneAt(buffer, offset) => Transfer { buffers: vec![buffer], offset: Some(offset), ..plain },
            Bytes::Many(first, count) => Transfer { buffers: call.tracee.read_buffers(first, count)?, ..plain },
            Bytes::ManyAt(first, count, offset, file_flags) => {
                // Programs know that `RWF_NOWAIT` may be refused. It would let the page cache decide.
                if file_flags & !(libc::RWF_HIPRI | libc::RWF_APPEND | SYNC_FLAGS) != 0 {
                    return Err(CallError::absent(
                        format!("the flags {file_flags:#x} of `preadv2`"),
                        Errno::EOPNOTSUPP,
                    ));
                }

                let offset = if offset == u64::MAX { None } else { Some(offset) };
                Transfer { buffers: call.tracee.read_buffers(first, count)?, offset, file_flags, ..plain }
            }
            Bytes::To(buffer, flags, receiver) => Transfer { buffers: vec![buffer], flags, receiver, ..plain },
            Bytes::From(buffer, flags, sender) => Transfer { buffers: vec![buffer], flags, sender, ..plain },
            Bytes::Message(header, flags) => Transfer::read_message(call, header, flags)?,
            Bytes::Messages(first, flags) => {
                let message = Transfer::read_message(call, first.field(offset_of!(Mmsghdr, header)), flags)?;
                Transfer { result: first.field(offset_of!(Mmsghdr, moved)), ..message }
            }
        })
    }

    fn read_message(call: &Call, header: Pointer<Msghdr>, flags: i32) -> Result<Transfer, Errno> {
        let message = call.tracee.read(header)?;

        Ok(Transfer {
            buffers: call.tracee.read_buffers(message.buffers, message.buffer_count)?,
            flags,
            receiver: Buffer { start: message.peer, length: message.peer_length as usize },
            sender: Room { start: message.peer, length: header.field(offset_of!(Msghdr, peer_length)) },
            header,
            control: Buffer { start: message.control, length: message.control_length as usize },
            ..Transfer::default()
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
        if self.result.is_null() {
            return Ok(Outcome::count(bytes));
        }

        call.tracee.write(self.result, &(bytes as u32))?;
        Ok(Outcome::count(1))
    }
}

/// Returns true if a call with these flags waits for a description.
fn blocks(description: &Description, flags: i32) -> bool {
    let is_nonblocking = match &description.kind {
        Kind::Stream(stream) => stream.is_nonblocking(),
        _ => description.is_nonblocking.get(),
    };
    !is_nonblocking && flags & libc::MSG_DONTWAIT == 0
}

/// Ends an evaluation that has found a description not ready for `event`. The call waits, or returns what it has
/// moved so far, or fails with `EAGAIN`.
pub(super) fn await_ready(
    network: &Network,
    call: &mut Call,
    description: &Description,
    flags: i32,
    event: u32,
) -> Outcome {
    if blocks(description, flags) {
        let deadline = call.deadline(time_limit(network, description, event));
        if !call.has_passed(deadline) {
            let wait = Wait { ends_at_stop: deadline.is_some(), ..Wait::restartable(deadline) };
            return Outcome::Wait(wait.on(description.source()));
        }
    }

    match call.state.progress {
        0 => Outcome::idle_error(Errno::EAGAIN),
        moved => Outcome::count(moved),
    }
}

fn time_limit(network: &Network, description: &Description, event: u32) -> Option<Duration> {
    let option = if event == events::READABLE { libc::SO_RCVTIMEO } else { libc::SO_SNDTIMEO };
    match &description.kind {
        Kind::Socket(socket) => network.timeout(*socket, option),
        Kind::Stream(stream) => stream.timeout(option),
        _ => None,
    }
}

/// Ends an evaluation that has found the queue of another Unix socket full. No event tells when that has room again, so the
/// call is made again after a while.
pub(super) fn await_other_socket(call: &mut Call, stream: &Stream) -> CallResult {
    let deadline = call.deadline(stream.timeout(libc::SO_SNDTIMEO));
    if call.has_passed(deadline) {
        return Err(Errno::EAGAIN.into());
    }
    Ok(Outcome::Wait(Wait { deadline: Some(call.after(RETRY_INTERVAL)), ..Wait::restartable(deadline) }))
}

/// Handles sendmmsg(2) or recvmmsg(2) for so many messages, each of which `transfer` moves.
pub(super) fn several(
    world: &mut World,
    call: &mut Call,
    descriptor: Fd,
    first: Pointer<Mmsghdr>,
    count: u32,
    flags: i32,
    transfer: fn(&mut World, &mut Call, Fd, Bytes) -> CallResult,
) -> CallResult {
    if count == 0 {
        return Ok(Outcome::DONE);
    }

    // The kernel moves all messages of a Unix socket by itself, and hardly any program has several for a connection.
    let socket = call.descriptors.socket(descriptor);
    if !socket.is_some_and(|socket| world.network.protocol(socket) == Protocol::Udp) {
        return transfer(world, call, descriptor, Bytes::Messages(first, flags));
    }

    // A datagram is moved whole, so the progress of the call counts messages.
    while call.state.progress < count.min(MAX_MESSAGES) as usize {
        let moved = call.state.progress;
        let has_enough = moved > 0 && flags & libc::MSG_WAITFORONE != 0;
        let flags = if has_enough { flags | libc::MSG_DONTWAIT } else { flags };

        call.state.progress = 0;
        let outcome =
            transfer(world, call, descriptor, Bytes::Messages(first.field(moved * size_of::<Mmsghdr>()), flags));
        call.state.progress = moved;

        match outcome {
            Ok(Outcome::Return(1)) => call.state.progress += 1,
            Ok(Outcome::Idle(_)) | Err(CallError::Errno(_)) if moved > 0 => break,
            other => return other,
        }
    }
    Ok(Outcome::count(call.state.progress))
}
