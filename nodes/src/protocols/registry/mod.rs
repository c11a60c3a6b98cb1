//! Service registries after three real ones: [`eureka`] stays available, [`consul`] stays consistent, and [`nacos`]
//! lets each instance choose.

pub(crate) mod consul;
pub(crate) mod eureka;
pub(crate) mod nacos;
mod replicated;
mod snapshot_transfer;
mod watchers;
