//! Backups. As with ZooKeeper, a backup is a copy of one member's data, and all members are restored from the same.

use grudge_nodes_core::replica::{Checkpoint, NodeId, Recovered};

use super::log::ZabLog;
use super::{Configuration, ZabRecord, Zxid};

/// Returns the log with which a member begins if it is restored from that of any member.
#[must_use]
pub fn restored_log(backup: &Recovered<ZabRecord>, member: NodeId) -> Checkpoint<ZabRecord> {
    let mut records = backup.records.clone();
    for record in &mut records {
        if let ZabRecord::Identity(identity) = record {
            identity.id = member;
        }
    }

    let pieces = (!backup.pieces.is_empty()).then(|| std::sync::Arc::new(backup.pieces.clone()) as _);
    Checkpoint { records, pieces, redundant: false }
}

/// Returns the current epoch and the last zxid of a log. The greatest of all members has all that is committed.
#[must_use]
pub fn recency(records: &[ZabRecord]) -> (u32, Zxid) {
    let log = ZabLog::recover(Configuration::default(), records.to_vec());
    (log.current_epoch, log.last())
}
