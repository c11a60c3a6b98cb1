//! The runner's logic without I/O: the state and process number of each worker, and the rows of the history.
//!
//! Two runners use it: the [`interpreter`](super::interpreter) with a task for each worker, in real time, and that of
//! `sim` in virtual time. So both record the same kind of history. The clock is that of the [`HistoryWriter`]; nothing
//! here waits.

mod recovery_phase;

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::Result;
use grudge_checkers::history::{Event, Kind, Process};
use grudge_testbed::nemesis::NemesisEvent;
use grudge_workloads::client::Exchange;
use grudge_workloads::generator::{Generator, Next, Worker};
use grudge_workloads::operation::{Declarations, ErrorKind, FailureSigns, Invocation, Outcome};
use serde_json::Value;

use super::caveats::AnswerTally;
use super::failed_call::FailedCall;
use super::monitor::{DetectedViolation, ViolationMonitor};
use super::recovery::{EndedCall, Probe, RecoveryClock, Speed};

/// The time that a workload's main phase may take beyond that of the nemesis, in which lock holders release their
/// locks.
pub(crate) const WIND_DOWN: Duration = Duration::from_secs(10);
/// The first pause of a worker whose node could not be reached. It doubles with each further failure.
const MIN_BACKOFF: Duration = Duration::from_millis(50);
/// The limit of that pause.
const MAX_BACKOFF: Duration = Duration::from_millis(500);
/// The time until a generator that has named a time in the past is asked again, so that it cannot spin the loop.
pub(crate) const STEP: Duration = Duration::from_micros(200);
/// Number of a worker's last errors that are kept for the recovery check.
const MAX_ERRORS: usize = 3;

/// An event without index and time.
#[derive(Clone, Debug)]
pub(crate) struct NewEvent {
    pub(crate) process: Process,
    pub(crate) kind: Kind,
    pub(crate) f: String,
    pub(crate) key: Option<String>,
    pub(crate) value: Value,
    pub(crate) node: Option<String>,
    pub(crate) error: Option<String>,
    pub(crate) version: Option<i64>,
}

impl NewEvent {
    /// Returns the event with its index and time.
    pub(crate) fn at(self, index: usize, time: Duration) -> Event {
        Event {
            index: index as u64,
            time: u64::try_from(time.as_nanos()).expect("a run is shorter than 584 years"),
            process: self.process,
            kind: self.kind,
            f: self.f,
            key: self.key,
            value: self.value,
            node: self.node,
            error: self.error,
            version: self.version,
            extra: Vec::new(),
        }
    }
}

/// The writer of a history, and the clock for its events.
pub(crate) trait HistoryWriter {
    /// Returns the time since the start of the run.
    fn now(&self) -> Duration;

    /// Appends an event with the present time.
    ///
    /// # Errors
    /// The history cannot be written, which is a failure of the harness.
    fn append(&mut self, entry: NewEvent) -> Result<&Event>;

    /// Keeps the requests and answers of the operation that the last event has completed, if it has a place for them.
    ///
    /// # Errors
    /// They cannot be written, which is a failure of the harness.
    fn keep_exchanges(&mut self, _: Vec<Exchange>) -> Result<()> {
        Ok(())
    }
}

/// The end of a worker's operation.
#[derive(Debug)]
pub(crate) struct Completion {
    pub(crate) worker: Worker,
    pub(crate) outcome: Outcome,
    /// The kind of its error, if the client has named one.
    pub(crate) error_kind: Option<ErrorKind>,
    /// Set if the client had a connection for it.
    pub(crate) has_connected: bool,
    /// Set if that client also gets the next call.
    pub(crate) keeps_client: bool,
    /// Set if the node was reached; otherwise the worker pauses.
    pub(crate) reached: bool,
    /// The node that got the call, if that may be another than the worker's own.
    pub(crate) node: Option<String>,
    /// The words with which the node has refused the call, if the error does not have them.
    pub(crate) said: Option<String>,
    /// Its requests and answers, if they were recorded.
    pub(crate) exchanges: Vec<Exchange>,
}

/// What a free worker has to do.
#[derive(Debug, PartialEq)]
pub enum Order {
    Perform(Invocation),
    /// Drop its client. Those after it wait so long for their answers.
    Reconnect {
        timeout: Duration,
    },
}

/// New orders for workers, and the latest time to ask again.
#[derive(Debug, PartialEq)]
pub(crate) struct Dispatch {
    pub(crate) orders: Vec<(Worker, Order)>,
    pub(crate) wake: Duration,
}

/// The workers of a run, and their calls.
pub(crate) struct Crew {
    /// The nodes that serve clients. The i-th worker is bound to node i modulo their number.
    pub(crate) nodes: Vec<String>,
    pub(crate) workers: usize,
    /// The time after which a client gives a call up.
    pub(crate) timeout: Duration,
    pub(crate) declarations: Declarations,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WorkerState {
    /// It is idle, and may get an operation from this time on.
    Free(Duration),
    /// It performs an operation.
    Busy,
    /// The phase's generator has no more operations for it.
    Done,
}

struct WorkerSlot {
    state: WorkerState,
    process: u64,
    node: String,
    /// The index of that node.
    place: usize,
    /// The operation in progress, and the time of its invocation.
    current: Option<(Invocation, Duration)>,
    /// Set if the client of its last call is still in use.
    has_client: bool,
    /// The time after which its client gives a call up.
    timeout: Duration,
    /// The length of its next pause.
    backoff: Duration,
    /// The kind of error of its last call, unless that has succeeded.
    last_error: Option<ErrorKind>,
    /// Its last calls that have not succeeded, oldest first.
    errors: VecDeque<FailedCall>,
    /// The words of the node at the last of them.
    said: Option<String>,
}

impl WorkerSlot {
    /// Returns the pause before its next call. An unreachable node fails operations at once, and without a pause those
    /// failures would flood the history.
    fn pause_after_call(&mut self, has_reached_node: bool) -> Duration {
        if has_reached_node {
            self.backoff = MIN_BACKOFF;
            return Duration::ZERO;
        }

        let next = (self.backoff * 2).min(MAX_BACKOFF);
        std::mem::replace(&mut self.backoff, next)
    }

    fn remember(&mut self, call: FailedCall, said: Option<String>) {
        if self.errors.len() == MAX_ERRORS {
            self.errors.pop_front();
        }
        self.errors.push_back(call);
        self.said = said;
    }
}

/// The state of all workers, with the history `H`.
pub(crate) struct RunnerCore<H> {
    history: H,
    monitor: ViolationMonitor,
    slots: Vec<WorkerSlot>,
    /// The workers that are neither busy nor done, in ascending order.
    free: Vec<usize>,
    /// The number of busy workers.
    busy: usize,
    /// The worker with which the next round of `dispatch` begins.
    turn: usize,
    /// No worker gets an operation before this time, unless an event is written first.
    idle_until: Option<Duration>,
    timeout: Duration,
    declarations: Declarations,
    speed: Speed,
    /// Present during the recovery phase.
    recovery: Option<RecoveryClock>,
    /// Present once that has stalled.
    probe: Option<Probe>,
    answers: AnswerTally,
    /// Set if caveats are announced while the run goes on.
    announces_caveats: bool,
}

impl<H: HistoryWriter> RunnerCore<H> {
    pub(crate) fn new(history: H, monitor: ViolationMonitor, crew: Crew) -> RunnerCore<H> {
        let Crew { nodes, workers, timeout, declarations } = crew;
        assert!(!nodes.is_empty(), "workers need a node");

        let slot = |i: usize| WorkerSlot {
            state: WorkerState::Free(Duration::ZERO),
            process: i as u64,
            node: nodes[i % nodes.len()].clone(),
            place: i % nodes.len(),
            current: None,
            has_client: false,
            timeout,
            backoff: MIN_BACKOFF,
            last_error: None,
            errors: VecDeque::new(),
            said: None,
        };

        RunnerCore {
            history,
            monitor,
            slots: (0..workers).map(slot).collect(),
            free: (0..workers).collect(),
            busy: 0,
            turn: 0,
            idle_until: None,
            timeout,
            declarations,
            speed: Speed::new(nodes.len()),
            recovery: None,
            probe: None,
            answers: AnswerTally::new(workers),
            announces_caveats: false,
        }
    }

    /// Lets it announce the caveats that the outcomes of operations show.
    pub(crate) fn announcing_caveats(self) -> RunnerCore<H> {
        RunnerCore { announces_caveats: true, ..self }
    }

    /// Returns the outcomes of the operations so far.
    pub(crate) fn answers(&self) -> &AnswerTally {
        &self.answers
    }

    pub(crate) fn history(&self) -> &H {
        &self.history
    }

    /// Returns the history, to set its clock or flush it.
    pub(crate) fn history_mut(&mut self) -> &mut H {
        &mut self.history
    }

    pub(crate) fn into_history(self) -> H {
        self.history
    }

    /// Begins a phase: workers that were done in the last one are free.
    pub(crate) fn begin(&mut self) {
        self.idle_until = None;
        for i in 0..self.slots.len() {
            // Errors from under a fault do not explain a failure to recover.
            self.slots[i].errors.clear();
            self.slots[i].last_error = None;

            if self.slots[i].state == WorkerState::Done {
                self.enter(i, WorkerState::Free(Duration::ZERO));
            }
        }
    }

    /// Returns true if the phase's generator has no more operations for any worker.
    pub(crate) fn finished(&self) -> bool {
        self.free.is_empty() && self.busy == 0
    }

    /// Returns the workers for which the phase's generator has no more operations.
    pub(crate) fn done(&self) -> impl Iterator<Item = Worker> {
        self.slots.iter().enumerate().filter(|(_, slot)| slot.state == WorkerState::Done).map(|(i, _)| Worker(i))
    }

    /// Returns the first violation that was detected during the run.
    pub(crate) fn violation(&self) -> Option<&DetectedViolation> {
        self.monitor.violation()
    }

    /// Returns true if a worker performs an operation.
    pub(crate) fn busy(&self) -> bool {
        self.busy > 0
    }

    /// Asks the generator for each free worker until none gets an operation. The invocations are written before this
    /// returns, and so before they are sent.
    pub(crate) fn dispatch(&mut self, generator: &mut dyn Generator<Invocation>, end: Duration) -> Result<Dispatch> {
        let mut orders = self.extend_timeouts();

        // Nothing has happened since the last round, so the generator's answers still hold.
        if let Some(wake) = self.idle_until.filter(|wake| self.history.now() < *wake) {
            return Ok(Dispatch { orders, wake });
        }

        loop {
            let mut wake = end;
            let mut has_freed_node = false;
            let before = orders.len();
            let (last, first) = self.free.split_at(self.free.partition_point(|i| *i < self.turn));

            for i in [first, last].concat() {
                let now = self.history.now();

                // A worker that is backing off is not offered an operation.
                if let WorkerState::Free(from) = self.slots[i].state
                    && from > now
                {
                    wake = wake.min(from);
                    continue;
                }

                let place = self.slots[i].place;
                if self.probe.as_ref().is_some_and(|probe| !probe.admits(Worker(i), place, now)) {
                    continue;
                }

                match generator.next(now, Worker(i)) {
                    Next::Op(invocation) => {
                        self.invoke(i, &invocation, generator)?;
                        orders.push((Worker(i), Order::Perform(invocation)));
                        continue;
                    }
                    Next::At(time) => wake = wake.min(time.max(now + STEP)),
                    Next::Wait => self.probe.iter_mut().for_each(|probe| probe.record_wait(Worker(i))),
                    Next::Done => self.enter(i, WorkerState::Done),
                }
                has_freed_node |= self.probe.as_mut().is_some_and(|probe| probe.pass(place));
            }

            // An invocation updates the generator, which may then have an operation for a worker that it has just
            // passed over. So only a round without any operation is the last.
            if orders.len() == before && !has_freed_node {
                if self.has_probe_ended() {
                    wake = self.history.now();
                }

                self.idle_until = Some(wake);
                return Ok(Dispatch { orders, wake });
            }

            // The next round begins with another worker, so that a scarce operation does not always go to the first. A
            // round without any operation changes nothing, so the number of idle rounds does not influence the run.
            self.turn = (self.turn + 1) % self.slots.len();
        }
    }

    /// Records an invocation, and marks its worker as busy.
    fn invoke(&mut self, i: usize, invocation: &Invocation, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        let slot = &mut self.slots[i];
        let event = self.history.append(NewEvent {
            process: Process::Client(slot.process),
            kind: Kind::Invoke,
            f: invocation.f.to_owned(),
            key: invocation.key.clone(),
            value: invocation.value.clone(),
            node: Some(slot.node.clone()),
            error: None,
            version: None,
        })?;

        self.monitor.check(event);
        if let Some(clock) = &mut self.recovery {
            clock.record(Worker(i), event);
        }

        let time = Duration::from_nanos(event.time);
        generator.update(time, Some(Worker(i)), event);

        assert!(slot.current.is_none(), "a worker performs one operation at a time");
        slot.current = Some((invocation.clone(), time));

        if let Some(probe) = &mut self.probe {
            probe.record_call(Worker(i), slot.place);
        }

        self.enter(i, WorkerState::Busy);
        Ok(())
    }

    /// Changes the state of a worker, and keeps `busy` and `free` consistent with it.
    fn enter(&mut self, i: usize, state: WorkerState) {
        let before = std::mem::replace(&mut self.slots[i].state, state);
        self.busy += usize::from(state == WorkerState::Busy);
        self.busy -= usize::from(before == WorkerState::Busy);

        match (state, self.free.binary_search(&i)) {
            (WorkerState::Free(_), Err(place)) => self.free.insert(place, i),
            (WorkerState::Busy | WorkerState::Done, Ok(place)) => drop(self.free.remove(place)),
            _ => {}
        }
    }

    /// Records the end of an operation, and returns its kind.
    pub(crate) fn complete(
        &mut self,
        completion: Completion,
        generator: &mut dyn Generator<Invocation>,
    ) -> Result<Kind> {
        let Completion { worker, outcome, error_kind, has_connected, keeps_client, reached, node, said, exchanges } =
            completion;
        let concurrency = self.slots.len() as u64;
        self.idle_until = None;

        let slot = &mut self.slots[worker.0];
        let (invocation, start) = slot.current.take().expect("only a call that was made completes");
        slot.has_client = keeps_client;

        // The completion belongs to the process of the invocation, whose number may change below.
        let process = Process::Client(slot.process);
        let (kind, value, error, version) = match outcome {
            Outcome::Ok { value, version } => (Kind::Ok, value, None, version),
            Outcome::Fail { error } => (Kind::Fail, invocation.value, Some(error), None),
            Outcome::Info { error } => {
                // The operation may still take effect, so its process gets no other: the worker continues as a new
                // process.
                slot.process += concurrency;
                (Kind::Info, invocation.value, Some(error), None)
            }
        };

        let f = invocation.f;
        let event = self.history.append(NewEvent {
            process,
            kind,
            f: f.to_owned(),
            key: invocation.key,
            value,
            node: node.or_else(|| Some(slot.node.clone())),
            error,
            version,
        })?;

        let now = Duration::from_nanos(event.time);
        let lasted = now.saturating_sub(start);
        let answer = said.as_deref().or_else(|| exchanges.last()?.answer.as_deref());
        let failure = event.error.as_deref().map(|error| {
            let signs = FailureSigns {
                error,
                declared: error_kind,
                has_connected,
                has_answer: answer.is_some(),
                lasted,
                timeout: slot.timeout,
                usual_timeout: self.timeout,
            };
            FailedCall { f, error: error.to_owned(), kind: ErrorKind::of(signs) }
        });
        slot.last_error = failure.as_ref().map(|call| call.kind);

        self.monitor.check(event);
        self.answers.count(event, slot.last_error, self.declarations.is_update(f));
        if self.announces_caveats && failure.is_some() {
            self.answers.announce();
        }

        let call = EndedCall { f, node: slot.place, start, end: now };
        match slot.last_error {
            None if !self.declarations.is_local(f) => self.speed.record_success(call),
            Some(ErrorKind::Timeout) => self.speed.record_timeout(call),
            _ => {}
        }

        let mut pause = slot.pause_after_call(reached);
        if let Some(clock) = &mut self.recovery {
            let is_progress = clock.record(worker, event);
            if let Some(failure) = &failure {
                pause = pause.max(clock.record_failure(worker, failure, answer.unwrap_or_default(), now));
            }

            if let Some(probe) = &mut self.probe {
                probe.record_end(worker, call, slot.last_error, is_progress);
            }
        }

        if let Some(failure) = failure {
            slot.remember(failure, said);
        }

        generator.update(now, Some(worker), event);
        self.history.keep_exchanges(exchanges)?;

        let free_from = if pause.is_zero() { Duration::ZERO } else { now + pause };
        self.enter(worker.0, WorkerState::Free(free_from));
        Ok(kind)
    }

    /// Writes an event of the nemesis, and returns its time.
    pub(crate) fn nemesis(
        &mut self,
        row: NemesisEvent,
        generator: Option<&mut (dyn Generator<Invocation> + '_)>,
    ) -> Result<Duration> {
        self.idle_until = None;
        let event = self.history.append(NewEvent {
            process: Process::Nemesis,
            kind: row.kind,
            f: row.f,
            key: None,
            value: row.value,
            node: None,
            error: row.error,
            version: None,
        })?;

        self.monitor.check(event);
        self.answers.count_fault(event);

        let time = Duration::from_nanos(event.time);
        self.speed.record_fault(time);
        if let Some(generator) = generator {
            generator.update(time, None, event);
        }

        Ok(time)
    }
}
