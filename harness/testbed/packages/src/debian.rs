//! Packages of any suite of Debian. apt downloads them with lists of its own, and checks their signatures; they are
//! unpacked, so none of their scripts runs.
//!
//! A pin names a file of the pool: `pool/main/e/etcd/etcd-server_3.5.16-4_amd64.deb`. It needs no list and no key, so it
//! outlasts its suite.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

use super::{Installation, Pin, Processor, cache};

const MIRROR: &str = "http://deb.debian.org/debian";

/// Where a suite moves when its support ends.
const ARCHIVE: &str = "http://archive.debian.org/debian";

/// Every file that Debian has ever published, by its SHA-1.
const SNAPSHOTS: &str = "http://snapshot.debian.org/file";

/// The part of apt that downloads one file, through the proxies that apt knows.
const DOWNLOADER: &str = "/usr/lib/apt/apt-helper";

const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";

const ADVICE: &str = "packages of Debian need apt and dpkg";

/// Packages of one suite, without their dependencies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DebianPackages {
    /// Their names as apt takes them: `etcd-server=3.5.16-*`.
    pub(super) names: Vec<String>,
    pub(super) suite: String,
    /// The address of the archive, if it is not the usual one.
    pub(super) mirror: Option<String>,
}

impl DebianPackages {
    pub(super) fn new(names: Vec<String>, suite: String, mirror: Option<String>) -> Result<Self, &'static str> {
        // Both become words of a line in a list of sources.
        let is_word = |text: &String| !text.is_empty() && !text.contains(char::is_whitespace);
        match is_word(&suite) && mirror.iter().all(is_word) {
            true => Ok(DebianPackages { names, suite, mirror }),
            false => Err("`suite` and `mirror` are one word each"),
        }
    }

    pub(super) fn install(&self, pins: &[Pin], installation: &Installation<'_>) -> Result<()> {
        let downloads = installation.downloads()?;
        if pins.is_empty() {
            self.download_from_suite(&downloads, installation)?;
        }
        for (index, pin) in pins.iter().enumerate() {
            download(pin, &self.addresses(pin), &downloads.join(format!("{index}.deb")), installation)?;
        }

        let files = fs::read_dir(&downloads)?.flatten().map(|entry| entry.path());
        for file in files.filter(|file| file.extension().is_some_and(|extension| extension == "deb")) {
            let mut unpack = Command::new("dpkg-deb");
            unpack.arg("--extract").arg(file).arg(installation.folder);
            installation.run(unpack, ADVICE)?;
        }
        Ok(())
    }

    /// Returns the places that may have a file, in the order in which they are tried.
    fn addresses(&self, pin: &Pin) -> Vec<String> {
        if let Some(mirror) = &self.mirror {
            return vec![format!("{}/{}", mirror.trim_end_matches('/'), pin.name)];
        }

        let pools = [MIRROR, ARCHIVE].map(|mirror| format!("{mirror}/{}", pin.name));
        pools.into_iter().chain(pin.sha1.iter().map(|sha1| format!("{SNAPSHOTS}/{sha1}"))).collect()
    }

    /// Downloads the versions that the suite has today.
    fn download_from_suite(&self, downloads: &Path, installation: &Installation<'_>) -> Result<()> {
        let has_keys = Path::new(KEYRING).exists();
        ensure!(has_keys, "there is no {KEYRING}; install it with: sudo apt-get install debian-archive-keyring");

        self.configure(downloads).with_context(|| cache::unwritable(downloads))?;

        let mut update = apt(downloads);
        update.args(["-o", "APT::Update::Error-Mode=any", "update"]);
        installation.run(update, ADVICE)?;

        let mut download = apt(downloads);
        download.arg("download").args(&self.names);
        installation.run(download, ADVICE).with_context(|| {
            format!(
                "Debian {} may have moved on to a later version or have none for {}, and its keys must be in {KEYRING}",
                self.suite,
                Processor::THIS
            )
        })
    }

    /// Writes the files by which apt sees this suite alone, and a machine without packages.
    fn configure(&self, folder: &Path) -> std::io::Result<()> {
        let mirror = self.mirror.as_deref().unwrap_or(MIRROR);

        // The lists of a snapshot or of a suite that has ended have expired.
        let source = format!("deb [signed-by={KEYRING} check-valid-until=no] {mirror} {} main\n", self.suite);
        fs::write(folder.join("sources.list"), source)?;
        fs::write(folder.join("status"), "")?;

        // Of the machine's settings, proxies are needed. Its hooks would change the machine, and this file is read
        // last.
        let hooks = ["Pre-Invoke", "Post-Invoke", "Post-Invoke-Success", "Post-Invoke-Stats"];
        fs::write(folder.join("apt.conf"), hooks.map(|hook| format!("#clear APT::Update::{hook};\n")).concat())?;

        ["lists/partial", "archives/partial", "empty"].iter().try_for_each(|name| fs::create_dir_all(folder.join(name)))
    }
}

/// Downloads a file from the first address that has it with the right checksum.
fn download(pin: &Pin, addresses: &[String], file: &Path, installation: &Installation<'_>) -> Result<()> {
    let mut failures = Vec::new();
    for address in addresses {
        let mut command = Command::new(DOWNLOADER);
        command.args(["--quiet", "download-file", address]).arg(file);

        match installation.run(command, ADVICE).and_then(|()| pin.sha256.verify(file)) {
            Ok(()) => return Ok(()),
            Err(error) => failures.push(format!("{address}: {error:#}")),
        }

        // apt would take a wrong file for the beginning of the next download.
        if file.symlink_metadata().is_ok() {
            fs::remove_file(file).with_context(|| cache::unwritable(file))?;
        }
    }
    bail!("cannot get {}:\n{}", pin.name, failures.join("\n"))
}

/// Returns the beginning of a command of apt that keeps all its files in a folder. See apt.conf(5), "Directories".
fn apt(folder: &Path) -> Command {
    let mut command = Command::new("apt-get");
    command.current_dir(folder).arg("--quiet").arg("--config-file").arg(folder.join("apt.conf"));

    let places = [
        ("Dir::Etc::SourceList", "sources.list"),
        ("Dir::Etc::SourceParts", "empty"),
        ("Dir::Etc::PreferencesParts", "empty"),
        ("Dir::State", ""),
        ("Dir::State::Lists", "lists"),
        ("Dir::State::status", "status"),
        ("Dir::Cache", ""),
    ];
    for (option, name) in places {
        command.arg("-o").arg(format!("{option}={}", folder.join(name).display()));
    }

    command.args(["-o", "Acquire::Languages=none", "-o", "APT::Default-Release="]);
    command
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;
    use crate::pin::tests::pin;

    #[test]
    fn a_pinned_file_is_sought_in_the_pool_the_archive_and_the_snapshots() {
        let packages = DebianPackages { names: vec!["kv".to_owned()], suite: "buster".to_owned(), mirror: None };
        let pin = Pin { sha1: Some("1f".to_owned()), ..pin("pool/main/k/kv/kv_1_all.deb", '0') };

        let expected = [
            "http://deb.debian.org/debian/pool/main/k/kv/kv_1_all.deb",
            "http://archive.debian.org/debian/pool/main/k/kv/kv_1_all.deb",
            "http://snapshot.debian.org/file/1f",
        ];
        assert_eq!(packages.addresses(&pin), expected);
    }

    #[test]
    fn a_missing_or_changed_file_is_taken_from_the_next_address() {
        if !Path::new(DOWNLOADER).exists() {
            return grudge_testing::skip("apt", format!("there is no {DOWNLOADER}"));
        }

        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = |name: &str| folder.path().join(name);
        for name in ["changed", "right"] {
            fs::write(path(name), name).expect("a temporary file");
        }

        let sha256 = cache::hexadecimal(&Sha256::digest("right")).try_into().expect("it is a SHA-256");
        let pin = Pin { sha256, ..pin("kv.deb", '0') };
        let addresses = ["missing", "changed", "right"].map(|name| format!("copy:{}", path(name).display()));
        let package = path("package");

        download(&pin, &addresses, &path("got"), &Installation::begin("kv", &package)).expect("the last one has it");
        assert_eq!(fs::read_to_string(path("got")).ok().as_deref(), Some("right"));
    }
}
