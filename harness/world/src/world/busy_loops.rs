//! Loops without a system call that are no [cycle](crate::tracee::spin), such as those that count their rounds.
//!
//! To interrupt one at a real moment would leave a trace in its count, so it halts the world. The
//! [record](crate::Record::computation) then names one of its instructions. A second world is the same up to that time, and from
//! then on stops each thread there by a breakpoint of the processor. So the rounds can be counted, and after some of them the
//! thread gives way. One that still has made no call after a long time may have real work, and runs freely up to its next call.
//!
//! The instruction is found by sampling. It is always the same for a short loop, but one with many paths may get another in
//! another run of the seed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_linux::simulation::{BusyLoop, Computation};
use nix::libc;

use super::World;
use crate::arch::debug_registers;
use crate::halt::Halt;
use crate::process::ThreadId;
use crate::tracee::stepping::{Instruction, Stepper};
use crate::tracee::{Stop, Tracee, spin};

/// The samples of a loop, the instructions of each, and the real time for which the thread runs freely between two.
const SAMPLES: usize = 32;
const SAMPLE_LENGTH: usize = 2_000;
const PAUSE: Duration = Duration::from_millis(1);

impl World {
    /// Returns the loop of a thread that has computed beyond its limit and stands still, unless it has none. The thread must
    /// not go on afterwards.
    pub(super) fn find_busy_loop(&self, id: ThreadId) -> Result<Option<BusyLoop>, Halt> {
        let tracee = self.processes.thread(id).tracee();
        let mut samples_with: BTreeMap<u64, usize> = BTreeMap::new();

        for _ in 0..SAMPLES {
            for address in repeated_instructions(tracee)? {
                *samples_with.entry(address).or_default() += 1;
            }

            tracee.resume(0)?;
            std::thread::sleep(PAUSE);
            tracee.signal(self.processes.process_of(id).pid(), libc::SIGSTOP);
            if spin::await_interruption(tracee)?.is_some() {
                return Ok(None);
            }
        }

        // The lowest of the common instructions does not depend on the moments of the samples. The rare ones do.
        let most = samples_with.values().copied().max().unwrap_or_default();
        let common = samples_with.into_iter().find(|(_, samples)| 4 * samples >= most);

        let since = self.timeline.now();
        let program = tracee.program().to_string_lossy().into_owned();
        Ok(common.map(|(address, _)| BusyLoop { thread: tracee.name(), program, address, since }))
    }

    /// Gives the running thread the breakpoints whose time has come.
    pub(super) fn watch_busy_loops(&mut self, id: ThreadId) -> Result<(), Halt> {
        if self.computations.is_empty() {
            return Ok(());
        }

        let now = self.timeline.now();
        let runs_freely = self.has_outlasted_breakpoints(id);
        let due = self.computations.iter().filter_map(|computation| match computation {
            Computation::Loop(busy_loop) if busy_loop.since <= now && !runs_freely => Some(busy_loop),
            _ => None,
        });

        let count = due.clone().count();
        if std::mem::replace(&mut self.processes.thread_mut(id).known_loops, count) == count {
            return Ok(());
        }

        let tracee = self.processes.thread(id).tracee();
        let program = tracee.program();
        let own = due.filter(|it| it.program == program.to_string_lossy());
        debug_registers::set_breakpoints(tracee, own.map(|it| it.address))
    }

    /// Lets the running thread get past the breakpoint at which it has given way, if it has. Returns a stop that comes instead.
    pub(super) fn leave_busy_loop_breakpoint(&mut self, id: ThreadId) -> Result<Option<Stop>, Halt> {
        if !std::mem::take(&mut self.processes.thread_mut(id).is_at_breakpoint) {
            return Ok(None);
        }

        loop {
            match debug_registers::leave_breakpoint(self.processes.thread(id).tracee())? {
                Some(stop) if self.pass_own_stop(id, stop)? => {}
                other => return Ok(other),
            }
        }
    }

    /// Returns true if a thread has given way for so long without a call that it seems to wait for nobody.
    pub(super) fn has_outlasted_breakpoints(&self, id: ThreadId) -> bool {
        self.processes.thread(id).pace().slept_in_loop() > self.real.spin_limit
    }

    /// Returns true if a thread that is about to get SIGTRAP has come to one of those breakpoints.
    pub(super) fn is_in_busy_loop(&self, id: ThreadId) -> Result<bool, Halt> {
        let thread = self.processes.thread(id);
        Ok(thread.known_loops > 0 && thread.tracee().signal_info()?.head.code == libc::TRAP_HWBKPT)
    }
}

/// Lets a thread make the steps of one sample. Returns the addresses of the instructions that it has executed more than once.
fn repeated_instructions(tracee: Tracee) -> Result<BTreeSet<u64>, Halt> {
    let mut stepper = Stepper::new(tracee);
    let mut seen = BTreeSet::new();
    let mut repeated = BTreeSet::new();

    for _ in 0..SAMPLE_LENGTH {
        let next = stepper.position()?;
        if !seen.insert(next.address()) {
            repeated.insert(next.address());
        }

        if next.instruction() == Instruction::Delicate || stepper.step()?.is_some() {
            break;
        }
    }
    Ok(repeated)
}
