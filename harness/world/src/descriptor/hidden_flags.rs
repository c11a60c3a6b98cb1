//! The flags of an open file that would let the real disk make its caller wait, so that the kernel is not told of them.
//!
//! They belong to the open file description, which can reach another process over a Unix socket. So they are noted in the
//! kernel's own description, in a field that a regular file has no use for: its signal for `O_ASYNC` (fcntl(2),
//! `F_SETSIG`).

use std::fs::File;
use std::os::fd::AsRawFd;

use nix::libc;

use super::OpenFile;

pub(crate) const ALL: i32 = libc::O_SYNC | libc::O_DSYNC | libc::O_DIRECT;

/// The flag of each bit of the note. `O_SYNC` is two of them.
const BITS: [i32; 3] = [libc::O_DSYNC, libc::O_SYNC & !libc::O_DSYNC, libc::O_DIRECT];

/// The note of a file without such flags. All notes are real-time signals that hardly any program uses.
const FIRST_NOTE: i32 = 56;

const F_SETSIG: i32 = 10;
const F_GETSIG: i32 = 11;

/// Returns those of a description that the world does not know yet.
pub(crate) fn of(file: &File) -> i32 {
    // SAFETY: the command takes no argument.
    let note = unsafe { libc::fcntl(file.as_raw_fd(), F_GETSIG) } - FIRST_NOTE;

    let is_set = |bit: &usize| note > 0 && note >> bit & 1 != 0;
    (0..BITS.len()).filter(is_set).map(|bit| BITS[bit]).sum()
}

impl OpenFile {
    pub(crate) fn has_hidden_flag(&self, flag: i32) -> bool {
        self.hidden_flags.get() & flag != 0
    }

    /// Takes those of these flags that are hidden.
    pub(crate) fn set_hidden_flags(&self, flags: i32) {
        if self.hidden_flags.replace(flags & ALL) == flags & ALL {
            return;
        }

        let bits: i32 = (0..BITS.len()).filter(|bit| flags & BITS[*bit] != 0).map(|bit| 1 << bit).sum();
        // SAFETY: the command takes a number.
        unsafe { libc::fcntl(self.copy.as_raw_fd(), F_SETSIG, FIRST_NOTE + bits) };
    }
}
