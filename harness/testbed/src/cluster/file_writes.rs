//! Writes to the files that the harness follows. A simulated world reports them; on a real machine the files are polled.

use std::path::PathBuf;

use grudge_linux::simulation::{self, Subscription, Topic};

/// The writes to some files, from the moment of its creation.
pub struct FileWrites(Option<Subscription>);

impl FileWrites {
    /// Subscribes to these files if this process runs in a world, and all of them exist.
    pub fn to(paths: impl IntoIterator<Item = PathBuf>) -> FileWrites {
        let subscribe = || Subscription::new(Topic::Writes(Vec::from_iter(paths))).ok();
        FileWrites(simulation::is_inside().then(subscribe).flatten())
    }

    /// Returns true if writes are reported. Nodes then stand still while the harness reads.
    pub fn are_reported(&self) -> bool {
        self.0.is_some()
    }

    /// Waits until a file has been written since the last call. Returns false at once if writes are not reported.
    pub async fn next(&self) -> bool {
        match &self.0 {
            Some(writes) => writes.next().await.is_ok(),
            None => false,
        }
    }
}
