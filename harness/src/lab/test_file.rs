//! The file from which a child process reads its test. Several runs may share a store, so each has its own.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use tempfile::NamedTempFile;

const PREFIX: &str = ".test-";
const SUFFIX: &str = ".toml";

/// Creates an empty one in `store`, which is locked until it is dropped and removed. Those that a killed process has
/// left there are removed now.
pub(super) fn create(store: &Path) -> io::Result<NamedTempFile> {
    // Otherwise another process could take the new file for an abandoned one, before it is locked.
    let turn = File::open(store)?;
    turn.lock()?;

    for entry in fs::read_dir(store)?.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_ours = name.starts_with(PREFIX) && name.ends_with(SUFFIX);
        if is_ours && File::open(entry.path()).is_ok_and(|file| file.try_lock().is_ok()) {
            // It may belong to another user, and then stays.
            let _ = fs::remove_file(entry.path());
        }
    }

    let file = tempfile::Builder::new().prefix(PREFIX).suffix(SUFFIX).tempfile_in(store)?;
    file.as_file().lock()?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_that_no_process_uses_is_removed() {
        let store = tempfile::tempdir().expect("a temporary folder");
        let in_use = create(store.path()).expect("it is created");
        let abandoned = store.path().join(".test-old.toml");
        fs::write(&abandoned, "").expect("it is written");

        let _next = create(store.path()).expect("it is created");
        assert_eq!([in_use.path().exists(), abandoned.exists()], [true, false]);
    }
}
