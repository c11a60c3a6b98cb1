//! The removal of old runs from a store.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use grudge_run::programs::command::CommandRun;
use grudge_testbed::store::RunFolder;
use jiff::{SignedDuration, Timestamp};

use super::{Catalog, UNFINISHED};

/// The ages up to which things are kept; without one, for ever.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retention {
    pub valid: Option<SignedDuration>,
    pub failed: Option<SignedDuration>,
    /// The data folders of nodes.
    pub data: Option<SignedDuration>,
}

impl Retention {
    /// Returns the folders to remove. Unfinished runs stay, since they may still be running, and so do the first and
    /// the last run with each fingerprint.
    pub(crate) fn expired(self, store: &Path, now: Timestamp) -> Vec<PathBuf> {
        let catalog = Catalog::default().refreshed(store);
        let failures = catalog.failures();
        let examples: HashSet<_> =
            failures.iter().flat_map(|group| [&group.first_seen().path, &group.last_seen().path]).collect();

        let mut expired = Vec::new();
        for run in catalog.runs.iter().filter(|run| run.verdict != UNFINISHED) {
            let is_older = |age: Option<SignedDuration>| age.is_some_and(|age| now.duration_since(run.started) > age);
            let max_age = if run.verdict == "valid" { self.valid } else { self.failed };
            let folder = store.join(&run.path);

            if is_older(max_age) && !examples.contains(&run.path) {
                expired.push(folder);
            } else if is_older(self.data)
                && let Ok(folder) = RunFolder::open(&folder)
            {
                expired.extend(folder.data_folders());
            }
        }

        expired.extend(CommandRun::all_in(store).filter(|run| self.has_expired(run, now)).map(|run| run.folder));
        expired
    }

    /// The run of a single command counts as valid if that has succeeded.
    fn has_expired(self, run: &CommandRun, now: Timestamp) -> bool {
        let max_age = if run.outcome.ending.is_success() { self.valid } else { self.failed };
        max_age.zip(run.started()).is_some_and(|(max_age, started)| now.duration_since(started) > max_age)
    }
}

/// Removes a folder, and the link `latest` if it pointed there.
pub(crate) fn remove(folder: &Path) -> std::io::Result<()> {
    fs::remove_dir_all(folder)?;

    let latest = folder.with_file_name("latest");
    if latest.is_symlink() && !latest.exists() { fs::remove_file(latest) } else { Ok(()) }
}
