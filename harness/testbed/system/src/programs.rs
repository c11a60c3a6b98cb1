//! The client programs and scripts of the built-in systems, and the package for tests in Python. They are part of this
//! binary, and run from the cache.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use anyhow::{Context, Result};
use grudge_nodes_catalog::{self as systems, Program};
use grudge_packages::cache;
use sha2::{Digest, Sha256};

/// What `{here}` becomes in a built-in system. It stays so in the file of a test, which then works on any machine.
pub(super) const PLACEHOLDER: &str = "{grudge:systems}";

macro_rules! python_package {
    ($($module:literal),*) => {
        [$(Program {
            path: concat!("python/grudge/", $module, ".py"),
            text: include_str!(concat!("../python/grudge/", $module, ".py")),
        }),*]
    };
}

fn all() -> impl Iterator<Item = Program> {
    let python = python_package![
        "__init__",
        "__main__",
        "assertions",
        "checks",
        "client",
        "generators",
        "harness",
        "plan",
        "pytest_plugin",
        "serve",
        "states"
    ];
    systems::programs().chain(python)
}

/// Returns the command of the client program for a test in Python, which needs nothing installed but the interpreter.
pub(super) fn python_client(file: &str) -> Vec<String> {
    let file = if file.starts_with(['/', '{']) { file.to_owned() } else { format!("{{here}}/{file}") };
    vec!["python3".to_owned(), format!("{PLACEHOLDER}/python/grudge/__main__.py"), file]
}

/// Returns the folder that stands for `nodes/systems`. Each version of the programs has its own.
pub(super) fn folder() -> PathBuf {
    static DIGEST: LazyLock<Vec<u8>> = LazyLock::new(|| {
        let texts: Vec<&str> = all().flat_map(|program| [program.path, program.text]).collect();
        Sha256::digest(texts.join("\0")).to_vec()
    });
    cache::folder("systems", env!("CARGO_PKG_VERSION"), &DIGEST)
}

/// Writes those programs that are not there.
pub(super) fn write() -> Result<()> {
    let folder = folder();
    for program in all() {
        let path = folder.join(program.path);
        if fs::read(&path).ok().is_none_or(|written| written != program.text.as_bytes()) {
            replace(&path, program.text).with_context(|| cache::unwritable(&path))?;
        }
    }
    Ok(())
}

/// Writes a file in one step, since another test may start the program at that moment.
fn replace(path: &Path, text: &str) -> std::io::Result<()> {
    let folder = path.with_file_name("");
    fs::create_dir_all(&folder)?;

    let mut unfinished = tempfile::Builder::new().permissions(fs::Permissions::from_mode(0o644)).tempfile_in(folder)?;
    unfinished.write_all(text.as_bytes())?;
    unfinished.persist(path)?;
    Ok(())
}
