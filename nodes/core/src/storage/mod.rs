//! The durable storage of a replica: a write-ahead log, and snapshots that replace its beginning.
//!
//! Without room for a snapshot, a node logs a warning and keeps the log. Without room for the log, it logs an error.
//!
//! # Formats of releases
//!
//! - 0.1.0 at commit 13b4528 has format 1 of the log, and the peer protocol `grudge/1`.
//! - 0.1.0 at commit c071be1 has format 2, and `grudge/3`.
//! - 0.1.0 at commit 545e83f has format 2 with further records, and `grudge/5`.
//! - 0.1.3 has format 3, and `grudge/5`.
//!
//! Releases with different peer protocols refuse each other. `make test-long` tests a rolling upgrade with the fault
//! `upgrade`.

pub mod background;
pub mod log_growth;
pub mod snapshot;
pub mod wal;
