//! Damage to a node's files, made underneath the mount and durable at once.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, chown};
use std::path::Path;

use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::layers::WHITEOUT;
use super::state::{DiskState, NodeFile};
use super::{DATA, DamageOrder, FileChange, FileChoice, FileDamage, Flip};
use crate::attic;

/// Number of draws to find a byte that is not zero, since many files consist mostly of zeros.
const DRAWS: usize = 64;

/// An older copy of a file.
#[derive(Debug)]
pub(super) struct FileCopy {
    of: NodeFile,
    /// A file without a name.
    content: File,
}

/// The result of a [`DamageOrder`].
#[derive(Default)]
pub(super) struct Damaged {
    pub changes: Vec<FileChange>,
    /// The files whose content the kernel may have cached.
    pub inodes: Vec<u64>,
    pub copies: Vec<FileCopy>,
}

/// Damages the chosen files. `trash` is a folder for copies.
pub(super) fn damage(state: &mut DiskState, order: &DamageOrder, trash: &Path) -> io::Result<Damaged> {
    let mut rng = ChaCha8Rng::seed_from_u64(order.seed);
    let mut files = state.files_of_node()?;
    files.retain(|file| order.pattern.matches(&file.path) && order.fits(&file.metadata));
    if order.is_node_up && order.damage == FileDamage::Remove {
        files.retain(|file| file.path.is_relative());
    }

    let mut damaged = Damaged::default();
    for file in choose(files, order.which, &mut rng) {
        let length = file.metadata.len();
        let opened = state.open_durable(&file.on_disk, file.metadata.ino())?;
        let offset = order.offset.and_then(|offset| position(offset, length));

        let seen = match order.damage {
            FileDamage::Flip => {
                let Flip { offset, before, .. } = flip_bit(&opened, &file.path, offset, &mut rng)?;
                format!("byte {offset} of {length} is {:#04x} instead of {before:#04x}", byte_at(&opened, offset)?)
            }
            FileDamage::Truncate => {
                opened.set_len(offset.map_or_else(|| used_offset(&opened, &mut rng), Ok)?)?;
                format!("has {} bytes instead of {length}", opened.metadata()?.len())
            }
            FileDamage::Remove => {
                let path = state.durable_path(&file.on_disk)?;
                attic::remove_file(&path)?;

                // The machine's file of that name must not show through.
                if file.path.is_absolute() && file.path.exists() {
                    mkfifo(&path, Mode::from_bits_truncate(WHITEOUT))?;
                }
                format!("is gone, with {length} bytes")
            }
            FileDamage::Restore => {
                let mut content = tempfile::tempfile_in(trash)?;
                let copied = io::copy(&mut &opened, &mut content)?;
                damaged.copies.push(FileCopy { of: file.clone(), content });
                format!("was copied, with {copied} bytes")
            }
        };

        damaged.inodes.push(file.metadata.ino());
        damaged.changes.push(FileChange { file: file.path, seen });
    }
    Ok(damaged)
}

/// Puts older copies back, also where a file has been removed since.
pub(super) fn restore(state: &mut DiskState, copies: Vec<FileCopy>) -> io::Result<Damaged> {
    let mut damaged = Damaged::default();
    for FileCopy { of, mut content } in copies {
        let path = state.durable_path(&of.on_disk)?;
        if fs::metadata(&path).is_ok_and(|present| present.mode() == WHITEOUT) {
            attic::remove_file(&path)?;
        }

        let present = fs::metadata(&path).ok();
        if present.is_none() {
            path.parent().map(fs::create_dir_all).transpose()?;
            File::create(&path)?.set_permissions(of.metadata.permissions())?;
            chown(&path, Some(of.metadata.uid()), Some(of.metadata.gid()))?;
        }

        // The file is overwritten in place, so that a process that has it open sees the old content, too.
        let inode = fs::metadata(&path)?.ino();
        let mut file = state.open_durable(&of.on_disk, inode)?;
        io::Seek::rewind(&mut content)?;
        let length = io::copy(&mut content, &mut file)?;
        file.set_len(length)?;

        let before = present.map_or_else(|| "none".to_owned(), |present| present.len().to_string());
        let seen = format!("has its older {} bytes instead of {before}", file.metadata()?.len());
        damaged.inodes.push(inode);
        damaged.changes.push(FileChange { file: of.path, seen });
    }
    Ok(damaged)
}

impl DamageOrder {
    /// Returns true if a file has a byte that can be damaged so.
    fn fits(&self, file: &Metadata) -> bool {
        let needs_byte = matches!(self.damage, FileDamage::Flip | FileDamage::Truncate);
        !needs_byte || position(self.offset.unwrap_or(0), file.len()).is_some()
    }
}

/// Returns the byte at this offset from the beginning or the end, if the file has it.
fn position(offset: i64, length: u64) -> Option<u64> {
    let from = if offset < 0 { length } else { 0 };
    from.checked_add_signed(offset).filter(|position| *position < length)
}

fn choose(mut files: Vec<NodeFile>, which: FileChoice, rng: &mut ChaCha8Rng) -> Vec<NodeFile> {
    let changed = |file: &NodeFile| file.metadata.modified().ok();
    match which {
        _ if files.is_empty() => files,
        FileChoice::All => files,
        FileChoice::One => vec![files.swap_remove(rng.random_range(0..files.len()))],
        FileChoice::Newest => files.into_iter().max_by_key(changed).into_iter().collect(),
        FileChoice::Oldest => files.into_iter().min_by_key(changed).into_iter().collect(),
    }
}

/// Flips a bit of a file that is not open, if there is one.
pub(super) fn flip_any(state: &mut DiskState, seed: u64) -> io::Result<Option<Flip>> {
    let open = state.open_files();
    let mut closed = state.files_of_node()?;
    closed.retain(|file| file.metadata.len() > 0 && !open.contains(&file.metadata.ino()));

    // Outside its data a node mostly has configuration and caches, so those count only if it has no data.
    if closed.iter().any(|file| file.path.starts_with(DATA)) {
        closed.retain(|file| file.path.starts_with(DATA));
    }
    if closed.is_empty() {
        return Ok(None);
    }

    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let chosen = &closed[rng.random_range(0..closed.len())];
    let file = state.open_durable(&chosen.on_disk, chosen.metadata.ino())?;
    flip_bit(&file, &chosen.on_disk, None, &mut rng).map(Some)
}

/// Flips a random bit of the byte at that offset, or of a random one. The file must not be empty.
fn flip_bit(file: &File, path: &Path, offset: Option<u64>, rng: &mut ChaCha8Rng) -> io::Result<Flip> {
    let offset = offset.map_or_else(|| used_offset(file, rng), Ok)?;
    let before = byte_at(file, offset)?;
    let bit = rng.random_range(0..8);
    file.write_all_at(&[before ^ (1 << bit)], offset)?;
    Ok(Flip { file: path.to_owned(), offset, bit, before })
}

/// Draws the offset of a byte that is in use. The file must not be empty.
fn used_offset(file: &File, rng: &mut ChaCha8Rng) -> io::Result<u64> {
    let mut end = file.metadata()?.len();
    let mut offset = 0;
    for _ in 0..DRAWS {
        offset = rng.random_range(0..end);
        if byte_at(file, offset)? != 0 {
            break;
        }
        // A log is often allocated far beyond its records, so the search moves towards the beginning.
        end = (end - end / 4).max(1);
    }
    Ok(offset)
}

fn byte_at(file: &File, offset: u64) -> io::Result<u8> {
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    Ok(byte[0])
}
