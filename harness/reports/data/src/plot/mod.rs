//! Plots over the time of a run, as SVG or PNG. Their size does not grow with the number of operations.

mod frame;
mod growth;
pub mod lanes;
mod operations;
pub mod picture;
#[cfg(feature = "png")]
mod png;
mod shapes;

pub use frame::{Plot, RED, TimeAxis, band_colour, fault_colour};
pub use growth::growth;
pub use operations::{Wait, of_operation, of_operations, waits};
pub use shapes::GridLine;

/// Converts a time of a history to seconds.
pub fn seconds(nanoseconds: u64) -> f64 {
    nanoseconds as f64 / 1e9
}
