//! The timers of programs: those that send signals, and those behind a timerfd.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::abi::TimerSignal;
use crate::machine::MachineId;
use crate::process::{ProcessId, ThreadId};
use crate::scheduler::Scheduler;
use crate::time::{ClockKind, Deadline, Entry};
use crate::timeline::Timeline;
use crate::wait::Source;

/// A timer with a shorter interval is looked at only this often, and counts several expirations then.
const MIN_INTERVAL: Duration = Duration::from_micros(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TimerId(u64);

/// All timers. One that is set has one entry in the agenda of the scheduler.
#[derive(Default)]
pub(crate) struct Timers {
    all: BTreeMap<TimerId, Timer>,
    last_id: u64,
    /// The timers of alarm(2) and setitimer(2).
    alarms: BTreeMap<ProcessId, TimerId>,
    /// Those of timer_create(2), by the numbers that their process knows.
    numbered: BTreeMap<ProcessId, BTreeMap<i32, TimerId>>,
}

struct Timer {
    machine: MachineId,
    /// The clock of its absolute times; none for one of CPU time, which never expires.
    clock: Option<ClockKind>,
    effect: Effect,
    deadline: Option<Deadline>,
    interval: Duration,
    /// The expirations since it was set or read.
    expirations: u64,
    /// Those that have come while its last signal was still queued.
    overruns: u32,
    entry: Option<Entry>,
}

/// What a timer does when it expires.
#[derive(Clone, Copy)]
pub(crate) enum Effect {
    None,
    Notify(Source),
    Alarm(ProcessId),
    /// It sends the signal with this description to a process, or to one thread of it.
    Signal(ProcessId, Option<ThreadId>, TimerSignal),
}

/// The times of a timer, as programs read and write them.
#[derive(Clone, Copy, Default)]
pub(crate) struct Setting {
    pub interval: Duration,
    /// The time until it expires, or at which it does; zero if it does not.
    pub value: Duration,
}

impl Timers {
    pub(crate) fn add(&mut self, machine: MachineId, clock: Option<ClockKind>, effect: Effect) -> TimerId {
        self.last_id += 1;
        let id = TimerId(self.last_id);

        let timer = Timer {
            machine,
            clock,
            effect,
            deadline: None,
            interval: Duration::ZERO,
            expirations: 0,
            overruns: 0,
            entry: None,
        };
        self.all.insert(id, timer);
        id
    }

    pub(crate) fn remove(&mut self, scheduler: &mut Scheduler, id: TimerId) {
        let timer = self.all.remove(&id).expect("a timer has one owner, which removes it once");
        scheduler.cancel_timer(timer.entry);
    }

    fn timer_mut(&mut self, id: TimerId) -> &mut Timer {
        self.all.get_mut(&id).expect("a timer exists for as long as its owner")
    }

    pub(crate) fn set_effect(&mut self, id: TimerId, effect: Effect) {
        self.timer_mut(id).effect = effect;
    }

    // ---- the timers of processes

    /// Returns the timer that sends SIGALRM to a process.
    pub(crate) fn alarm_of(&mut self, process: ProcessId, machine: MachineId) -> TimerId {
        if let Some(known) = self.alarms.get(&process) {
            return *known;
        }

        let timer = self.add(machine, Some(ClockKind::Monotonic), Effect::Alarm(process));
        self.alarms.insert(process, timer);
        timer
    }

    /// Returns the timer that a process knows by this number.
    pub(crate) fn find(&self, process: ProcessId, number: i32) -> Option<TimerId> {
        self.numbered.get(&process)?.get(&number).copied()
    }

    pub(crate) fn free_number(&self, process: ProcessId) -> i32 {
        (0..i32::MAX).find(|number| self.find(process, *number).is_none()).expect("memory runs out before the numbers")
    }

    pub(crate) fn give_number(&mut self, process: ProcessId, number: i32, timer: TimerId) {
        let known = self.numbered.entry(process).or_default().insert(number, timer);
        assert!(known.is_none(), "the number was free");
    }

    /// Removes the timer with a number. Returns false if there is none.
    pub(crate) fn remove_numbered(&mut self, scheduler: &mut Scheduler, process: ProcessId, number: i32) -> bool {
        let Some(timer) = self.numbered.get_mut(&process).and_then(|timers| timers.remove(&number)) else {
            return false;
        };
        self.remove(scheduler, timer);
        true
    }

    /// Removes the timers that do not outlast a program. The alarm does (execve(2)).
    pub(crate) fn end_program(&mut self, scheduler: &mut Scheduler, process: ProcessId) {
        for timer in self.numbered.remove(&process).unwrap_or_default().into_values() {
            self.remove(scheduler, timer);
        }
    }

    pub(crate) fn end_process(&mut self, scheduler: &mut Scheduler, process: ProcessId) {
        self.end_program(scheduler, process);
        if let Some(alarm) = self.alarms.remove(&process) {
            self.remove(scheduler, alarm);
        }
    }

    // ---- times

    pub(crate) fn setting(&self, timeline: &Timeline, id: TimerId) -> Setting {
        let Timer { machine, deadline, interval, .. } = self.all[&id];
        let Some(deadline) = deadline else { return Setting { interval, value: Duration::ZERO } };

        // Zero would say that it is not set.
        let left = timeline.clocks(machine).left_until(deadline, timeline.now());
        Setting { interval, value: left.max(Duration::from_micros(1)) }
    }

    /// Sets a timer, and returns its earlier setting.
    pub(crate) fn set(
        &mut self,
        scheduler: &mut Scheduler,
        timeline: &Timeline,
        id: TimerId,
        setting: Setting,
        is_absolute: bool,
    ) -> Setting {
        let before = self.setting(timeline, id);
        let timer = self.timer_mut(id);

        timer.interval = setting.interval;
        timer.expirations = 0;
        timer.deadline = match timer.clock {
            None => None,
            Some(_) if setting.value.is_zero() => None,
            Some(clock) if is_absolute => Some(Deadline { clock, at: setting.value }),
            Some(_) => Some(timeline.clocks(timer.machine).after(setting.value, timeline.now())),
        };

        timer.plan(scheduler, timeline, id, Duration::ZERO);
        before
    }

    /// Plans the timers of a machine anew, after its clocks were set.
    pub(crate) fn plan_anew(&mut self, scheduler: &mut Scheduler, timeline: &Timeline, machine: MachineId) {
        for (id, timer) in self.all.iter_mut().filter(|(_, timer)| timer.machine == machine) {
            timer.plan(scheduler, timeline, *id, Duration::ZERO);
        }
    }

    /// Lets a timer expire, if its clock has got there. Returns what has to follow.
    pub(crate) fn look_at(&mut self, scheduler: &mut Scheduler, timeline: &Timeline, id: TimerId) -> Effect {
        let timer = self.timer_mut(id);
        let deadline = timer.deadline.expect("only a timer that is set is on the agenda");
        let Some(late) = timeline.read(timer.machine, deadline.clock).checked_sub(deadline.at) else {
            timer.plan(scheduler, timeline, id, Duration::ZERO);
            return Effect::None;
        };

        let interval = timer.interval.as_nanos();
        let count = 1 + late.as_nanos().checked_div(interval).unwrap_or(0);
        let next = Deadline { at: deadline.at + Duration::from_nanos((count * interval) as u64), ..deadline };

        timer.expirations += count as u64;
        timer.deadline = if interval == 0 { None } else { Some(next) };
        timer.plan(scheduler, timeline, id, MIN_INTERVAL);
        timer.effect
    }

    /// Counts an expiration that sends no signal, or else begins the count for a new signal (timer_getoverrun(2)).
    pub(crate) fn note_signal(&mut self, id: TimerId, is_overrun: bool) {
        let timer = self.timer_mut(id);
        timer.overruns = if is_overrun { timer.overruns.saturating_add(1) } else { 0 };
    }

    pub(crate) fn overruns(&self, id: TimerId) -> u32 {
        self.all[&id].overruns
    }

    pub(crate) fn has_expired(&self, id: TimerId) -> bool {
        self.all[&id].expirations > 0
    }

    pub(crate) fn take_expirations(&mut self, id: TimerId) -> u64 {
        std::mem::take(&mut self.timer_mut(id).expirations)
    }
}

impl Timer {
    fn plan(&mut self, scheduler: &mut Scheduler, timeline: &Timeline, id: TimerId, least_wait: Duration) {
        scheduler.cancel_timer(self.entry.take());
        let Some(deadline) = self.deadline else { return };

        let now = timeline.now();
        let at = timeline.clocks(self.machine).next_look(deadline, now);
        self.entry = Some(scheduler.plan_timer(id, at.max(now + least_wait)));
    }
}
