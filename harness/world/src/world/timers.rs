//! What follows when a timer expires.
//!
//! A timer of CPU time expires in the middle of a computation, which is what a profiler wants to see. The world learns of CPU
//! time only at the stops of a thread. So it first lets the thread make some single steps, whose number repeats.

use nix::libc;

use super::World;
use crate::halt::Halt;
use crate::process::ThreadId;
use crate::timers::{Effect, Expired, Setting, TimerId};
use crate::tracee::stepping::{self, Instruction, Stepper};
use crate::tracee::{Stop, signal_bit};

/// A bound on those steps. Each takes about as much real time as a system call.
const MAX_STEPS: u32 = 2_000;

impl World {
    /// Sets a timer, and returns its earlier setting.
    pub(crate) fn set_timer(&mut self, timer: TimerId, setting: Setting, is_absolute: bool) -> Setting {
        self.timers.set(&mut self.scheduler, &self.timeline, &self.processes, timer, setting, is_absolute)
    }

    /// Does what follows from a look at a timer.
    pub(super) fn apply(&mut self, timer: TimerId, effect: Effect) {
        let World { scheduler, processes, timers, .. } = self;
        match effect {
            Effect::None => {}
            Effect::Notify(source) => scheduler.notify(source),
            Effect::Alarm(process) => processes.send_signal(scheduler, process, libc::SIGALRM),
            Effect::Signal(process, thread, info) => {
                // A timer has at most one signal in the queue.
                let is_overrun = processes.is_queued(process, thread, &info);
                timers.note_signal(timer, is_overrun);

                if !is_overrun {
                    processes.queue_signal(scheduler, process, thread, &info);
                }
            }
        }
    }

    /// Does the same for the timers whose CPU time a thread has used up, which stands in the middle of a computation.
    pub(super) fn interrupt_computation(&mut self, id: ThreadId, expired: Vec<Expired>) {
        for Expired { timer, effect } in expired {
            self.apply(timer, self.aimed_at(id, effect));
        }
    }

    /// Gives a signal for a whole process to the thread that has used its time, as Linux does if that can take it.
    fn aimed_at(&self, id: ThreadId, effect: Effect) -> Effect {
        match effect {
            Effect::Signal(process, None, info)
                if process == self.processes.thread(id).process()
                    && self.processes.can_take(&self.scheduler, id, info.signal) =>
            {
                Effect::Signal(process, Some(id), info)
            }
            other => other,
        }
    }

    /// Returns true if the running thread is about to compute, and would not notice single steps.
    pub(super) fn is_before_computation(&self, id: ThreadId) -> Result<bool, Halt> {
        let thread = self.processes.thread(id);
        let tracee = thread.tracee();

        // Whether the world's own SIGSTOP is pending depends on real time.
        let has_signal = tracee.pending_signals()? & !signal_bit(libc::SIGSTOP) != 0;
        let is_free = !thread.is_spinning() && !stepping::is_in_call(tracee)? && !has_signal;
        Ok(is_free && stepping::can_step(tracee)?)
    }

    /// Lets that thread make some steps. Returns a stop of another kind that comes first.
    pub(super) fn step_into_computation(&mut self, id: ThreadId) -> Result<Option<Stop>, Halt> {
        let thread = self.processes.thread(id);
        let tracee = thread.tracee();

        let mut steps = crc32fast::hash(&thread.cpu_time().as_nanos().to_be_bytes()) % MAX_STEPS;
        let clock_code = self.processes.process_of(id).image().pages();

        let mut stepper = Stepper::new(tracee);
        stepping::with_traps(tracee, || {
            loop {
                // The clocks are set anew at the delivery, which must not happen in the middle of a reading.
                let next = stepper.position()?;
                let is_telling = matches!(next.instruction(), Instruction::Delicate | Instruction::EntersKernel);
                if is_telling || steps == 0 && !clock_code.contains(&next.address()) {
                    return Ok(None);
                }

                match stepper.step()? {
                    None => steps = steps.saturating_sub(1),
                    Some(stop) if self.pass_own_stop(id, stop)? => {}
                    other => return Ok(other),
                }
            }
        })
    }
}
