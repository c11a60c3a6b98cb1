//! How closely the odds of a violation are measured. That follows from what a run costs.

use grudge_lab::Cost;

#[derive(Clone, Copy)]
pub(super) struct Resolution {
    /// The continuations of each moment.
    pub(super) continuations: u32,
    /// The number of equal parts into which the run is first divided.
    pub(super) parts: u32,
    /// Set if continuations end soon after the violation of their run. The later load would take most of their time.
    pub(super) ends_early: bool,
}

impl Resolution {
    pub(super) fn for_runs_of(cost: Cost) -> Resolution {
        if cost.is_low() {
            Resolution { continuations: 12, parts: 12, ends_early: false }
        } else {
            Resolution { continuations: 6, parts: 4, ends_early: true }
        }
    }
}
