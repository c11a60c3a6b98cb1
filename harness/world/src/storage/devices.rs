//! The numbers of file systems, as programs see them. The kernel draws its own from one pool for the whole machine.

use nix::libc;
use rustc_hash::FxHashMap;

use crate::process::NamespaceId;

/// The file system of the run's folder.
const OF_RUN: Device = Device { number: 1, is_lasting: true };

/// The file systems that each container has looked at.
pub(super) struct Devices {
    /// The kernel's number for that of the run's folder.
    of_run: u64,
    /// The others by the kernel's numbers.
    known: FxHashMap<NamespaceId, FxHashMap<u64, Device>>,
}

#[derive(Clone, Copy)]
pub(super) struct Device {
    pub number: u64,
    /// Set if it is mounted outside the containers, such as a volume that nodes share. An overlay ends with its container.
    pub is_lasting: bool,
}

impl Devices {
    pub(super) fn new(of_run: u64) -> Devices {
        Devices { of_run, known: FxHashMap::default() }
    }

    pub(super) fn of(&mut self, container: NamespaceId, real: u64) -> Device {
        if real == self.of_run {
            return OF_RUN;
        }

        let known = self.known.entry(container).or_default();
        let number = OF_RUN.number + 1 + known.len() as u64;
        *known.entry(real).or_insert_with(|| Device { number, is_lasting: is_mounted_here(real) })
    }

    pub(super) fn forget(&mut self, container: NamespaceId) {
        self.known.remove(&container);
    }
}

/// Returns true if the world's own process has a mount of a file system (proc_pid_mountinfo(5)).
fn is_mounted_here(device: u64) -> bool {
    let mounts = std::fs::read("/proc/self/mountinfo").unwrap_or_default();
    let name = format!("{}:{}", libc::major(device), libc::minor(device));
    String::from_utf8_lossy(&mounts).lines().any(|line| line.split(' ').nth(2) == Some(&name))
}
