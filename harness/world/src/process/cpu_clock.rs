//! The clocks of CPU time. They count the time of calls, and that in which a thread polls or spins.

use std::time::Duration;

use nix::libc;

use super::{ProcessId, Processes, ThreadId};

/// The clock of one thread, or that of all threads of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CpuClock {
    Thread(ThreadId),
    Process(ProcessId),
}

impl Processes {
    /// Finds the clock that a thread means by an id of clock_gettime(2).
    pub(crate) fn find_cpu_clock(&mut self, viewer: ThreadId, clock: i32) -> Option<CpuClock> {
        // A negative id has its owner above three bits, with 0 for the caller (`linux/posix-timers.h`).
        const KIND: i32 = 3;
        const OF_THREAD: i32 = 4;

        let process = self.thread(viewer).process();
        let owner = match clock {
            libc::CLOCK_THREAD_CPUTIME_ID => return Some(CpuClock::Thread(viewer)),
            libc::CLOCK_PROCESS_CPUTIME_ID => return Some(CpuClock::Process(process)),
            ..0 if clock & KIND != KIND => !(clock >> 3),
            _ => return None,
        };

        let thread = if owner == 0 { viewer } else { self.find_thread(process, owner)? };
        let its_process = self.thread(thread).process();
        if clock & OF_THREAD == 0 {
            return Some(CpuClock::Process(its_process));
        }
        (its_process == process).then_some(CpuClock::Thread(thread))
    }

    /// Returns none if the owner of the clock has ended.
    pub(crate) fn read_cpu_clock(&self, clock: CpuClock) -> Option<Duration> {
        match clock {
            CpuClock::Thread(id) => self.threads.get(&id).map(|thread| thread.cpu_time),
            CpuClock::Process(id) => self.processes.get(&id).map(|process| process.cpu_time),
        }
    }

    /// Returns the clocks that run while a thread does.
    pub(crate) fn cpu_clocks_of(&self, id: ThreadId) -> [CpuClock; 2] {
        [CpuClock::Thread(id), CpuClock::Process(self.thread(id).process())]
    }

    /// Counts time in which a thread has used the processor.
    pub(crate) fn charge(&mut self, id: ThreadId, time: Duration) {
        let thread = self.thread_mut(id);
        thread.cpu_time += time;

        let process = thread.process();
        self.process_mut(process).cpu_time += time;
    }
}
