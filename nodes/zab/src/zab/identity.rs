//! The identity of a data directory: the member and the ensemble for which it was made.

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::encoding::digest;
use grudge_nodes_core::replica::owner::{Owner, listed};
use serde::{Deserialize, Serialize};

use super::message::Txn;
use super::{ZabConfig, ZabRecord, Zxid};

/// The settings with which a log was first used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    cluster: String,
    pub(super) id: NodeId,
    voters: Vec<NodeId>,
    /// Set if the log was begun by a release that recorded no identity.
    pub(super) is_migrated: bool,
}

impl Identity {
    pub(super) fn of(config: &ZabConfig, is_migrated: bool) -> Identity {
        let voters = config.founders().voters().collect();
        Identity { cluster: config.cluster.clone(), id: config.id, voters, is_migrated }
    }

    fn owner(&self) -> Owner<'_> {
        Owner { node: self.id, cluster: &self.cluster }
    }
}

/// The digest of an ensemble's first committed transaction, which has a time and a session's random password.
///
/// It tells ensembles apart that were started with the same settings. Their zxids are the same, so a leader would take
/// the history of the one for a prefix of the other's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin(u64);

impl Origin {
    pub(super) fn of(first: &Txn) -> Origin {
        Origin(digest(&first.payload))
    }
}

/// Checks that the records were written for this peer.
///
/// # Errors
/// A sentence with the difference, and how to correct it.
pub fn check_identity(config: &ZabConfig, records: &[ZabRecord]) -> Result<(), String> {
    let stored = records.iter().find_map(|record| match record {
        ZabRecord::Identity(identity) => Some(identity),
        _ => None,
    });
    let Some(stored) = stored else { return Ok(()) };
    let given = Identity::of(config, false);
    stored.owner().check(given.owner())?;

    // After a reconfiguration the log has the members, and the given ones only tell where to look for them.
    let is_reconfigured =
        records.iter().any(|record| matches!(record, ZabRecord::Settled(settled) if settled.version > Zxid::ZERO));
    if stored.voters != given.voters && !is_reconfigured {
        return Err(format!(
            "it was made for the voters {}, not for {}: start it with those. Voters are changed only by `reconfig`, \
             and it learns of changes that it has missed from the others",
            listed(&stored.voters),
            listed(&given.voters)
        ));
    }
    Ok(())
}
