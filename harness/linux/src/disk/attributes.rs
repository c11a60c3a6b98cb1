//! Extended attributes of the files underneath.
//!
//! `system.posix_acl_access` and the like are rejected as on a file system without access control lists: the kernel
//! would not check them before it permits an access (`fuse_get_inode_acl`).

use std::ffi::{CString, OsStr};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use nix::errno::Errno;
use nix::libc;

type SysResult<T> = Result<T, Errno>;

/// The beginnings of the names that a node's overlays use. They are stored under [`STORED_PREFIX`], since the folder
/// underneath may lie on an overlay itself, which keeps such names to itself.
const OF_OVERLAYS: [&str; 2] = ["trusted.overlay.", "user.overlay."];
const STORED_PREFIX: &str = "user.grudge-overlay.";

fn text(text: &OsStr) -> SysResult<CString> {
    CString::new(text.as_bytes()).map_err(|_| Errno::EINVAL)
}

fn is_refused(name: &[u8]) -> bool {
    name.starts_with(b"system.") || name.starts_with(STORED_PREFIX.as_bytes())
}

fn named(path: &Path, name: &OsStr) -> SysResult<(CString, CString)> {
    if is_refused(name.as_bytes()) {
        return Err(Errno::EOPNOTSUPP);
    }
    let name = name.as_bytes();
    let of_overlay = OF_OVERLAYS.iter().find_map(|prefix| name.strip_prefix(prefix.as_bytes()));
    let stored = of_overlay.map_or_else(|| name.to_vec(), |rest| [STORED_PREFIX.as_bytes(), rest].concat());
    Ok((text(path.as_os_str())?, text(OsStr::from_bytes(&stored))?))
}

pub(super) fn set(path: &Path, name: &OsStr, value: &[u8], flags: i32) -> SysResult<()> {
    let (path, name) = named(path, name)?;
    // SAFETY: two texts that end with a zero, and as many bytes as are given.
    let set = unsafe { libc::setxattr(path.as_ptr(), name.as_ptr(), value.as_ptr().cast(), value.len(), flags) };
    Errno::result(set).map(drop)
}

pub(super) fn get(path: &Path, name: &OsStr) -> SysResult<Vec<u8>> {
    let (path, name) = named(path, name)?;
    // SAFETY: two texts that end with a zero, and room for as many bytes as are given.
    read(|room, length| unsafe { libc::getxattr(path.as_ptr(), name.as_ptr(), room.cast(), length) })
}

pub(super) fn remove(path: &Path, name: &OsStr) -> SysResult<()> {
    let (path, name) = named(path, name)?;
    // SAFETY: two texts that end with a zero.
    Errno::result(unsafe { libc::removexattr(path.as_ptr(), name.as_ptr()) }).map(drop)
}

/// Returns all names, each followed by a zero; `trusted.*` only for root (xattr(7)).
pub(super) fn list(path: &Path, for_root: bool) -> SysResult<Vec<u8>> {
    let path = text(path.as_os_str())?;
    // SAFETY: a text that ends with a zero, and room for as many bytes as are given.
    let all = read(|room, length| unsafe { libc::listxattr(path.as_ptr(), room.cast(), length) })?;
    let shown = |name: &&[u8]| !is_refused(name) && (for_root || !name.starts_with(b"trusted."));
    Ok(all.split_inclusive(|byte| *byte == 0).filter(shown).flatten().copied().collect())
}

/// Reads the length and then the value, and repeats that if it has grown in between.
fn read(call: impl Fn(*mut u8, usize) -> isize) -> SysResult<Vec<u8>> {
    loop {
        let length = Errno::result(call(std::ptr::null_mut(), 0))?.unsigned_abs();
        let mut bytes = vec![0; length];
        match Errno::result(call(bytes.as_mut_ptr(), length)) {
            Err(Errno::ERANGE) => {}
            read => {
                bytes.truncate(read?.unsigned_abs());
                return Ok(bytes);
            }
        }
    }
}
