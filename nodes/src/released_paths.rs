//! The paths at which earlier releases exported modules that have moved since. Code of this workspace does not use them.

pub use crate::replica::{agreement, bugs, failpoint, info as replica_info, replicated_log, request_id};
pub use crate::runtime::{driver, events, sim};
pub use crate::storage::{snapshot, wal};
#[cfg(feature = "replicas")]
pub use crate::{frontends::etcd, protocols::raft, stores::kv};
#[cfg(feature = "zab")]
pub use crate::{frontends::zookeeper, protocols::zab, stores::znode};
