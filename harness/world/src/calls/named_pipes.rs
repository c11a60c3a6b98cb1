//! The calls that make and open named pipes (fifo(7)).

use nix::libc;

use super::arguments::At;
use super::names::{self, NewName};
use super::{Call, CallError, CallResult, Outcome};
use crate::abi::Fd;
use crate::descriptor::{NamedPipe, PipeEnd};
use crate::wait::Wait;
use crate::world::World;

/// Handles mknod(2).
pub(crate) fn make_node(world: &mut World, call: &mut Call, at: At, mode: u32) -> CallResult {
    if mode & libc::S_IFMT == libc::S_IFIFO && !call.is_of_harness {
        world.streams.note_named_pipe();
    }
    names::make(&mut world.storage, call, at, NewName::File)
}

/// Opens a named pipe by `execute`, as soon as the kernel would not wait in that.
pub(super) fn open(
    world: &mut World,
    call: &mut Call,
    pipe: &NamedPipe,
    flags: i32,
    execute: impl FnOnce(&mut Call) -> Result<Fd, CallError>,
) -> CallResult {
    let ends: &[PipeEnd] = match flags & libc::O_ACCMODE {
        libc::O_RDONLY => &[PipeEnd::Reading],
        libc::O_WRONLY => &[PipeEnd::Writing],
        _ => &[PipeEnd::Reading, PipeEnd::Writing],
    };
    world.streams.touch();

    let descriptor = match *ends {
        [end] if flags & libc::O_NONBLOCK == 0 => {
            if !world.streams.begin_opening(call.thread, pipe, end)? {
                return Ok(Outcome::Wait(Wait::restartable(None)));
            }

            let _both = pipe.open_both_ends()?;
            execute(call)?
        }
        _ => execute(call)?,
    };

    // Those who have waited for this go on at once, since a script may remove the pipe with its next call.
    for waiting in ends.iter().flat_map(|end| world.streams.meet(pipe, *end)) {
        world.scheduler.wake(waiting);
        world.scheduler.prefer(waiting);
    }
    Ok(Outcome::descriptor(descriptor))
}
