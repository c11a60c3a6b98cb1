//! A run of one workload against a store, in paused time.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_workloads::check::{CheckRecord, check_all};
use grudge_workloads::client::{ClientSession, Operations, Protocol};
use grudge_workloads::generator::{Generator, Next, Worker};
use grudge_workloads::operation::{Invocation, Outcome};
use grudge_workloads::registry;
use grudge_workloads::workload::{DEFAULT_RECOVERY, Options, Workload};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

pub const NODES: usize = 3;
const WORKERS: usize = 6;
const RATE: f64 = 60.0;
pub const TIME: Duration = Duration::from_secs(15);
/// The time that the main phase gets for its last operations.
const WIND_DOWN: Duration = Duration::from_secs(10);
/// The least time until a generator is asked again.
const STEP: Duration = Duration::from_millis(1);

/// The node that a run with a kill is said to have killed, and the time for which it is down.
pub const KILLED_NODE: usize = 2;
pub const KILL: Range<Duration> = Duration::from_secs(3)..Duration::from_secs(9);

pub struct RunResult {
    pub history: History,
    pub records: Vec<CheckRecord>,
    pub has_recovered: bool,
}

/// A session, as far as the runner knows it.
pub trait Place: ClientSession {
    fn node(&self) -> usize;

    fn is_alive(&self) -> bool {
        true
    }

    /// Begins an operation. Returns its outcome if the session performs it without a client.
    fn begin(&mut self, _call: &Invocation) -> Option<Outcome> {
        None
    }
}

pub struct Client<S> {
    pub session: S,
    pub operations: Box<dyn Operations<S>>,
}

impl<S: Place> Client<S> {
    async fn perform(&mut self, call: &Invocation) -> Outcome {
        match self.session.begin(call) {
            Some(outcome) => outcome,
            None => self.operations.perform(&mut self.session, call).await.unwrap_or_else(Into::into),
        }
    }
}

struct Completed<S> {
    worker: usize,
    client: Client<S>,
    call: Invocation,
    outcome: Outcome,
}

struct Runner<'c, S> {
    /// Makes a client of a node.
    connect: &'c dyn Fn(usize) -> Client<S>,
    started: Instant,
    history: History,
    /// The events of the nemesis that are still to come.
    faults: Vec<Event>,
    /// The client of each worker that has one and is idle.
    clients: [Option<Client<S>>; WORKERS],
    processes: [u64; WORKERS],
}

pub fn name(node: usize) -> String {
    format!("n{}", node + 1)
}

/// Builds a workload for the first of these protocols that supports it.
pub fn workload(name: &str, protocols: &[Protocol], seed: u64) -> Workload {
    let options = Options {
        seed,
        workers: WORKERS,
        rate: Some(RATE),
        time: TIME,
        nodes: Some(NODES),
        cluster_size: Some(NODES),
        ..Options::default()
    };
    let workload = protocols.iter().find_map(|protocol| registry::find(name, *protocol, &options).ok());
    workload.expect("one of them supports it")
}

pub fn in_paused_time<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("it needs no thread").block_on(work)
}

/// Returns the events with which the nemesis records the kill.
pub fn kill_events() -> Vec<Event> {
    let event = |f: &str, time: Duration, kind| Event {
        time: time.as_nanos() as u64,
        process: Process::Nemesis,
        kind,
        f: f.to_owned(),
        value: json!({ "fault": 1, "nodes": [name(KILLED_NODE)] }),
        ..Event::empty()
    };
    let [start, stop] = [("start-kill", KILL.start), ("stop-kill", KILL.end)]
        .map(|(f, time)| [Kind::Invoke, Kind::Ok].map(|kind| event(f, time, kind)));
    [start, stop].concat()
}

/// Runs both phases of a workload, and records the events of faults at their times.
pub async fn run<S: Place>(
    mut workload: Workload,
    faults: Vec<Event>,
    connect: &dyn Fn(usize) -> Client<S>,
) -> RunResult {
    let mut runner = Runner {
        connect,
        started: Instant::now(),
        history: History::default(),
        faults,
        clients: Default::default(),
        processes: std::array::from_fn(|worker| worker as u64),
    };

    runner.phase(&mut *workload.main, TIME + WIND_DOWN).await;
    let has_recovered = runner.phase(&mut *workload.liveness, DEFAULT_RECOVERY).await;
    RunResult { records: check_all(workload.checks, &runner.history), history: runner.history, has_recovered }
}

impl<S: Place> Runner<'_, S> {
    /// Runs a generator. Returns true if all workers have finished in time.
    async fn phase(&mut self, generator: &mut dyn Generator<Invocation>, limit: Duration) -> bool {
        let end = self.started.elapsed() + limit;
        let mut free: BTreeSet<usize> = (0..WORKERS).collect();
        let mut busy = JoinSet::new();

        while !(free.is_empty() && busy.is_empty()) && self.started.elapsed() < end {
            let now = self.started.elapsed();
            let due: Vec<Event> = self.faults.extract_if(.., |fault| Duration::from_nanos(fault.time) <= now).collect();
            for fault in due {
                let event = Event { index: self.history.events.len() as u64, time: now.as_nanos() as u64, ..fault };
                self.record(event, None, generator);
            }

            let mut wake = end;

            for worker in free.clone() {
                match generator.next(now, Worker(worker)) {
                    Next::At(time) => wake = wake.min(time.max(now + STEP)),
                    Next::Wait => {}
                    Next::Done => drop(free.remove(&worker)),
                    Next::Op(call) => {
                        free.remove(&worker);
                        busy.spawn(self.invoke(worker, call, generator));
                        wake = now;
                    }
                }
            }

            tokio::select! {
                biased;
                Some(done) = busy.join_next() => {
                    free.insert(self.complete(done.expect("no client panics"), generator));
                }
                () = sleep_until(self.started + wake), if !free.is_empty() => {}
                else => {}
            }
        }

        let has_finished = free.is_empty() && busy.is_empty();
        for done in busy.join_all().await {
            self.complete(done, generator);
        }
        has_finished
    }

    fn invoke(
        &mut self,
        worker: usize,
        call: Invocation,
        generator: &mut dyn Generator<Invocation>,
    ) -> impl Future<Output = Completed<S>> + use<S> {
        let mut client = self.clients[worker].take().unwrap_or_else(|| (self.connect)(worker % NODES));
        self.record(self.event(worker, &client, &call), Some(Worker(worker)), generator);
        async move {
            let outcome = client.perform(&call).await;
            Completed { worker, client, call, outcome }
        }
    }

    /// Records the end of an operation, and returns its worker.
    fn complete(&mut self, done: Completed<S>, generator: &mut dyn Generator<Invocation>) -> usize {
        let Completed { worker, client, call, outcome } = done;
        let event = self.event(worker, &client, &call);
        let event = match outcome {
            Outcome::Ok { value, version } => Event { kind: Kind::Ok, value, version, ..event },
            Outcome::Fail { error } => Event { kind: Kind::Fail, error: Some(error), ..event },
            Outcome::Info { error } => Event { kind: Kind::Info, error: Some(error), ..event },
        };

        if event.kind == Kind::Info {
            self.processes[worker] += WORKERS as u64;
        } else if client.session.is_alive() {
            self.clients[worker] = Some(client);
        }
        self.record(event, Some(Worker(worker)), generator);
        worker
    }

    /// Returns the invocation of a call at the present time.
    fn event(&self, worker: usize, client: &Client<S>, call: &Invocation) -> Event {
        Event {
            index: self.history.events.len() as u64,
            time: self.started.elapsed().as_nanos() as u64,
            process: Process::Client(self.processes[worker]),
            kind: Kind::Invoke,
            f: call.f.to_owned(),
            key: call.key.clone(),
            value: call.value.clone(),
            node: Some(name(client.session.node())),
            error: None,
            version: None,
            extra: Vec::new(),
        }
    }

    fn record(&mut self, event: Event, worker: Option<Worker>, generator: &mut dyn Generator<Invocation>) {
        generator.update(self.started.elapsed(), worker, &event);
        self.history.events.push(event);
    }
}
