//! Schedules the threads of a machine by priorities, for the fault `preempt`.
//!
//! This is PCT (Burckhardt, Kothari, Musuvathi and Nagarakatte, "A Randomized Scheduler with Probabilistic Guarantees of
//! Finding Bugs", 2010): threads get random priorities, the highest that is ready runs, and at a few random steps the
//! running thread falls behind all others. A step is a system call here.
//!
//! The other threads of a server mostly wait for a request or a timer, and so could not overtake that thread. It is
//! therefore also kept from the processor for a moment.

use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rustc_hash::FxHashMap;

use crate::process::ThreadId;

/// The mean number of calls from one change point to the next is 2 to one of these powers.
const SPACING_POWERS: std::ops::RangeInclusive<u32> = 2..=6;
/// A preempted thread waits for this time, doubled up to so often.
const MIN_DELAY: Duration = Duration::from_millis(1);
const MAX_DOUBLINGS: u32 = 8;
/// The most threads that are preempted at a time. Few races depend on the order of more.
const MAX_PREEMPTED: usize = 2;

/// The priorities of one machine's threads.
pub(super) struct Priorities {
    rng: ChaCha8Rng,
    spacing: u32,
    /// A thread begins with a positive priority, and each change point gives a lower negative one.
    of_threads: FxHashMap<ThreadId, i64>,
    /// The times at which the preempted threads go on.
    releases: Vec<Duration>,
    preemptions: u32,
}

impl Priorities {
    pub(super) fn new(seed: u64) -> Priorities {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let spacing = 1 << rng.random_range(SPACING_POWERS);
        Priorities { rng, spacing, of_threads: FxHashMap::default(), releases: Vec::new(), preemptions: 0 }
    }

    pub(super) fn of(&mut self, thread: ThreadId) -> i64 {
        *self.of_threads.entry(thread).or_insert_with(|| self.rng.random_range(1..i64::MAX))
    }

    pub(super) fn preemptions(&self) -> u32 {
        self.preemptions
    }

    /// Draws whether a thread is at a change point. If so, returns the time until which it is preempted.
    pub(super) fn change(&mut self, thread: ThreadId, now: Duration) -> Option<Duration> {
        self.releases.retain(|release| *release > now);
        if self.releases.len() == MAX_PREEMPTED || !self.rng.random_ratio(1, self.spacing) {
            return None;
        }

        self.preemptions += 1;
        self.of_threads.insert(thread, -i64::from(self.preemptions));

        let release = now + MIN_DELAY * (1 << self.rng.random_range(0..=MAX_DOUBLINGS));
        self.releases.push(release);
        Some(release)
    }
}
