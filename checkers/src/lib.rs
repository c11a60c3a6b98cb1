#![doc = include_str!("../README.md")]

pub mod agreement;
pub mod checker;
pub mod gate;
pub mod guess;
pub mod ladder;
pub mod log_check;
pub mod online;
pub mod timeline;

#[doc(inline)]
pub use grudge_checkers_core::{diagnosis, judgement, mentions, verdict};
#[doc(inline)]
pub use grudge_checkers_history::{self as history, paired};
#[doc(hidden)]
pub use grudge_checkers_invariants::etcd;
#[doc(inline)]
pub use grudge_checkers_invariants::{counter, holders, ids, integrity, jepsen, lease, pairs, recipes, session, set};
#[doc(inline)]
pub use grudge_checkers_linearizability::{graph, linearizability, model, verify};
#[doc(inline)]
pub use grudge_checkers_transactions as transactions;
