//! Plots over the time of a run, as SVG or PNG. Their size does not grow with the number of operations.

mod frame;
pub(super) mod lanes;
pub(super) mod odds;
mod operations;
pub mod picture;
#[cfg(feature = "png")]
mod png;
mod shapes;

pub(crate) use frame::{Plot, TimeAxis};
pub(super) use frame::{band_colour, fault_colour};
pub(crate) use operations::of_operations;
pub(super) use operations::{Wait, of_operation, waits};

/// Converts a time of a history to seconds.
pub fn seconds(nanoseconds: u64) -> f64 {
    nanoseconds as f64 / 1e9
}
