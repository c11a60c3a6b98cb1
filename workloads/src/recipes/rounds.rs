//! The generator of all recipes: each worker performs one round of operations after the other, and drops the rest of a
//! round after an operation that did not succeed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::check::Check;

use crate::generator::{Build, Generator, Next, Progress, Worker};
use crate::operation::Invocation;
use crate::workload::{Behaviour, Options, RETRY_PAUSE, Setup};

/// The longest pause between two operations of a round. It makes locks and barriers last.
const MAX_PAUSE: Duration = Duration::from_millis(10);

/// The inputs from which a recipe draws the operations of one round.
pub(super) struct Round<'a> {
    /// A number that no other round has. Those of the main phase follow one another.
    pub number: u64,
    /// Set after the last fault, when each worker has to finish one round, whatever the others do.
    pub last: bool,
    /// The time since the phase began.
    pub elapsed: Duration,
    pub options: &'a Options,
    pub rng: &'a mut ChaCha8Rng,
}

impl Round<'_> {
    /// Returns an operation with the round's number as its argument.
    pub(super) fn call(&self, f: &'static str) -> Invocation {
        Invocation::new(f).with(self.number)
    }
}

/// The rounds of a recipe.
#[derive(Clone, Copy)]
pub(super) struct Rounds {
    /// Draws the operations of a round. When the time is up, a worker skips to the last of them, which has to clean up.
    draw: fn(&mut Round<'_>) -> Vec<Invocation>,
    final_read: Option<FinalRead>,
    /// The operation by which a client gives up what a round that failed may have left.
    give_up: Option<&'static str>,
}

/// An operation that each worker repeats after its last round, until the system has converged.
#[derive(Clone, Copy)]
struct FinalRead {
    f: &'static str,
    is_settled: fn(&Value) -> bool,
}

impl Rounds {
    /// Creates rounds whose operations come from `draw`.
    pub(super) fn of(draw: fn(&mut Round<'_>) -> Vec<Invocation>) -> Rounds {
        Rounds { draw, final_read: None, give_up: None }
    }

    /// Lets a worker perform `f` with the number of a round that failed, before its next round.
    pub(super) fn giving_up_by(self, f: &'static str) -> Rounds {
        Rounds { give_up: Some(f), ..self }
    }

    /// Lets each worker end with the operation `f`, repeated until its value is settled or its time is up.
    pub(super) fn ending_with(self, f: &'static str, is_settled: fn(&Value) -> bool) -> Rounds {
        Rounds { final_read: Some(FinalRead { f, is_settled }), ..self }
    }

    /// Builds the workload, whose history is judged by the checker of that name.
    pub(super) fn checked_by(self, checker: &str, Setup { options, .. }: &Setup<'_>) -> Behaviour {
        // Both phases share one counter, since the checkers identify holds and elements by their round's number.
        let next_number = Arc::default();
        let generator = |phase| {
            let rounds = RoundGenerator {
                rounds: self,
                phase,
                options: Options::clone(options),
                rng: ChaCha8Rng::seed_from_u64(options.seed),
                next_number: Arc::clone(&next_number),
                start: None,
                progress: Progress::default(),
                workers: BTreeMap::new(),
            };
            rounds.patient(RETRY_PAUSE).boxed()
        };

        let main = options.paced(generator(Phase::Main));
        let liveness = generator(Phase::Liveness);

        Behaviour { main, liveness, checks: vec![Check::named(checker), crate::integrity::own_writes()] }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Workers perform rounds until the time of the test is up.
    Main,
    /// After the last fault, each worker finishes one round and then makes the final reads.
    Liveness,
}

/// Generates the operations of one phase.
struct RoundGenerator {
    rounds: Rounds,
    phase: Phase,
    options: Options,
    rng: ChaCha8Rng,
    next_number: Arc<AtomicU64>,
    /// The time at which the first worker has asked.
    start: Option<Duration>,
    /// The progress of the liveness phase.
    progress: Progress,
    workers: BTreeMap<Worker, WorkerRound>,
}

/// The progress of one worker.
#[derive(Default)]
struct WorkerRound {
    /// The operations of the current round that have not begun.
    remaining: VecDeque<Invocation>,
    /// The number of the current round.
    number: u64,
    /// Set once an operation of the current round has or may have taken effect.
    has_effect: bool,
    /// A round that failed, and that its client has not given up.
    failed: Option<u64>,
    /// Set while the worker gives that up.
    is_giving_up: bool,
    paused_until: Duration,
    /// Set when its last round has succeeded.
    finished: bool,
    /// Set when its final read has returned a settled value.
    settled: bool,
}

impl Generator<Invocation> for RoundGenerator {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let start = *self.start.get_or_insert(now);
        let deadline = match self.phase {
            Phase::Main => start + self.options.length().get(),
            // The final reads go on while they get somewhere, so that a slow queue is drained, too.
            Phase::Liveness => self.progress.latest(now) + self.options.settling_time(),
        };
        let time_is_up = now >= deadline;

        let round = self.workers.entry(worker).or_default();
        if now < round.paused_until {
            return Next::At(round.paused_until);
        }

        // After its last round, a worker only waits for the system to converge.
        if round.finished {
            return match self.rounds.final_read {
                Some(read) if !round.settled && !time_is_up => Next::Op(Invocation::new(read.f)),
                _ => Next::Done,
            };
        }

        // A round that is cut short still performs its last operation, which frees what the round holds.
        if time_is_up && self.phase == Phase::Main {
            let cleanup = std::mem::take(&mut round.remaining).pop_back();
            return cleanup.map_or(Next::Done, Next::Op);
        }

        // The liveness phase draws new rounds even after its deadline, since each worker has to finish one.
        if round.remaining.is_empty() {
            let mut inputs = Round {
                number: self.next_number.fetch_add(1, Ordering::Relaxed),
                last: self.phase == Phase::Liveness,
                elapsed: now - start,
                options: &self.options,
                rng: &mut self.rng,
            };
            round.number = inputs.number;
            round.has_effect = false;
            round.remaining = (self.rounds.draw)(&mut inputs).into();

            if let Some((f, number)) = self.rounds.give_up.zip(round.failed) {
                round.is_giving_up = true;
                return Next::Op(Invocation::new(f).with(number));
            }
        }

        round.remaining.pop_front().map_or(Next::Done, Next::Op)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        if self.phase == Phase::Liveness {
            self.progress.update(now, worker, event);
        }
        let Some(round) = worker.and_then(|worker| self.workers.get_mut(&worker)) else { return };

        if event.kind != Kind::Invoke && std::mem::take(&mut round.is_giving_up) {
            round.failed.take_if(|_| event.kind == Kind::Ok);
            return;
        }

        // An attempt to give up is repeated only while the node cannot be reached.
        round.has_effect |= matches!(event.kind, Kind::Ok | Kind::Info);
        match event.kind {
            Kind::Ok => round.failed = None,
            Kind::Fail | Kind::Info if round.has_effect => round.failed = Some(round.number),
            _ => {}
        }

        match event.kind {
            Kind::Invoke => {}

            // The rest of the round relies on this operation, as a release does on its acquisition.
            Kind::Fail | Kind::Info => round.remaining.clear(),

            // Only final reads follow the last round.
            Kind::Ok if round.finished => {
                round.settled = self.rounds.final_read.is_some_and(|read| (read.is_settled)(&event.value));
                // A queue is drained without pauses, while a read waits for the system to change.
                let has_taken = event.f == "dequeue";
                round.paused_until = if has_taken { now } else { now + RETRY_PAUSE };
            }

            // One complete round shows that the worker has recovered from the faults.
            Kind::Ok if round.remaining.is_empty() => round.finished = self.phase == Phase::Liveness,

            Kind::Ok => round.paused_until = now + MAX_PAUSE.mul_f64(self.rng.random()),
        }
    }
}
