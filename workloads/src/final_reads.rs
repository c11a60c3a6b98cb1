//! The last phase for systems that agree only eventually: all nodes are read, round after round, until they agree.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use serde_json::Value;

use crate::check::Check;
use crate::generator::{Generator, Next, SharedReads, Worker};
use crate::operation::Invocation;
use crate::workload::Options;

const PAUSE: Duration = Duration::from_millis(200);

/// Tells whether the results of one read at all nodes are final.
type Agreement = Box<dyn Fn(&[Value]) -> bool + Send>;

pub(crate) struct FinalReads {
    /// Gives the reads of the first round, which depend on the main phase.
    plan: Option<Box<dyn FnOnce() -> Vec<Invocation> + Send>>,
    agree: Agreement,
    /// The number of nodes that have workers.
    nodes: usize,
    /// The time for which rounds are repeated after the first.
    settling_time: Duration,
    /// The reads of this round, each with its results so far.
    reads: Vec<RoundRead>,
    /// Their positions, as the workers of each node share them.
    turns: SharedReads<usize>,
    /// The number of answers that this round has got.
    answers: usize,
    round_begins: Duration,
    /// The round that begins at or after this time is the last.
    end: Option<Duration>,
    concluded: Arc<AtomicBool>,
}

/// A read that every node answers in a round.
struct RoundRead {
    invocation: Invocation,
    results: Vec<Value>,
}

impl FinalReads {
    pub(crate) fn new(
        options: &Options,
        plan: impl FnOnce() -> Vec<Invocation> + Send + 'static,
        agree: impl Fn(&[Value]) -> bool + Send + 'static,
    ) -> FinalReads {
        let nodes = options.nodes_with_workers();
        FinalReads {
            plan: Some(Box::new(plan)),
            agree: Box::new(agree),
            nodes,
            settling_time: options.settling_time(),
            reads: Vec::new(),
            turns: SharedReads::without_deadline(nodes),
            answers: 0,
            round_begins: Duration::ZERO,
            end: None,
            concluded: Arc::default(),
        }
    }

    /// Ties a check to the last reads. They prove nothing if the run ended before the nodes had their time to agree.
    pub(crate) fn checked_by(&self, check: Check) -> Check {
        check.after_final_reads(Arc::clone(&self.concluded))
    }
}

impl Generator<Invocation> for FinalReads {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        if let Some(plan) = self.plan.take() {
            self.reads = plan().into_iter().map(|invocation| RoundRead { invocation, results: Vec::new() }).collect();
        }

        if self.reads.is_empty() {
            return Next::Done;
        }
        if now < self.round_begins {
            return Next::At(self.round_begins);
        }

        match self.turns.next(now, worker, || (0..self.reads.len()).collect()) {
            Some(position) => Next::Op(self.reads[*position].invocation.clone()),
            None => Next::Wait,
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker.filter(|_| event.kind != Kind::Invoke) else { return };

        // The workers that wait for the end of the round may have the only connections that their node admits.
        if event.kind != Kind::Ok {
            return self.turns.take_back(worker);
        }

        let Some(position) = self.turns.finish(now, worker) else { return };
        self.reads[position].results.push(event.value.clone());
        self.answers += 1;

        // The next round repeats only the reads on which the nodes disagree. A slow round may end long after its first
        // reads, so it is the last only if it has begun after the nodes had their time.
        if self.answers == self.reads.len() * self.nodes {
            let is_last = self.round_begins >= *self.end.get_or_insert(now + self.settling_time);
            self.reads.retain_mut(|read| !is_last && !(self.agree)(&std::mem::take(&mut read.results)));

            self.turns = SharedReads::without_deadline(self.nodes);
            self.answers = 0;
            self.round_begins = now + PAUSE;
            self.concluded.store(self.reads.is_empty(), Ordering::Relaxed);
        }
    }
}
