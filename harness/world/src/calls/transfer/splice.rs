//! The calls that move bytes to and from pipes without a copy in the caller: splice(2), tee(2) and vmsplice(2).

use nix::errno::Errno;
use nix::libc;
use nix::unistd::read;

use super::send::{fail_to_write, write_for};
use super::{PIECE_BYTES, await_ready};
use crate::abi::{Fd, Pointer};
use crate::calls::arguments::Replaceable;
use crate::calls::files::{self, FileWrite};
use crate::calls::{Call, CallError, CallResult, Outcome};
use crate::descriptor::{Description, Kind, Stream, StreamKind, events};
use crate::net::{Protocol, SocketId};
use crate::world::World;

const NO_WAIT: i32 = libc::SPLICE_F_NONBLOCK as i32;

pub(in crate::calls) fn splice(
    world: &mut World,
    call: &mut Call,
    origin: Fd,
    target: Fd,
    target_offset: Pointer<u64>,
    most: u64,
    flags: Replaceable,
) -> CallResult {
    let origin = world.description(call, origin)?;
    let target = world.description(call, target)?;
    if most == 0 {
        return Ok(Outcome::DONE);
    }
    if pipe_of(&origin).or(pipe_of(&target)).is_none() {
        return Err(Errno::EINVAL.into());
    }

    if let Some(wait) = await_ends(world, call, &[(&origin, events::READABLE), (&target, events::WRITABLE)], flags)? {
        return Ok(wait);
    }
    world.streams.touch();

    let is_connection = |socket: &SocketId| world.network.protocol(*socket) == Protocol::Tcp;
    let piece = PIECE_BYTES.min(most as usize);

    match (&origin.kind, &target.kind) {
        (Kind::Socket(socket), Kind::Stream(pipe)) if is_connection(socket) => {
            from_connection(world, call, *socket, pipe, piece)
        }
        (Kind::Stream(pipe), Kind::Socket(socket)) if is_connection(socket) => {
            to_connection(world, call, pipe, *socket, piece)
        }

        (Kind::Stream(pipe), Kind::File(file)) => {
            let offset = call.tracee.read_optional(target_offset)?;
            let write = FileWrite { buffers: None, offset, length: most.min(pipe.queued_bytes() as u64), flags: 0 };
            files::write(&mut world.storage, call, file, write)
        }
        (Kind::File(file), Kind::Stream(_)) => {
            files::check_read(&mut world.storage, file)?;
            execute_at_once(call, flags)
        }

        // A Unix socket waits unless it is told otherwise itself.
        (Kind::Stream(_) | Kind::Device, Kind::Stream(stream)) => {
            stream.without_waiting(|| execute_at_once(call, flags))
        }
        (Kind::Stream(_), Kind::Device) => execute_at_once(call, flags),
        _ => Err(CallError::refused("a `splice` with this kind of descriptor", Errno::EINVAL)),
    }
}

pub(in crate::calls) fn tee(
    world: &mut World,
    call: &mut Call,
    origin: Fd,
    target: Fd,
    flags: Replaceable,
) -> CallResult {
    let origin = world.description(call, origin)?;
    let target = world.description(call, target)?;
    pipe_of(&origin).and(pipe_of(&target)).ok_or(Errno::EINVAL)?;

    world.streams.touch();
    let wait = await_ends(world, call, &[(&origin, events::READABLE), (&target, events::WRITABLE)], flags)?;
    wait.map_or_else(|| execute_at_once(call, flags), Ok)
}

/// Handles vmsplice(2), which writes to one end of a pipe and reads from the other.
pub(in crate::calls) fn splice_memory(world: &mut World, call: &mut Call, pipe: Fd, flags: Replaceable) -> CallResult {
    let description = world.description(call, pipe)?;
    let pipe = pipe_of(&description).ok_or(Errno::EBADF)?;
    let event = if pipe.is_open_for(events::WRITABLE) { events::WRITABLE } else { events::READABLE };

    world.streams.touch();
    let wait = await_ends(world, call, &[(&description, event)], flags)?;
    wait.map_or_else(|| execute_at_once(call, flags), Ok)
}

fn pipe_of(description: &Description) -> Option<&Stream> {
    match &description.kind {
        Kind::Stream(stream) if stream.kind == StreamKind::Pipe => Some(stream),
        _ => None,
    }
}

/// Returns the outcome of a call that has to wait for one of these descriptions to have its event.
fn await_ends(
    world: &World,
    call: &mut Call,
    ends: &[(&Description, u32)],
    flags: Replaceable,
) -> Result<Option<Outcome>, Errno> {
    for &(description, event) in ends {
        let pipe = pipe_of(description);
        if pipe.is_some_and(|pipe| !pipe.is_open_for(event)) {
            return Err(Errno::EBADF);
        }

        if world.readiness(call.thread, description) & (event | events::ALWAYS) == 0 {
            // The flag is only about pipes.
            let flags = if pipe.is_some() && flags.value() & NO_WAIT != 0 { libc::MSG_DONTWAIT } else { 0 };
            return Ok(Some(await_ready(&world.network, call, description, flags, event)));
        }
    }
    Ok(None)
}

fn execute_at_once(call: &mut Call, flags: Replaceable) -> CallResult {
    call.execute_with(flags, flags.value() | NO_WAIT).map(Outcome::Return)
}

fn from_connection(world: &mut World, call: &Call, socket: SocketId, pipe: &Stream, most: usize) -> CallResult {
    let bytes = world.network.peek(socket, most)?;
    let written =
        write_for(&world.processes, call, pipe, &bytes).map_err(|error| fail_to_write(world, call, error, 0))?;

    world.network.consume(socket, written);
    Ok(Outcome::count(written))
}

fn to_connection(world: &mut World, call: &Call, pipe: &Stream, socket: SocketId, most: usize) -> CallResult {
    let room = world.network.room_to_write(socket).map_err(|error| fail_to_write(world, call, error, 0))?;

    let mut bytes = vec![0; room.min(most)];
    let count = pipe.without_waiting(|| read(&pipe.copy, &mut bytes))?;

    if !call.is_of_harness {
        world.recorder.note_bytes(&bytes[..count]);
    }
    world.network.write(socket, &bytes[..count]);
    Ok(Outcome::count(count))
}
