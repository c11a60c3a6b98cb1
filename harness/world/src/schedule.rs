//! The choice of the next thread, and what happens at each of its stops.

use std::collections::VecDeque;
use std::time::Duration;

use nix::libc;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use syscalls::Sysno;

use crate::arch::CallRegisters;
use crate::calls::{Call, CallError, CallState, Outcome};
use crate::halt::Halt;
use crate::machine::Stream;
use crate::process::{Thread, ThreadId, ThreadState};
use crate::time::ClockKind;
use crate::tracee::Stop;
use crate::wait::Wait;
use crate::world::World;

/// The most calls that a thread makes before another gets its turn.
const MAX_SLICE: u32 = 64;

/// The time that a call takes.
const CALL_TIME: Duration = Duration::from_micros(1);
/// The calls without a wait after which a thread counts as polling, and the time that each further one takes. A program
/// that never waits would otherwise need ten real seconds for each simulated one.
const BUSY_CALLS: u32 = 20_000;
const BUSY_CALL_TIME: Duration = Duration::from_micros(50);

/// The calls in a row that may find nothing to do before the thread is put to sleep. Its sleep grows with each further
/// one by the first of these times, up to the second.
const IDLE_CALLS: u32 = 16;
const IDLE_STEP: Duration = Duration::from_micros(10);
const MAX_IDLE_SLEEP: Duration = Duration::from_millis(1);

/// A node that loses so much time in these two ways may have had real work, such as a long log to replay.
const NOTABLE_SLOWDOWN: Duration = Duration::from_secs(2);

/// The time in which any thread of a machine was being slowed down. All other time is deducted from it, since many
/// threads spin briefly before each wait.
#[derive(Clone, Copy, Default)]
pub(crate) struct Lag {
    amount: Duration,
    /// The end of the last delay.
    since: Duration,
}

impl Lag {
    /// Adds a delay that begins now, and returns the new amount.
    fn add(&mut self, delay: Duration, now: Duration) -> Duration {
        let begin = now.max(self.since);
        let end = begin.max(now + delay);

        self.amount = self.amount.saturating_sub(begin - self.since) + (end - begin);
        self.since = end;
        self.amount
    }
}

/// The threads that can run.
pub(crate) struct Scheduler {
    rng: ChaCha8Rng,
    /// Those of the harness, which run first and in turn.
    first: VecDeque<ThreadId>,
    others: Vec<ThreadId>,
    /// Those of the others that are to take a signal.
    preferred: Vec<ThreadId>,
    /// The thread that the harness has interrupted, with the rest of its slice. It goes on as if nothing had happened.
    interrupted: Option<Turn>,
}

/// A thread with the number of calls that it may make.
#[derive(Clone, Copy)]
pub(crate) struct Turn {
    thread: ThreadId,
    calls: u32,
}

impl Scheduler {
    pub(crate) fn new(seed: u64) -> Scheduler {
        let rng = Stream::Scheduling.of(seed);
        Scheduler { rng, first: VecDeque::new(), others: Vec::new(), preferred: Vec::new(), interrupted: None }
    }

    /// Lets a thread that is ready run before the others of its kind.
    pub(crate) fn prefer(&mut self, thread: ThreadId) {
        if let Some(place) = self.first.iter().position(|other| *other == thread) {
            self.first.remove(place);
            self.first.push_front(thread);
        } else if let Some(place) = self.others.iter().position(|other| *other == thread) {
            self.preferred.push(self.others.remove(place));
        }
    }

    pub(crate) fn remove(&mut self, thread: ThreadId) {
        self.first.retain(|other| *other != thread);
        self.others.retain(|other| *other != thread);
        self.preferred.retain(|other| *other != thread);
        self.interrupted.take_if(|turn| turn.thread == thread);
    }

    fn next(&mut self) -> Option<Turn> {
        if let Some(thread) = self.first.pop_front() {
            return Some(Turn { thread, calls: MAX_SLICE });
        }

        let thread = match self.preferred.pop() {
            Some(preferred) => preferred,
            None if self.interrupted.is_some() => return self.interrupted.take(),
            None if self.others.is_empty() => return None,
            None => self.others.swap_remove(self.rng.random_range(0..self.others.len() as u32) as usize),
        };
        Some(Turn { thread, calls: self.rng.random_range(1..=MAX_SLICE) })
    }
}

impl World {
    pub(crate) fn make_ready(&mut self, id: ThreadId) {
        let thread = self.thread_mut(id);
        thread.state = ThreadState::Ready;

        let alarm = thread.alarm.take();
        self.agenda.cancel(alarm);
        if self.is_harness(self.machine_of(id)) {
            self.scheduler.first.push_back(id)
        } else {
            self.scheduler.others.push(id)
        }
    }

    /// Takes a thread of the clients that is ready. The checks of a plan run in such a program, after the end.
    fn next_of_clients(&mut self) -> Option<Turn> {
        let Scheduler { preferred, interrupted, others, .. } = &self.scheduler;
        let mut ready = preferred.iter().chain(others).copied().chain(interrupted.map(|turn| turn.thread));
        let can_run = |id: &ThreadId| {
            self.machine_of(*id) == self.clients() && !self.process(self.thread(*id).process).stands_still()
        };

        let thread = ready.find(can_run)?;
        self.scheduler.remove(thread);
        Some(Turn { thread, calls: MAX_SLICE })
    }

    pub(crate) fn next_thread(&mut self) -> Option<Turn> {
        loop {
            // After the end of the run, nodes would only add lines to their logs that no other run has.
            if self.finished.is_some() && self.scheduler.first.is_empty() {
                return self.next_of_clients();
            }

            let is_drawn = self.scheduler.preferred.is_empty();
            let turn = self.scheduler.next()?;
            let turn = if is_drawn { self.by_priority(turn) } else { turn };

            if !self.process(self.thread(turn.thread).process).stands_still() {
                return Some(turn);
            }
            self.thread_mut(turn.thread).state = ThreadState::Stopped;
        }
    }

    /// Passes a turn on to the thread with the highest priority on its machine, if that has priorities.
    fn by_priority(&mut self, turn: Turn) -> Turn {
        let machine = self.machine_of(turn.thread);
        let Some(priorities) = &mut self.machines[machine.0].priorities else { return turn };

        let mut thread = turn.thread;
        for other in &mut self.scheduler.others {
            let is_neighbour = self.processes[&self.threads[other].process].machine == machine;
            if is_neighbour && priorities.of(*other) > priorities.of(thread) {
                std::mem::swap(other, &mut thread);
            }
        }

        // Any call may wake a thread with a higher priority.
        Turn { thread, calls: 1 }
    }

    /// Runs a thread until it waits, its slice is over, or the harness has something to do.
    pub(crate) fn run_thread(&mut self, Turn { thread: id, mut calls }: Turn) -> Result<(), Halt> {
        let machine = self.machine_of(id);
        let is_harness = self.is_harness(machine);
        self.thread_mut(id).state = ThreadState::Running;

        loop {
            self.step(id).map_err(|halt| self.explain(id, halt))?;
            self.settle()?;
            calls -= 1;

            if !self.can_go_on(id) || calls == 0 || self.machine_of(id) != machine || self.must_stop() {
                break;
            }
            if !is_harness && !self.scheduler.first.is_empty() && self.scheduler.interrupted.is_none() {
                self.thread_mut(id).state = ThreadState::Ready;
                self.scheduler.interrupted = Some(Turn { thread: id, calls });
                return Ok(());
            }
            if !is_harness && (!self.scheduler.first.is_empty() || !self.scheduler.preferred.is_empty()) {
                break;
            }
        }

        if self.threads.get(&id).is_some_and(|thread| thread.state == ThreadState::Running) {
            self.make_ready(id);
        }
        Ok(())
    }

    fn can_go_on(&self, id: ThreadId) -> bool {
        let is_running =
            |thread: &Thread| thread.state == ThreadState::Running && !self.process(thread.process).stands_still();
        self.threads.get(&id).is_some_and(is_running)
    }

    fn explain(&self, id: ThreadId, halt: Halt) -> Halt {
        if halt.is_about_lost_process() && self.threads.contains_key(&id) { Halt::Killed(self.place(id)) } else { halt }
    }

    /// Handles the call at which the running thread stands, and lets it go on to its next stop.
    fn step(&mut self, id: ThreadId) -> Result<(), Halt> {
        if self.thread(id).call.is_some() {
            let call = self.call_of(id)?;
            if self.stalls(&call) {
                self.thread_mut(id).state = ThreadState::Held;
                return Ok(());
            }
            if self.preempt(id) {
                return Ok(());
            }
            self.conclude(&call)?;
        }

        if self.can_go_on(id) { self.resume(id) } else { Ok(()) }
    }

    /// Evaluates a call, and answers it unless it has to wait.
    fn conclude(&mut self, call: &Call) -> Result<(), Halt> {
        let id = call.thread;
        let outcome = match self.evaluate(call) {
            Ok(outcome) => outcome,
            Err(CallError::Errno(error)) => Outcome::Return(-(error as i64)),
            Err(CallError::Halt(halt)) => return Err(halt),
        };

        // The call may have ended its own process.
        if !self.threads.contains_key(&id) {
            return Ok(());
        }

        match outcome {
            Outcome::Wait(wait) if !self.is_interrupted(id, wait)? => {
                self.begin_wait(call, wait);
                return Ok(());
            }
            Outcome::Wait(wait) => match self.result_so_far(call, wait) {
                Some(result) => self.answer(id, result)?,
                None => self.interrupt(id, wait)?,
            },
            Outcome::Pass => {}
            Outcome::Return(result) | Outcome::Idle(result) => self.answer(id, result)?,
            Outcome::Repeat => self.thread(id).tracee.set_registers(&self.thread(id).registers.before_call())?,
        }

        self.trace_call(call, outcome);
        self.leave_futex(id);

        let thread = self.thread_mut(id);
        thread.call = None;
        thread.wait_mask = 0;
        thread.idle_calls = if matches!(outcome, Outcome::Idle(_)) { thread.idle_calls + 1 } else { 0 };

        let idle_calls = thread.idle_calls;
        if let Some(beyond) = idle_calls.checked_sub(IDLE_CALLS) {
            let sleep = (IDLE_STEP * (beyond + 1)).min(MAX_IDLE_SLEEP);
            self.count_lost_time(id, sleep);
            self.suspend(id, Some(self.now + sleep));
        } else if call.number == Sysno::sched_yield {
            self.make_ready(id);
        }
        Ok(())
    }

    fn begin_wait(&mut self, call: &Call, wait: Wait) {
        let clocks = &self.machines[call.machine.0].clocks;
        let until = wait.deadline.map(|deadline| clocks.next_look(deadline, self.now));

        if !std::mem::replace(&mut self.state(call).has_waited, true) {
            self.trace_call(call, Outcome::Wait(wait));
        }
        self.thread_mut(call.thread).busy_calls = 0;
        self.suspend(call.thread, until);
    }

    /// Gives the call of the running thread this result, whether the kernel has made it or not.
    pub(crate) fn answer(&mut self, id: ThreadId, result: i64) -> Result<(), Halt> {
        let Thread { tracee, registers, call, .. } = self.thread(id);
        if call.as_ref().is_some_and(|call| call.result_in_place == Some(result)) {
            return Ok(());
        }
        tracee.set_registers(&registers.with_result(result).without_call())
    }

    /// Lets the running thread go on until it stands at a call, or has made a thread or a program.
    fn resume(&mut self, id: ThreadId) -> Result<(), Halt> {
        let mut signal = 0;
        loop {
            let Some(stop) = self.run_to_stop(id, signal)? else { return Ok(()) };
            signal = 0;

            match stop {
                Stop::Call => return self.arrive_at_call(id),
                Stop::Spawned { is_vfork } => return self.adopt(id, is_vfork),
                Stop::Executed => return self.begin_program(id),
                Stop::Edge => unreachable!("a thread is resumed at once from the edge of a call"),
                Stop::Ended(_) => return Err(Halt::Killed(self.place(id))),
                Stop::Signal(libc::SIGSEGV) if self.emulate_instruction(id)? => {}
                Stop::Signal(number) if self.deliver(id, number)? => signal = number,
                Stop::Signal(_) => return Ok(()),
            }
        }
    }

    fn emulate_instruction(&mut self, id: ThreadId) -> Result<bool, Halt> {
        let tracee = self.thread(id).tracee;
        let now = self.read_clock(self.machine_of(id), ClockKind::Monotonic);
        let Some(registers) = crate::arch::emulate(tracee, tracee.registers()?, now) else { return Ok(false) };

        tracee.set_registers(&registers)?;
        if !self.is_harness(self.machine_of(id)) {
            self.restore_fault_action(id)?;
            self.spend(id, CALL_TIME / 10);
        }
        Ok(true)
    }

    fn arrive_at_call(&mut self, id: ThreadId) -> Result<(), Halt> {
        let is_harness = self.is_harness(self.machine_of(id));
        let thread = self.thread_mut(id);
        thread.registers = thread.tracee.registers()?;
        thread.call = Some(CallState::default());
        thread.interrupted = None;
        thread.busy_calls = thread.busy_calls.saturating_add(1);

        // The harness may be busy for long with a loop that ends, but must not stop the time for ever.
        let time = match thread.busy_calls {
            busy if is_harness && busy < 50 * BUSY_CALLS => Duration::ZERO,
            ..BUSY_CALLS => CALL_TIME,
            _ => BUSY_CALL_TIME,
        };
        if time == BUSY_CALL_TIME {
            self.count_lost_time(id, time);
        }
        self.spend(id, time);

        if !is_harness {
            self.record_call(id);
        }
        Ok(())
    }

    fn count_lost_time(&mut self, id: ThreadId, time: Duration) {
        let machine = self.machine_of(id);
        let lag = self.machines[machine.0].lag.add(time, self.now);

        if lag >= NOTABLE_SLOWDOWN && !self.is_harness(machine) {
            self.note_slowdown(id);
        }
    }

    /// Lets time pass in which a thread uses the processor.
    pub(crate) fn spend(&mut self, id: ThreadId, time: Duration) {
        if time.is_zero() {
            return;
        }

        self.now += time;
        let thread = self.thread_mut(id);
        thread.cpu_time += time;

        let process = thread.process;
        self.process_mut(process).cpu_time += time;
    }
}
