//! The way of the running thread to its next stop. It may spin or hang on that way.

use std::time::Duration;

use grudge_linux::simulation::Computation;
use nix::libc;
use nix::time::ClockId;
use syscalls::Sysno;

use super::World;
use crate::arch;
use crate::halt::Halt;
use crate::process::{Spin, ThreadId};
use crate::scheduler::spin_sleep;
use crate::time::ClockKind;
use crate::timers::Expired;
use crate::tracee::spin::{self, Arrival};
use crate::tracee::{self, CallRegisters, Stop, Stuck, Tracee, Watchdog, quick_poll, stepping};

/// The function that lets a thread run on, with a signal unless that is 0.
type Resume = fn(Tracee, i32) -> Result<(), Halt>;

/// A thread is looked at only after it has computed for so many times the CPU time that the last look has cost the world.
const LOOKS_IN_COMPUTATION: u32 = 4;

impl World {
    /// Lets the running thread go on with a signal, unless that is 0. Returns its next stop; none if it was put to sleep
    /// in a cycle.
    pub(super) fn run_to_stop(&mut self, id: ThreadId, signal: i32) -> Result<Option<Stop>, Halt> {
        self.show_clocks(id);
        self.watch_busy_loops(id)?;

        // The signal of a timer of CPU time comes within the computation that follows, or else at the next stop.
        let mut expired = self.timers.look_at_cpu_time(&self.processes, id);
        let mut arrival = self.leave_busy_loop_breakpoint(id)?.map(Arrival::At);
        if arrival.is_none() && !expired.is_empty() && signal == 0 && self.is_before_computation(id)? {
            arrival = self.step_into_computation(id)?.map(Arrival::At);
            if arrival.is_none() {
                self.interrupt_computation(id, std::mem::take(&mut expired));
            }
        }

        let thread = self.processes.thread_mut(id);
        let (arrival, slept) = match thread.take_spin() {
            Some(Spin { cycle, slept }) => (spin::go_round(thread.tracee(), cycle)?, slept),
            None => (arrival, Duration::ZERO),
        };
        let (arrival, slept) = match arrival {
            Some(arrival) => (arrival, slept),
            None => (self.run_freely(id, signal)?, Duration::ZERO),
        };
        self.count_readings(id);
        for Expired { timer, effect } in expired {
            self.apply(timer, effect);
        }

        match arrival {
            Arrival::At(stop) => Ok(Some(stop)),
            Arrival::In(_) if slept > self.real.spin_limit => Err(self.spins_for_ever(id)),
            Arrival::In(cycle) => {
                let sleep = spin_sleep(slept);
                self.processes.thread_mut(id).set_spin(Spin { cycle, slept: slept + sleep });
                self.processes.charge(id, sleep);
                self.scheduler.suspend(id, Some(self.timeline.now() + sleep));
                Ok(None)
            }
        }
    }

    /// Accounts for the clocks that the running thread has read without a call.
    fn count_readings(&mut self, id: ThreadId) {
        let vdso = &self.processes.process_of(id).image().vdso;
        let readings = vdso.readings();

        self.spend(id, vdso.time_taken());
        self.processes.thread_mut(id).pace_mut().note_readings(readings);
    }

    fn run_freely(&mut self, id: ThreadId, signal: i32) -> Result<Arrival, Halt> {
        let thread = self.processes.thread(id);
        let process = self.processes.process(thread.process());
        let tracee = thread.tracee();

        let executes = thread.last_call_is_among(&[Sysno::execve, Sysno::execveat]);
        if executes && process.threads().len() > 1 {
            tracee.resume(signal)?;
            return self.await_execution(id).map(Arrival::At);
        }

        // A signal could make these calls begin anew.
        let is_of_harness = self.machines.is_harness(process.machine());
        let can_be_interrupted = !is_of_harness && !executes && !thread.last_call_is_among(arch::calls::FORKS);

        let must_see_polls =
            process.descriptors().must_see_polls(self.streams.is_touched(), |it| self.readiness(id, it));
        let resume: Resume = if must_see_polls { Tracee::resume_to_edge } else { Tracee::resume };
        let mut watchdog = Watchdog::new(tracee, self.patience(is_of_harness));

        resume(tracee, signal)?;
        loop {
            match self.await_stop(id, &mut watchdog)? {
                Some(Stop::Edge) => quick_poll::reveal(tracee)?,
                Some(stop) if self.pass_own_stop(id, stop)? => {}
                Some(stop) => return Ok(Arrival::At(stop)),
                None if !can_be_interrupted || !self.is_worth_a_look(&watchdog) => continue,
                None if !stepping::can_step(tracee)? => continue,
                None => match self.look_for_cycle(id)? {
                    Some(Arrival::At(stop)) if self.pass_breakpoint(id, stop)? => {}
                    Some(arrival) => return Ok(arrival),
                    None => {}
                },
            }
            resume(tracee, 0)?;
        }
    }

    /// Returns true if the running thread has come to a stop that the world has caused for its own ends, and can now go on as
    /// if it had not. Other runs of this seed may lack such a stop, so it must leave no trace.
    pub(super) fn pass_own_stop(&mut self, id: ThreadId, stop: Stop) -> Result<bool, Halt> {
        match stop {
            Stop::Signal(libc::SIGSTOP) => Ok(self.processes.thread_mut(id).take_interruption()),
            _ => self.pass_breakpoint(id, stop),
        }
    }

    /// Returns true if the running thread has stopped at a breakpoint. It then stands before its function again.
    fn pass_breakpoint(&mut self, id: ThreadId, stop: Stop) -> Result<bool, Halt> {
        if stop != Stop::Signal(libc::SIGTRAP) || self.is_in_busy_loop(id)? {
            return Ok(false);
        }
        self.coverage.pass_breakpoint(&self.processes, id, self.timeline.history_time())
    }

    /// Returns true if a thread has computed much longer than a look for a cycle takes. That is soon on a real processor, but an
    /// emulated one would spend most of its time on single steps.
    fn is_worth_a_look(&self, watchdog: &Watchdog) -> bool {
        watchdog.computed() >= (LOOKS_IN_COMPUTATION * self.real.time_of_look).min(self.real.spin_limit / 4)
    }

    /// Interrupts a thread that runs. Returns none if it computes; it then stands still.
    fn look_for_cycle(&mut self, id: ThreadId) -> Result<Option<Arrival>, Halt> {
        let tracee = self.processes.thread(id).tracee();
        tracee.signal(self.processes.process_of(id).pid(), libc::SIGSTOP);

        if let Some(earlier) = spin::await_interruption(tracee)? {
            self.processes.thread_mut(id).expect_interruption();
            return Ok(Some(Arrival::At(earlier)));
        }

        let began = own_cpu_time();
        let finding = spin::examine(tracee)?;
        if finding.is_none() {
            self.real.time_of_look = own_cpu_time().saturating_sub(began);
        }
        Ok(finding)
    }

    fn show_clocks(&self, id: ThreadId) {
        let thread = self.processes.thread(id);
        let process = self.processes.process(thread.process());
        let machine = process.machine();

        let monotonic = self.timeline.read(machine, ClockKind::Monotonic);
        let wall = self.timeline.read(machine, ClockKind::Wall);
        process.image().vdso.show(monotonic, wall, self.machines.is_harness(machine), thread.pace().idle_calls());

        if self.calibration_of(id).is_some() {
            process.image().vdso.pass_readings_on();
        }
    }

    /// Returns the CPU time that a thread may use between two stops.
    pub(super) fn patience(&self, is_of_harness: bool) -> Duration {
        if is_of_harness { Duration::MAX } else { self.real.spin_limit }
    }

    /// Waits for the next stop of the running thread, unless it is stuck. Returns none from time to time while the
    /// thread computes.
    fn await_stop(&mut self, id: ThreadId, watchdog: &mut Watchdog) -> Result<Option<Stop>, Halt> {
        let tracee = self.processes.thread(id).tracee();
        loop {
            if let Some((_, stop)) = tracee::next_stop(Some(tracee))? {
                return Ok(Some(stop));
            }

            // The checkers have time limits, which must run out.
            if self.timeline.is_finished() {
                self.timeline.follow_real_time();
                self.show_clocks(id);
            }

            // The harness has to finish its work also then.
            if (self.real.is_interrupted)() && !self.is_of_harness(id) {
                watchdog.lose_patience();
            }

            if watchdog.look().map_err(|stuck| self.give_up(id, stuck))? {
                self.note_computing(id);
                return Ok(None);
            }
        }
    }

    /// Says why the running thread does not come to its next stop.
    pub(super) fn give_up(&mut self, id: ThreadId, stuck: Stuck) -> Halt {
        match stuck {
            Stuck::Sleeping => Halt::Sleeping { place: self.place(id), call: self.name_of_call(id) },
            Stuck::Computing => self.halt_at_computation(id).unwrap_or_else(|halt| halt),
        }
    }

    /// Stops a thread that has computed beyond its limit, and records how another world might get past that.
    fn halt_at_computation(&mut self, id: ThreadId) -> Result<Halt, Halt> {
        let calibration = self.suspect_calibration(id);

        let tracee = self.processes.thread(id).tracee();
        tracee.signal(self.processes.process_of(id).pid(), libc::SIGSTOP);

        // A breakpoint would kill a program that ignores SIGTRAP, or has one pending.
        let is_in_loop = tracee.wait()? == Stop::Signal(libc::SIGSTOP) && stepping::can_step(tracee)?;
        let halt = self.spins_for_ever(id);

        let computation = match calibration {
            Some(calibration) => Some(Computation::Calibration(calibration)),
            None if is_in_loop && !self.has_outlasted_breakpoints(id) => {
                self.find_busy_loop(id)?.map(Computation::Loop)
            }
            None => None,
        };
        self.recorder.note_computation(computation);
        Ok(halt)
    }

    /// Names the instruction of a thread that stands still in an endless loop.
    fn spins_for_ever(&self, id: ThreadId) -> Halt {
        let tracee = self.processes.thread(id).tracee();
        let address = tracee.registers().map_or(0, |registers| registers.instruction());

        let address = match tracee.mapping_at(address).filter(|mapping| mapping.file.inode != 0) {
            Some(mapping) => format!("{}+{:#x}", mapping.path, mapping.offset),
            None => format!("{address:#x}"),
        };
        Halt::Spinning { place: self.place(id), limit: self.real.spin_limit, address }
    }
}

fn own_cpu_time() -> Duration {
    ClockId::CLOCK_THREAD_CPUTIME_ID.now().map(Duration::from).unwrap_or_default()
}
