//! Loops that a program enlarges until they take some time, as benchmarks and functions that hash passwords do.
//!
//! Computing takes no time, so such a loop grows until the world halts. No measure of its work would repeat: real time does
//! not, and most virtual machines have no counter of instructions. But the stretch in which the thread has halted does
//! repeat. So the [record](crate::Record::computation) names it, and a second world can be
//! [told](crate::Settings::computations) to let time pass there, more of it after each reading of a clock.

use std::time::Duration;

use grudge_linux::simulation::{Calibration, Computation};
use syscalls::Sysno;

use super::World;
use crate::process::ThreadId;

/// The calls by which a program can tell how long its loop has taken.
pub(super) const READINGS: &[Sysno] = &[Sysno::clock_gettime, Sysno::gettimeofday, Sysno::getrusage, Sysno::times];

/// The time that passes after a reading is doubled each time, from 0.1 ms up to 6.6 s, and then begins anew. The period is
/// odd, so that the longest time comes in turns within a round and between two.
const SHORTEST_TIME: Duration = Duration::from_micros(100);
const PERIOD: u32 = 17;

impl World {
    /// Returns the latest calibration that holds for a thread now.
    pub(super) fn calibration_of(&self, id: ThreadId) -> Option<&Calibration> {
        let thread = self.processes.thread(id);
        let holds = |it: &Calibration| it.waits == thread.pace().waits() && it.thread == thread.tracee().name();

        self.computations.iter().rev().find_map(|computation| match computation {
            Computation::Calibration(calibration) if holds(calibration) => Some(calibration),
            _ => None,
        })
    }

    /// Counts a reading that the world has answered. Returns the time that passes after it, if its thread calibrates.
    pub(super) fn note_reading(&mut self, id: ThreadId) -> Option<Duration> {
        let earlier = self.processes.thread(id).pace().readings();
        self.processes.thread_mut(id).pace_mut().note_readings(1);

        let calibration = self.calibration_of(id)?;

        // The stretch may have much other work, such as the start of an interpreter. That suffers less if each call ends the growth.
        let doublings = if calibration.makes_calls { earlier.since_wait } else { earlier.in_series };
        Some(SHORTEST_TIME * (1 << (doublings % PERIOD)))
    }

    /// Notes that the running thread has computed for a noticeable real time.
    pub(super) fn note_computing(&mut self, id: ThreadId) {
        let readings = self.readings_since_wait(id);
        self.processes.thread_mut(id).pace_mut().note_computing(readings);
    }

    /// Includes those that a thread has made since its last stop.
    fn readings_since_wait(&self, id: ThreadId) -> u32 {
        let uncounted = self.processes.process_of(id).image().vdso.readings();
        self.processes.thread(id).pace().readings().since_wait.wrapping_add(uncounted)
    }

    /// Returns the stretch of a thread that has computed beyond its limit, if it seems to enlarge a loop there.
    pub(super) fn suspect_calibration(&self, id: ThreadId) -> Option<Calibration> {
        let thread = self.processes.thread(id);

        // A loop that grows has had a long round before its last one, and a reading after that. One that spins has not.
        if thread.pace().readings().before_computing.is_none_or(|before| before == self.readings_since_wait(id)) {
            return None;
        }

        let makes_calls = match self.calibration_of(id) {
            None => false,
            Some(tried) if !tried.makes_calls => true,
            Some(_) => return None,
        };
        Some(Calibration { thread: thread.tracee().name(), waits: thread.pace().waits(), makes_calls })
    }
}
