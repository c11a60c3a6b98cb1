//! Descriptions of generators, after those of Jepsen.
//!
//! A description has no state, so it can be started many times: for each run, each worker and each key. Each start gets
//! a stream of random numbers of its own, which follows from the seed of the run.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::compose::{EachClient, Mix, Phases, Sleep};
use super::each_key::{EachKey, UsedKeys};
use super::retry::UntilOk;
use crate::generator::{Boxed, Build, Draw, Generator, Sequence};
use crate::operation::Invocation;
use crate::workload::{Options, RETRY_PAUSE};

/// The workers that share a generator, and what all generators of a run share.
pub(super) struct Scope {
    pub rng: ChaCha8Rng,
    pub workers: usize,
    pub run: Arc<RunState>,
}

#[derive(Default)]
pub(super) struct RunState {
    last_unique: AtomicU64,
    next_key: AtomicU64,
    /// The keys of all operations of the main phase.
    used_keys: Mutex<BTreeSet<String>>,
}

impl RunState {
    pub(super) fn fresh_key(&self) -> String {
        self.next_key.fetch_add(1, Ordering::Relaxed).to_string()
    }

    pub(super) fn used_keys(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.used_keys.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Scope {
    pub(super) fn of_run(options: &Options) -> Scope {
        // The first stream of the seed times the operations.
        let mut rng = ChaCha8Rng::seed_from_u64(options.seed);
        rng.set_stream(1);
        Scope { rng, workers: options.workers, run: Arc::default() }
    }

    /// Returns a scope for so many workers, with other random numbers.
    pub(super) fn fork(&mut self, workers: usize) -> Scope {
        let rng = ChaCha8Rng::seed_from_u64(self.rng.random());
        Scope { rng, workers, run: Arc::clone(&self.run) }
    }
}

/// The source of an operation's arguments. The same seed gives the same ones.
pub struct Dice(Scope);

impl Dice {
    /// Returns a number from 0 up to `end`, without `end` itself.
    pub fn below(&mut self, end: u64) -> u64 {
        self.0.rng.random_range(0..end.max(1))
    }

    /// Returns a number from 1 on that no other call returns in this run. If each value is written only once, a read
    /// shows which write it has seen.
    pub fn unique(&mut self) -> u64 {
        self.0.run.last_unique.fetch_add(1, Ordering::Relaxed) + 1
    }
}

type Start = dyn Fn(&mut Scope) -> Boxed<Invocation> + Send + Sync;

/// A generator of operations. All workers share it, and each takes the next operation when it is free.
#[derive(Clone)]
pub struct Gen(Arc<Start>);

impl Gen {
    fn new(start: impl Fn(&mut Scope) -> Boxed<Invocation> + Send + Sync + 'static) -> Gen {
        Gen(Arc::new(start))
    }

    pub(super) fn start(&self, scope: &mut Scope) -> Boxed<Invocation> {
        (self.0)(scope)
    }

    /// Generates one operation.
    #[must_use]
    pub fn once(operation: Invocation) -> Gen {
        Gen::sequence([operation])
    }

    /// Generates these operations in order, and ends.
    #[must_use]
    pub fn sequence(operations: impl IntoIterator<Item = Invocation>) -> Gen {
        let sequence = Sequence::new(operations);
        Gen::new(move |_| sequence.clone().boxed())
    }

    /// Generates the same operation without end.
    #[must_use]
    pub fn repeat(operation: Invocation) -> Gen {
        Gen::draw(move |_| operation.clone())
    }

    /// Calls a function for each operation, without end.
    #[must_use]
    pub fn draw(draw: impl Fn(&mut Dice) -> Invocation + Send + Sync + 'static) -> Gen {
        let draw = Arc::new(draw);
        Gen::new(move |scope| {
            let draw = Arc::clone(&draw);
            let mut dice = Dice(scope.fork(scope.workers));
            Draw(move |_| crate::users_code::run("generator", || draw(&mut dice))).boxed()
        })
    }

    /// Generates nothing for a time, and ends.
    #[must_use]
    pub fn sleep(time: Duration) -> Gen {
        Gen::new(move |_| Sleep::new(time).boxed())
    }

    /// Wraps a generator with state, which may depend on the outcomes of earlier operations. `make` gets a seed.
    #[must_use]
    pub fn custom<G: Generator<Invocation> + 'static>(make: impl Fn(u64) -> G + Send + Sync + 'static) -> Gen {
        Gen::new(move |scope| make(scope.rng.random()).boxed())
    }

    /// Takes each operation from one of these at random, until all have ended.
    #[must_use]
    pub fn mix(parts: impl IntoIterator<Item = Gen>) -> Gen {
        Gen::weighted(parts.into_iter().map(|part| (1, part)))
    }

    /// Mixes these, each as often as its weight says.
    #[must_use]
    pub fn weighted(parts: impl IntoIterator<Item = (u32, Gen)>) -> Gen {
        let parts: Vec<(u32, Gen)> = parts.into_iter().filter(|(weight, _)| *weight > 0).collect();
        Gen::new(move |scope| Mix::new(&parts, scope).boxed())
    }

    /// Runs these one after the other. A phase begins when all operations of the one before it have ended.
    #[must_use]
    pub fn phases(phases: impl IntoIterator<Item = Gen>) -> Gen {
        let phases: Vec<Gen> = phases.into_iter().collect();
        Gen::new(move |scope| Phases::new(&phases, scope).boxed())
    }

    /// Ends after so many operations. Each attempt of [`until_ok`](Gen::until_ok) inside of it is one.
    #[must_use]
    pub fn limit(self, count: usize) -> Gen {
        Gen::new(move |scope| self.start(scope).limit(count).boxed())
    }

    /// Ends after this time.
    #[must_use]
    pub fn time_limit(self, time: Duration) -> Gen {
        Gen::new(move |scope| self.start(scope).time_limit(time).boxed())
    }

    /// Leaves a random time between two operations, which is `mean` on average.
    #[must_use]
    pub fn stagger(self, mean: Duration) -> Gen {
        Gen::new(move |scope| self.start(scope).paced(mean.as_secs_f64().recip(), scope.rng.random()).boxed())
    }

    /// Repeats each operation until it succeeds.
    #[must_use]
    pub fn until_ok(self) -> Gen {
        Gen::new(move |scope| UntilOk::new(self.start(scope)).patient(RETRY_PAUSE).boxed())
    }

    /// Gives each client a copy of its own.
    #[must_use]
    pub fn each_client(self) -> Gen {
        Gen::new(move |scope| EachClient::new(self.clone(), scope).boxed())
    }

    #[doc(hidden)]
    #[must_use]
    pub fn each_worker(self) -> Gen {
        self.each_client()
    }

    /// Runs a copy on each of the keys `0`, `1`, …, on `open` of them at a time, among which the workers are divided.
    /// When a copy ends, its workers take a fresh key. Checks of short histories are fast, so give it a
    /// [`limit`](Gen::limit).
    #[must_use]
    pub fn each_key(self, open: usize) -> Gen {
        Gen::new(move |scope| EachKey::new(self.clone(), open, scope).boxed())
    }

    /// Runs a copy on each key that an operation of the main phase has had, as final reads do.
    #[must_use]
    pub fn each_used_key(self) -> Gen {
        Gen::new(move |scope| UsedKeys::new(self.clone(), scope).boxed())
    }
}
