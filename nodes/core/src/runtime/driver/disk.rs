//! The thread that owns the log and writes with group commit.

use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc::UnboundedSender;

use crate::storage::wal::{LogWrite, Wal, WalError};

/// The time after which a write to a full disk is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The queue of writes. The thread ends when it is dropped, and after a failure.
pub(super) type WriteQueue<T> = Sender<Vec<LogWrite<T>>>;

struct DiskThread<T> {
    wal: Wal<T>,
    /// Dropped after the log, so that its receiver learns when the directory is free.
    synced: UnboundedSender<Result<u64, WalError>>,
}

/// Starts the disk thread. It reports the number of the last durable write, or the failure that ended it.
pub(super) fn start<T: Serialize + DeserializeOwned + Send + 'static>(
    wal: Wal<T>,
    synced: UnboundedSender<Result<u64, WalError>>,
) -> io::Result<WriteQueue<T>> {
    let (queue, writes) = channel();
    std::thread::Builder::new().name("disk".to_owned()).spawn(move || DiskThread { wal, synced }.run(&writes))?;
    Ok(queue)
}

impl<T: Serialize + DeserializeOwned + Send + 'static> DiskThread<T> {
    fn run(mut self, writes: &Receiver<Vec<LogWrite<T>>>) {
        let mut done = 0;
        while let Ok(mut group) = writes.recv() {
            // Group commit: all writes that were queued during the last fsync share the next one.
            group.extend(writes.try_iter().flatten());
            done += group.len() as u64;

            let result = self.write(group).map(|()| done);
            let failed = result.is_err();
            if self.synced.send(result).is_err() || failed {
                return;
            }
        }
    }

    /// Makes a group of writes durable. Waits while the disk is full and the replica runs.
    fn write(&mut self, group: Vec<LogWrite<T>>) -> Result<(), WalError> {
        let mut was_full = false;
        self.wal.commit(group, |error| {
            if !std::mem::replace(&mut was_full, true) {
                tracing::error!(%error, "the disk is full: nothing is acknowledged until it has room");
            }
            std::thread::sleep(RETRY_INTERVAL);
            !self.synced.is_closed()
        })?;

        if was_full {
            tracing::info!("the disk has room again");
        }
        Ok(())
    }
}
