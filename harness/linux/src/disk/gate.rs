//! Holds a call of a node on one of its files, so that a fault can hit exactly there.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::{Condvar, Mutex, MutexGuard};

use clap::ValueEnum;
use nix::errno::Errno;
use serde::{Deserialize, Serialize};

use super::FilePattern;

/// A file operation at which a node can be held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileCall {
    /// An fsync or fdatasync of a file or folder, or a write with `O_SYNC`.
    Fsync,
    /// A rename from or to the name.
    Rename,
    /// The creation of a file or folder.
    Create,
    /// A change of a file's length by a truncation.
    Truncate,
    /// The removal of a file or folder.
    Unlink,
    /// A write.
    Write,
}

/// The side of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Moment {
    /// It has had no effect yet.
    Before,
    /// It has succeeded, and has not returned.
    After,
}

/// A moment of a call on certain files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEvent {
    /// The side of the call.
    pub moment: Moment,
    /// The call.
    pub call: FileCall,
    /// The files.
    pub file: FilePattern,
}

impl fmt::Display for FileEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match (self.moment, self.call) {
            (Moment::Before, FileCall::Fsync) => "is about to fsync",
            (Moment::Before, FileCall::Rename) => "is about to rename",
            (Moment::Before, FileCall::Create) => "is about to create",
            (Moment::Before, FileCall::Truncate) => "is about to truncate",
            (Moment::Before, FileCall::Unlink) => "is about to remove",
            (Moment::Before, FileCall::Write) => "is about to write",
            (Moment::After, FileCall::Fsync) => "has fsynced",
            (Moment::After, FileCall::Rename) => "has renamed",
            (Moment::After, FileCall::Create) => "has created",
            (Moment::After, FileCall::Truncate) => "has truncated",
            (Moment::After, FileCall::Unlink) => "has removed",
            (Moment::After, FileCall::Write) => "has written",
        };
        write!(f, "{verb} `{}`", self.file)
    }
}

/// An event at which a call is to be held.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Watch {
    /// The event that is waited for.
    pub event: FileEvent,
    /// The number of its occurrences that pass first.
    pub skipped: u64,
}

impl Watch {
    /// Counts a moment of a call on these files. Returns the file at which it is to be held, if any.
    pub(super) fn is_due<'a>(&mut self, moment: Moment, call: FileCall, files: &'a [PathBuf]) -> Option<&'a PathBuf> {
        if (self.event.moment, self.event.call) != (moment, call) {
            return None;
        }

        let file = files.iter().find(|file| self.event.file.matches(file))?;
        if self.skipped > 0 {
            self.skipped -= 1;
            return None;
        }
        Some(file)
    }
}

/// The most new names of renamed files that are remembered. Random names would have no end.
const MAX_NEW_NAMES: usize = 1_000;

/// The calls of a disk since they were last taken. None are counted until they are first asked for.
#[derive(Debug, Default)]
pub(super) struct CallCounts {
    counts: Option<BTreeMap<(FileCall, String), u64>>,
    /// The patterns of the names that renames have given.
    new_names: BTreeSet<String>,
}

impl CallCounts {
    pub(super) fn is_counting(&self) -> bool {
        self.counts.is_some()
    }

    pub(super) fn count(&mut self, call: FileCall, files: &[PathBuf]) {
        let (Some(counts), Some(file)) = (&mut self.counts, files.first()) else { return };
        let mut name = FilePattern::text_for(file);

        // A trigger fires at either name of a rename. If a file is renamed twice, only its last name means the second.
        if let (FileCall::Rename, [_, to]) = (call, files) {
            let new_name = FilePattern::text_for(to);
            if self.new_names.contains(&name) {
                name.clone_from(&new_name);
            }
            if self.new_names.len() < MAX_NEW_NAMES {
                self.new_names.insert(new_name);
            }
        }

        *counts.entry((call, name)).or_default() += 1;
    }

    /// Takes the counts, and counts from now on.
    pub(super) fn take(&mut self) -> Vec<CallCount> {
        let counts = self.counts.replace(BTreeMap::new()).unwrap_or_default();
        counts.into_iter().map(|((call, file), count)| CallCount { call, file, count }).collect()
    }
}

/// The number of calls of one kind on the files of one pattern.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CallCount {
    pub call: FileCall,
    pub file: String,
    pub count: u64,
}

/// The place at which at most one call of a disk is held.
#[derive(Debug, Default)]
pub(super) struct Gate {
    state: Mutex<GateState>,
    opened: Condvar,
}

#[derive(Debug, Default)]
struct GateState {
    watch: Option<Watch>,
    held: Option<HeldCall>,
    counts: CallCounts,
}

#[derive(Debug)]
struct HeldCall {
    file: PathBuf,
    /// Its fate, once that is decided.
    outcome: Option<Result<(), Errno>>,
}

impl Gate {
    fn state(&self) -> MutexGuard<'_, GateState> {
        self.state.lock().expect("no holder panics")
    }

    /// Lets the held call go on, and sets what is watched for from now on.
    pub(super) fn watch(&self, watch: Option<Watch>) {
        self.state().watch = watch;
        self.open(Ok(()));
    }

    /// Lets the held call fail, since its process is being killed.
    pub(super) fn fail(&self) {
        self.open(Err(Errno::EIO));
    }

    fn open(&self, outcome: Result<(), Errno>) {
        if let Some(held) = &mut self.state().held {
            held.outcome.get_or_insert(outcome);
        }
        self.opened.notify_all();
    }

    /// Returns the file of the call that is held.
    pub(super) fn held(&self) -> Option<PathBuf> {
        self.state().held.as_ref().filter(|held| held.outcome.is_none()).map(|held| held.file.clone())
    }

    /// Takes the counts of calls, and counts from now on.
    pub(super) fn take_counts(&self) -> Vec<CallCount> {
        self.state().counts.take()
    }

    /// Makes a call, and holds it before or after if that is watched for. `files` returns the paths that it concerns.
    pub(super) fn around<T>(
        &self,
        call: FileCall,
        files: impl FnOnce() -> Vec<PathBuf>,
        make: impl FnOnce() -> Result<T, Errno>,
    ) -> Result<T, Errno> {
        let is_watched = self.state().watch.as_ref().is_some_and(|watch| watch.event.call == call);
        if !is_watched && !self.state().counts.is_counting() {
            return make();
        }

        // The paths are taken first, since the call may change them.
        let files = files();
        self.state().counts.count(call, &files);
        if !is_watched {
            return make();
        }

        self.pass(Moment::Before, call, &files)?;
        let made = make()?;
        self.pass(Moment::After, call, &files).map(|()| made)
    }

    fn pass(&self, moment: Moment, call: FileCall, files: &[PathBuf]) -> Result<(), Errno> {
        // The call before may have been let go, and not have left yet.
        let is_leaving = |state: &mut GateState| state.held.as_ref().is_some_and(|held| held.outcome.is_some());
        let mut state = self.opened.wait_while(self.state(), is_leaving).expect("no holder panics");

        let Some(file) = state.watch.as_mut().and_then(|watch| watch.is_due(moment, call, files)) else {
            return Ok(());
        };

        state.watch = None;
        state.held = Some(HeldCall { file: file.clone(), outcome: None });
        let mut state = self.opened.wait_while(state, |state| !is_leaving(state)).expect("no holder panics");

        let outcome = state.held.take().and_then(|held| held.outcome);
        self.opened.notify_all();
        outcome.unwrap_or(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_renames_of_a_file_are_counted_under_names_that_tell_them_apart() {
        let mut counts = CallCounts::default();
        counts.take();

        for names in [["data/part", "data/whole"], ["data/whole", "data/db"]] {
            counts.count(FileCall::Rename, &names.map(PathBuf::from));
        }
        assert_eq!(Vec::from_iter(counts.take().into_iter().map(|it| it.file)), ["data/db", "data/part"]);
    }
}
