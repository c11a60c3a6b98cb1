//! A runner without processes: a generator drives a fake system in virtual time.

use std::time::Duration;

use grudge_checkers::history::{Event, History, Kind, Process};

use super::{Generator, Next, Worker};
use crate::operation::{Invocation, Outcome};

/// An answer of the fake system: its delay and outcome.
pub(crate) type Answer = (Duration, Outcome);

enum WorkerState {
    /// It asks for work at `wake_at`, or at once if there is none.
    Free { wake_at: Option<Duration> },
    /// Its operation ends at `until`.
    Busy { until: Duration, invocation: Invocation, outcome: Outcome },
    /// The generator has nothing more for it.
    Finished,
}

struct Simulation<'a> {
    generator: &'a mut dyn Generator<Invocation>,
    workers: Vec<WorkerState>,
    /// The process under which each worker's operations are recorded.
    processes: Vec<u64>,
    history: History,
}

/// Runs `generator` with so many workers until it is done for each of them. Panics if the generator waits for ever, or
/// is not done after ten minutes of virtual time.
pub(crate) fn simulate(
    generator: &mut dyn Generator<Invocation>,
    workers: usize,
    mut system: impl FnMut(Duration, Worker, &Invocation) -> Answer,
) -> History {
    let mut simulation = Simulation {
        generator,
        workers: (0..workers).map(|_| WorkerState::Free { wake_at: None }).collect(),
        processes: (0..workers as u64).collect(),
        history: History::default(),
    };

    let mut now = Duration::ZERO;
    loop {
        simulation.ask(now, &mut system);
        let Some(next) = simulation.next_time() else {
            let finished = simulation.workers.iter().all(|state| matches!(state, WorkerState::Finished));
            assert!(finished, "the generator waits for an event that will not come, at {now:?}");
            return simulation.history;
        };

        assert!(next > now || simulation.completes(next), "the generator asks to be asked in the past, at {now:?}");
        now = next;
        assert!(now < Duration::from_secs(600), "the generator never ends");
        simulation.complete(now);
    }
}

impl Simulation<'_> {
    /// Lets the free workers ask for work, until none gets any.
    fn ask(&mut self, now: Duration, system: &mut impl FnMut(Duration, Worker, &Invocation) -> Answer) {
        let mut worker = 0;
        while worker < self.workers.len() {
            // As in the runner, all free workers ask whenever one wakes.
            let is_free = matches!(self.workers[worker], WorkerState::Free { .. });
            if is_free && self.ask_one(now, Worker(worker), system) {
                worker = 0;
            } else {
                worker += 1;
            }
        }
    }

    /// Lets one worker ask for work. Returns true if this caused an event, after which all workers may ask again.
    fn ask_one(
        &mut self,
        now: Duration,
        worker: Worker,
        system: &mut impl FnMut(Duration, Worker, &Invocation) -> Answer,
    ) -> bool {
        match self.generator.next(now, worker) {
            Next::Op(invocation) => {
                let (latency, outcome) = system(now, worker, &invocation);
                self.record(now, worker, &invocation, None);
                self.workers[worker.0] = WorkerState::Busy { until: now + latency, invocation, outcome };
                return true;
            }
            Next::At(at) => self.workers[worker.0] = WorkerState::Free { wake_at: Some(at) },
            Next::Wait => self.workers[worker.0] = WorkerState::Free { wake_at: Some(Duration::MAX) },
            Next::Done => self.workers[worker.0] = WorkerState::Finished,
        }

        false
    }

    /// Returns the next time at which an operation ends or a worker wakes.
    fn next_time(&self) -> Option<Duration> {
        let times = self.workers.iter().filter_map(|state| match state {
            WorkerState::Busy { until, .. } => Some(*until),
            WorkerState::Free { wake_at } => wake_at.filter(|at| *at < Duration::MAX),
            WorkerState::Finished => None,
        });
        times.min()
    }

    /// Returns true if an operation ends by `now`.
    fn completes(&self, now: Duration) -> bool {
        self.workers.iter().any(|state| matches!(state, WorkerState::Busy { until, .. } if *until <= now))
    }

    /// Records the end of each operation that ends by `now`.
    fn complete(&mut self, now: Duration) {
        for worker in 0..self.workers.len() {
            if !matches!(self.workers[worker], WorkerState::Busy { until, .. } if until <= now) {
                continue;
            }

            let state = std::mem::replace(&mut self.workers[worker], WorkerState::Free { wake_at: None });
            let WorkerState::Busy { invocation, outcome, .. } = state else { unreachable!("checked to be busy") };
            let is_unknown = matches!(outcome, Outcome::Info { .. });
            self.record(now, Worker(worker), &invocation, Some(outcome));

            // An operation with an unknown outcome stays open for ever, so its worker goes on as a new process.
            if is_unknown {
                self.processes[worker] += self.workers.len() as u64;
            }
        }
    }

    /// Records the end of an operation, or its beginning if there is no outcome.
    fn record(&mut self, now: Duration, worker: Worker, invocation: &Invocation, outcome: Option<Outcome>) {
        let argument = invocation.value.clone();
        let (kind, value, error, version) = match outcome {
            None => (Kind::Invoke, argument, None, None),
            Some(Outcome::Ok { value, version }) => (Kind::Ok, value, None, version),
            Some(Outcome::Fail { error }) => (Kind::Fail, argument, Some(error), None),
            Some(Outcome::Info { error }) => (Kind::Info, argument, Some(error), None),
        };
        let event = Event {
            index: self.history.events.len() as u64,
            time: u64::try_from(now.as_nanos()).expect("virtual time is under ten minutes"),
            process: Process::Client(self.processes[worker.0]),
            kind,
            f: invocation.f.to_owned(),
            key: invocation.key.clone(),
            value,
            node: None,
            error,
            version,
            extra: Vec::new(),
        };

        self.generator.update(now, Some(worker), &event);
        self.history.events.push(event);
    }
}
