//! The stores in which runs of programs get their folders.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use grudge_run::scratch::{Purpose, Scratch};
use grudge_testbed::store;

use super::Folders;

/// Gives each run of a lab its store.
pub(super) struct Stores {
    pub(super) folders: Folders,
    /// The folder for runs that are not kept. It is created for the first of them, and removed with the lab and the last.
    scratch: Option<Arc<Scratch>>,
    started: u64,
}

/// A store for one run, which is removed when this is dropped.
pub(super) struct TemporaryStore {
    path: PathBuf,
    _scratch: Arc<Scratch>,
}

impl Stores {
    pub(super) fn new(folders: Folders) -> Stores {
        Stores { folders, scratch: None, started: 0 }
    }

    /// Returns the store of the next run, with its guard if it is temporary.
    pub(super) fn next(&mut self) -> anyhow::Result<(PathBuf, Option<TemporaryStore>)> {
        let parent = match &self.folders {
            Folders::Lasting(store) => return Ok((store.clone(), None)),
            Folders::Temporary(parent) => parent,
        };

        let advice = || format!("cannot write in {}: {}", parent.display(), store::ADVICE);
        let scratch = match &self.scratch {
            Some(scratch) => Arc::clone(scratch),
            None => {
                let scratch = Scratch::create(parent, Purpose::Runs).with_context(advice)?;
                Arc::clone(self.scratch.insert(Arc::new(scratch)))
            }
        };

        self.started += 1;
        let path = scratch.path().join(self.started.to_string());
        fs::create_dir(&path).with_context(advice)?;
        Ok((path.clone(), Some(TemporaryStore { path, _scratch: scratch })))
    }
}

impl Drop for TemporaryStore {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.path) {
            tracing::warn!("cannot remove {}: {error}", self.path.display());
        }
    }
}
