//! The data from which the sections are rendered.

use std::path::Path;

use grudge_checkers::history::Operation;
use grudge_testbed::store::lanes::LaneEvent;

use crate::Results;
use crate::plot::{TimeAxis, seconds};

/// A run as its report shows it.
pub(crate) struct RunView<'a> {
    pub results: &'a Results,
    pub calls: &'a [Operation<'a>],
    pub lanes: &'a [LaneEvent],
    pub folder: &'a Path,
}

impl RunView<'_> {
    /// Returns true if the run is invalid. All that is not about its violation is secondary then.
    pub(super) fn has_violation(&self) -> bool {
        self.results.witness().is_some()
    }

    /// Returns the time axis of the whole run.
    pub(super) fn axis(&self) -> TimeAxis<'_> {
        let last = self.calls.last().map_or(0.0, |call| seconds(call.invoke.time));
        TimeAxis {
            span: 0.0..self.results.seconds.max(last).max(0.001),
            faults: &self.results.faults,
            moment: self.results.first_moment(),
        }
    }
}
