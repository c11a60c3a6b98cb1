//! The `/sys` of a world. That of the machine has its devices and control groups, which differ from run to run.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::time::SystemTime;

use grudge_world::{Settings, sys_files};
use nix::mount::{MsFlags, mount};

use super::run_directory::cover;

const SYS: &str = "/sys";

/// Replaces `/sys` by the tree of a world with these settings, which nobody can change.
pub(super) fn replace(settings: &Settings) -> anyhow::Result<()> {
    cover(Path::new(SYS))?;

    for (path, content) in sys_files(settings) {
        let path = Path::new(SYS).join(path);
        let Some(content) = content else {
            fs::create_dir_all(path)?;
            continue;
        };

        fs::create_dir_all(path.parent().expect("it lies in /sys"))?;
        let mut file = File::create(path)?;
        file.write_all(content.as_bytes())?;
        file.set_modified(SystemTime::UNIX_EPOCH + settings.epoch)?;
    }

    let nothing = None::<&str>;
    let flags = MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    Ok(mount(nothing, SYS, nothing, flags, nothing)?)
}
