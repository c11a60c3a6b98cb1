//! The last phase for systems that agree only eventually: all workers read, round after round, until they agree.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, Kind};
use grudge_checkers::paired::PairedHistory;
use serde_json::Value;

use crate::check::Check;
use crate::generator::{Generator, Next, Worker};
use crate::operation::Invocation;
use crate::workload::Options;

const PAUSE: Duration = Duration::from_millis(200);

/// Tells whether the results of one read at all workers are final.
type Agreement = Box<dyn Fn(&[Value]) -> bool + Send>;

pub(crate) struct FinalReads {
    /// Gives the reads of the first round, which depend on the main phase.
    plan: Option<Box<dyn FnOnce() -> Vec<Invocation> + Send>>,
    agree: Agreement,
    workers: usize,
    /// The time for which rounds are repeated after the first.
    settling_time: Duration,
    /// The reads of this round, each with its results so far.
    reads: Vec<RoundRead>,
    /// The number of them that each worker has finished.
    finished: BTreeMap<Worker, usize>,
    round_begins: Duration,
    /// The time after which no round begins.
    end: Option<Duration>,
    concluded: Arc<AtomicBool>,
}

/// A read that every worker makes in a round.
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
        FinalReads {
            plan: Some(Box::new(plan)),
            agree: Box::new(agree),
            workers: options.workers,
            settling_time: options.settling_time(),
            reads: Vec::new(),
            finished: BTreeMap::new(),
            round_begins: Duration::ZERO,
            end: None,
            concluded: Arc::default(),
        }
    }

    /// Creates a check of the last reads. They prove nothing if the run ended before the nodes had their time to agree.
    pub(crate) fn check(&self, name: &str, check: fn(&PairedHistory<'_>) -> Diagnosis) -> Check {
        Check::paired(name, check).after_final_reads(Arc::clone(&self.concluded))
    }
}

impl Generator<Invocation> for FinalReads {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        if let Some(plan) = self.plan.take() {
            self.reads = plan().into_iter().map(|invocation| RoundRead { invocation, results: Vec::new() }).collect();
        }

        match self.reads.get(self.finished.get(&worker).copied().unwrap_or(0)) {
            Some(_) if now < self.round_begins => Next::At(self.round_begins),
            Some(read) => Next::Op(read.invocation.clone()),
            None if self.reads.is_empty() => Next::Done,
            None => Next::Wait,
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker.filter(|_| event.kind == Kind::Ok) else { return };
        let finished = self.finished.entry(worker).or_default();
        let Some(read) = self.reads.get_mut(*finished) else { return };
        read.results.push(event.value.clone());
        *finished += 1;

        // Each worker reads in order, so a round is over when all have answered its last read. The next round repeats
        // only the reads on which they disagree.
        if self.reads.last().is_some_and(|read| read.results.len() == self.workers) {
            let in_time = now < *self.end.get_or_insert(now + self.settling_time);
            self.reads.retain_mut(|read| in_time && !(self.agree)(&std::mem::take(&mut read.results)));

            self.finished = BTreeMap::new();
            self.round_begins = now + PAUSE;
            self.concluded.store(self.reads.is_empty(), Ordering::Relaxed);
        }
    }
}
