//! The place of removed files that a snapshot of a simulated world may need again.
//!
//! A restore must bring back the same files, and not copies: mounts lead to some of them, and the world knows all by their
//! inodes. But a file that has lost its last name can get no other. So all code that removes a name in a world does so
//! through [`removing`], which costs nothing in a process without snapshots.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use nix::sys::stat::{FileStat, fstat, lstat};
use rustix::fs::{AtFlags, CWD, Mode, OFlags, RenameFlags, linkat, renameat_with};
use rustix::process::{Resource, getrlimit};

use crate::files::{is_folder, reopened};
use crate::mutex::lock;

/// The name of an attic, which lies at the top of the folder that it serves.
pub const NAME: &str = ".grudge-attic";

/// The files that snapshots need, by their inodes. Those on different devices may have the same.
static KEPT: Mutex<BTreeMap<u64, Vec<KeptFile>>> = Mutex::new(BTreeMap::new());

/// The attic of one file system. A file lies there under the number of its inode.
#[derive(Debug)]
pub struct Attic {
    folder: OwnedFd,
    device: u64,
}

#[derive(Clone)]
struct KeptFile {
    attic: Arc<Attic>,
    /// Also keeps its inode from being used for another file.
    handle: Arc<OwnedFd>,
}

fn open_place(path: &Path) -> io::Result<OwnedFd> {
    Ok(rustix::fs::open(path, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?)
}

impl Attic {
    /// Returns the attic of a folder, which is created unless an earlier snapshot has done so.
    pub fn below(folder: &Path) -> io::Result<Arc<Attic>> {
        let path = folder.join(NAME);
        fs::create_dir_all(&path)?;

        let device = path.metadata()?.dev();
        Ok(Arc::new(Attic { folder: open_place(&path)?, device }))
    }

    fn place_of(&self, inode: u64) -> PathBuf {
        reopened(&self.folder).join(inode.to_string())
    }

    /// Turns the path that the kernel shows of a file beside it into one that leads there. Its mount may be out of reach.
    fn path_to(&self, shown: &Path) -> io::Result<PathBuf> {
        let own = reopened(&self.folder);
        let own_shown = fs::read_link(&own)?;

        let below = own_shown.parent().and_then(|top| shown.strip_prefix(top).ok());
        Ok(own.join("..").join(below.ok_or(io::ErrorKind::NotFound)?))
    }

    /// Lets the file or folder at a path come here when it is removed.
    pub fn keep(self: &Arc<Attic>, path: &Path) -> io::Result<()> {
        let handle = open_place(path)?;
        let inode = fstat(&handle)?.st_ino;

        let mut kept = lock(&KEPT);
        if kept.len() as u64 >= getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / 2 {
            return Err(io::Error::other("there are more files than half the limit of open files (ulimit -Hn)"));
        }

        let files = kept.entry(inode).or_default();
        if !files.iter().any(|file| file.attic.device == self.device) {
            files.push(KeptFile { attic: Arc::clone(self), handle: Arc::new(handle) });
        }
        Ok(())
    }

    /// Removes what only later snapshots have needed, once those are gone.
    pub fn tidy(&self) -> io::Result<()> {
        let kept = lock(&KEPT);
        for entry in fs::read_dir(reopened(&self.folder))? {
            let path = entry?.path();
            let metadata = path.symlink_metadata()?;

            if !kept.get(&metadata.ino()).is_some_and(|files| files.iter().any(|it| it.attic.device == self.device)) {
                remove_any(&path)?;
            }
        }
        Ok(())
    }

    /// Gives a kept file this name.
    ///
    /// # Errors
    /// It has lost its last name in a way that the attic has not seen.
    pub fn bring_back(&self, inode: u64, path: &Path) -> io::Result<()> {
        if fs::rename(self.place_of(inode), path).is_ok() {
            return Ok(());
        }

        // It may have further names, one of which has been brought back.
        let kept = lock(&KEPT);
        let file = kept.get(&inode).into_iter().flatten().find(|file| file.attic.device == self.device);
        let name = file.ok_or(io::ErrorKind::NotFound)?;
        Ok(linkat(CWD, reopened(&name.handle), CWD, path, AtFlags::SYMLINK_FOLLOW)?)
    }
}

impl KeptFile {
    /// Finds the file that is described, also if it is seen through an overlay. It has another device there, but the
    /// same inode and times.
    fn described_by(stat: &FileStat) -> Option<KeptFile> {
        let changed = |stat: &FileStat| [stat.st_ctime, stat.st_ctime_nsec];
        let is_in_overlay =
            |file: &KeptFile| !is_folder(stat) && fstat(&file.handle).is_ok_and(|own| changed(&own) == changed(stat));

        let kept = lock(&KEPT);
        kept.get(&stat.st_ino)?.iter().find(|file| file.attic.device == stat.st_dev || is_in_overlay(file)).cloned()
    }

    /// Lets it change places with a new, empty one, which is removed instead. So mounts on it stay, and a folder could
    /// have no second name anyway.
    fn exchange(&self, stat: &FileStat) -> io::Result<Undo> {
        let own = reopened(&self.handle);
        if is_folder(stat) && fs::read_dir(&own)?.next().is_some() {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }

        let path = self.attic.path_to(&fs::read_link(own)?)?;
        if path.symlink_metadata()?.ino() != stat.st_ino {
            return Err(io::ErrorKind::NotFound.into());
        }

        let place = self.attic.place_of(stat.st_ino);
        if is_folder(stat) { fs::create_dir(&place) } else { fs::File::create_new(&place).map(drop) }?;

        let exchanged = lchown(&place, Some(stat.st_uid), Some(stat.st_gid)).and_then(|()| exchange(&path, &place));
        exchanged.inspect_err(|_| drop(remove_any(&place)))?;
        Ok(Undo::Exchange { place, path })
    }

    /// Gives it a further name. That also works below an overlay, which must not find another file there.
    fn link(&self, stat: &FileStat) -> io::Result<Undo> {
        let place = self.attic.place_of(stat.st_ino);
        linkat(CWD, reopened(&self.handle), CWD, &place, AtFlags::SYMLINK_FOLLOW)?;
        Ok(Undo::Unlink(place))
    }
}

/// What takes a file out of the attic again, since it was not removed after all.
enum Undo {
    Unlink(PathBuf),
    Exchange { place: PathBuf, path: PathBuf },
}

impl Undo {
    fn apply(self) -> io::Result<()> {
        match self {
            Undo::Unlink(place) => fs::remove_file(place),
            Undo::Exchange { place, path } => exchange(&path, &place).and_then(|()| remove_any(&place)),
        }
    }
}

fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    Ok(renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
}

fn remove_any(path: &Path) -> io::Result<()> {
    if path.symlink_metadata()?.is_dir() { fs::remove_dir(path) } else { fs::remove_file(path) }
}

/// Calls `remove`, which takes a name from the file or folder that is described. That goes to its attic if it has one.
///
/// # Errors
/// That of `remove`.
pub fn removing<T, E>(stat: &FileStat, remove: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
    let Some(file) = KeptFile::described_by(stat) else { return remove() };

    let has_one_name = is_folder(stat) || stat.st_nlink == 1;
    let exchanged = (has_one_name && file.attic.device == stat.st_dev).then(|| file.exchange(stat).ok()).flatten();
    let undo = exchanged.map_or_else(|| file.link(stat), Ok);

    remove().inspect_err(|_| drop(undo.and_then(Undo::apply)))
}

/// Does the same for the file at a path.
///
/// # Errors
/// It cannot be removed.
pub fn remove_file(path: &Path) -> io::Result<()> {
    removing(&lstat(path)?, || fs::remove_file(path))
}

/// Returns true if any snapshot has files.
pub fn is_in_use() -> bool {
    !lock(&KEPT).is_empty()
}

/// Corrects the description of a file: its name in the attic does not count.
pub fn without_attic(mut stat: FileStat) -> FileStat {
    let is_there = |file: KeptFile| file.attic.place_of(stat.st_ino).symlink_metadata().is_ok();
    if !is_folder(&stat) && KeptFile::described_by(&stat).is_some_and(is_there) {
        stat.st_nlink = stat.st_nlink.saturating_sub(1);
    }
    stat
}

/// Returns the descriptors that the attics of this process use.
pub fn descriptors() -> Vec<RawFd> {
    let kept = lock(&KEPT);
    kept.values().flatten().flat_map(|file| [file.handle.as_raw_fd(), file.attic.folder.as_raw_fd()]).collect()
}
