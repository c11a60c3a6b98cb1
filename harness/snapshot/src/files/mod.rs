//! The files that the processes can change: those in one folder, and those in memory that was mounted for them.
//!
//! That includes the upper layers of their overlays, which are restored from below. An overlay must not notice this, so
//! it forgets all that it has looked up.

mod attributes;
mod content;
pub(crate) mod nameless;
mod tree;

use std::collections::BTreeSet;
use std::fs::File;
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::os::unix::fs::lchown;
use std::path::Path;

use anyhow::{Context, Result};
use grudge_linux::files::reopened;
use nix::sys::stat::fstat;
use procfs::process::{MountInfo, Process};
use rustix::fs::{AtFlags, CWD, Mode, OFlags, StatxFlags, statx};
use rustix::mount::{FsPickFlags, OpenTreeFlags, fsconfig_reconfigure, fspick, open_tree};
use tree::Tree;

use crate::allowance::Allowance;
use crate::container::{Container, ContainerId, Containers};

/// The identity of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FileId {
    pub device: u64,
    pub inode: u64,
}

impl FileId {
    pub(crate) fn of(descriptor: impl AsFd) -> Result<FileId> {
        let stat = fstat(descriptor)?;
        Ok(FileId { device: stat.st_dev, inode: stat.st_ino })
    }
}

/// The files that belong to a snapshot.
pub struct Storage {
    folder: File,
    /// The file systems that do not, by the numbers of their devices.
    of_machine: BTreeSet<String>,
}

impl Storage {
    /// Chooses those below a folder, and those of each tmpfs that is mounted from now on. The folder gets a hidden
    /// entry, so the processes should work in a subfolder.
    ///
    /// # Errors
    /// `/proc` cannot be read.
    pub fn new(folder: File) -> Result<Storage> {
        let mounts = Process::myself()?.mountinfo()?;
        Ok(Storage { folder, of_machine: mounts.into_iter().map(|mount| mount.majmin).collect() })
    }

    pub(crate) fn descriptor(&self) -> RawFd {
        self.folder.as_raw_fd()
    }
}

/// The saved files.
pub(crate) struct Files {
    trees: Vec<Tree>,
    /// The roots of the overlays.
    overlays: Vec<OwnedFd>,
}

impl Files {
    pub(crate) fn read(storage: &Storage, containers: &Containers, allowance: &Allowance) -> Result<Files> {
        let mut seen = storage.of_machine.clone();
        let mut in_memory = Vec::new();
        let mut overlays = Vec::new();

        for container in containers.all() {
            container.visit(|| {
                for mount in container.mounts() {
                    copy_up_place_of(mount);

                    let is_whole = mount.root == "/" && is_visible(mount);
                    match mount.fs_type.as_str() {
                        "overlay" if is_whole && seen.insert(mount.majmin.clone()) => {
                            overlays.push(open_place(&mount.mount_point)?);
                        }
                        "tmpfs" if is_whole && seen.insert(mount.majmin.clone()) => {
                            in_memory.push((container, without_mounts_below(&mount.mount_point)?));
                        }
                        _ => {}
                    }
                }
                Ok(())
            })?;
        }

        let mut trees = vec![Tree::read(reopen(&storage.folder, OFlags::PATH)?.into(), true, allowance)?];
        for (container, root) in in_memory {
            trees.push(Tree::read(root, has_attic(container), allowance)?);
        }
        Ok(Files { trees, overlays })
    }

    /// Restores them, while no process has any of them open.
    pub(crate) fn restore(&mut self) -> Result<()> {
        self.trees.iter_mut().try_for_each(Tree::restore)?;

        // A change of its options, even of none, lets a file system drop the names that it has cached.
        for overlay in &self.overlays {
            let options = fspick(overlay, "", FsPickFlags::FSPICK_EMPTY_PATH | FsPickFlags::FSPICK_CLOEXEC)?;
            fsconfig_reconfigure(options).context("cannot refresh an overlay")?;
        }
        Ok(())
    }
}

/// Returns true unless a tmpfs is a node's own, whose programs may list it.
fn has_attic(container: &Container) -> bool {
    container.id() == ContainerId::OF_TRACER
}

/// Returns true unless another mount covers it.
fn is_visible(mount: &MountInfo) -> bool {
    let found = statx(CWD, &mount.mount_point, AtFlags::NO_AUTOMOUNT, StatxFlags::MNT_ID);
    found.is_ok_and(|found| found.stx_mnt_id == mount.mnt_id as u64)
}

/// Lets an overlay copy the folders above a mount to its upper layer. It never forgets these, so they must not be new
/// there when that layer is restored.
fn copy_up_place_of(mount: &MountInfo) {
    let is_in_overlay = |folder: &&Path| {
        nix::sys::statfs::statfs(*folder)
            .is_ok_and(|it| it.filesystem_type() == nix::sys::statfs::OVERLAYFS_SUPER_MAGIC)
    };

    // What cannot be copied now cannot be copied later either.
    if let Some(folder) = mount.mount_point.parent().filter(is_in_overlay) {
        let _ = lchown(folder, None, None);
    }
}

fn without_mounts_below(point: &Path) -> Result<OwnedFd> {
    Ok(open_tree(CWD, point, OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC)?)
}

/// Opens a file or folder only to refer to it.
pub(crate) fn open_place(path: impl AsRef<Path>) -> Result<OwnedFd> {
    let path = path.as_ref();
    let opened = rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty());
    opened.with_context(|| format!("cannot open {}", path.display()))
}

/// Opens a file once more, with a description of its own.
pub(crate) fn reopen(descriptor: impl AsFd, flags: OFlags) -> Result<File> {
    // The flags of a file that was made without a name include that for folders (`O_TMPFILE`).
    let flags = flags.difference(OFlags::NOFOLLOW | OFlags::DIRECTORY) | OFlags::CLOEXEC;
    Ok(rustix::fs::open(reopened(descriptor), flags, Mode::empty())?.into())
}
