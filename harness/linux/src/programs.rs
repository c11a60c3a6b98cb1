//! The programs of this machine.

use std::env;
use std::path::Path;

/// Returns true if a folder of `PATH` has a file of that name.
pub fn is_on_path(name: &Path) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path).any(|folder| folder.join(name).is_file())
}
