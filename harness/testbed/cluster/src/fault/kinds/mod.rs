//! The kinds of faults, one module each.

pub(super) mod action;
pub(super) mod client;
pub(super) mod clock;
pub(super) mod cpu;
pub(super) mod disk;
pub(super) mod file;
pub(super) mod kill;
pub(super) mod member;
pub(super) mod memory;
pub(super) mod messages;
pub mod packets;
pub(super) mod partition;
pub(super) mod pause;
pub(super) mod power;
pub(super) mod preempt;
pub(super) mod release;
pub(super) mod reset;
pub(super) mod restart;
pub(super) mod restore;
pub(super) mod stall;
pub(super) mod stop;
pub(super) mod thread;
pub(super) mod wipe;
