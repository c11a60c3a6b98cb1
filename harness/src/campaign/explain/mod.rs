//! Explains a violation: what had to happen for it.
//!
//! In simulation those are the events after which it could no longer be avoided ([`odds`]). On real processes it is the
//! faults without which it does not come back ([`needs`]).

mod event;
pub(crate) mod needs;
mod odds;

pub(crate) use odds::in_simulation;
