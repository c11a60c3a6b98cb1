//! The folder in which grudge keeps what it installs. Any part of it may be removed while no test runs.

use std::path::{self, Path, PathBuf};
use std::{env, fs, io};

use anyhow::{Context, Result};
use grudge_linux::files::open_folders;
use sha2::{Digest, Sha256};

/// The number of hexadecimal digits of a hash in the name of a folder.
const HASH_DIGITS: usize = 12;

/// The most characters before them. The first line of a script names its interpreter there, and is limited.
const MAX_NAME_CHARS: usize = 40;

/// Returns the cache: `$GRUDGE_CACHE`, or `grudge` in the user's folder of caches.
pub(crate) fn root() -> PathBuf {
    let variable = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let caches = || variable("XDG_CACHE_HOME").unwrap_or_else(|| env::home_dir().unwrap_or_default().join(".cache"));

    let root = variable("GRUDGE_CACHE").unwrap_or_else(|| caches().join("grudge"));
    path::absolute(&root).unwrap_or(root)
}

/// Returns the folder for one thing: its name for people, and a hash of what identifies it.
pub fn folder(kind: &str, name: &str, identity: &[u8]) -> PathBuf {
    let words: Vec<&str> = name.split(|c: char| !c.is_ascii_alphanumeric() && c != '.').collect();
    let name = words.into_iter().filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-");
    let name: String = name.chars().take(MAX_NAME_CHARS).collect();

    let hash = hexadecimal(&Sha256::digest(identity));
    root().join(kind).join(format!("{name}-{}", &hash[..HASH_DIGITS]))
}

pub(super) fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
}

/// Returns the path of a folder with a further extension.
pub(super) fn beside(folder: &Path, extension: &str) -> PathBuf {
    let mut path = folder.as_os_str().to_owned();
    path.push(format!(".{extension}"));
    path.into()
}

/// Removes a folder of the cache, if it exists.
pub(super) fn remove(folder: &Path) -> Result<()> {
    match open_folders(folder).and_then(|()| fs::remove_dir_all(folder)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.with_context(|| unwritable(folder)),
    }
}

/// Returns the message for a path of the cache that cannot be written.
pub fn unwritable(path: &Path) -> String {
    format!("cannot write {} (GRUDGE_CACHE names another folder for the cache)", path.display())
}
