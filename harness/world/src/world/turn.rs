//! The turn of a thread: what happens at each of its stops.

use std::time::Duration;

use nix::libc;

use super::{World, calibration};
use crate::arch;
use crate::calls::{self, Call, CallError, Outcome};
use crate::halt::Halt;
use crate::limitations::Treatment;
use crate::process::{Delivery, ThreadId};
use crate::scheduler::{CALL_TIME, ThreadState, Turn};
use crate::time::ClockKind;
use crate::tracee::{CallRegisters, Emulated, Stop};
use crate::wait::Wait;

/// `SEGV_ACCERR`, the code of a SIGSEGV for an access that the protection of a page forbids.
const FORBIDDEN_ACCESS: i32 = 2;

/// How a thread goes on from a stop for a signal.
struct Continuation {
    /// The signal that it gets, or 0.
    signal: i32,
    /// The time for which it has to give way first.
    sleep: Option<Duration>,
}

impl World {
    pub(super) fn next_turn(&mut self) -> Option<Turn> {
        // After the end of the run, nodes would only add lines to their logs that no other run has. The checks of a
        // plan still run then, in a program of the clients.
        if self.timeline.is_finished() {
            return self.scheduler.next_of(self.machines.clients(), |id| self.processes.process_of(id).stands_still());
        }
        self.scheduler.next(|id| self.processes.process_of(id).stands_still())
    }

    /// Runs a thread until it waits, its slice is over, or the harness has something to do.
    pub(super) fn run_turn(&mut self, mut turn: Turn) -> Result<(), Halt> {
        let id = turn.thread;
        let machine = self.processes.machine_of(id);

        loop {
            self.step(id).map_err(|halt| self.explain(id, halt))?;
            self.settle()?;
            turn.calls -= 1;

            let is_over = turn.calls == 0 || !self.can_go_on(id) || self.processes.machine_of(id) != machine;
            let is_awaited = self.timeline.must_stop() || self.harness.reached.is_some();
            if is_over || is_awaited || self.scheduler.gives_way(turn) {
                break;
            }
        }

        self.scheduler.end_turn(id);
        Ok(())
    }

    fn can_go_on(&self, id: ThreadId) -> bool {
        self.scheduler.is(id, ThreadState::Running) && !self.processes.process_of(id).stands_still()
    }

    fn explain(&self, id: ThreadId, halt: Halt) -> Halt {
        if halt.is_about_lost_process() && self.processes.has_thread(id) { Halt::Killed(self.place(id)) } else { halt }
    }

    /// Handles the call at which the running thread stands, and lets it go on to its next stop.
    fn step(&mut self, id: ThreadId) -> Result<(), Halt> {
        if self.processes.thread(id).call().is_some() {
            let Some(mut call) = self.call_of(id) else {
                self.refuse_unknown_call(id)?;
                return self.resume(id);
            };

            // The harness waits for a node that starts, so no fault may hold that.
            let is_starting = self.processes.process(call.process).is_starting();
            if !is_starting && self.scheduler.apply_faults(id, call.now, |point| calls::is_at(&call, point)) {
                return Ok(());
            }
            self.conclude(&mut call)?;
        }

        if self.can_go_on(id) { self.resume(id) } else { Ok(()) }
    }

    /// Returns none if no call has the number that a thread has used.
    fn call_of(&self, id: ThreadId) -> Option<Call> {
        let is_of_harness = self.is_of_harness(id);
        Call::new(&self.processes, &self.timeline, id, is_of_harness, self.patience(is_of_harness))
    }

    /// Answers as a kernel does that is older than a call.
    fn refuse_unknown_call(&mut self, id: ThreadId) -> Result<(), Halt> {
        self.note_limitation(id, self.name_of_call(id), Treatment::Absent);

        let thread = self.processes.thread_mut(id);
        thread.end_call(false);
        thread.tracee().set_registers(&thread.registers().with_result(-i64::from(libc::ENOSYS)).without_call())
    }

    fn note_limitation(&mut self, id: ThreadId, what: String, treatment: Treatment) {
        if self.is_of_harness(id) {
            return;
        }

        let mut limitations = std::mem::take(&mut self.recorder.limitations);
        limitations.note(what, treatment, self.processes.thread(id).process(), self.timeline.now(), || self.place(id));
        self.recorder.limitations = limitations;
    }

    /// Returns the name of the last call of a thread.
    pub(super) fn name_of_call(&self, id: ThreadId) -> String {
        calls::name_of(self.processes.thread(id).registers().call_number())
    }

    /// Evaluates a call, and answers it unless it has to wait.
    fn conclude(&mut self, call: &mut Call) -> Result<(), Halt> {
        let outcome = match calls::evaluate(self, call) {
            Ok(Outcome::Wait(wait))
                if call.ends_at_stop(wait) && self.processes.thread(call.thread).was_continued() =>
            {
                call.outcome_of_interruption()
            }
            Ok(outcome) => outcome,
            Err(error) => self.outcome_of_error(call, error)?,
        };

        // The call may have ended its own process.
        if !self.processes.has_thread(call.thread) {
            return Ok(());
        }
        if let Some(what) = call.ignored.take() {
            self.note_limitation(call.thread, what, Treatment::Ignored);
        }

        match outcome {
            Outcome::Wait(wait) => {
                if let Some(source) = wait.source {
                    self.scheduler.watch(call.thread, source);
                }
                if !self.processes.is_interrupted(call.thread, wait)? {
                    self.begin_wait(call, wait);
                    return Ok(());
                }
                self.interrupt(call, wait)?;
            }
            Outcome::Pass => {}
            Outcome::Return(result) | Outcome::Idle(result) => call.answer(result)?,
            Outcome::Yield => call.answer(0)?,
            Outcome::Repeat => {
                call.repeat()?;
                self.processes.thread_mut(call.thread).expect_repetition(call.state.repeated())?;
            }
        }

        self.end_call(call, outcome);
        Ok(())
    }

    fn outcome_of_error(&mut self, call: &Call, error: CallError) -> Result<Outcome, Halt> {
        match error {
            CallError::Errno(error) => Ok(Outcome::Return(-(error as i64))),
            CallError::Refused { what, treatment, error } => {
                self.note_limitation(call.thread, what, treatment);
                Ok(Outcome::Return(-(error as i64)))
            }
            CallError::Unsupported(what) => Err(Halt::Unsupported { place: self.place(call.thread), what }),
            CallError::Stuck(stuck) => Err(self.give_up(call.thread, stuck)),
            CallError::Halt(halt) => Err(halt),
        }
    }

    fn begin_wait(&mut self, call: &mut Call, wait: Wait) {
        if !call.has_waited() {
            self.trace_call(call, Outcome::Wait(wait));

            if let Some(length) = call.state.sync_time() {
                self.processes.process_mut(call.process).monitor.note_sync(&mut self.scheduler, length);
            }
        }
        self.processes.thread_mut(call.thread).begin_wait(call.state_after_wait(), call.ends_at_stop(wait));

        let clocks = self.timeline.clocks(call.machine);
        self.scheduler.suspend(call.thread, wait.deadline.map(|deadline| clocks.next_look(deadline, call.now)));
    }

    /// Ends a wait for a signal. A call that has done a part of its work returns that.
    fn interrupt(&mut self, call: &Call, wait: Wait) -> Result<(), Halt> {
        call.tell_rest(wait.deadline);
        if call.state.progress > 0 {
            return call.answer(call.state.progress as i64);
        }
        self.processes.thread_mut(call.thread).interrupt(call, wait)
    }

    fn end_call(&mut self, call: &Call, outcome: Outcome) {
        let id = call.thread;
        self.trace_call(call, outcome);
        self.futexes.leave(id);
        self.streams.end_opening(id);

        let was_idle = matches!(outcome, Outcome::Idle(_) | Outcome::Yield);
        let sleep = self.processes.thread_mut(id).end_call(was_idle);
        let calibrated = if self.processes.thread(id).last_call_is_among(calibration::READINGS) {
            self.note_reading(id)
        } else {
            self.processes.thread_mut(id).pace_mut().end_series_of_readings();
            None
        };

        if let Some(sleep) = calibrated.or(sleep) {
            self.hold_back(id, sleep);
        } else if matches!(outcome, Outcome::Yield) {
            self.scheduler.end_turn(id);
        }
    }

    /// Lets the running thread go on until it stands at a call, or has made a thread or a program.
    fn resume(&mut self, id: ThreadId) -> Result<(), Halt> {
        let mut signal = self.processes.thread_mut(id).take_deferred_signal();
        loop {
            let Some(stop) = self.run_to_stop(id, signal)? else { return Ok(()) };

            let continuation = match stop {
                Stop::Call => return self.arrive_at_call(id),
                Stop::Spawned { is_vfork } => return self.adopt(id, is_vfork),
                Stop::Executed => return self.begin_program(id),
                Stop::Edge => unreachable!("a thread is resumed at once from the edge of a call"),
                Stop::Ended(_) => return Err(Halt::Killed(self.place(id))),
                Stop::Signal(number) => self.handle_signal(id, number)?,
            };
            let Some(continuation) = continuation else { return Ok(()) };

            signal = continuation.signal;
            if let Some(sleep) = continuation.sleep.filter(|_| !self.is_of_harness(id)) {
                self.hold_back(id, sleep);
                self.processes.thread_mut(id).defer_signal(signal);
                return Ok(());
            }
        }
    }

    /// Handles a signal that the running thread is about to get. Returns none if that has stopped or ended its process.
    ///
    /// A thread that has many signals or emulated instructions without a call seems to poll, such as by `rdtsc`.
    fn handle_signal(&mut self, id: ThreadId, signal: i32) -> Result<Option<Continuation>, Halt> {
        if signal == libc::SIGTRAP && self.is_in_busy_loop(id)? {
            self.processes.thread_mut(id).is_at_breakpoint = true;
            self.spend(id, CALL_TIME);
            return Ok(Some(Continuation { signal: 0, sleep: self.processes.thread_mut(id).pace_mut().note_round() }));
        }

        if signal == libc::SIGSEGV
            && let Some(instruction) = self.emulate_instruction(id)?
        {
            let calibrated = if instruction == Emulated::Counter { self.note_reading(id) } else { None };
            let sleep = calibrated.or_else(|| self.processes.thread_mut(id).pace_mut().note_trap());
            return Ok(Some(Continuation { signal: 0, sleep }));
        }

        match self.processes.deliver(&mut self.scheduler, id, signal)? {
            Delivery::GoesOn => {
                Ok(Some(Continuation { signal, sleep: self.processes.thread_mut(id).pace_mut().note_trap() }))
            }
            Delivery::Stops => Ok(None),
            Delivery::Ends(death) => self.end_process(self.processes.thread(id).process(), death).map(|()| None),
        }
    }

    /// Lets the running thread lose some time, while the others go on. On Linux it would have been busy.
    fn hold_back(&mut self, id: ThreadId, delay: Duration) {
        self.processes.charge(id, delay);
        self.count_delay(id, delay);
        self.scheduler.suspend(id, Some(self.timeline.now() + delay));
    }

    /// Returns none if the thread has faulted for a reason of its own.
    fn emulate_instruction(&mut self, id: ThreadId) -> Result<Option<Emulated>, Halt> {
        let tracee = self.processes.thread(id).tracee();
        let now = self.timeline.read(self.processes.machine_of(id), ClockKind::Monotonic);
        let mut registers = tracee.registers()?;
        let Some(instruction) = arch::emulate(tracee, &mut registers, now) else { return Ok(None) };

        // Then the thread may not execute this code at all.
        if tracee.signal_info()?.head.code == FORBIDDEN_ACCESS {
            return Ok(None);
        }

        tracee.set_registers(&registers)?;
        if !self.is_of_harness(id) {
            self.processes.restore_fault_action(id)?;
            self.spend(id, CALL_TIME);
        }
        Ok(Some(instruction))
    }

    fn arrive_at_call(&mut self, id: ThreadId) -> Result<(), Halt> {
        let machine = self.processes.machine_of(id);
        let is_of_harness = self.machines.is_harness(machine);

        let time = self.processes.thread_mut(id).begin_call(is_of_harness)?;
        if time > CALL_TIME {
            self.count_delay(id, time);
        }
        self.spend(id, time);

        if !is_of_harness && !self.recorder.note_call(self.processes.thread(id), machine, self.timeline.now()) {
            self.recorder.note_divergence(self.name_of_call(id), self.place(id));
        }
        Ok(())
    }

    /// Counts time that a thread loses because it seems to poll.
    fn count_delay(&mut self, id: ThreadId, delay: Duration) {
        let is_notable = self.scheduler.count_delay(self.processes.machine_of(id), delay, self.timeline.now());
        if is_notable && !self.is_of_harness(id) && !self.recorder.has_slowdown() {
            self.recorder.note_slowdown(self.place(id));
        }
    }

    /// Lets time pass in which a thread uses the processor.
    pub(super) fn spend(&mut self, id: ThreadId, time: Duration) {
        if !time.is_zero() {
            self.timeline.advance(time);
            self.processes.charge(id, time);
        }
    }
}
