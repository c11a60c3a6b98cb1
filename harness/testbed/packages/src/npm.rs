//! Packages of npm, by its client.
//!
//! A pin names a folder below `node_modules` and the version in it: `ws@8.18.0`, or `a/node_modules/ws@7.5.10` for the
//! copy that `a` has for itself.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use super::{Installation, Pin, cache};

/// The folder of the modules, and that of their programs.
pub(super) const MODULES: &str = "node_modules";
pub(super) const PROGRAMS: &str = "node_modules/.bin";

const ADVICE: &str = "install Node.js 26, which includes npm: https://nodejs.org/en/download";

pub(super) fn install(names: &[String], pins: &[Pin], installation: &Installation<'_>) -> Result<()> {
    let downloads = installation.downloads()?;
    let folder = installation.folder;
    fs::create_dir_all(folder).with_context(|| cache::unwritable(folder))?;

    let mut last = npm(&downloads);
    last.arg("--prefix").arg(folder);
    if pins.is_empty() {
        last.arg("install").args(names);
    } else {
        unpack_all(pins, &downloads, installation)?;

        // This links their programs and runs their scripts, now that all files are verified.
        last.arg("rebuild");
    }
    installation.run(last, ADVICE)
}

/// A module that a pin names.
struct PinnedModule<'a> {
    pin: &'a Pin,
    /// Its folder below `node_modules`.
    place: &'a str,
    name: &'a str,
    version: &'a str,
}

impl<'a> PinnedModule<'a> {
    fn of(pin: &'a Pin) -> Result<PinnedModule<'a>> {
        let parts = pin.name.rsplit_once('@').filter(|(place, _)| !place.is_empty());
        let (place, version) = parts.with_context(|| format!("`{}` lacks a version, as in ws@8.18.0", pin.name))?;
        let name = place.rsplit("/node_modules/").next().unwrap_or(place);
        Ok(PinnedModule { pin, place, name, version })
    }

    /// Verifies the file that `npm pack` has written for it, and puts its content in place.
    fn unpack(&self, downloads: &Path, installation: &Installation<'_>) -> Result<()> {
        let file = format!("{}-{}.tgz", self.name.trim_start_matches('@'), self.version).replace('/', "-");
        let file = downloads.join(file);
        self.pin.sha256.verify(&file).with_context(|| format!("cannot use {}", self.pin.name))?;

        let folder = installation.folder.join(MODULES).join(self.place);
        fs::create_dir_all(&folder).with_context(|| cache::unwritable(&folder))?;

        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "--strip-components=1", "-xf"]).arg(file).arg("-C").arg(folder);
        installation.run(tar, "install it with: sudo apt-get install tar")
    }
}

/// Downloads exactly these modules, and unpacks them.
fn unpack_all(pins: &[Pin], downloads: &Path, installation: &Installation<'_>) -> Result<()> {
    let modules = pins.iter().map(PinnedModule::of).collect::<Result<Vec<_>>>()?;

    let mut pack = npm(downloads);
    pack.args(["pack", "--ignore-scripts", "--loglevel=error"]);
    pack.args(modules.iter().map(|module| format!("{}@{}", module.name, module.version)));
    installation.run(pack, ADVICE)?;

    modules.iter().try_for_each(|module| module.unpack(downloads, installation))
}

/// Returns the beginning of a command of npm that keeps its own files in a folder.
fn npm(folder: &Path) -> Command {
    let mut command = Command::new("npm");
    command.current_dir(folder).arg("--cache").arg(folder.join("cache"));
    command.args(["--no-audit", "--no-fund", "--no-update-notifier"]);
    command
}
