//! The timers of programs: those that send signals, and those behind a timerfd.

use std::collections::BTreeMap;
use std::time::Duration;

use nix::libc;

use crate::abi::TimerSignal;
use crate::machine::MachineId;
use crate::process::{CpuClock, ProcessId, Processes, ThreadId};
use crate::scheduler::Scheduler;
use crate::time::{ClockKind, Deadline, Entry};
use crate::timeline::Timeline;
use crate::wait::Source;

/// A timer with a shorter interval is looked at only this often, and counts several expirations then.
const MIN_INTERVAL: Duration = Duration::from_micros(100);
/// The same for a timer of CPU time, at which Linux looks only at the ticks of its scheduler.
const MIN_CPU_INTERVAL: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TimerId(u64);

/// All timers. One that is set has one entry in the agenda of the scheduler, or else counts CPU time.
#[derive(Default)]
pub(crate) struct Timers {
    all: BTreeMap<TimerId, Timer>,
    last_id: u64,
    /// The timers of alarm(2) and setitimer(2).
    interval_timers: BTreeMap<(ProcessId, IntervalTimer), TimerId>,
    /// Those of timer_create(2), by the numbers that their process knows.
    numbered: BTreeMap<ProcessId, BTreeMap<i32, TimerId>>,
    /// The ends of those that count CPU time and are set.
    cpu_deadlines: BTreeMap<TimerId, CpuDeadline>,
}

/// The clock of a timer.
#[derive(Clone, Copy)]
pub(crate) enum TimerClock {
    Machine(ClockKind),
    Cpu(CpuClock),
}

#[derive(Clone, Copy)]
struct CpuDeadline {
    clock: CpuClock,
    at: Duration,
}

/// One of the timers that each process has (setitimer(2)). The last two both count all its CPU time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IntervalTimer {
    Real,
    Virtual,
    Profiling,
}

impl IntervalTimer {
    const ALL: [IntervalTimer; 3] = [IntervalTimer::Real, IntervalTimer::Virtual, IntervalTimer::Profiling];

    pub(crate) fn of(which: i32) -> Option<IntervalTimer> {
        match which {
            libc::ITIMER_REAL => Some(IntervalTimer::Real),
            libc::ITIMER_VIRTUAL => Some(IntervalTimer::Virtual),
            libc::ITIMER_PROF => Some(IntervalTimer::Profiling),
            _ => None,
        }
    }
}

struct Timer {
    machine: MachineId,
    /// The clock of its absolute times.
    clock: TimerClock,
    effect: Effect,
    /// Its end, if it is set and counts the time of its machine.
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

/// A timer of CPU time whose effect is due.
pub(crate) struct Expired {
    pub timer: TimerId,
    pub effect: Effect,
}

/// The times of a timer, as programs read and write them.
#[derive(Clone, Copy, Default)]
pub(crate) struct Setting {
    pub interval: Duration,
    /// The time until it expires, or at which it does; zero if it does not.
    pub value: Duration,
}

impl Timers {
    pub(crate) fn add(&mut self, machine: MachineId, clock: TimerClock, effect: Effect) -> TimerId {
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
        self.cpu_deadlines.remove(&id);
    }

    fn timer_mut(&mut self, id: TimerId) -> &mut Timer {
        self.all.get_mut(&id).expect("a timer exists for as long as its owner")
    }

    pub(crate) fn set_effect(&mut self, id: TimerId, effect: Effect) {
        self.timer_mut(id).effect = effect;
    }

    // ---- the timers of processes

    pub(crate) fn interval_timer(&mut self, process: ProcessId, machine: MachineId, which: IntervalTimer) -> TimerId {
        if let Some(known) = self.interval_timers.get(&(process, which)) {
            return *known;
        }

        let cpu_clock = TimerClock::Cpu(CpuClock::Process(process));
        let send = |signal| Effect::Signal(process, None, TimerSignal::of_interval_timer(signal));
        let timer = match which {
            IntervalTimer::Real => self.add(machine, TimerClock::Machine(ClockKind::Monotonic), Effect::Alarm(process)),
            IntervalTimer::Virtual => self.add(machine, cpu_clock, send(libc::SIGVTALRM)),
            IntervalTimer::Profiling => self.add(machine, cpu_clock, send(libc::SIGPROF)),
        };

        self.interval_timers.insert((process, which), timer);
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

    /// Removes the timers that do not outlast a program. Those of setitimer(2) do (execve(2)).
    pub(crate) fn end_program(&mut self, scheduler: &mut Scheduler, process: ProcessId) {
        for timer in self.numbered.remove(&process).unwrap_or_default().into_values() {
            self.remove(scheduler, timer);
        }
    }

    pub(crate) fn end_process(&mut self, scheduler: &mut Scheduler, process: ProcessId) {
        self.end_program(scheduler, process);
        for which in IntervalTimer::ALL {
            if let Some(timer) = self.interval_timers.remove(&(process, which)) {
                self.remove(scheduler, timer);
            }
        }
    }

    // ---- times

    pub(crate) fn setting(&self, timeline: &Timeline, processes: &Processes, id: TimerId) -> Setting {
        let Timer { machine, deadline, interval, .. } = self.all[&id];
        let left = match self.cpu_deadlines.get(&id) {
            Some(CpuDeadline { clock, at }) => processes.read_cpu_clock(*clock).map(|used| at.saturating_sub(used)),
            None => deadline.map(|deadline| timeline.clocks(machine).left_until(deadline, timeline.now())),
        };

        // Zero would say that it is not set.
        Setting { interval, value: left.map_or(Duration::ZERO, |left| left.max(Duration::from_micros(1))) }
    }

    /// Sets a timer, and returns its earlier setting.
    pub(crate) fn set(
        &mut self,
        scheduler: &mut Scheduler,
        timeline: &Timeline,
        processes: &Processes,
        id: TimerId,
        setting: Setting,
        is_absolute: bool,
    ) -> Setting {
        let before = self.setting(timeline, processes, id);
        let timer = self.all.get_mut(&id).expect("it has a setting");

        timer.interval = setting.interval;
        timer.expirations = 0;
        timer.deadline = None;
        self.cpu_deadlines.remove(&id);

        match timer.clock {
            _ if setting.value.is_zero() => {}
            TimerClock::Machine(clock) if is_absolute => timer.deadline = Some(Deadline { clock, at: setting.value }),
            TimerClock::Machine(_) => {
                timer.deadline = Some(timeline.clocks(timer.machine).after(setting.value, timeline.now()));
            }
            TimerClock::Cpu(clock) => {
                let start = processes.read_cpu_clock(clock).filter(|_| !is_absolute).unwrap_or_default();
                self.cpu_deadlines.insert(id, CpuDeadline { clock, at: start + setting.value });
            }
        }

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

        timer.deadline =
            timer.expire(late, timer.interval).map(|later| Deadline { at: deadline.at + later, ..deadline });
        timer.plan(scheduler, timeline, id, MIN_INTERVAL);
        timer.effect
    }

    /// Lets the timers expire whose CPU time a thread has used up.
    pub(crate) fn look_at_cpu_time(&mut self, processes: &Processes, thread: ThreadId) -> Vec<Expired> {
        let mut expired = Vec::new();

        self.cpu_deadlines.retain(|id, CpuDeadline { clock, at }| {
            let used =
                processes.cpu_clocks_of(thread).contains(clock).then(|| processes.read_cpu_clock(*clock)).flatten();
            let Some(late) = used.and_then(|used| used.checked_sub(*at)) else { return true };

            let timer = self.all.get_mut(id).expect("a timer that is removed has no deadline");
            expired.push(Expired { timer: *id, effect: timer.effect });

            let later = timer.expire(late, timer.interval.max(MIN_CPU_INTERVAL));
            *at += later.unwrap_or_default();
            later.is_some()
        });
        expired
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
    /// Counts the expirations up to a time that is so long after its deadline. Returns the time from that deadline to the next
    /// one, if it repeats, which it then does with this period.
    fn expire(&mut self, late: Duration, period: Duration) -> Option<Duration> {
        if self.interval.is_zero() {
            self.expirations += 1;
            return None;
        }

        let count = 1 + late.as_nanos() / period.as_nanos();
        self.expirations += count as u64;
        Some(Duration::from_nanos((count * period.as_nanos()) as u64))
    }

    fn plan(&mut self, scheduler: &mut Scheduler, timeline: &Timeline, id: TimerId, least_wait: Duration) {
        scheduler.cancel_timer(self.entry.take());
        let Some(deadline) = self.deadline else { return };

        let now = timeline.now();
        let at = timeline.clocks(self.machine).next_look(deadline, now);
        self.entry = Some(scheduler.plan_timer(id, at.max(now + least_wait)));
    }
}
