//! Applications of several services from Compose files, and tests in Python.

mod compose;
mod own_checks;
mod python;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::MutexGuard;

use crate::binary::{command, is_installed, printed, turn};

/// Returns the path of a file beside this one.
fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/integration/applications").join(name)
}

/// The folder of a user.
struct Project {
    folder: tempfile::TempDir,
    _turn: MutexGuard<'static, ()>,
}

impl Project {
    /// Creates one with these images of `images.py`; none if the test is skipped.
    fn with_images(names: &[&str]) -> Option<Project> {
        let _turn = turn("an application").filter(|_| is_installed("redis"))?;
        let folder = tempfile::tempdir().expect("a temporary folder");

        let Ok(built) = Command::new("python3").arg(fixture("images.py")).arg(folder.path()).args(names).output()
        else {
            grudge_testing::skip("python3", "python3 is not installed");
            return None;
        };
        assert!(built.status.success(), "{}", printed(&built));
        Some(Project { folder, _turn })
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.with_file_name("")).and_then(|()| fs::write(path, text)).expect(name);
    }

    fn copy(&self, from: &str, name: &str) {
        fs::copy(fixture(from), self.folder.path().join(name)).expect(from);
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).expect(name)
    }

    /// Runs a command, and expects an exit code and these texts in its output.
    fn expect(&self, line: &str, code: i32, texts: &[&str]) {
        let folder = self.folder.path();
        let output = command(folder, line).env("GRUDGE_CACHE", folder.join("cache")).output().expect("it runs");
        assert_eq!(output.status.code(), Some(code), "grudge {line}\n{}", printed(&output));

        let unwrapped = Vec::from_iter(printed(&output).split_whitespace()).join(" ");
        for text in texts {
            assert!(unwrapped.contains(text), "grudge {line} does not say `{text}`:\n{}", printed(&output));
        }
    }
}
