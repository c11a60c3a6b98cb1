//! The way of the running thread to its next stop. It may spin or hang on that way.

use std::time::{Duration, Instant};

use nix::libc;
use syscalls::Sysno;

use crate::arch::CallRegisters;
use crate::arch::quick_poll;
use crate::arch::spin::{self, Arrival, Cycle};
use crate::calls::Call;
use crate::halt::Halt;
use crate::process::{Thread, ThreadId};
use crate::time::ClockKind;
use crate::tracee::{self, Stop, Stuck, Tracee, Watchdog};
use crate::world::World;

/// The first and the longest sleep of a thread in a cycle. Between them, each is a quarter of the time so far.
const FIRST_SPIN_SLEEP: Duration = Duration::from_micros(10);
const MAX_SPIN_SLEEP: Duration = Duration::from_millis(20);

/// A thread's wait in a cycle.
pub(crate) struct Spin {
    cycle: Cycle,
    /// The simulated time that it has slept there.
    slept: Duration,
}

/// The function that lets a thread run on, with a signal unless that is 0.
type Resume = fn(Tracee, i32) -> Result<(), Halt>;

impl World {
    /// Lets the running thread go on with a signal, unless that is 0. Returns its next stop; none if it was put to sleep
    /// in a cycle.
    pub(crate) fn run_to_stop(&mut self, id: ThreadId, signal: i32) -> Result<Option<Stop>, Halt> {
        let Thread { tracee, process, .. } = *self.thread(id);
        self.show_clocks(id);

        let (arrival, slept) = match self.thread_mut(id).spin.take() {
            Some(Spin { cycle, slept }) => (spin::go_round(tracee, cycle)?, slept),
            None => (None, Duration::ZERO),
        };
        let (arrival, slept) = match arrival {
            Some(arrival) => (arrival, slept),
            None => (self.run_freely(id, signal)?, Duration::ZERO),
        };
        self.spend(id, self.process(process).image.vdso.time_taken());

        match arrival {
            Arrival::At(stop) => Ok(Some(stop)),
            Arrival::In(_) if slept > self.spin_limit => Err(self.spins_for_ever(id)),
            Arrival::In(cycle) => {
                let sleep = (slept / 4).clamp(FIRST_SPIN_SLEEP, MAX_SPIN_SLEEP);
                self.thread_mut(id).spin = Some(Spin { cycle, slept: slept + sleep });
                self.suspend(id, Some(self.now + sleep));
                Ok(None)
            }
        }
    }

    fn run_freely(&mut self, id: ThreadId, signal: i32) -> Result<Arrival, Halt> {
        use Sysno::*;

        let Thread { tracee, process, registers, .. } = *self.thread(id);
        let is_in = |calls: &[Sysno]| calls.iter().any(|call| call.id() as u64 == registers.call_number());
        let process = self.process(process);

        if is_in(&[execve, execveat]) && process.threads.len() > 1 {
            tracee.resume(signal)?;
            return self.await_execution(id).map(Arrival::At);
        }

        // A signal could make these calls begin anew.
        let can_be_interrupted = !self.is_harness(process.machine) && !is_in(&[execve, execveat, clone, fork, vfork]);
        let resume: Resume = if self.must_see_polls(process) { Tracee::resume_to_edge } else { Tracee::resume };
        let mut watchdog = Watchdog::default();

        resume(tracee, signal)?;
        loop {
            match self.await_watched(id, &mut watchdog)? {
                Some(Stop::Edge) => quick_poll::reveal(tracee)?,
                Some(Stop::Signal(libc::SIGSTOP)) if std::mem::take(&mut self.thread_mut(id).is_to_be_stopped) => {}
                Some(stop) if self.pass_breakpoint(id, stop)? => {}
                Some(stop) => return Ok(Arrival::At(stop)),
                None if !can_be_interrupted || !spin::can_examine(tracee)? => continue,
                None => match self.look_for_cycle(id)? {
                    Some(Arrival::At(stop)) if self.pass_breakpoint(id, stop)? => {}
                    Some(arrival) => return Ok(arrival),
                    None => {}
                },
            }
            resume(tracee, 0)?;
        }
    }

    /// Interrupts a thread that runs. Returns none if it computes; it then stands still.
    fn look_for_cycle(&mut self, id: ThreadId) -> Result<Option<Arrival>, Halt> {
        let Thread { tracee, process, .. } = *self.thread(id);
        tracee.signal(self.process(process).pid, libc::SIGSTOP);

        let Some(earlier) = spin::await_interruption(tracee)? else { return spin::examine(tracee) };
        self.thread_mut(id).is_to_be_stopped = true;
        Ok(Some(Arrival::At(earlier)))
    }

    fn show_clocks(&self, id: ThreadId) {
        let process = self.process(self.thread(id).process);
        let read = |clock| self.read_clock(process.machine, clock);
        let is_free = self.is_harness(process.machine);
        process.image.vdso.show(read(ClockKind::Monotonic), read(ClockKind::Wall), is_free, self.thread(id).idle_calls);
    }

    /// Waits for the next stop of the running thread, unless it is stuck.
    pub(crate) fn await_stop(&mut self, id: ThreadId) -> Result<Stop, Halt> {
        let mut watchdog = Watchdog::default();
        loop {
            if let Some(stop) = self.await_watched(id, &mut watchdog)? {
                return Ok(stop);
            }
        }
    }

    /// Does the same, but returns none from time to time while the thread computes.
    fn await_watched(&mut self, id: ThreadId, watchdog: &mut Watchdog) -> Result<Option<Stop>, Halt> {
        let Thread { tracee, process, .. } = *self.thread(id);
        let limit = if self.is_harness(self.machine_of(id)) { Duration::MAX } else { self.spin_limit };

        loop {
            if let Some((_, stop)) = tracee::next_stop(Some(tracee))? {
                return Ok(Some(stop));
            }

            // The checkers have time limits, which must run out.
            if let Some(since) = &mut self.finished {
                self.now += std::mem::replace(since, Instant::now()).elapsed();
                self.show_clocks(id);
            }

            match watchdog.look(tracee, limit) {
                Some(Stuck::Perhaps) => return Ok(None),
                Some(Stuck::Computing) => {
                    tracee.signal(self.process(process).pid, libc::SIGSTOP);
                    tracee.wait()?;
                    return Err(self.spins_for_ever(id));
                }
                Some(Stuck::Sleeping) => {
                    let call = Call::name_of(self.thread(id).registers.call_number());
                    return Err(Halt::Sleeping { place: self.place(id), call });
                }
                None => {}
            }
        }
    }

    /// Names the instruction of a thread that stands still in an endless loop.
    fn spins_for_ever(&self, id: ThreadId) -> Halt {
        let tracee = self.thread(id).tracee;
        let address = tracee.registers().map_or(0, |registers| registers.instruction());

        let address = match tracee.mapping_at(address).filter(|mapping| mapping.inode != 0) {
            Some(mapping) => format!("{}+{:#x}", mapping.path, mapping.offset),
            None => format!("{address:#x}"),
        };
        Halt::Spinning { place: self.place(id), limit: self.spin_limit, address }
    }
}
