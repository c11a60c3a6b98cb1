//! Atomic commit over bank accounts, in [two](two_phase) or [three](three_phase) phases.
//!
//! Accounts are spread over the nodes, without copies. The node that a client asks coordinates its transfer, and the
//! owners of the two accounts take part. [`bank`] has the API and all that the protocols share.

mod bank;
mod ledger;
pub(crate) mod three_phase;
pub(crate) mod two_phase;
