//! Packages of PyPI, by pip.
//!
//! A pin names a version, `redis==5.2.1`, once for each of its files that may be used. pip verifies them.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use super::{Installation, Pin, cache};

/// The link to the interpreter for which a folder was filled. Compiled modules work with no other version.
const INTERPRETER: &str = "bin/python3";

const ADVICE: &str = "install Python with pip: sudo apt-get install python3-pip";

pub(super) fn install(names: &[String], pins: &[Pin], installation: &Installation<'_>) -> Result<()> {
    // Outside of any virtual environment, whose own modules could hide those of the package.
    let mut question = Command::new("python3");
    question.args(["-c", "import os, sys; print(os.path.realpath(sys.executable))"]);
    let interpreter = installation.ask(question, ADVICE)?;

    let mut pip = Command::new("python3");
    pip.args(["-m", "pip", "install", "--no-input", "--no-cache-dir", "--disable-pip-version-check", "--target"]);
    pip.arg(installation.folder).env("PIP_ROOT_USER_ACTION", "ignore");
    if pins.is_empty() {
        pip.args(names);
    } else {
        let list = installation.downloads()?.join("requirements.txt");
        fs::write(&list, requirements(pins)).with_context(|| cache::unwritable(&list))?;
        pip.args(["--require-hashes", "--no-deps", "--requirement"]).arg(list);
    }
    installation.run(pip, ADVICE)?;

    let link = installation.folder.join(INTERPRETER);
    let linked = fs::create_dir_all(link.with_file_name("")).and_then(|()| symlink(interpreter, &link));
    linked.with_context(|| cache::unwritable(&link))
}

/// Returns a file of requirements, with one line for each version.
fn requirements(pins: &[Pin]) -> String {
    let mut lines = BTreeMap::<&str, Vec<String>>::new();
    for pin in pins {
        lines.entry(&pin.name).or_insert_with(|| vec![pin.name.clone()]).push(format!("--hash=sha256:{}", pin.sha256));
    }
    lines.into_values().map(|words| words.join(" ") + "\n").collect()
}

/// Returns false if the interpreter of a folder is gone, as after an upgrade of the machine.
pub(super) fn has_interpreter(folder: &Path) -> bool {
    folder.join(INTERPRETER).exists()
}
