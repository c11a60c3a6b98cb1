//! The liveness phase of logs: each worker sends one message, and those of each node poll all logs to their ends.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};

use super::{Logs, MAX_ASSIGNED, assign, poll};
use crate::generator::{Generator, Next, Worker};
use crate::operation::Invocation;
use crate::workload::Options;

/// The most logs that are polled in the end.
const MAX_LOGS: usize = 400;
/// The pause after an empty poll while messages are missing.
const PAUSE: Duration = Duration::from_millis(100);
/// The number of such polls after which a worker turns to other logs. The first polls of a consumer are often empty.
const MAX_EMPTY_POLLS: usize = 10;

pub(super) struct FinalPolls {
    logs: Logs,
    nodes: usize,
    /// The time in which the logs of a node are polled.
    time: Duration,
    /// The workers whose message was acknowledged.
    recovered: BTreeSet<Worker>,
    backlogs: BTreeMap<usize, Backlog>,
    polling: BTreeMap<Worker, Pass>,
}

/// The groups of logs that the workers of a node have not found whole.
struct Backlog {
    groups: VecDeque<Vec<usize>>,
    deadline: Duration,
}

/// One worker's pass over a group of logs.
#[derive(Default)]
struct Pass {
    logs: Vec<usize>,
    is_assigned: bool,
    polled: BTreeSet<(usize, u64)>,
    empty_polls: usize,
    paused_until: Duration,
}

impl FinalPolls {
    pub(super) fn new(logs: Logs, options: &Options) -> FinalPolls {
        FinalPolls {
            logs,
            nodes: options.nodes(),
            time: options.settling_time(),
            recovered: BTreeSet::new(),
            backlogs: BTreeMap::new(),
            polling: BTreeMap::new(),
        }
    }

    fn backlog(&mut self, now: Duration, worker: Worker) -> &mut Backlog {
        self.backlogs.entry(worker.0 % self.nodes).or_insert_with(|| {
            let logs = Vec::from_iter(self.logs.pool.keys_to_read(MAX_LOGS));
            Backlog { groups: logs.rchunks(MAX_ASSIGNED).map(Vec::from).collect(), deadline: now + self.time }
        })
    }

    /// Ends a pass after an empty poll, unless messages are missing that may still come.
    fn reach_end(&mut self, now: Duration, worker: Worker, mut pass: Pass) {
        let messages = self.logs.messages();
        let known = |log: &usize| messages.known.get(log).into_iter().flatten();
        let is_whole = pass.logs.iter().all(|log| known(log).all(|message| pass.polled.contains(&(*log, *message))));
        drop(messages);

        pass.empty_polls += 1;
        pass.paused_until = now + PAUSE;
        match (is_whole, pass.empty_polls < MAX_EMPTY_POLLS) {
            (true, _) => {}
            (false, true) => {
                self.polling.insert(worker, pass);
            }
            (false, false) => self.backlog(now, worker).groups.push_back(pass.logs),
        }
    }
}

impl Generator<Invocation> for FinalPolls {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        // The message goes to a log of its own, which nobody waits for.
        if !self.recovered.contains(&worker) {
            return Next::Op(self.logs.send(self.logs.pool.opened() + worker.0));
        }

        let is_polling = self.polling.contains_key(&worker);
        let backlog = self.backlog(now, worker);
        let is_in_time = now < backlog.deadline;
        if !is_polling
            && is_in_time
            && let Some(logs) = backlog.groups.pop_front()
        {
            self.polling.insert(worker, Pass { logs, ..Pass::default() });
        }

        // A pass that has begun is finished, so that polls which keep failing show.
        match self.polling.get(&worker) {
            None => Next::Done,
            Some(pass) if !pass.is_assigned => Next::Op(assign(pass.logs.clone())),
            Some(pass) if now < pass.paused_until => Next::At(pass.paused_until),
            Some(_) => Next::Op(poll()),
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker.filter(|_| event.kind != Kind::Invoke) else { return };
        let polled = self.logs.learn(event);
        if event.kind == Kind::Ok {
            self.recovered.insert(worker);
        }

        let Some(mut pass) = self.polling.remove(&worker) else { return };
        match (event.kind, event.f.as_str()) {
            (Kind::Ok, "assign") => pass.is_assigned = true,
            (Kind::Ok, _) if polled.is_empty() => return self.reach_end(now, worker, pass),
            (Kind::Ok, _) => pass.polled.extend(polled),
            // The next client begins anew.
            _ => pass = Pass { logs: pass.logs, ..Pass::default() },
        }
        self.polling.insert(worker, pass);
    }
}
