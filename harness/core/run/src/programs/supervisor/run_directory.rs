//! The `/run` of a world. That of the machine is hidden, since its sockets lead out of the world.

use std::fs::{self, File, Metadata};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use grudge_linux::files::reopened;
use nix::mount::{MsFlags, mount};

use crate::programs::FOLDER_INSIDE;

const RUN: &str = "/run";
const LOCKS: &str = "/run/lock";

/// Replaces `/run` by one that has the run's folder at its fixed path, and otherwise only empty folders.
pub(super) fn replace(folder: &Path) -> anyhow::Result<()> {
    // The folder itself may lie there.
    let folder = File::open(folder)?;
    let of_machine = folders_of_machine();

    cover(Path::new(RUN))?;
    fs::create_dir(FOLDER_INSIDE)?;
    fs::create_dir(LOCKS)?;
    fs::set_permissions(LOCKS, fs::Permissions::from_mode(0o1777))?;

    // Servers such as PostgreSQL expect the folder that their package has made for its sockets.
    for (path, metadata) in of_machine.into_iter().filter(|(path, _)| !path.exists()) {
        fs::create_dir(&path)?;
        fs::set_permissions(&path, metadata.permissions())?;

        // Without root there is only one user, who then owns it.
        let _ = chown(&path, Some(metadata.uid()), Some(metadata.gid()));
    }

    let nothing = None::<&str>;
    Ok(mount(Some(&reopened(&folder)), FOLDER_INSIDE, nothing, MsFlags::MS_BIND, nothing)?)
}

/// Mounts an empty folder in memory above another.
pub(super) fn cover(folder: &Path) -> nix::Result<()> {
    mount(Some("tmpfs"), folder, Some("tmpfs"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV, Some("mode=755"))
}

/// Returns the folders directly in `/run`, by name.
fn folders_of_machine() -> Vec<(PathBuf, Metadata)> {
    let entries = fs::read_dir(RUN).into_iter().flatten().flatten();
    let mut folders = Vec::from_iter(entries.filter_map(|entry| Some((entry.path(), entry.metadata().ok()?))));

    folders.retain(|(_, metadata)| metadata.is_dir());
    folders.sort_by(|(one, _), (other, _)| one.cmp(other));
    folders
}
