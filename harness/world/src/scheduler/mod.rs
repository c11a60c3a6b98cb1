//! Decides which thread runs, and wakes those that wait.

mod faults;
mod pace;
mod priorities;
mod queue;
mod watchers;

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rustc_hash::FxHashMap;

use crate::machine::{MachineId, Machines};
use crate::process::ThreadId;
use crate::settings::Settings;
use crate::time::{Agenda, Entry};
use crate::timers::TimerId;
use crate::wait::Source;
use faults::Faults;
use pace::Lag;
pub(crate) use pace::{CALL_TIME, Pace, spin_sleep};
use queue::RunQueue;
pub(crate) use queue::Turn;
use watchers::Watchers;

/// The states of all threads. A thread is in the queue exactly while it is ready, and has an alarm only while it waits
/// or is held.
pub(crate) struct Scheduler {
    threads: FxHashMap<ThreadId, Scheduled>,
    queue: RunQueue,
    agenda: Agenda<Event>,
    watchers: FxHashMap<Source, Watchers>,
    /// For each machine, the faults that act on its threads, and the time that those have lost.
    faults: Vec<Faults>,
    lags: Vec<Lag>,
    harness: MachineId,
}

struct Scheduled {
    machine: MachineId,
    state: ThreadState,
    /// The end of its wait.
    alarm: Option<Entry>,
}

/// Something that is to happen later. Timers share the agenda, since the order of events at one time decides a run.
enum Event {
    Wake(ThreadId),
    /// A preempted thread may run again.
    Release(ThreadId),
    Timer(TimerId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ThreadState {
    /// It is in the queue.
    Ready,
    Running,
    Waiting,
    /// It could run if its process were not stopped.
    Stopped,
    /// Only what has put it there lets it go on: a vfork, or a fault.
    Held,
    /// It is the first of its process, and has asked to end before the others. The kernel is not told, since the
    /// descriptors of a process cannot be copied without that thread.
    Exited,
}

impl Scheduler {
    pub(crate) fn new(settings: &Settings, machines: &Machines) -> Scheduler {
        Scheduler {
            threads: FxHashMap::default(),
            queue: RunQueue::new(settings),
            agenda: Agenda::default(),
            watchers: FxHashMap::default(),
            faults: (0..machines.count()).map(|_| Faults::default()).collect(),
            lags: vec![Lag::default(); machines.count()],
            harness: machines.harness(),
        }
    }

    pub(crate) fn reseed(&mut self, rng: ChaCha8Rng) {
        self.queue.reseed(rng);
    }

    /// Adds a thread, which is ready.
    pub(crate) fn add(&mut self, id: ThreadId, machine: MachineId) {
        let known = self.threads.insert(id, Scheduled { machine, state: ThreadState::Waiting, alarm: None });
        assert!(known.is_none(), "no two threads have the same id");
        self.make_ready(id);
    }

    pub(crate) fn remove(&mut self, id: ThreadId) {
        let thread = self.threads.remove(&id).expect("a thread ends once");
        self.queue.remove(id);
        self.agenda.cancel(thread.alarm);
    }

    pub(crate) fn move_to(&mut self, id: ThreadId, machine: MachineId) {
        self.thread_mut(id).machine = machine;
    }

    fn thread_mut(&mut self, id: ThreadId) -> &mut Scheduled {
        self.threads.get_mut(&id).expect("the thread has not ended")
    }

    /// Returns true if a thread is in this state. One that has ended is in none.
    pub(crate) fn is(&self, id: ThreadId, state: ThreadState) -> bool {
        self.threads.get(&id).is_some_and(|thread| thread.state == state)
    }

    // ---- into the queue

    pub(crate) fn make_ready(&mut self, id: ThreadId) {
        let thread = self.thread_mut(id);
        let before = std::mem::replace(&mut thread.state, ThreadState::Ready);
        assert!(
            !matches!(before, ThreadState::Ready | ThreadState::Exited),
            "a thread that is {before:?} is not queued"
        );

        let machine = thread.machine;
        let alarm = thread.alarm.take();
        self.agenda.cancel(alarm);
        self.queue.push(id, machine == self.harness);
    }

    /// Lets a thread run again if it waits. It may have ended meanwhile.
    pub(crate) fn wake(&mut self, id: ThreadId) {
        if self.is(id, ThreadState::Waiting) {
            self.make_ready(id);
        }
    }

    /// Lets a thread that is ready run before the others of its kind.
    pub(crate) fn prefer(&mut self, id: ThreadId) {
        self.queue.prefer(id);
    }

    // ---- onto the processor

    /// Chooses the thread that runs next. Those that stand still are passed over, and leave the queue.
    pub(crate) fn next(&mut self, stands_still: impl Fn(ThreadId) -> bool) -> Option<Turn> {
        loop {
            let is_drawn = !self.queue.has_preferred();
            let turn = self.queue.pop()?;
            let turn = if is_drawn { self.by_priority(turn) } else { turn };

            if !stands_still(turn.thread) {
                self.dequeue(turn.thread, ThreadState::Running);
                return Some(turn);
            }
            self.dequeue(turn.thread, ThreadState::Stopped);
        }
    }

    /// Does the same among the threads of the harness and of one other machine, without a random choice.
    pub(crate) fn next_of(&mut self, machine: MachineId, stands_still: impl Fn(ThreadId) -> bool) -> Option<Turn> {
        while let Some(turn) = self.queue.pop_of_harness() {
            if !stands_still(turn.thread) {
                self.dequeue(turn.thread, ThreadState::Running);
                return Some(turn);
            }
            self.dequeue(turn.thread, ThreadState::Stopped);
        }

        let turn = self.queue.pop_where(|id| self.threads[&id].machine == machine && !stands_still(id))?;
        self.dequeue(turn.thread, ThreadState::Running);
        Some(turn)
    }

    fn dequeue(&mut self, id: ThreadId, state: ThreadState) {
        let before = std::mem::replace(&mut self.thread_mut(id).state, state);
        assert_eq!(before, ThreadState::Ready, "only threads that are ready are queued");
    }

    // ---- off the processor

    /// Returns true if the running thread has to give way to the harness, or to a thread that takes a signal.
    pub(crate) fn gives_way(&mut self, rest: Turn) -> bool {
        if self.threads[&rest.thread].machine == self.harness {
            return false;
        }

        // The harness must not change the order of the others, so the thread keeps the rest of its turn.
        if self.queue.has_harness() && self.queue.keep(rest) {
            self.leave_processor(rest.thread, ThreadState::Ready, None);
        }
        self.queue.has_harness() || self.queue.has_preferred()
    }

    /// Puts a thread back into the queue, unless it has left the processor in another way.
    pub(crate) fn end_turn(&mut self, id: ThreadId) {
        if self.is(id, ThreadState::Running) {
            self.make_ready(id);
        }
    }

    /// Lets the running thread wait until it is woken, or this time of the world has come.
    pub(crate) fn suspend(&mut self, id: ThreadId, until: Option<Duration>) {
        let alarm = until.map(|time| self.agenda.add(time, Event::Wake(id)));
        self.leave_processor(id, ThreadState::Waiting, alarm);
    }

    /// Holds the running thread until it is [made ready](Scheduler::make_ready).
    pub(crate) fn hold(&mut self, id: ThreadId) {
        self.leave_processor(id, ThreadState::Held, None);
    }

    /// Never lets the running thread run again, although the kernel keeps it.
    pub(crate) fn retire(&mut self, id: ThreadId) {
        self.leave_processor(id, ThreadState::Exited, None);
    }

    fn leave_processor(&mut self, id: ThreadId, state: ThreadState, alarm: Option<Entry>) {
        let thread = self.thread_mut(id);
        assert_eq!(thread.state, ThreadState::Running, "only the running thread can become {state:?}");

        thread.state = state;
        thread.alarm = alarm;
    }

    // ---- the agenda

    pub(crate) fn next_time(&self) -> Option<Duration> {
        self.agenda.next_time()
    }

    /// Wakes the threads whose time has come, up to the next timer whose time has. Returns that timer.
    pub(crate) fn wake_due(&mut self, now: Duration) -> Option<TimerId> {
        loop {
            match self.agenda.take_due(now)? {
                Event::Wake(thread) => self.wake(thread),
                Event::Release(thread) => self.make_ready(thread),
                Event::Timer(timer) => return Some(timer),
            }
        }
    }

    pub(crate) fn plan_timer(&mut self, timer: TimerId, at: Duration) -> Entry {
        self.agenda.add(at, Event::Timer(timer))
    }

    pub(crate) fn cancel_timer(&mut self, entry: Option<Entry>) {
        self.agenda.cancel(entry);
    }

    /// Counts a delay of a thread that seems to poll. Returns true if its machine has been slowed down notably.
    pub(crate) fn count_delay(&mut self, machine: MachineId, delay: Duration, now: Duration) -> bool {
        let lag = &mut self.lags[machine.0];
        lag.add(delay, now);
        lag.is_notable()
    }
}
