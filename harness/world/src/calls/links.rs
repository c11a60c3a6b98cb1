//! The links in `/proc/PID/fd`, which name what has no path by its number (proc_pid_fd(5)).

use std::os::unix::ffi::OsStrExt;

use nix::libc;

use super::{Call, CallResult, Outcome};
use crate::world::World;

impl World {
    /// Handles a call that reads a link, whose path, buffer and size are the arguments from this index on.
    pub(super) fn read_link(&mut self, call: &Call, index: usize) -> CallResult {
        if self.is_harness(call.machine) {
            return Ok(Outcome::Pass);
        }

        let path = call.tracee.read_path(call.arguments[index])?;
        if !path.file_name().is_some_and(|name| name.as_bytes().iter().all(u8::is_ascii_digit)) {
            return Ok(Outcome::Pass);
        }

        let address = call.arguments[index + 1];
        let room = call.int(index + 2).clamp(0, libc::PATH_MAX) as usize;
        let before = call.tracee.read_array::<u8>(address, room);

        let length = self.execute_call(call)?;
        let real: Vec<u8> = call.tracee.read_array(address, length as usize)?;
        let Some(target) = self.renumbered(call, &real) else { return Ok(Outcome::Return(length)) };

        // No digit of a longer number may stay behind, since programs rely on the zeros that they have put there.
        let target = &target.as_bytes()[..target.len().min(room)];
        call.tracee.write_array(address, &before.unwrap_or_default())?;
        call.tracee.write_array(address, target)?;
        Ok(Outcome::count(target.len()))
    }

    /// Replaces the kernel's number in the target of a link, if that has one.
    fn renumbered(&mut self, call: &Call, target: &[u8]) -> Option<String> {
        let target = str::from_utf8(target).ok()?;

        // The name of a file of `O_TMPFILE` leads nowhere, so any number will do.
        if let Some((folder, number)) = target.strip_suffix(" (deleted)").and_then(|path| path.rsplit_once("/#")) {
            return number.parse::<u64>().is_ok().then(|| format!("{folder}/#1 (deleted)"));
        }

        let (kind @ ("pipe" | "socket"), number) = target.strip_suffix(']')?.split_once(":[")? else { return None };
        Some(format!("{kind}:[{}]", self.number_of_unnamed(call, number.parse().ok()?)))
    }
}
