//! A folder with all that lies below it, on one mount.
//!
//! Its files get their names and their content back, and remain the same files: mounts lead to some, and a world knows
//! all by their inodes. For that, one that is removed goes to the [attic].

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirEntryExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use grudge_linux::attic::{self, Attic};
use grudge_linux::files::reopened;
use nix::sys::stat::{Mode, SFlag, lstat, mknod};
use nix::time::{ClockId, clock_gettime};
use rustix::fs::{FsWord, fstatfs};

use super::attributes::Attributes;
use super::content::Content;
use crate::allowance::Allowance;

/// The file system on which a write through a mapping changes no time of the file.
const TMPFS_MAGIC: FsWord = nix::libc::TMPFS_MAGIC as _;

pub(super) struct Tree {
    root: OwnedFd,
    top: Entry,
    rules: Rules,
}

struct Rules {
    /// Absent where programs would see it. A file that was removed there is made anew.
    attic: Option<Arc<Attic>>,
    /// Set if a file has not changed unless its time of change has.
    trusts_times: bool,
}

/// A present name of each file that has had several, by the inode that it had then.
type Links = BTreeMap<u64, PathBuf>;

struct Entry {
    attributes: Attributes,
    kind: Kind,
    /// The file as it was last known to be right.
    seen: Version,
}

enum Kind {
    Folder(BTreeMap<OsString, Entry>),
    File(Content),
    Link(PathBuf),
    /// A socket, a named pipe, or the device by which an overlay hides a file.
    Special,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Version {
    inode: u64,
    /// Its time of change, in seconds and nanoseconds.
    changed: [i64; 2],
}

impl Version {
    fn of(metadata: &Metadata) -> Version {
        Version { inode: metadata.ino(), changed: [metadata.ctime(), metadata.ctime_nsec()] }
    }
}

impl Tree {
    /// Saves the tree below a folder that shows no other mounts.
    pub(super) fn read(root: OwnedFd, has_attic: bool, allowance: &Allowance) -> Result<Tree> {
        let path = reopened(&root).join(".");
        let rules = Rules {
            attic: has_attic.then(|| Attic::below(&path)).transpose()?,
            trusts_times: fstatfs(&root)?.f_type != TMPFS_MAGIC,
        };

        let top = Entry::read(&path, &rules, allowance)?;
        Ok(Tree { root, top, rules })
    }

    pub(super) fn restore(&mut self) -> Result<()> {
        let path = reopened(&self.root).join(".");
        let mut links = Links::new();
        self.top.remove_strangers(&path, &mut links)?;
        self.top.restore(&path, &self.rules, &mut links)?;
        self.rules.attic.iter().try_for_each(|attic| attic.tidy())?;

        // The kernel may date files by a clock that ticks only every few milliseconds.
        let now = clock_gettime(ClockId::CLOCK_REALTIME)?;
        while self.rules.trusts_times && clock_gettime(ClockId::CLOCK_REALTIME_COARSE)? <= now {
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        Ok(())
    }
}

/// Lists a folder without the attic.
fn list(folder: &Path) -> Result<Vec<fs::DirEntry>> {
    let mut entries: Vec<_> = fs::read_dir(folder)?.collect::<Result<_, _>>()?;
    entries.retain(|entry| entry.file_name() != attic::NAME);
    Ok(entries)
}

/// Removes a file, or a folder with all below it. What a snapshot needs goes to the attic.
fn remove(path: &Path) -> Result<()> {
    if !path.symlink_metadata()?.is_dir() {
        return Ok(attic::remove_file(path)?);
    }

    list(path)?.iter().try_for_each(|entry| remove(&entry.path()))?;
    Ok(attic::removing(&lstat(path)?, || fs::remove_dir(path))?)
}

impl Entry {
    fn read(path: &Path, rules: &Rules, allowance: &Allowance) -> Result<Entry> {
        let attributes = Attributes::of(path)?;
        let metadata = &attributes.metadata;

        let kind = if metadata.is_dir() {
            let read = |entry: fs::DirEntry| Ok((entry.file_name(), Entry::read(&entry.path(), rules, allowance)?));
            Kind::Folder(list(path)?.into_iter().map(read).collect::<Result<_>>()?)
        } else if metadata.is_file() {
            Kind::File(Content::read(&File::open(path)?, allowance)?)
        } else if metadata.is_symlink() {
            Kind::Link(fs::read_link(path)?)
        } else {
            Kind::Special
        };

        if let Some(attic) = &rules.attic {
            attic.keep(path)?;
        }
        Ok(Entry { seen: Version::of(metadata), attributes, kind })
    }

    fn note_link(&self, path: &Path, links: &mut Links) {
        let metadata = &self.attributes.metadata;
        if !metadata.is_dir() && metadata.nlink() > 1 {
            links.insert(metadata.ino(), path.to_owned());
        }
    }

    /// Removes all that is new below it, or has been moved there.
    fn remove_strangers(&self, path: &Path, links: &mut Links) -> Result<()> {
        self.note_link(path, links);

        let Kind::Folder(entries) = &self.kind else { return Ok(()) };
        for present in list(path)? {
            let kind = present.file_type()?;
            let is_same = |entry: &&Entry| entry.seen.inode == present.ino() && entry.file_type() == kind;

            match entries.get(&present.file_name()).filter(is_same) {
                Some(entry) => entry.remove_strangers(&present.path(), links)?,
                None => remove(&present.path())?,
            }
        }
        Ok(())
    }

    fn file_type(&self) -> fs::FileType {
        self.attributes.metadata.file_type()
    }

    fn restore(&mut self, path: &Path, rules: &Rules, links: &mut Links) -> Result<()> {
        let present = path.symlink_metadata().ok();
        if present.is_none() {
            self.bring_back(path, rules, links)?;
            self.note_link(path, links);
        }

        if !rules.trusts_times || present.is_none_or(|present| Version::of(&present) != self.seen) {
            if let Kind::File(content) = &self.kind {
                content.restore(&File::options().read(true).write(true).open(path)?)?;
            }
            self.attributes.restore(path)?;
            self.seen = Version::of(&path.symlink_metadata()?);
        }

        let Kind::Folder(entries) = &mut self.kind else { return Ok(()) };
        entries.iter_mut().try_for_each(|(name, entry)| {
            entry.restore(&path.join(name), rules, links).with_context(|| format!("in {}", name.display()))
        })
    }

    /// Gives it its name again. It is made anew only if the kernel has removed it, as an overlay does.
    fn bring_back(&self, path: &Path, rules: &Rules, links: &Links) -> Result<()> {
        if rules.attic.as_ref().is_some_and(|attic| attic.bring_back(self.seen.inode, path).is_ok()) {
            return Ok(());
        }

        let metadata = &self.attributes.metadata;
        if let Some(other) = links.get(&metadata.ino()) {
            return Ok(fs::hard_link(other, path)?);
        }

        match &self.kind {
            Kind::Folder(_) => fs::create_dir(path)?,
            Kind::File(_) => fs::write(path, "")?,
            Kind::Link(target) => symlink(target, path)?,
            Kind::Special => mknod(path, SFlag::from_bits_truncate(metadata.mode()), Mode::empty(), metadata.rdev())?,
        }

        if let Some(attic) = &rules.attic {
            attic.keep(path)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{FileExt, PermissionsExt};

    use super::*;
    use crate::files::open_place;

    /// A folder with some files, and its snapshot.
    struct Saved {
        folder: tempfile::TempDir,
        tree: Tree,
    }

    impl Saved {
        fn new() -> Saved {
            let folder = tempfile::tempdir().unwrap();
            fs::create_dir_all(folder.path().join("data/empty")).unwrap();
            fs::write(folder.path().join("data/log"), "first").unwrap();
            symlink("log", folder.path().join("data/link")).unwrap();

            let tree = Tree::read(open_place(folder.path()).unwrap(), true, &Allowance::of(1 << 20)).unwrap();
            Saved { folder, tree }
        }

        fn path(&self, name: &str) -> PathBuf {
            self.folder.path().join(name)
        }

        fn inodes(&self) -> [u64; 4] {
            ["data", "data/empty", "data/log", "data/link"]
                .map(|name| self.path(name).symlink_metadata().unwrap().ino())
        }
    }

    #[test]
    fn removed_files_and_folders_come_back_as_the_same_ones_each_time() {
        let mut saved = Saved::new();
        let before = saved.inodes();

        for _ in 0..2 {
            remove(&saved.path("data")).unwrap();
            fs::create_dir_all(saved.path("data/log/new")).unwrap();

            saved.tree.restore().unwrap();
            assert_eq!(saved.inodes(), before);
            assert_eq!(fs::read_to_string(saved.path("data/link")).unwrap(), "first");
        }
    }

    #[test]
    fn a_folder_that_was_moved_into_a_new_one_comes_back() {
        let mut saved = Saved::new();
        let before = saved.inodes();

        fs::create_dir(saved.path("old")).unwrap();
        fs::rename(saved.path("data"), saved.path("old/data")).unwrap();

        saved.tree.restore().unwrap();
        assert_eq!(saved.inodes(), before);
        assert!(!saved.path("old").exists());
    }

    #[test]
    fn two_names_lead_to_one_file_again_without_an_attic() {
        let folder = tempfile::tempdir().unwrap();
        let names = ["a", "b"].map(|name| folder.path().join(name));
        fs::write(&names[0], "first").unwrap();
        fs::hard_link(&names[0], &names[1]).unwrap();
        let mut tree = Tree::read(open_place(folder.path()).unwrap(), false, &Allowance::of(1 << 20)).unwrap();

        for removed in [&names[..1], &names[1..], &names] {
            removed.iter().try_for_each(fs::remove_file).unwrap();
            tree.restore().unwrap();

            assert_eq!(names[0].metadata().unwrap().nlink(), 2);
            assert_eq!(fs::read_to_string(&names[1]).unwrap(), "first");
        }
    }

    #[test]
    fn a_file_gets_its_content_and_its_mode_back() {
        let mut saved = Saved::new();
        let log = File::options().write(true).open(saved.path("data/log")).unwrap();
        let mode = log.metadata().unwrap().mode();
        saved.tree.restore().unwrap();

        log.write_all_at(b"later", 2).unwrap();
        log.set_permissions(fs::Permissions::from_mode(0o700)).unwrap();

        saved.tree.restore().unwrap();
        assert_eq!(fs::read_to_string(saved.path("data/log")).unwrap(), "first");
        assert_eq!(log.metadata().unwrap().mode(), mode);
    }

    #[test]
    fn a_file_beyond_the_allowance_is_refused_but_its_holes_do_not_count() {
        let folder = tempfile::tempdir().unwrap();
        let read = || Tree::read(open_place(folder.path()).unwrap(), false, &Allowance::of(1 << 20));

        File::create(folder.path().join("sparse")).unwrap().set_len(1 << 30).unwrap();
        assert!(read().is_ok());

        fs::write(folder.path().join("full"), vec![1; 2 << 20]).unwrap();
        assert!(read().is_err());
    }
}
