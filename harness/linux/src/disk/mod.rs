//! Disk faults: a FUSE filesystem over a node's folder, which can lose power, run full, stall and return errors.
//!
//! # Design
//!
//! One process for each node (`grudge disk FOLDER`) mounts a filesystem over the folder and passes all requests through
//! to the files underneath. Those always hold the state that the node sees, the *volatile* state; the process remembers
//! only how to undo changes that are not *durable* ([`name_journal`], [`dirty_pages`]). So without a fault nothing is
//! read from a log or written twice, and however the process ends, the folder holds what the node has written.
//!
//! It is a separate process because a process that serves a FUSE mount must not use it: one that waits for its own
//! response cannot be killed. It ends when its standard input does. If it is killed, its connection to the kernel ends,
//! and all waiting requests fail.
//!
//! # Durability
//!
//! The model is that of ext4 and XFS on a disk that respects flushes, neither weaker nor stronger:
//!
//! - *Data* is durable after an fsync of its file (fsync, fdatasync, `O_SYNC`, msync), and 30 s after it was written
//!   (`dirty_expire_centisecs`). The same holds for a file's length.
//! - *Changes of names* (creation, removal, renaming) are durable in their order when the file system's journal is
//!   written: by an fsync of any file or folder on the disk, and after 5 s (ext4's `commit=`). POSIX requires an fsync
//!   of the folder; both file systems have one journal for all (as ALICE found: Pillai et al., *All File Systems Are
//!   Not Created Equal*, OSDI 2014, §2.2). So a file that was fsynced has its name, and a rename over an old file after
//!   an fsync of the new one is atomic, and durable with the next fsync.
//! - An *fdatasync* writes the journal only if the data cannot be found without it: the file is new, has another
//!   length, or was written where it had no blocks, or only preallocated ones (ext4 keeps that in `i_datasync_tid`, see
//!   `ext4_update_inode_fsync_trans`). If it only overwrites existing blocks, as in a log that is reused, it makes no
//!   name durable.
//! - A length that was *set*, by a truncation, an extension or an allocation, is in the journal, too, and durable with
//!   it. The truncated data is gone then, even if the data that replaced it was not fsynced.
//! - `sync` and `syncfs` make everything durable. The kernel does not pass them to a FUSE file system (`fuse_sync_fs`
//!   returns at once unless `fc->sync_fs` is set, which it is for virtiofs and fuseblk), so these two calls of the
//!   node's processes are intercepted ([`sync_calls`]).
//! - A rename *without* an fsync may leave an empty file. ext4 prevents that when it replaces a file (`auto_da_alloc`),
//!   XFS does not, and no standard guarantees it.
//!
//! # Loss of power
//!
//! The node is killed first. Then the following is lost, drawn from the seed: of the names that are not durable the
//! last ones, all of them or some; of each file's changed pages all, or all but the first ones, the last of which is
//! torn between two sectors of 512 bytes (the kernel writes pages in order), or any (a disk's cache has no order). Lost
//! pages get their old content; behind the old end of the file they are zeros or no longer there. If a truncation is
//! lost, so is all data written behind it.
//!
//! A failed fsync is final, as on Linux since 4.13: the pages count as clean, reads return them as they were written,
//! but they are never written again, and are gone after the next loss of power, whatever later fsyncs return (Rebello
//! et al., *Can Applications Recover from fsync Failures?*, ATC 2020).
//!
//! # Limits
//!
//! An fsync of an unchanged file makes names durable here, but not on ext4. Owners, permissions, times and extended
//! attributes are durable at once. `sync_file_range` does not reach the filesystem, and guarantees nothing about a loss
//! of power either. Not modelled are disks that ignore flushes, and blocks of other files in the place of lost ones. A
//! bit flips only in files that are not open, not in those that the kernel caches.
//!
//! The kernel's FUSE, or the library, rejects some calls itself, with the errors of file systems that lack them:
//! `O_TMPFILE`, `FALLOC_FL_COLLAPSE_RANGE`, `FALLOC_FL_INSERT_RANGE` (all EOPNOTSUPP).
//! Access control lists are rejected here (EOPNOTSUPP).

mod damage_order;
mod defect;
mod gate;
mod harness_file;
mod layers;
mod mount;
mod pattern;
mod probe;

cfg_select! {
    target_os = "linux" => {
        #[cfg(feature = "disks")]
        mod attributes;
        mod damage;
        mod dirty_pages;
        mod extents;
        #[cfg(feature = "disks")]
        mod filesystem;
        mod mapped_pages;
        mod name_journal;
        #[cfg(feature = "disks")]
        mod server;
        mod simulated;
        mod state;
        pub mod sync_calls;
        #[cfg(test)]
        mod tests;

        pub use mapped_pages::MappedId;
        #[cfg(feature = "disks")]
        pub use server::serve;
        pub use simulated::{DiskFile, DiskPath, SimulatedDisk};
        pub use sync_calls::SyncInterceptor;
    }
    _ => {
        pub use crate::elsewhere::disk::*;
    }
}

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use nix::errno::Errno;
use serde::{Deserialize, Serialize};

pub use damage_order::{DamageOrder, FileChange, FileChoice, FileDamage};
pub use defect::{DiskDefect, DiskDefects};
pub use gate::{FileCall, FileEvent, Moment, Watch};
pub use layers::{Layer, MACHINE_FOLDER};
pub use mount::{Disk, DiskError};
pub use pattern::FilePattern;
pub use probe::{DefectEnd, DiskProbe};

/// Whether this build has the file system.
pub const IS_BUILT: bool = cfg!(feature = "disks");

/// The source of its mounts, as proc_pid_mountinfo(5) shows it.
pub(crate) const FILE_SYSTEM_NAME: &str = "grudge";

/// The folder of a node's data, on the disk of that node.
pub const DATA: &str = "data";

/// Age at which the file system makes a change of names durable by itself.
const COMMIT_AFTER: Duration = Duration::from_secs(5);
/// Age at which the kernel makes data durable by itself.
const WRITE_BACK_AFTER: Duration = Duration::from_secs(35);

/// A command of the harness for the filesystem: one line of JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskCommand {
    /// Sets the disk's defects; replaces all earlier ones.
    Troubles(DiskDefects),
    /// Lets waiting calls fail, since their processes are being killed.
    Release,
    /// Makes all that was written so far durable.
    Sync,
    /// Exempts files from defects and losses. They are given by their paths, whose last part may be a pattern.
    Exempt(Vec<PathBuf>),
    /// Lets the held call go on, and sets the event at which the next one is held.
    Watch(Option<Watch>),
    /// Asks for the file of the held call.
    Held,
    /// Asks for the calls since the last such command.
    Calls,
    /// Damages files. The number identifies the copies that it may make.
    Damage(u64, DamageOrder),
    /// Puts the copies with that number back.
    Restore(u64),
    /// Simulates a loss of power. No process may use the disk.
    Lose {
        /// Determines what is lost.
        seed: u64,
    },
    /// Flips a bit of a file that is not open.
    Flip {
        /// Determines the file and the bit.
        seed: u64,
    },
}

/// A response of the filesystem: one line of JSON for each command, and one when it is mounted.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskResponse {
    /// The command has no result.
    Done,
    /// What a loss of power has taken.
    Lost(Loss),
    /// The bit that was flipped, if there was a file for that.
    Flipped(Option<Flip>),
    /// The file of the held call.
    Held(Option<PathBuf>),
    /// The calls since they were last asked for.
    Calls(Vec<gate::CallCount>),
    /// The files that were damaged or put back.
    Changed(Vec<FileChange>),
    /// The command has failed.
    Failed(String),
}

/// Extent of the damage by a loss of power.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    /// Number of bytes that changed or are gone.
    pub bytes: u64,
    /// Number of files that they belong to.
    pub files: u64,
    /// Number of names whose creation, removal or change was undone.
    pub names: u64,
}

/// A flipped bit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flip {
    /// The file, seen from the data folder; one elsewhere from the node's folder.
    pub file: PathBuf,
    /// Offset of the byte.
    pub offset: u64,
    /// Index of the bit, from 0, the lowest.
    pub bit: u8,
    /// The original byte.
    pub before: u8,
}

/// Returns the error number of an I/O error.
fn errno(error: &io::Error) -> Errno {
    error.raw_os_error().map_or(Errno::EIO, Errno::from_raw)
}
