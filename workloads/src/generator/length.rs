//! The length of the main phase, which a runner can extend while it runs.

use std::time::Duration;

use super::Overtime;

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
