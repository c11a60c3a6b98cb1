//! The simulated disk of a node: the real log ([`Wal`]) on simulated files, and the writes that wait for an fsync.
//!
//! Only a restart reads the files. So writes are encoded when their process dies, which a call to the files interrupts,
//! and a run without crashes costs no encoding at all.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::dispatcher::{Dispatch, with_default};

use super::chaos::Crash;
use super::files::{FileFaults, SimFiles};
use crate::storage::wal::{LogWrite, Recovered, Wal, WalError};

/// The number of fsyncs of the log that pass while a snapshot with pieces is written.
const SNAPSHOT_FSYNCS: u32 = 10;
/// About the calls to the files that an append takes with its fsync, and those of a checkpoint.
const APPEND_CALLS: u32 = 2;
const CHECKPOINT_CALLS: u32 = 20;
/// The same for opening the log and beginning a segment.
const FALSE_START_CALLS: u32 = 20;
/// One crash in so many is followed by a [false start](SimDisk::make_false_start).
const CRASHES_PER_FALSE_START: u32 = 4;
/// A full disk has room for up to so many bytes of the write that waits.
const LAST_ROOM: usize = 64;

/// The faults of a disk, which can be combined. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFaults {
    /// Additional duration of an fsync, as a multiple of the normal one.
    pub slower: u32,
    /// Writes wait until the disk has room again.
    pub full: bool,
    /// The next fsync fails and ends the process. Its records stay in the page cache, and do not reach the disk.
    pub fsync_error: bool,
    /// The log cannot be read, so the node fails to restart.
    pub read_error: bool,
}

#[derive(Debug)]
pub(super) struct SimDisk<T> {
    files: SimFiles,
    /// The log of the running process.
    wal: Option<Wal<T>>,
    /// The writes of this life that were reported as durable, from the last checkpoint but one on.
    durable: Vec<LogWrite<T>>,
    /// The number of fsyncs since the last checkpoint among them.
    checkpoint_age: u32,
    /// The writes of this life that are not durable, oldest first. The first one has the number `synced + 1`.
    volatile: VecDeque<LogWrite<T>>,
    synced: u64,
    /// The number of volatile writes that the running fsync covers.
    syncing: Option<usize>,
    faults: DiskFaults,
}

/// An fsync has failed.
pub(super) struct FsyncError;

impl<T: Serialize + DeserializeOwned + Send + 'static> SimDisk<T> {
    pub(super) fn new() -> Self {
        SimDisk {
            files: SimFiles::default(),
            wal: None,
            durable: Vec::new(),
            checkpoint_age: 0,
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

    /// Opens the log for a new life.
    pub(super) fn open(&mut self) -> Result<Recovered<T>, WalError> {
        let (wal, recovered) = self.open_log()?;
        self.wal = Some(wal);
        Ok(recovered)
    }

    pub(super) fn open_log(&self) -> Result<(Wal<T>, Recovered<T>), WalError> {
        Wal::open_in(Arc::new(self.files.clone()), Path::new(""))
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
        self.syncing = Some(self.volatile.len());
        true
    }

    /// Ends the running fsync. Returns the number of the last durable write of this life.
    pub(super) fn end_sync(&mut self) -> Result<u64, FsyncError> {
        if self.faults.fsync_error {
            return Err(FsyncError);
        }

        self.checkpoint_age = self.checkpoint_age.saturating_add(1);
        for write in self.volatile.drain(..self.syncing.take().unwrap_or(0)) {
            if is_checkpoint(&write) {
                drop_before_last_checkpoint(&mut self.durable);
                self.checkpoint_age = 0;
            }
            self.durable.push(write);
            self.synced += 1;
        }

        Ok(self.synced)
    }

    /// Ends the process, if there is one, in the middle of its writes. A power loss then empties the page cache.
    pub(super) fn crash(&mut self, how: Crash, rng: &mut ChaCha8Rng) {
        if let Some(mut wal) = self.wal.take() {
            // Writes that were reported as durable must survive, so they reach the files without faults.
            wal.commit(self.durable.drain(..), |_| false).expect("no fault of the files is set");
            if self.checkpoint_age >= SNAPSHOT_FSYNCS {
                wal.join_writer();
            }

            // The writes of the running fsync are interrupted. Later ones never reach the files.
            let group: Vec<_> = self.volatile.drain(..self.syncing.take().unwrap_or(0)).collect();
            self.files.set_faults(self.last_calls(&group, rng));

            // The process does not live to see or log the result. A snapshot in the background gets the remaining
            // calls.
            let _ = with_default(&Dispatch::none(), move || wal.commit(group, |_| false));
        }

        self.volatile.clear();
        self.synced = 0;

        if how == Crash::PowerLoss {
            self.files.lose_power(rng);
        }

        // A correct log hides a false start, so that must not change the later draws either.
        let mut fork = ChaCha8Rng::seed_from_u64(rng.clone().random());
        if fork.random_ratio(1, CRASHES_PER_FALSE_START) {
            self.make_false_start(how, &mut fork);
        }

        // These faults stand for the end of a process. Whoever reads the files next must not meet them.
        self.files.set_faults(FileFaults::default());
    }

    /// Lets another process crash while it opens the log or begins a segment. Both take no simulated time, and no run
    /// fills a segment, so no fault would hit them.
    fn make_false_start(&self, how: Crash, rng: &mut ChaCha8Rng) {
        let calls_left = Some(rng.random_range(0..=FALSE_START_CALLS));
        self.files.set_faults(FileFaults { calls_left, ..FileFaults::default() });

        let _unseen = with_default(&Dispatch::none(), || self.open_log()?.0.begin_segment());
        if how == Crash::PowerLoss {
            self.files.lose_power(rng);
        }
    }

    /// Draws how far a dying process gets with a group of writes, and with a snapshot in the background.
    fn last_calls(&self, group: &[LogWrite<T>], rng: &mut ChaCha8Rng) -> FileFaults {
        let has_checkpoint = group.iter().any(is_checkpoint) || self.checkpoint_age < SNAPSHOT_FSYNCS;
        let max_calls = if has_checkpoint && rng.random_bool(0.5) { CHECKPOINT_CALLS } else { APPEND_CALLS };
        FileFaults {
            calls_left: (!self.faults.fsync_error).then(|| rng.random_range(0..=max_calls)),
            fsyncs_left: self.faults.fsync_error.then_some(0),
            room: self.faults.full.then(|| rng.random_range(0..LAST_ROOM)),
        }
    }

    /// Returns the records that a new life would read if the process ended between two fsyncs.
    #[cfg(test)]
    pub(super) fn records(&self) -> Vec<T>
    where
        T: Clone,
    {
        let mut copy = SimDisk { files: self.files.copy(), ..SimDisk::new() };
        copy.open().expect("the log opens");
        copy.wal.take().expect("it is open").commit(self.durable.clone(), |_| false).expect("it has no faults");
        copy.open().expect("the log opens").records
    }
}

fn is_checkpoint<T>(write: &LogWrite<T>) -> bool {
    matches!(write, LogWrite::Rewrite(_))
}

/// Drops the writes whose files the log removes at its next checkpoint.
fn drop_before_last_checkpoint<T>(writes: &mut Vec<LogWrite<T>>) {
    if let Some(last) = writes.iter().rposition(is_checkpoint)
        && let LogWrite::Rewrite(checkpoint) = &mut writes[last]
    {
        checkpoint.redundant = false;
        writes.drain(..last);
    }
}
