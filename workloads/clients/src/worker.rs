//! Who makes calls, and for how long.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A worker: one of the runner's concurrent tasks. It outlives the processes under which its operations are recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Worker(pub usize);

/// The time by which the main phase outlasts its planned length. All clones share one value, which is zero at first.
#[derive(Clone, Debug, Default)]
pub struct Overtime(Arc<AtomicU64>);

impl Overtime {
    /// Returns the time that is granted at present.
    #[must_use]
    pub fn get(&self) -> Duration {
        Duration::from_nanos(self.0.load(Ordering::Relaxed))
    }

    /// Grants this time. A worker that has finished does not come back, so a runner begins with the most and lowers it.
    pub fn set(&self, time: Duration) {
        self.0.store(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }
}
