//! Writes to the files that the harness follows. A simulated world reports them; on a real machine the files are polled.

use std::path::PathBuf;

use futures::future::BoxFuture;
use grudge_linux::simulation::{Subscription, Topic};

use super::platform;
use super::tail::Tail;

/// The writes to some files, from the moment of its creation.
pub struct FileWrites(Option<Subscription>);

impl FileWrites {
    /// Subscribes to these files if the platform reports writes, and all of them exist.
    pub fn to(paths: impl IntoIterator<Item = PathBuf>) -> FileWrites {
        FileWrites(platform::current().subscribe(Topic::Writes(Vec::from_iter(paths))))
    }

    /// Waits until the readers of these files have something to read. Returns false at once if writes are not reported.
    pub fn await_unread<'t>(&self, readers: impl IntoIterator<Item = &'t Tail>) -> BoxFuture<'_, bool> {
        let is_behind = readers.into_iter().any(Tail::may_have_more);
        Box::pin(async move {
            match &self.0 {
                Some(writes) => is_behind || writes.next().await.is_ok(),
                None => false,
            }
        })
    }
}
