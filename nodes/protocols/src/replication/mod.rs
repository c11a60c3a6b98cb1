//! Copies of registers without consensus: a primary with backups, and quorums.

pub(crate) mod primary_backup;
pub(crate) mod quorum;
pub(crate) mod waro;
