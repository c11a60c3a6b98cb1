//! The timers of programs: those that send signals, and those behind a timerfd.

use std::time::Duration;

use nix::libc;

use super::{ProcessId, ThreadId};
use crate::abi::TimerSignal;
use crate::halt::Halt;
use crate::machine::MachineId;
use crate::time::{ClockKind, Deadline, Entry};
use crate::wait::Source;
use crate::world::{Event, World};

/// A timer with a shorter interval is looked at only this often, and counts several expirations then.
const MIN_INTERVAL: Duration = Duration::from_micros(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TimerId(u64);

pub(crate) struct Timer {
    machine: MachineId,
    /// The clock of its absolute times; none for one of CPU time, which never expires.
    pub clock: Option<ClockKind>,
    pub effect: Effect,
    deadline: Option<Deadline>,
    interval: Duration,
    /// The expirations since it was set or read.
    pub expirations: u64,
    entry: Option<Entry>,
}

/// What a timer does when it expires.
#[derive(Clone, Copy)]
pub(crate) enum Effect {
    None,
    Notify(Source),
    Alarm(ProcessId),
    /// It sends a signal with this id of the timer and this value.
    Signal {
        process: ProcessId,
        thread: Option<ThreadId>,
        signal: i32,
        id: i32,
        value: [i32; 2],
    },
}

/// The times of a timer, as programs read and write them.
#[derive(Clone, Copy, Default)]
pub(crate) struct Setting {
    pub interval: Duration,
    /// The time until it expires, or at which it does; zero if it does not.
    pub value: Duration,
}

impl World {
    pub(crate) fn add_timer(&mut self, machine: MachineId, clock: Option<ClockKind>, effect: Effect) -> TimerId {
        let id = TimerId(self.next_number());
        let timer =
            Timer { machine, clock, effect, deadline: None, interval: Duration::ZERO, expirations: 0, entry: None };
        self.timers.insert(id, timer);
        id
    }

    pub(crate) fn remove_timer(&mut self, id: TimerId) {
        let entry = self.timers.remove(&id).and_then(|timer| timer.entry);
        self.agenda.cancel(entry);
    }

    pub(crate) fn timer_mut(&mut self, id: TimerId) -> &mut Timer {
        self.timers.get_mut(&id).expect("a timer exists for as long as its owner")
    }

    pub(crate) fn timer_setting(&self, id: TimerId) -> Setting {
        let Timer { machine, deadline, interval, .. } = self.timers[&id];
        let left = deadline.map(|deadline| self.left_until(machine, deadline).max(Duration::from_micros(1)));
        Setting { interval, value: left.unwrap_or_default() }
    }

    /// Sets a timer, and returns its earlier setting.
    pub(crate) fn set_timer(&mut self, id: TimerId, setting: Setting, is_absolute: bool) -> Setting {
        let before = self.timer_setting(id);
        let Timer { machine, clock, .. } = self.timers[&id];

        let deadline = clock.filter(|_| !setting.value.is_zero()).map(|clock| match is_absolute {
            true => Deadline { clock, at: setting.value },
            false => self.machines[machine.0].clocks.after(setting.value, self.now),
        });

        let timer = self.timer_mut(id);
        (timer.deadline, timer.interval, timer.expirations) = (deadline, setting.interval, 0);
        self.schedule_timer(id, Duration::ZERO);
        before
    }

    fn schedule_timer(&mut self, id: TimerId, least_wait: Duration) {
        let Timer { machine, deadline, entry, .. } = self.timers[&id];
        self.agenda.cancel(entry);

        let at = deadline.map(|deadline| self.machines[machine.0].clocks.next_look(deadline, self.now));
        self.timer_mut(id).entry = at.map(|at| self.agenda.add(at.max(self.now + least_wait), Event::Timer(id)));
    }

    /// Plans the timers of a machine anew, after its clocks were set.
    pub(crate) fn reschedule_timers(&mut self, machine: MachineId) {
        let timers = self.timers.iter().filter(|(_, timer)| timer.machine == machine);
        for id in timers.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.schedule_timer(id, Duration::ZERO);
        }
    }

    /// Lets a timer expire, if its clock has got there.
    pub(crate) fn look_at_timer(&mut self, id: TimerId) -> Result<(), Halt> {
        let Timer { machine, deadline: Some(deadline), interval, effect, .. } = self.timers[&id] else { return Ok(()) };
        let Some(late) = self.read_clock(machine, deadline.clock).checked_sub(deadline.at) else {
            self.schedule_timer(id, Duration::ZERO);
            return Ok(());
        };

        let count = 1 + late.as_nanos().checked_div(interval.as_nanos()).unwrap_or(0);
        let next =
            Deadline { at: deadline.at + Duration::from_nanos((count * interval.as_nanos()) as u64), ..deadline };

        let timer = self.timer_mut(id);
        timer.expirations += count as u64;
        timer.deadline = if interval.is_zero() { None } else { Some(next) };
        self.schedule_timer(id, MIN_INTERVAL);

        match effect {
            Effect::None => {}
            Effect::Notify(source) => self.notify(source),
            Effect::Alarm(process) => self.send_signal(process, libc::SIGALRM)?,
            Effect::Signal { process, thread, signal, id, value } => {
                let info = TimerSignal { signal, code: libc::SI_TIMER, timer: id, value, ..TimerSignal::default() };
                self.queue_signal(process, thread, &info);
            }
        }
        Ok(())
    }

    fn queue_signal(&mut self, process: ProcessId, thread: Option<ThreadId>, info: &TimerSignal) {
        let pid = self.process(process).pid.as_raw();
        let signal = info.signal;

        match thread.map(|thread| self.threads.get(&thread)) {
            // SAFETY: the description has the size of a `siginfo_t`.
            None => unsafe { libc::syscall(libc::SYS_rt_sigqueueinfo, pid, signal, info) },
            // SAFETY: as above.
            Some(Some(it)) => unsafe {
                libc::syscall(libc::SYS_rt_tgsigqueueinfo, pid, it.tracee.0.as_raw(), signal, info)
            },
            Some(None) => return,
        };
        self.note_signal(process, thread, signal);
    }
}
