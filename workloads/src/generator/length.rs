//! The length of the main phase, which a runner can extend while it runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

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

/// A planned length with its overtime.
#[derive(Clone, Debug)]
pub(crate) struct Length {
    pub(crate) planned: Duration,
    pub(crate) overtime: Overtime,
}

impl Length {
    /// Returns the length as it stands at present.
    pub(crate) fn get(&self) -> Duration {
        self.planned + self.overtime.get()
    }
}

impl From<Duration> for Length {
    fn from(planned: Duration) -> Length {
        Length { planned, overtime: Overtime::default() }
    }
}
