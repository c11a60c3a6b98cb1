//! The end of the liveness phase: final reads that miss a write are repeated until their node has caught up.
//!
//! After half of `--recovery`, they are repeated for the last time, and a slow node gets no further keys.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};

use super::ledger::Ledger;
use crate::generator::{Boxed, Build, Generator, Next, Progress, Worker};
use crate::operation::Invocation;

/// The pause between two rounds of repetitions begins with the first of these, and doubles up to the second.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// What the check of durability has to know of the liveness phase.
pub(super) struct FinalPhase {
    /// The index of its first event.
    pub since: Option<u64>,
    /// Set if a node was still behind when the phase had to end, and had not had its time.
    pub was_hurried: bool,
}

struct State {
    /// The index of the first event of the liveness phase.
    since: Option<u64>,
    /// The workers that are served, and have stale reads whose last repetition is still to come.
    unsettled: BTreeSet<Worker>,
    /// None if reads are not repeated.
    ledger: Option<Ledger>,
}

/// The state that both phases and the check share.
#[derive(Clone)]
pub(super) struct SharedPhase(Arc<Mutex<State>>);

impl SharedPhase {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn get(&self) -> FinalPhase {
        let state = self.lock();
        FinalPhase { since: state.since, was_hurried: !state.unsettled.is_empty() }
    }

    fn set_unsettled(&self, worker: Worker, is_unsettled: bool) {
        let unsettled = &mut self.lock().unsettled;
        match is_unsettled {
            true => unsettled.insert(worker),
            false => unsettled.remove(&worker),
        };
    }

    /// Records an event, and returns true if it completes a read that misses a write.
    fn record(&self, worker: Option<Worker>, event: &Event) -> bool {
        let mut state = self.lock();
        state.ledger.as_mut().zip(worker).is_some_and(|(ledger, worker)| ledger.record(worker, event))
    }
}

/// Wraps both phases of a workload. Stale reads are repeated if there is a ledger that can tell them.
pub(super) fn wrap(
    main: Boxed<Invocation>,
    liveness: Boxed<Invocation>,
    ledger: Option<Ledger>,
    recovery: Duration,
) -> (Boxed<Invocation>, Boxed<Invocation>, SharedPhase) {
    let state = State { since: None, unsettled: BTreeSet::new(), ledger };
    let shared = SharedPhase(Arc::new(Mutex::new(state)));

    let main = Recorded { inner: main, shared: shared.clone() };
    let liveness = Settling {
        inner: liveness,
        shared: shared.clone(),
        recovery,
        progress: Progress::default(),
        workers: BTreeMap::new(),
    };
    (main.boxed(), liveness.boxed(), shared)
}

/// The main phase, whose writes are recorded.
struct Recorded {
    inner: Boxed<Invocation>,
    shared: SharedPhase,
}

impl Generator<Invocation> for Recorded {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        self.inner.next(now, worker)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.shared.record(worker, event);
        self.inner.update(now, worker, event);
    }
}

/// The liveness phase, followed by the repetitions.
struct Settling {
    inner: Boxed<Invocation>,
    shared: SharedPhase,
    recovery: Duration,
    progress: Progress,
    workers: BTreeMap<Worker, Repeats>,
}

/// The reads that one worker has to repeat.
#[derive(Default)]
struct Repeats {
    current: Option<Invocation>,
    /// Those of the next round, by their keys and arguments.
    stale: BTreeMap<(Option<String>, String), Invocation>,
    /// Those of this round that have not begun.
    round: Vec<Invocation>,
    /// The time at which the worker had finished its other operations.
    since: Option<Duration>,
    /// Set if this round begins at the deadline.
    is_last_round: bool,
    pause: Duration,
    paused_until: Duration,
}

impl Settling {
    fn repeat(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let repeats = self.workers.entry(worker).or_default();
        let since = *repeats.since.get_or_insert(now);
        if repeats.round.is_empty() && (repeats.stale.is_empty() || repeats.is_last_round) {
            self.shared.set_unsettled(worker, false);
            return Next::Done;
        }

        // A worker that is still busy when progress has ceased for the whole time would count as not having recovered.
        let progress = self.progress.latest(now);
        if now >= progress + self.recovery * 5 / 6 {
            return Next::Done;
        }

        // A stale read counts only if it was made after the deadline, however long the rounds of a slow node take.
        if repeats.round.is_empty() {
            let deadline = (since + self.recovery / 2).min(progress + self.recovery * 2 / 3);
            repeats.round = mem::take(&mut repeats.stale).into_values().collect();
            repeats.pause = (2 * repeats.pause).clamp(MIN_PAUSE, MAX_PAUSE);
            repeats.paused_until = (now + repeats.pause).min(deadline).max(now);
            repeats.is_last_round = repeats.paused_until >= deadline;
        }

        match now < repeats.paused_until {
            true => Next::At(repeats.paused_until),
            false => repeats.round.pop().map_or(Next::Done, Next::Op),
        }
    }
}

impl Generator<Invocation> for Settling {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        self.progress.latest(now);

        let is_repeating = self.workers.get(&worker).is_some_and(|repeats| repeats.since.is_some());
        let next = match if is_repeating { Next::Done } else { self.inner.next(now, worker) } {
            Next::Done => self.repeat(now, worker),
            next => next,
        };

        if let Next::Op(invocation) = &next {
            self.workers.entry(worker).or_default().current = Some(invocation.clone());
        }
        next
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.shared.lock().since.get_or_insert(event.index);
        self.progress.update(now, worker, event);
        let is_stale = self.shared.record(worker, event);

        let Some(worker) = worker else { return };
        let Some(repeats) = self.workers.get_mut(&worker) else { return };
        let is_repeating = repeats.since.is_some();
        if !is_repeating {
            self.inner.update(now, Some(worker), event);
        }

        let Some(read) = repeats.current.take_if(|_| event.kind != Kind::Invoke) else { return };
        let name = (read.key.clone(), read.value.to_string());
        if is_stale || (is_repeating && event.kind != Kind::Ok) {
            repeats.stale.insert(name, read);
        } else if event.kind == Kind::Ok {
            repeats.stale.remove(&name);
        }

        // A node that keeps refusing the worker's other operations has had its time when the phase ends.
        let has_work = !(repeats.stale.is_empty() && repeats.round.is_empty());
        self.shared.set_unsettled(worker, has_work && (is_repeating || event.kind == Kind::Ok));
    }
}
