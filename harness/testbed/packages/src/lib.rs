//! Packages of other people's software, installed into grudge's [`cache`] and never into the machine.
//!
//! A package has a folder whose name follows from its description, so releases and systems share it. The folder counts
//! only once it has a mark, which is written last: an installation that was killed is begun again.
//!
//! A package with [pins](pin) is made of exactly those files. Without any, its registry chooses them.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

mod archive;
pub mod cache;
mod checksum;
mod conda;
mod debian;
mod image;
mod npm;
mod pin;
mod processor;
mod pypi;
mod table;
mod tool;

use std::fmt;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use archive::Archive;
pub use conda::client as conda_client;
use debian::DebianPackages;
pub use image::{HealthCheck, ImageName, UnpackedImage};
use pin::Pin;
pub use processor::Processor;
use serde::{Deserialize, Serialize};
use table::PackageTable;
use tool::Installation;

/// The file that marks a complete installation.
const MARK: &str = ".grudge-installed";

/// The folders of a package that hold programs, unless it names others.
const PROGRAM_FOLDERS: [&str; 4] = ["bin", "sbin", "usr/bin", "usr/sbin"];

/// Software from one source, in one folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "PackageTable"))]
#[serde(try_from = "PackageTable", into = "PackageTable")]
pub struct Package {
    source: Source,
    /// The folders in it that come first on `PATH`; the usual ones if empty.
    path: Vec<String>,
    /// The files that its description pins.
    pins: Vec<Pin>,
}

/// The origin of a package.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Source {
    /// Packages of conda-forge, with their dependencies.
    Conda(Vec<String>),
    /// Packages of PyPI, with their dependencies.
    Pypi(Vec<String>),
    /// Packages of npm, with their dependencies.
    Npm(Vec<String>),
    Debian(DebianPackages),
    Archive(Archive),
    /// A folder of the user, which is used where it is.
    Folder(String),
}

impl Package {
    /// Returns the texts that may have placeholders.
    pub fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let of_source = match &mut self.source {
            Source::Conda(names) | Source::Pypi(names) | Source::Npm(names) => names,
            Source::Debian(debian) => &mut debian.names,
            Source::Archive(Archive { location: text, .. }) | Source::Folder(text) => std::slice::from_mut(text),
        };
        of_source.iter_mut().chain(&mut self.path)
    }

    /// Makes the relative paths of its files on this machine begin at `here`.
    pub fn resolve_paths(&mut self, here: &Path) {
        let paths = match &mut self.source {
            Source::Archive(archive) if !archive.is_remote() => vec![&mut archive.location],
            Source::Folder(path) => vec![path],
            Source::Pypi(names) | Source::Npm(names) => names.iter_mut().filter(|name| name.starts_with('.')).collect(),
            _ => return,
        };

        for path in paths {
            *path = here.join(&*path).display().to_string();
        }
    }

    /// Returns the folder in which it is, or will be.
    pub fn folder(&self) -> PathBuf {
        let name = match &self.source {
            Source::Conda(names) | Source::Pypi(names) | Source::Npm(names) => &names[0],
            Source::Debian(debian) => &debian.names[0],
            Source::Archive(archive) => &archive.file_name(),
            Source::Folder(path) => return path.into(),
        };

        let beyond_description = match &self.source {
            Source::Archive(archive) => archive.sha256.to_string(),
            Source::Debian(debian) => debian.mirror.clone().unwrap_or_default(),
            _ => String::new(),
        };
        let pins: Vec<String> = self.pins_in_force().iter().map(|pin| pin.sha256.to_string()).collect();
        cache::folder("packages", name, format!("{self}{beyond_description}{}", pins.concat()).as_bytes())
    }

    /// Returns true if its description has pins.
    pub fn has_own_pins(&self) -> bool {
        !self.pins.is_empty()
    }

    /// Returns true if checksums decide which files it is made of.
    pub fn is_pinned(&self) -> bool {
        matches!(self.source, Source::Archive(_)) || !self.pins_in_force().is_empty()
    }

    /// Returns its own pins, or else those that come with grudge.
    fn pins_in_force(&self) -> &[Pin] {
        // Another mirror has other files.
        let bundled_fit = match &self.source {
            Source::Conda(_) | Source::Pypi(_) | Source::Npm(_) => true,
            Source::Debian(debian) => debian.mirror.is_none(),
            Source::Archive(_) | Source::Folder(_) => false,
        };
        if bundled_fit && !self.has_own_pins() { Pin::bundled(&self.to_string()) } else { &self.pins }
    }

    /// Returns the folders with its programs.
    pub fn program_folders(&self) -> Vec<PathBuf> {
        let folder = self.folder();
        let named = self.path.iter().map(String::as_str);

        // The interpreter of a package of PyPI is in `bin`, whatever other folders it names.
        let usual = match self.source {
            Source::Npm(_) if self.path.is_empty() => &[npm::PROGRAMS][..],
            _ if self.path.is_empty() => &PROGRAM_FOLDERS[..],
            Source::Pypi(_) => &PROGRAM_FOLDERS[..1],
            _ => &[],
        };
        named.chain(usual.iter().copied()).map(|name| folder.join(name)).filter(|path| path.is_dir()).collect()
    }

    /// Returns the folder with its Python modules, if it has one that Python does not find by itself.
    pub fn python_folder(&self) -> Option<PathBuf> {
        matches!(self.source, Source::Pypi(_)).then(|| self.folder())
    }

    /// Returns the folder with its modules for Node.js, if it has one.
    pub fn node_folder(&self) -> Option<PathBuf> {
        matches!(self.source, Source::Npm(_)).then(|| self.folder().join(npm::MODULES))
    }

    pub fn is_installed(&self) -> bool {
        let folder = self.folder();
        match self.source {
            Source::Folder(_) => folder.is_dir(),
            Source::Pypi(_) => folder.join(MARK).exists() && pypi::has_interpreter(&folder),
            _ => folder.join(MARK).exists(),
        }
    }

    /// Installs it unless it is there. Starts no thread, so a sandbox can be entered afterwards.
    pub fn install(&self) -> Result<()> {
        if self.is_installed() {
            return Ok(());
        }

        let folder = self.folder();
        if let Source::Folder(_) = self.source {
            bail!("there is no folder {}", folder.display());
        }

        // Another process may have installed it while this one waited for the lock.
        let _lock = lock(&folder)?;
        if self.is_installed() {
            return Ok(());
        }

        cache::remove(&folder)?;
        let title = if self.is_pinned() { format!("{self}, pinned by checksum") } else { self.to_string() };
        let installed = self.fill(&Installation::begin(&title, &folder));
        if installed.is_err() {
            cache::remove(&folder)?;
        }
        installed?;

        mark_complete(&folder, self).with_context(|| cache::unwritable(&folder))
    }

    fn fill(&self, installation: &Installation<'_>) -> Result<()> {
        let pins = self.pins_in_force();
        match &self.source {
            Source::Conda(names) => conda::install(names, pins, installation),
            Source::Pypi(names) => pypi::install(names, pins, installation),
            Source::Npm(names) => npm::install(names, pins, installation),
            Source::Debian(debian) => debian.install(pins, installation),
            Source::Archive(archive) => archive.install(installation),
            Source::Folder(_) => Ok(()),
        }
    }
}

impl fmt::Display for Package {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Source::Conda(names) => write!(f, "{} from conda-forge", names.join(", ")),
            Source::Pypi(names) => write!(f, "{} from PyPI", names.join(", ")),
            Source::Npm(names) => write!(f, "{} from npm", names.join(", ")),
            Source::Debian(debian) => write!(f, "{} from Debian {}", debian.names.join(", "), debian.suite),
            Source::Archive(archive) => write!(f, "the archive {}", archive.location),
            Source::Folder(path) => write!(f, "the folder {path}"),
        }
    }
}

/// Waits until no other process installs into a folder. The lock lasts as long as the file is open.
fn lock(folder: &Path) -> Result<File> {
    let path = cache::beside(folder, "lock");
    let locked = || {
        fs::create_dir_all(folder.parent().expect("it lies in the cache"))?;
        let file = File::create(&path)?;
        file.lock()?;
        std::io::Result::Ok(file)
    };
    locked().with_context(|| cache::unwritable(&path))
}

fn mark_complete(folder: &Path, package: &Package) -> std::io::Result<()> {
    grudge_linux::files::open_folders(folder)?;

    // After a loss of power, the mark must not stand for files that are empty.
    grudge_linux::kernel::syncfs(File::open(folder)?)?;
    fs::write(folder.join(MARK), format!("{package}\n"))
}
