//! The history of a peer: a snapshot, the transactions after it, and the accepted and current epochs.
//!
//! A zxid identifies one transaction for ever, and all logs with that transaction have the same transactions before it.
//! So the largest zxid that two logs share ends their common prefix, and a [`Summary`] is enough to find it.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use super::configuration::Configuration;
use super::identity::{Identity, Origin};
use super::message::{Summary, Txn};
use super::{ZabRecord, Zxid};

/// Maximum size in bytes of the transactions that stay in memory although a snapshot contains them.
const MAX_RETAINED_BYTES: usize = 16 << 20;

#[derive(Debug, Default)]
pub(super) struct ZabLog {
    pub(super) incarnation: u64,
    /// The highest epoch that this peer has promised.
    pub(super) accepted_epoch: u32,
    /// The last epoch whose leader's history it has adopted.
    pub(super) current_epoch: u32,
    snapshot: Option<(Zxid, Bytes)>,
    /// The transaction directly before the first of `txns`; never after the snapshot.
    base: Zxid,
    txns: VecDeque<Txn>,
    /// The last remaining transaction from an earlier incarnation.
    recovered: Zxid,
    /// Transactions that are not sent to other peers. Used by the planted bug `zab-log-hole`, otherwise empty.
    missing: BTreeSet<Zxid>,
    pub(super) identity: Option<Identity>,
    /// None until a transaction is known to be committed, and if an earlier release has compacted the first.
    pub(super) origin: Option<Origin>,
    /// The latest configuration that is known to be committed.
    settled: Arc<Configuration>,
    /// Set if that comes from the log or a leader, and not from the settings of this start.
    is_settled_stored: bool,
    /// The configurations of the transactions after it, oldest first.
    unsettled: Vec<Arc<Configuration>>,
}

impl ZabLog {
    /// Restores the log from the records of earlier incarnations and begins the next incarnation.
    pub(super) fn recover(founding: Configuration, records: Vec<ZabRecord>) -> Self {
        let mut log = ZabLog { settled: Arc::new(founding), ..ZabLog::default() };
        for record in records {
            match record {
                ZabRecord::Life(incarnation) => log.incarnation = incarnation,
                ZabRecord::AcceptedEpoch(epoch) => log.accepted_epoch = epoch,
                ZabRecord::CurrentEpoch(epoch) => log.current_epoch = epoch,

                ZabRecord::Identity(identity) => log.identity = Some(identity),
                ZabRecord::Origin(origin) => log.origin = Some(origin),
                ZabRecord::Settled(configuration) => log.settle(configuration),

                ZabRecord::Txn { zxid, payload } => log.append_stored(Txn { zxid, payload, configuration: None }),
                ZabRecord::Reconfiguration { configuration, payload } => {
                    log.append_stored(Txn { zxid: configuration.version, payload, configuration: Some(configuration) });
                }

                ZabRecord::Truncate(zxid) => log.truncate(zxid),
                ZabRecord::Snapshot { zxid, state } => log.install(zxid, state),
            }
        }

        log.recovered = log.last();
        log.incarnation += 1;
        log
    }

    fn append_stored(&mut self, txn: Txn) {
        assert!(txn.zxid > self.last(), "own log: {} is written after {}", txn.zxid, self.last());
        self.append(txn);
    }

    /// Returns the latest configuration, committed or not, which is the one that holds.
    pub(super) fn latest(&self) -> &Arc<Configuration> {
        self.unsettled.last().unwrap_or(&self.settled)
    }

    /// Returns the latest configuration that is known to be committed.
    pub(super) fn settled(&self) -> &Arc<Configuration> {
        &self.settled
    }

    /// Returns that configuration and all later ones.
    pub(super) fn configurations(&self) -> impl DoubleEndedIterator<Item = &Arc<Configuration>> {
        std::iter::once(&self.settled).chain(&self.unsettled)
    }

    /// Records that a configuration is committed.
    pub(super) fn settle(&mut self, configuration: Arc<Configuration>) {
        self.unsettled.retain(|later| later.version > configuration.version);
        self.settled = configuration;
        self.is_settled_stored = true;
    }

    /// Returns the records of this log, for a rewrite.
    pub(super) fn records(&self) -> Vec<ZabRecord> {
        let mut records = vec![
            ZabRecord::Life(self.incarnation),
            ZabRecord::AcceptedEpoch(self.accepted_epoch),
            ZabRecord::CurrentEpoch(self.current_epoch),
        ];
        records.extend(self.identity.clone().map(ZabRecord::Identity));
        records.extend(self.origin.map(ZabRecord::Origin));
        if self.is_settled_stored {
            records.push(ZabRecord::Settled(Arc::clone(&self.settled)));
        }

        if let Some((zxid, state)) = &self.snapshot {
            records.push(ZabRecord::Snapshot { zxid: *zxid, state: state.clone() });
        }

        records.extend(self.after(self.snapshot_zxid()).map(ZabRecord::from));
        records
    }

    /// Returns the last transaction.
    pub(super) fn last(&self) -> Zxid {
        self.txns.back().map_or(self.base, |txn| txn.zxid)
    }

    /// Returns the snapshot, if there is one.
    pub(super) fn snapshot(&self) -> Option<&(Zxid, Bytes)> {
        self.snapshot.as_ref()
    }

    fn snapshot_zxid(&self) -> Zxid {
        self.snapshot.as_ref().map_or(Zxid::ZERO, |(zxid, _)| *zxid)
    }

    /// Returns the number of transactions after the snapshot and up to `zxid`.
    pub(super) fn between_snapshot_and(&self, zxid: Zxid) -> usize {
        self.index_after(zxid).saturating_sub(self.index_after(self.snapshot_zxid()))
    }

    /// Returns true for a transaction that an earlier incarnation had logged, and may have delivered.
    pub(super) fn is_recovered(&self, zxid: Zxid) -> bool {
        zxid <= self.recovered
    }

    /// Returns true if a transaction may directly follow the last one: the next of its epoch, or the first of a later
    /// epoch.
    pub(super) fn is_next(&self, zxid: Zxid) -> bool {
        let last = self.last();
        if zxid.epoch() == last.epoch() {
            last.counter().checked_add(1) == Some(zxid.counter())
        } else {
            zxid.epoch() > last.epoch() && zxid.counter() == 1
        }
    }

    pub(super) fn append(&mut self, txn: Txn) {
        self.unsettled.extend(txn.configuration.clone().filter(|new| new.version > self.settled.version));
        self.txns.push_back(txn);
    }

    /// Excludes a transaction from the history that is sent to other peers.
    pub(super) fn mark_missing(&mut self, zxid: Zxid) {
        self.missing.insert(zxid);
    }

    /// Returns true if the transaction is not sent to other peers.
    pub(super) fn is_missing(&self, zxid: Zxid) -> bool {
        self.missing.contains(&zxid)
    }

    /// Discards all transactions after `zxid`.
    pub(super) fn truncate(&mut self, zxid: Zxid) {
        self.txns.truncate(self.index_after(zxid));
        self.unsettled.retain(|configuration| configuration.version <= zxid);
        self.recovered = self.recovered.min(zxid);
    }

    /// Replaces the log by a leader's snapshot.
    pub(super) fn install(&mut self, zxid: Zxid, state: Bytes) {
        self.txns.clear();
        self.unsettled.clear();
        self.base = zxid;
        self.snapshot = Some((zxid, state));
        self.recovered = Zxid::ZERO;
    }

    /// Adds a snapshot of this peer's own state, and discards the transactions before it except for the last `retain`.
    pub(super) fn compact(&mut self, zxid: Zxid, state: Bytes, retain: usize) {
        let end = self.index_after(zxid);

        // The retained transactions let a follower that is only slightly behind get a DIFF instead of a SNAP.
        let mut bytes = 0;
        let retained = self.txns.range(..end).rev().take(retain).take_while(|txn| {
            bytes += txn.payload.len();
            bytes <= MAX_RETAINED_BYTES
        });

        let forget = end - retained.count();
        if let Some(txn) = self.txns.drain(..forget).next_back() {
            self.base = txn.zxid;
        }
        self.snapshot = Some((zxid, state));
    }

    /// Returns the index in `txns` of the first transaction after `zxid`.
    fn index_after(&self, zxid: Zxid) -> usize {
        // Within an epoch zxids are consecutive, which saves the search for a recent one.
        let guess = self.txns.len().saturating_sub(self.last().0.saturating_sub(zxid.0) as usize);
        if guess > 0 && self.txns[guess - 1].zxid == zxid {
            return guess;
        }

        self.txns.partition_point(|txn| txn.zxid <= zxid)
    }

    /// All transactions after `zxid`.
    pub(super) fn after(&self, zxid: Zxid) -> impl Iterator<Item = &Txn> {
        self.txns.range(self.index_after(zxid)..)
    }

    /// Returns true if `zxid` is in the log or directly before its first transaction.
    pub(super) fn contains(&self, zxid: Zxid) -> bool {
        zxid == self.base || self.index_after(zxid).checked_sub(1).is_some_and(|at| self.txns[at].zxid == zxid)
    }

    /// Returns true if `zxid` is in the log, or may have been before a compaction.
    pub(super) fn has_contained(&self, zxid: Zxid) -> bool {
        zxid < self.base || self.contains(zxid)
    }

    /// Summarises the log by the last zxid of each epoch.
    pub(super) fn summary(&self) -> Summary {
        let mut ends = vec![self.base];
        for txn in &self.txns {
            match ends.last_mut() {
                Some(end) if end.epoch() == txn.zxid.epoch() => *end = txn.zxid,
                _ => ends.push(txn.zxid),
            }
        }

        Summary { base: self.base, ends, settled: Arc::clone(&self.settled), origin: self.origin }
    }

    /// Returns the last transaction of the common prefix of this log and another one. `None` if this log does not reach
    /// back that far.
    pub(super) fn common(&self, other: &Summary) -> Option<Zxid> {
        let own = self.txns.iter().rev().map(|txn| txn.zxid);
        own.chain([self.base]).find(|zxid| other.contains(*zxid))
    }
}

impl Summary {
    /// Returns the last transaction of the log.
    pub(super) fn last(&self) -> Zxid {
        self.ends.last().copied().unwrap_or(self.base)
    }

    fn contains(&self, zxid: Zxid) -> bool {
        // An epoch has no gaps, so the log has all its transactions up to the last one.
        let within_epoch = |end: &Zxid| end.epoch() == zxid.epoch() && zxid <= *end;
        zxid == self.base || (zxid > self.base && self.ends.iter().any(within_epoch))
    }
}

impl From<&Txn> for ZabRecord {
    fn from(txn: &Txn) -> Self {
        let payload = txn.payload.clone();
        match txn.configuration.clone() {
            None => ZabRecord::Txn { zxid: txn.zxid, payload },
            Some(configuration) => ZabRecord::Reconfiguration { configuration, payload },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(zxids: &[(u32, u32)]) -> ZabLog {
        let txn = |&(epoch, counter)| ZabRecord::Txn { zxid: Zxid::new(epoch, counter), payload: Bytes::new() };
        ZabLog::recover(Configuration::default(), zxids.iter().map(txn).collect())
    }

    #[test]
    fn common_prefix_ends_at_the_largest_shared_zxid() {
        let leader = log(&[(1, 1), (1, 2), (1, 3), (3, 1)]);
        let table = [
            (vec![], (0, 0)),
            (vec![(1, 1)], (1, 1)),
            (vec![(1, 1), (1, 2), (1, 3), (3, 1)], (3, 1)),
            (vec![(1, 1), (1, 2), (1, 3), (1, 4)], (1, 3)),
            // The largest zxid of the leader below the follower's last one is 1.3, which the follower lacks.
            (vec![(1, 1), (1, 2), (2, 1)], (1, 2)),
            (vec![(2, 1)], (0, 0)),
            (vec![(1, 1), (1, 2), (1, 3), (3, 1), (3, 2)], (3, 1)),
        ];

        for (follower, (epoch, counter)) in table {
            let common = leader.common(&log(&follower).summary());
            assert_eq!(common, Some(Zxid::new(epoch, counter)), "follower {follower:?}");
        }
    }

    #[test]
    fn a_compacted_log_shares_nothing_with_one_that_ends_before_it() {
        let mut leader = log(&[(1, 1), (1, 2), (1, 3), (1, 4)]);
        leader.compact(Zxid::new(1, 3), Bytes::from_static(b"state"), 1);
        assert_eq!(leader.common(&log(&[(1, 1)]).summary()), None);
        assert_eq!(leader.common(&log(&[(1, 1), (1, 2)]).summary()), Some(Zxid::new(1, 2)), "it was retained");
        assert_eq!(leader.between_snapshot_and(leader.last()), 1);

        let again = ZabLog::recover(Configuration::default(), leader.records());
        assert_eq!(again.last(), leader.last());
        assert_eq!(again.incarnation, leader.incarnation + 1);
        assert_eq!(again.common(&log(&[(1, 1), (1, 2)]).summary()), None, "a rewrite drops what was retained");
        assert_eq!(again.common(&leader.summary()), Some(Zxid::new(1, 4)));
    }

    #[test]
    fn truncation_survives_a_restart() {
        let mut records = log(&[(1, 1), (1, 2), (1, 3)]).records();
        records.push(ZabRecord::Truncate(Zxid::new(1, 1)));
        records.push(ZabRecord::Txn { zxid: Zxid::new(2, 1), payload: Bytes::new() });
        let log = ZabLog::recover(Configuration::default(), records);
        assert_eq!(log.summary().ends, [Zxid::ZERO, Zxid::new(1, 1), Zxid::new(2, 1)]);
    }

    #[test]
    fn only_the_next_counter_or_a_later_epochs_first_follows() {
        let log = log(&[(2, 5)]);
        for (epoch, counter, fits) in
            [(2, 6, true), (2, 7, false), (2, 5, false), (3, 1, true), (3, 2, false), (1, 6, false)]
        {
            assert_eq!(log.is_next(Zxid::new(epoch, counter)), fits, "{epoch}.{counter}");
        }
    }
}
