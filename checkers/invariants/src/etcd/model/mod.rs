//! A plain model of etcd's store: the keys at one revision, and what a request does to them.
//!
//! It knows neither which leases exist nor what is compacted, since neither has a revision. An [`Effect`] lists what
//! its request needs of both.

mod execute;
mod keys;
mod mistakes;
mod read;

pub use execute::{Effect, Store};
pub use keys::Keys;
pub use mistakes::{MAX_STEPS, MAX_TTL, mistakes};
