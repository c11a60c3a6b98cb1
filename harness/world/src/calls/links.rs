//! The links in `/proc/PID/fd`, which name what has no path by its number (proc_pid_fd(5)).

use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use nix::libc;

use super::{Call, CallResult, Outcome};
use crate::abi::Pointer;
use crate::storage::Storage;

/// Handles a call that reads a link into a buffer with room for so many bytes.
pub(crate) fn read(
    storage: &mut Storage,
    call: &mut Call,
    path: Pointer<Path>,
    buffer: Pointer<u8>,
    room: i32,
) -> CallResult {
    if call.is_of_harness {
        return Ok(Outcome::Pass);
    }

    let path = call.tracee.read_path(path)?;
    if !path.file_name().is_some_and(|name| name.as_bytes().iter().all(u8::is_ascii_digit)) {
        return Ok(Outcome::Pass);
    }

    let room = room.clamp(0, libc::PATH_MAX) as usize;
    let before = call.tracee.read_array(buffer, room);

    let length = call.execute()?;
    let real = call.tracee.read_array(buffer, length as usize)?;
    let Some(target) = renumbered(storage, call, &real) else { return Ok(Outcome::Return(length)) };

    // No digit of a longer number may stay behind, since programs rely on the zeros that they have put there.
    let target = &target.as_bytes()[..target.len().min(room)];
    call.tracee.write_array(buffer, &before.unwrap_or_default())?;
    call.tracee.write_array(buffer, target)?;
    Ok(Outcome::count(target.len()))
}

/// Replaces the kernel's number in the target of a link, if that has one.
fn renumbered(storage: &mut Storage, call: &Call, target: &[u8]) -> Option<String> {
    let target = str::from_utf8(target).ok()?;

    // The name of a file of `O_TMPFILE` leads nowhere, so any number will do.
    if let Some((folder, number)) = target.strip_suffix(" (deleted)").and_then(|path| path.rsplit_once("/#")) {
        number.parse::<u64>().ok()?;
        return Some(format!("{folder}/#1 (deleted)"));
    }

    let (kind @ ("pipe" | "socket"), number) = target.strip_suffix(']')?.split_once(":[")? else { return None };
    Some(format!("{kind}:[{}]", storage.number_of_unnamed(call, number.parse().ok()?)))
}
