//! Service registries after three real ones: [`eureka`] stays available, [`consul`] stays consistent, and [`nacos`]
//! lets each instance choose.

pub(crate) mod consul;
pub(crate) mod eureka;
pub(crate) mod nacos;
mod replicated;
mod snapshot_transfer;
mod watchers;

/// The most waiting reads that one step answers. One write can wake thousands, and heartbeats must pass between them.
const READS_PER_STEP: usize = 16;
