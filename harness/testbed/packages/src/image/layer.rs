//! Unpacks [layers], and the archives that contain them. Every path is resolved as if the folder were the root, so no
//! entry reaches outside of it.
//!
//! [layers]: https://github.com/opencontainers/image-spec/blob/main/layer.md

use std::collections::HashSet;
use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use grudge_linux::{rooted, sandbox};
use grudge_store::compression::Compression;
use sha2::{Digest, Sha256};
use tar::{Archive, Entry, EntryType};

use crate::cache;

/// The beginning of the name of an entry that removes a file of the lower layers.
const WHITEOUT: &str = ".wh.";

/// The name of an entry that removes all that the lower layers have in its folder.
const OPAQUE: &str = ".wh..wh..opq";

/// The compressions that engines read and Grudge does not, with the first bytes of their files.
const OTHER_COMPRESSIONS: [(&str, &[u8]); 2] = [("xz", b"\xfd7zXZ\0"), ("bzip2", b"BZh")];

/// Applies a layer to the files of those below it, and returns the digest of its content.
pub(super) fn apply(layer: &Path, root: &Path) -> Result<String> {
    let mut archive = Archive::new(Hashing { inner: decompressed(layer)?, hasher: Sha256::new() });
    archive.set_preserve_permissions(true);
    archive.set_preserve_ownerships(sandbox::has_all_users());

    let mut target = Target { root, written: HashSet::new(), skipped: HashSet::new() };
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        target.apply(&mut entry, &path).with_context(|| format!("at {}", path.display()))?;
    }

    // The digest includes the padding after the last entry.
    let mut rest = archive.into_inner();
    io::copy(&mut rest, &mut io::sink())?;
    Ok(format!("sha256:{}", cache::hexadecimal(&rest.hasher.finalize())))
}

/// Unpacks the wanted entries of an archive of images, without their owners and setuid bits.
pub(super) fn unpack_archive(archive: &Path, folder: &Path, is_wanted: fn(&Path) -> bool) -> Result<()> {
    fs::create_dir_all(folder)?;
    let mut target = Target { root: folder, written: HashSet::new(), skipped: HashSet::new() };

    for entry in Archive::new(decompressed(archive)?).entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        if is_wanted(path.strip_prefix(".").unwrap_or(&path)) {
            target.apply(&mut entry, &path)?;
        }
    }
    Ok(())
}

/// Opens a file, and recognises its compression by its first bytes. `docker save` names no media types.
fn decompressed(path: &Path) -> Result<Box<dyn Read>> {
    ensure!(fs::metadata(path)?.is_file(), "it is no regular file");

    let mut file = BufReader::with_capacity(1 << 16, File::open(path)?);
    let beginning = file.fill_buf()?;
    for (name, magic) in OTHER_COMPRESSIONS {
        ensure!(!beginning.starts_with(magic), "it is compressed with {name}: decompress it, or use gzip or zstd");
    }

    Ok(match Compression::of_magic(beginning) {
        Some(compression) => compression.read(file)?,
        None => Box::new(file),
    })
}

struct Hashing {
    inner: Box<dyn Read>,
    hasher: Sha256,
}

impl Read for Hashing {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        self.hasher.update(&buffer[..length]);
        Ok(length)
    }
}

/// The folder into which one archive is unpacked.
struct Target<'a> {
    root: &'a Path,
    /// The places that the archive has written, and the folders above them. Its own whiteouts spare them.
    written: HashSet<PathBuf>,
    /// The places of its devices and pipes.
    skipped: HashSet<PathBuf>,
}

impl Target<'_> {
    /// Returns the place of an entry. A symbolic link at its end is the entry itself, so it is not followed.
    fn place_of(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        let Some((folder, name)) = path.parent().zip(path.file_name()) else { return Ok(None) };
        Ok(Some(rooted::resolve(self.root, folder)?.join(name)))
    }

    fn apply(&mut self, entry: &mut Entry<'_, impl Read>, path: &Path) -> Result<()> {
        let Some(place) = self.place_of(path)? else { return Ok(()) };
        let folder = place.parent().expect("it lies below the root");

        match place.file_name().and_then(|name| name.to_str()).unwrap_or_default() {
            OPAQUE => Ok(self.remove_older_entries(folder)?),
            name if name.starts_with(WHITEOUT) => {
                let hidden = &name[WHITEOUT.len()..];
                ensure!(!["", ".", ".."].contains(&hidden), "it hides no file");
                Ok(self.remove_older(&folder.join(hidden))?)
            }
            _ => self.write(entry, &place),
        }
    }

    fn write(&mut self, entry: &mut Entry<'_, impl Read>, place: &Path) -> Result<()> {
        // Devices are the machine's, and an image must not make its own.
        let kind = entry.header().entry_type();
        let original = entry.link_name()?.map(|name| self.place_of(&name)).transpose()?.flatten();
        let is_special =
            matches!(kind, EntryType::Char | EntryType::Block | EntryType::Fifo | EntryType::XGlobalHeader);
        if is_special || (kind.is_hard_link() && original.as_ref().is_some_and(|it| self.skipped.contains(it))) {
            self.skipped.insert(place.to_owned());
            return Ok(());
        }

        create_folders(place.parent().expect("it lies below the root"))?;
        if !(kind.is_dir() && is_folder(place)) {
            remove(place)?;
        }

        if kind.is_hard_link() {
            fs::hard_link(original.context("the link has no target")?, place)?;
        } else {
            entry.unpack(place)?;
        }

        // An ordinary user could not write the entries of a read-only folder.
        if is_folder(place) {
            fs::set_permissions(place, Permissions::from_mode(fs::metadata(place)?.permissions().mode() | 0o700))?;
        }

        for path in place.ancestors().take_while(|path| *path != self.root) {
            if !self.written.insert(path.to_owned()) {
                break;
            }
        }
        Ok(())
    }

    /// Removes what lower layers have at this place or below it.
    fn remove_older(&self, place: &Path) -> io::Result<()> {
        if self.written.contains(place) { self.remove_older_entries(place) } else { remove(place) }
    }

    fn remove_older_entries(&self, folder: &Path) -> io::Result<()> {
        if !is_folder(folder) {
            return Ok(());
        }
        fs::read_dir(folder)?.try_for_each(|entry| self.remove_older(&entry?.path()))
    }
}

/// Creates a folder and those above it, so that all users of the image can enter them whatever the umask is.
pub(super) fn create_folders(folder: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = folder.ancestors().take_while(|folder| !folder.is_dir()).collect();
    for folder in missing.into_iter().rev() {
        fs::create_dir(folder)?;
        fs::set_permissions(folder, Permissions::from_mode(0o755))?;
    }
    Ok(())
}

/// Returns true for a folder, and false for a symbolic link to one.
fn is_folder(place: &Path) -> bool {
    place.symlink_metadata().is_ok_and(|file| file.is_dir())
}

fn remove(place: &Path) -> io::Result<()> {
    match place.symlink_metadata() {
        Ok(file) if file.is_dir() => fs::remove_dir_all(place),
        Ok(_) => fs::remove_file(place),
        Err(_) => Ok(()),
    }
}
