//! Logs such as Kafka's: clients send messages to a few logs, and poll those that they have assigned to themselves.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `send` | `[["send", log, message]]` | `[["send", log, [offset, message]]]` |
//! | `assign` | the logs to poll from now on, each from its beginning | |
//! | `poll` | `[["poll"]]` | `[["poll", {log: [[offset, message], …]}]]` |
//!
//! A log is closed after its share of messages. After the last fault, each node's clients poll all logs to their ends.

mod final_polls;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use grudge_checkers::integrity::Shape;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use self::final_polls::FinalPolls;
use crate::check::Check;
use crate::client::Program;
use crate::client::log::LogClient;
use crate::generator::{Build, Generator, Next, Worker};
use crate::integrity::Freshness;
use crate::keys::{KeyPool, OpenKey};
use crate::operation::{Declaration, Invocation};
use crate::workload::{Behaviour, RETRY_PAUSE, Setup, WorkloadInfo};

pub(crate) const LOG: WorkloadInfo = WorkloadInfo {
    name: "log",
    summary: "send messages to logs and poll them; none may be lost, repeated, skipped or moved to another offset",
    like: None,
    declared: &[
        Declaration::writes("send"),
        Declaration::reads("poll"),
        Declaration::touches_no_data("assign").local(),
    ],
    takes_locks: false,
    program: Program::Recipe {
        client: || Box::<LogClient>::default(),
        misuse: "drops the last message of a full poll",
    },
    build,
};

/// Messages that a log gets while it is open.
const MESSAGES_PER_LOG: usize = 60;
/// The most logs that a client polls at a time.
const MAX_ASSIGNED: usize = 8;

fn build(setup: &Setup<'_>) -> Behaviour {
    let options = setup.options;
    let logs = Logs::default();
    let main = LogGenerator {
        rng: ChaCha8Rng::seed_from_u64(options.seed),
        open: (0..options.keys.unwrap_or(3)).map(|_| OpenKey::fresh(&logs.pool)).collect(),
        assigned: BTreeSet::new(),
        logs: logs.clone(),
    };

    let behaviour = Behaviour {
        main: options.timed(main.boxed()),
        liveness: FinalPolls::new(logs, options).patient(RETRY_PAUSE).boxed(),
        checks: vec![Check::named("log")],
    };

    // The final polls wait for stale nodes themselves.
    behaviour.with_integrity(setup, Shape::Logs, Freshness::Recent)
}

/// The logs of a run, which both phases share.
#[derive(Clone, Default)]
struct Logs {
    pool: KeyPool,
    messages: Arc<Mutex<Messages>>,
}

#[derive(Default)]
struct Messages {
    sent: u64,
    /// Those of each log that were acknowledged or polled.
    known: BTreeMap<usize, BTreeSet<u64>>,
}

impl Logs {
    fn messages(&self) -> MutexGuard<'_, Messages> {
        self.messages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the call that sends a new message.
    fn send(&self, log: usize) -> Invocation {
        let mut messages = self.messages();
        messages.sent += 1;
        Invocation::new("send").with(json!([["send", log, messages.sent]]))
    }

    /// Notes the messages of an event, and returns those that it has polled, each with its log.
    fn learn(&self, event: &Event) -> Vec<(usize, u64)> {
        let step = &event.value[0];
        let log = step[1].as_u64().map(|log| log as usize);

        let mut polled = Vec::new();
        for (log, records) in step[1].as_object().into_iter().flatten() {
            let messages = records.as_array().into_iter().flatten().filter_map(|record| record[1].as_u64());
            polled.extend(messages.filter_map(|message| Some((log.parse().ok()?, message))));
        }

        if let (Kind::Info, Some(log)) = (event.kind, log) {
            self.pool.doubt(log);
        }

        // A client program that does not know the offset leaves the message as it was.
        let acknowledged = log.zip(step[2][1].as_u64().or(step[2].as_u64())).filter(|_| event.kind == Kind::Ok);
        let mut messages = self.messages();
        for (log, message) in polled.iter().copied().chain(acknowledged) {
            messages.known.entry(log).or_default().insert(message);
        }
        polled
    }
}

fn assign(logs: impl IntoIterator<Item = usize>) -> Invocation {
    Invocation::new("assign").with(Vec::from_iter(logs))
}

fn poll() -> Invocation {
    Invocation::new("poll").with(json!([["poll"]]))
}

/// The main phase.
struct LogGenerator {
    rng: ChaCha8Rng,
    logs: Logs,
    open: Vec<OpenKey>,
    /// The workers whose clients have an assignment.
    assigned: BTreeSet<Worker>,
}

impl Generator<Invocation> for LogGenerator {
    fn next(&mut self, _: Duration, worker: Worker) -> Next<Invocation> {
        let slot = self.rng.random_range(0..self.open.len());
        if self.rng.random() {
            self.open[slot].use_once(&self.logs.pool, MESSAGES_PER_LOG);
            return Next::Op(self.logs.send(self.open[slot].key));
        }

        if self.assigned.contains(&worker) && self.rng.random_ratio(9, 10) {
            return Next::Op(poll());
        }

        // An old log is read again, too: a fault may have changed what it holds.
        let old = self.rng.random_range(0..self.logs.pool.opened());
        let open = self.open.iter().cycle().skip(slot).take(MAX_ASSIGNED - 1).map(|open| open.key);
        Next::Op(assign(BTreeSet::from_iter(open.chain([old]))))
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker else { return };
        self.logs.learn(event);

        match (event.kind, event.f.as_str()) {
            (Kind::Ok, "assign") => {
                self.assigned.insert(worker);
            }
            // The client may have lost its positions with its connection.
            (Kind::Fail | Kind::Info, _) => {
                self.assigned.remove(&worker);
            }
            _ => {}
        }
    }
}
