//! Takes the power over the whole machine from a node that runs as root.
//!
//! This guards against accidents, such as a start script that sets the time. It is no security boundary: a node keeps
//! what servers and their scripts use, and so can still change users, listen on low ports, lock memory and mount.

use std::io;
use std::path::Path;

use nix::mount::{MsFlags, mount};
use rustix::io::Errno;
use rustix::thread::{
    CapabilitySet, capabilities, remove_capability_from_bounding_set, set_capabilities, set_no_new_privs,
};

use super::files::bind;
use crate::sandbox;

/// The capabilities whose effects no namespace confines, and which no server needs (capabilities(7)).
const OVER_THE_MACHINE: [CapabilitySet; 10] = [
    CapabilitySet::SYS_TIME,
    CapabilitySet::SYS_MODULE,
    CapabilitySet::SYS_BOOT,
    CapabilitySet::SYS_RAWIO,
    CapabilitySet::SYS_PACCT,
    CapabilitySet::SYS_TTY_CONFIG,
    CapabilitySet::SYSLOG,
    CapabilitySet::MAC_ADMIN,
    CapabilitySet::WAKE_ALARM,
    CapabilitySet::BLOCK_SUSPEND,
];

/// The files by which root reboots or suspends the machine without any capability. Patroni opens a watchdog if it
/// finds one, which then reboots the machine when a fault pauses the node.
const POWER_SWITCHES: [&str; 3] = ["/proc/sysrq-trigger", "/sys/power", "/dev/watchdog*"];

/// Takes those capabilities from the calling process, which has one thread, and from all that it starts.
pub(super) fn drop_capabilities() -> io::Result<()> {
    let mut own = capabilities(None)?;

    // Root gets all capabilities of the bounding set back with each program that it starts.
    for capability in OVER_THE_MACHINE {
        match remove_capability_from_bounding_set(capability) {
            Ok(()) => {}
            // Changing that set takes a capability, too. Without it, the kernel can still be told to grant no new ones.
            Err(Errno::PERM) if own.permitted.contains(capability) => set_no_new_privs(true)?,
            Err(Errno::PERM) => {}
            Err(error) => return Err(error.into()),
        }
    }

    let dropped = CapabilitySet::from_iter(OVER_THE_MACHINE);
    for set in [&mut own.effective, &mut own.permitted, &mut own.inheritable] {
        set.remove(dropped);
    }
    Ok(set_capabilities(None, own)?)
}

/// Makes those files unusable for the calling process, which has a mount namespace of its own.
pub(super) fn cover_power_switches() -> io::Result<()> {
    // The root of a user namespace is not their owner.
    if !sandbox::has_all_users() {
        return Ok(());
    }

    let paths = POWER_SWITCHES.into_iter().flat_map(|pattern| glob::glob(pattern).expect("it is a pattern")).flatten();
    for path in paths {
        cover(&path).map_err(|error| io::Error::other(format!("cannot protect {}: {error}", path.display())))?;
    }
    Ok(())
}

fn cover(path: &Path) -> io::Result<()> {
    bind(path, path)?;

    // A device can be written to on a read-only mount, so it must also stop being one.
    let forbidden = MsFlags::MS_RDONLY | MsFlags::MS_NODEV | MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC;
    let nothing = None::<&str>;
    Ok(mount(nothing, path, nothing, MsFlags::MS_BIND | MsFlags::MS_REMOUNT | forbidden, nothing)?)
}
