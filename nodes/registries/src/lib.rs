//! Service registries after three real ones: [`eureka`] stays available, [`consul`] stays consistent, and [`nacos`]
//! lets each instance choose. Use it through `grudge-nodes`.

use grudge_nodes_core::service::Launcher;

mod consul;
mod eureka;
mod nacos;
mod replicated;
mod snapshot_transfer;
mod watchers;

/// A registry with the API of Consul.
pub static CONSUL: Launcher = Launcher::of::<consul::Consul>();
/// A registry with the API of Eureka.
pub static EUREKA: Launcher = Launcher::of::<eureka::Eureka>();
/// A registry with the API of Nacos.
pub static NACOS: Launcher = Launcher::of::<nacos::Nacos>();

/// The most waiting reads that one step answers. One write can wake thousands, and heartbeats must pass between them.
const READS_PER_STEP: usize = 16;
