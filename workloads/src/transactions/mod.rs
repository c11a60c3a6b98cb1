//! Workloads of transactions, for every store that offers a [`Transaction`](crate::client::transaction::Transaction).
//!
//! `list-append`, `rw-register`, `lost-update`, `write-skew` and `long-fork` draw their keys by Zipf's law, and replace
//! a key after some writes. Most lists get only two appends, and usually four keys are in use, so that transactions
//! meet at new rows. Transactions begin in groups, so that they overlap even at a low rate.

pub(crate) mod adya_g2;
pub(crate) mod list_append;
pub(crate) mod long_fork;
pub(crate) mod lost_update;
mod micro_ops;
pub(crate) mod monotonic;
mod phases;
pub(crate) mod rw_register;
pub(crate) mod transfers;
pub(crate) mod write_skew;
pub(crate) mod zipf;
