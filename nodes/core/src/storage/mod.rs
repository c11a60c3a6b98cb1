//! The durable storage of a replica: a write-ahead log, and snapshots that replace its beginning.

pub mod background;
pub mod log_growth;
pub mod snapshot;
pub mod wal;
