//! The lies, and the decision when a store tells one.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;

use super::run::TIME;

/// The node that lags if a store serves old data.
pub const LAGGING_NODE: usize = 1;
/// The time by which it lags, and by which a write is held back. A repetition comes up to five times as late.
pub const DELAY: Duration = Duration::from_millis(300);
/// The time of a request to a store, and of its answer.
pub const LATENCY: Duration = Duration::from_millis(2);
/// A number that no client writes.
pub const INVENTED: i64 = 7_777_777;
/// The time for which a store is honest.
const HONEST_START: Duration = Duration::from_secs(1);
/// The share of the requests about which it lies.
const SHARE: f64 = 0.2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lie {
    /// It acknowledges a write, and drops it.
    Lose,
    /// It returns a value or a key that nobody wrote.
    Invent,
    /// It applies a write again later.
    Repeat,
    /// It acknowledges a write, and applies it after later ones.
    Reorder,
    /// It gives a write the revision of the one before.
    Reuse,
    /// One node reads and compares old data.
    Stale,
    /// Watches get no more events, or one node no more writes.
    Silent,
    /// It refuses a write that it applies, or a watch for a compaction that never was.
    Refuse,
}

pub struct Liar {
    lie: Option<Lie>,
    share: f64,
    /// The number of times that it has lied.
    lies: Arc<AtomicUsize>,
    started: Instant,
    rng: ChaCha8Rng,
}

impl Liar {
    pub fn new(lie: Option<Lie>, seed: u64) -> Liar {
        Liar { lie, share: SHARE, lies: Arc::default(), started: Instant::now(), rng: ChaCha8Rng::seed_from_u64(seed) }
    }

    /// Lets it lie at every chance, for a store that has few.
    pub fn at_every_chance(self) -> Liar {
        Liar { share: 1.0, ..self }
    }

    pub fn lies(&self) -> usize {
        self.lies.load(Ordering::Relaxed)
    }

    /// Returns a function that counts its lies after a store has taken it.
    pub fn counter(&self) -> impl Fn() -> usize + use<> {
        let lies = Arc::clone(&self.lies);
        move || lies.load(Ordering::Relaxed)
    }

    /// Returns true if this is its lie, and it has begun to tell it.
    pub fn has_begun(&self, lie: Lie) -> bool {
        self.lie == Some(lie) && self.started.elapsed() >= HONEST_START
    }

    /// Decides whether it tells this lie now. Most lies end with the main phase, since most workloads would otherwise
    /// just fail to recover.
    pub fn tells(&mut self, lie: Lie) -> bool {
        let is_main_phase = self.started.elapsed() < TIME;
        let tells = self.has_begun(lie)
            && match lie {
                Lie::Silent => true,
                Lie::Invent => self.rng.random_bool(self.share),
                Lie::Stale => is_main_phase,
                _ => is_main_phase && self.rng.random_bool(self.share),
            };

        self.lies.fetch_add(usize::from(tells), Ordering::Relaxed);
        tells
    }

    pub fn time_of_repetition(&mut self) -> Instant {
        Instant::now() + DELAY * self.rng.random_range(1..=5)
    }
}
