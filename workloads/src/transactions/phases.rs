//! The two phases of a workload of transactions: random ones, and after the last fault a read of every key.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use grudge_checkers::transactions::Isolation;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::check::Check;

use crate::generator::{Build, Generator, Next, SharedReads, Worker};
use crate::operation::Invocation;
use crate::workload::{Behaviour, Options, RETRY_PAUSE};

/// The most keys of a workload that reads all of them in one transaction. etcd compares at most 128.
pub(super) const MAX_ROWS: usize = 100;

/// The number of transactions for each worker that begin together. Most anomalies need three that overlap.
const VOLLEY: usize = 4;

/// The transactions of a workload.
pub(super) trait TxnSource: Send + 'static {
    /// Draws a random transaction.
    fn draw(&mut self, rng: &mut ChaCha8Rng) -> Invocation;

    /// Returns reads of all keys that were drawn, the most important last.
    fn final_reads(&self) -> Vec<Invocation>;

    /// Returns the halves of a final read, if they show as much as the whole.
    fn halves(_read: &Invocation) -> Option<[Invocation; 2]> {
        None
    }

    /// Learns that a fault has begun.
    fn note_fault(&mut self) {}
}

/// A source that both phases draw from, so that the last one knows the keys and values of the first.
struct SharedSource<S>(Mutex<SeededSource<S>>);

struct SeededSource<S> {
    source: S,
    rng: ChaCha8Rng,
}

impl<S: TxnSource> SharedSource<S> {
    fn lock(&self) -> MutexGuard<'_, SeededSource<S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the final reads, the most important first.
    fn final_reads(&self) -> Vec<Invocation> {
        self.lock().source.final_reads().into_iter().rev().collect()
    }

    fn draw(&self) -> Invocation {
        let SeededSource { source, rng } = &mut *self.lock();
        source.draw(rng)
    }
}

/// Builds both phases from the transactions of `source`.
pub(super) fn behaviour(options: &Options, source: impl TxnSource, checks: Vec<Check>) -> Behaviour {
    let rng = ChaCha8Rng::seed_from_u64(options.seed);
    let source = Arc::new(SharedSource(Mutex::new(SeededSource { source, rng })));
    let sweep = FinalSweep {
        source: Arc::clone(&source),
        workers: options.workers,
        latest_start: None,
        longest_wait: options.settling_time() / 3,
        recovered: BTreeSet::new(),
        reads: options.shared_reads(),
    };

    // At a low rate, a large volley would leave the system idle for long.
    let volley = (VOLLEY * options.workers).min(options.rate.map_or(usize::MAX, |rate| (rate / 5.0) as usize));
    let main = options.until_the_end(options.in_volleys(volley, RandomTxns(source).boxed()));
    Behaviour { main, liveness: sweep.patient(RETRY_PAUSE).boxed(), checks }
}

/// Creates a check of rules that hold from snapshot isolation on. It is informational at a weaker level.
pub(super) fn check_of_snapshots(name: &str, options: &Options) -> Check {
    let check = Check::named(name);
    if options.level().implies(Isolation::SnapshotIsolation) { check } else { check.informational() }
}

/// The main phase.
struct RandomTxns<S>(Arc<SharedSource<S>>);

impl<S: TxnSource> Generator<Invocation> for RandomTxns<S> {
    fn next(&mut self, _: Duration, _: Worker) -> Next<Invocation> {
        Next::Op(self.0.draw())
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        if worker.is_none() && event.kind == Kind::Ok && event.f.starts_with("start") {
            self.0.lock().source.note_fault();
        }
    }
}

/// Each worker commits one random transaction. Then those of each node share the final reads.
struct FinalSweep<S> {
    source: Arc<SharedSource<S>>,
    workers: usize,
    /// The time after which the reads wait for no other worker.
    latest_start: Option<Duration>,
    /// The time from the beginning of the phase until then.
    longest_wait: Duration,
    /// The workers that have committed their random transaction.
    recovered: BTreeSet<Worker>,
    reads: SharedReads<Invocation>,
}

impl<S: TxnSource> Generator<Invocation> for FinalSweep<S> {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let latest_start = *self.latest_start.get_or_insert(now + self.longest_wait);
        if !self.recovered.contains(&worker) {
            return Next::Op(self.source.draw());
        }

        // A read that overlaps a write may or may not show it, and then a sum cannot show a loss.
        if self.recovered.len() < self.workers && now < latest_start {
            return Next::At(latest_start);
        }
        self.reads.next(now, worker, || self.source.final_reads()).cloned().map_or(Next::Done, Next::Op)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker else { return };
        if event.kind == Kind::Ok {
            self.recovered.insert(worker);
            self.reads.finish(now, worker);
        } else if event.kind != Kind::Invoke {
            // Each key is a request of its own, so a slow system may never read all of them in time. A read that has
            // failed for another reason loses nothing by being split.
            self.reads.split(worker, S::halves);
        }
    }
}
