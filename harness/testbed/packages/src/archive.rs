//! An archive with its checksum, from an address or a file.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::checksum::Checksum;
use super::{Installation, cache};

/// An archive of tar, with any compression that tar knows, or of zip.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Archive {
    /// Its URL or path.
    pub(super) location: String,
    pub(super) sha256: Checksum,
}

impl Archive {
    pub(super) fn new(location: String, sha256: Option<Checksum>) -> Result<Archive, &'static str> {
        let sha256 = sha256.ok_or("`archive` needs `sha256`, the 64 digits that sha256sum prints")?;
        Ok(Archive { location, sha256 })
    }

    pub(super) fn is_remote(&self) -> bool {
        self.location.contains("://")
    }

    pub(super) fn file_name(&self) -> String {
        let path = self.location.split(['?', '#']).next().unwrap_or_default();
        path.rsplit('/').next().unwrap_or_default().to_owned()
    }

    pub(super) fn install(&self, installation: &Installation<'_>) -> Result<()> {
        let file = if self.is_remote() { self.download(installation)? } else { PathBuf::from(&self.location) };
        self.sha256.verify(&file)?;

        let folder = installation.folder;
        fs::create_dir_all(folder).with_context(|| cache::unwritable(folder))?;

        let is_zip = is_zip(&file);
        let mut unpack = Command::new(if is_zip { "unzip" } else { "tar" });
        if is_zip {
            unpack.args(["-q", "-o"]).arg(&file).arg("-d").arg(folder);
        } else {
            unpack.args(["--no-same-owner", "-xf"]).arg(&file).arg("-C").arg(folder);
        }
        installation.run(unpack, "install it with: sudo apt-get install tar unzip")
    }

    fn download(&self, installation: &Installation<'_>) -> Result<PathBuf> {
        let file = installation.downloads()?.join("archive");

        let mut curl = Command::new("curl");
        curl.args(["--fail", "--location", "--silent", "--show-error", "--globoff", "--connect-timeout", "30"]);
        curl.arg("--netrc-optional").arg("--output").arg(&file).arg("--url").arg(&self.location);
        installation.run(curl, "install it with: sudo apt-get install curl")?;
        Ok(file)
    }
}

/// Recognises a zip by its first bytes, since an address need not have an extension.
fn is_zip(file: &Path) -> bool {
    let mut signature = [0; 4];
    File::open(file).and_then(|mut file| file.read_exact(&mut signature)).is_ok() && signature == *b"PK\x03\x04"
}
