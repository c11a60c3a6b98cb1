//! The monitor thread of Go's runtime (`sysmon` in runtime/proc.go).
//!
//! It sleeps for 20 µs at a time, and would make a third of all calls of a server if it were woken on time. So its sleeps
//! are long, except during a slow fsync: it is this thread that notices such a call, and hands the processor of the caller
//! to another goroutine. Without that, a program with one processor would never do anything else during an fsync.

use std::fs::File;
use std::io::Read;
use std::time::Duration;

use super::ThreadId;
use crate::scheduler::Scheduler;
use crate::tracee::Tracee;

/// The longest sleep of a monitor while it looks often.
const SHORT_SLEEP: Duration = Duration::from_millis(2);

/// An fsync that takes so long is slow. That is about every fourth; each costs ten further calls.
const SLOW_SYNC: Duration = Duration::from_micros(1_200);

/// The looks that a monitor takes on time after that. It hands a processor over when it has seen the same call twice.
const PUNCTUAL_LOOKS: u32 = 2;

/// The type and the owner of the note by which Go's linker marks its programs, on their first page.
const NOTE_OF_GO: &[u8] = b"\x04\0\0\0Go\0\0";

/// The monitor of a process, as far as it is known.
#[derive(Clone, Copy, Default)]
pub(crate) enum Monitor {
    /// No thread has slept as a monitor does.
    #[default]
    Unknown,
    /// The program is not written in Go.
    None,
    Thread {
        id: ThreadId,
        punctual_looks: u32,
    },
}

impl Monitor {
    /// Notes a nanosleep(2) that does not ask for its rest. In Go, the monitor makes the first.
    pub(crate) fn note_sleep(&mut self, id: ThreadId, tracee: Tracee, length: Duration) {
        if matches!(self, Monitor::Unknown) && length < SHORT_SLEEP {
            *self = if is_written_in_go(tracee) { Monitor::Thread { id, punctual_looks: 0 } } else { Monitor::None };
        }
    }

    /// Returns true if a sleep of this thread and this length is to be late.
    pub(crate) fn oversleeps(&self, sleeper: ThreadId, length: Duration) -> bool {
        matches!(self, Monitor::Thread { id, punctual_looks: 0 } if *id == sleeper) && length < SHORT_SLEEP
    }

    pub(crate) fn note_end_of_sleep(&mut self, sleeper: ThreadId) {
        if let Monitor::Thread { id, punctual_looks } = self
            && *id == sleeper
        {
            *punctual_looks = punctual_looks.saturating_sub(1);
        }
    }

    /// Notes that a thread of its process begins an fsync of this length.
    pub(crate) fn note_sync(&mut self, scheduler: &mut Scheduler, length: Duration) {
        if let Monitor::Thread { id, punctual_looks } = self
            && length >= SLOW_SYNC
        {
            *punctual_looks = PUNCTUAL_LOOKS;
            scheduler.wake(*id);
        }
    }
}

fn is_written_in_go(tracee: Tracee) -> bool {
    let mut page = Vec::new();
    let is_read =
        File::open(format!("/proc/{}/exe", tracee.0)).and_then(|file| file.take(4_096).read_to_end(&mut page));
    is_read.is_ok() && page.windows(NOTE_OF_GO.len()).any(|bytes| bytes == NOTE_OF_GO)
}
