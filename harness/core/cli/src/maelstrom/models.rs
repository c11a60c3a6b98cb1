//! The values of `--consistency-models`, which are the names of Elle's models.

use std::str::FromStr;

use grudge_checkers::transactions::Isolation;

/// The models that Grudge has no level for, each with the strongest level that it implies. A program that keeps such a
/// model is therefore never accused.
const STAND_INS: [(&str, Isolation); 10] = [
    ("strong-session-read-uncommitted", Isolation::ReadUncommitted),
    ("strong-read-uncommitted", Isolation::ReadUncommitted),
    ("monotonic-view", Isolation::ReadCommitted),
    ("monotonic-snapshot-read", Isolation::ReadCommitted),
    // Grudge's `causal` also demands the order of each process.
    ("causal-cerone", Isolation::ReadAtomic),
    ("prefix", Isolation::ReadAtomic),
    // Adya's PL-2+ forbids G-single, as parallel snapshot isolation does, and the next two imply PL-2+.
    ("consistent-view", Isolation::ParallelSnapshotIsolation),
    ("forward-consistent-view", Isolation::ParallelSnapshotIsolation),
    ("update-serializable", Isolation::ParallelSnapshotIsolation),
    ("conflict-serializable", Isolation::Serializable),
];

/// A model that the user has named.
#[derive(Clone, Copy, Debug)]
pub(super) struct ConsistencyModel {
    /// The level that is checked.
    pub level: Isolation,
    /// The name of the model, if the level only stands in for it.
    pub replaced: Option<&'static str>,
}

impl FromStr for ConsistencyModel {
    type Err = String;

    fn from_str(text: &str) -> Result<ConsistencyModel, String> {
        match STAND_INS.into_iter().find(|(name, _)| *name == text.trim()) {
            Some((name, level)) => Ok(ConsistencyModel { level, replaced: Some(name) }),
            None => Ok(ConsistencyModel { level: text.trim().parse()?, replaced: None }),
        }
    }
}
