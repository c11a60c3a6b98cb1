//! The simulated disk: durable records, writes that a crash may lose, and faults.

use std::collections::VecDeque;

use bytes::Bytes;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::chaos::Crash;
use crate::outbox::LogWrite;
use crate::snapshot::Checkpoint;

/// The number of fsyncs of the log that pass while a snapshot with pieces is written.
const SNAPSHOT_FSYNCS: u32 = 10;

/// The faults of a disk, which can be combined. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFaults {
    /// Additional duration of an fsync, as a multiple of the normal one.
    pub slower: u32,
    /// Writes wait until the disk has room again.
    pub full: bool,
    /// The next fsync fails and ends the process. A prefix of the written records remains.
    pub fsync_error: bool,
    /// The log cannot be read, so the node fails to restart.
    pub read_error: bool,
    /// The next power loss always keeps a part of the writes that were not fsynced. Without this, it mostly keeps none.
    pub torn_tail: bool,
}

#[derive(Debug)]
pub(super) struct SimDisk<T> {
    /// Its pieces are encoded only for a restart: most snapshots are never read.
    durable: Checkpoint<T>,
    /// The log without the snapshot that is being written, and the number of fsyncs until that is durable.
    uncompacted: Option<(Checkpoint<T>, u32)>,
    /// The writes of this life that are not durable, oldest first. The first one has the number `synced + 1`.
    volatile: VecDeque<LogWrite<T>>,
    synced: u64,
    /// The last write that the running fsync covers.
    syncing: Option<u64>,
    faults: DiskFaults,
}

/// An fsync has failed.
pub(super) struct FsyncError;

impl<T: Clone> SimDisk<T> {
    pub(super) fn new() -> Self {
        SimDisk {
            durable: Vec::new().into(),
            uncompacted: None,
            volatile: VecDeque::new(),
            synced: 0,
            syncing: None,
            faults: DiskFaults::default(),
        }
    }

    pub(super) fn set(&mut self, faults: DiskFaults) {
        self.faults = faults;
    }

    pub(super) fn faults(&self) -> DiskFaults {
        self.faults
    }

    /// Queues a write.
    pub(super) fn write(&mut self, write: LogWrite<T>) {
        self.volatile.push_back(write);
    }

    /// Begins an fsync of all queued writes. Returns false if there are none, or an fsync is running.
    pub(super) fn begin_sync(&mut self) -> bool {
        if self.syncing.is_some() || self.volatile.is_empty() {
            return false;
        }
        self.syncing = Some(self.synced + self.volatile.len() as u64);
        true
    }

    /// Ends the running fsync. Returns the number of the last durable write of this life.
    pub(super) fn end_sync(&mut self) -> Result<u64, FsyncError> {
        if self.faults.fsync_error {
            return Err(FsyncError);
        }
        self.uncompacted = self.uncompacted.take().and_then(|(log, left)| Some((log, left.checked_sub(1)?)));
        let last = self.syncing.take().unwrap_or(self.synced);
        while self.synced < last {
            let write = self.volatile.pop_front().expect("a fsync covers only queued writes");
            self.synced += 1;
            self.apply(write);
        }
        Ok(self.synced)
    }

    /// Crashes the machine or the process, which decides what the next life will read.
    pub(super) fn crash(&mut self, how: Crash, rng: &mut ChaCha8Rng) {
        let written = match (how, self.syncing) {
            (Crash::Kill, Some(last)) if !self.faults.full && !self.faults.fsync_error => {
                usize::try_from(last - self.synced).unwrap_or(usize::MAX)
            }
            (Crash::Kill | Crash::PowerLoss, _) => 0,
        };
        let records: usize = self.volatile.iter().skip(written).map(pieces).sum();
        let torn = self.faults.torn_tail;
        let rest = match how {
            // The system may have flushed some of the page cache by itself, in order. Mostly it has not.
            Crash::PowerLoss if torn => rng.random_range(records.min(1)..=records),
            Crash::PowerLoss if rng.random_bool(0.5) => 0,
            Crash::PowerLoss | Crash::Kill => rng.random_range(0..=records),
        };
        if torn && how == Crash::PowerLoss {
            self.faults.torn_tail = false;
        }
        self.keep(written, rest);
        if let Some((log, _)) = self.uncompacted.take()
            && rng.random_bool(0.5)
        {
            self.durable = log;
        }
    }

    fn apply(&mut self, write: LogWrite<T>) {
        match write {
            LogWrite::Append(records) => {
                if let Some((log, _)) = &mut self.uncompacted {
                    log.records.extend_from_slice(&records);
                }
                self.durable.records.extend(records);
            }
            LogWrite::Rewrite(checkpoint) => {
                let late = checkpoint.redundant && checkpoint.pieces.is_some();
                let before = std::mem::replace(&mut self.durable, checkpoint);
                self.uncompacted = late.then_some((before, SNAPSHOT_FSYNCS));
            }
        }
    }

    /// Keeps the first `written` writes, and `pieces_left` pieces of the later ones.
    fn keep(&mut self, written: usize, mut pieces_left: usize) {
        for (at, write) in std::mem::take(&mut self.volatile).into_iter().enumerate() {
            if at < written {
                self.apply(write);
            } else if pieces_left >= pieces(&write) {
                pieces_left -= pieces(&write);
                self.apply(write);
            } else {
                if let LogWrite::Append(records) = write {
                    self.apply(LogWrite::Append(records.into_iter().take(pieces_left).collect()));
                }
                break;
            }
        }
        self.synced = 0;
        self.syncing = None;
    }

    /// The durable records, from which a new life starts.
    pub(super) fn records(&self) -> &[T] {
        &self.durable.records
    }

    pub(super) fn snapshot_pieces(&self) -> Vec<Bytes> {
        self.durable.encode_pieces().collect()
    }
}

/// The number of pieces into which a crash can tear a write: an append tears between records, a rewrite not at all.
fn pieces<T>(write: &LogWrite<T>) -> usize {
    match write {
        LogWrite::Append(records) => records.len(),
        LogWrite::Rewrite(_) => 1,
    }
}
