//! The numbers of file systems, as programs see them. The kernel draws its own from one pool for the whole machine.

use nix::libc;
use rustc_hash::FxHashMap;

use crate::process::NamespaceId;

/// The number of the file system of the run's folder.
const OF_RUN: u64 = 1;

/// The file systems that each container has looked at, by the kernel's numbers.
pub(super) struct Devices {
    of_run: u64,
    containers: FxHashMap<NamespaceId, Seen>,
}

#[derive(Default)]
struct Seen {
    is_lasting: FxHashMap<u64, bool>,
    /// Those whose numbers programs have been told, in that order.
    numbered: Vec<u64>,
}

impl Devices {
    pub(super) fn new(of_run: u64) -> Devices {
        Devices { of_run, containers: FxHashMap::default() }
    }

    pub(super) fn number_of(&mut self, container: NamespaceId, real: u64) -> u64 {
        if real == self.of_run {
            return OF_RUN;
        }

        let numbered = &mut self.containers.entry(container).or_default().numbered;
        let index = numbered.iter().position(|known| *known == real).unwrap_or_else(|| {
            numbered.push(real);
            numbered.len() - 1
        });
        OF_RUN + 1 + index as u64
    }

    /// Returns true if it is mounted outside the containers, such as a volume that nodes share. An overlay ends with its
    /// container.
    pub(super) fn is_lasting(&mut self, container: NamespaceId, real: u64) -> bool {
        if real == self.of_run {
            return true;
        }

        let seen = self.containers.entry(container).or_default();
        *seen.is_lasting.entry(real).or_insert_with(|| is_mounted_here(real))
    }

    pub(super) fn forget(&mut self, container: NamespaceId) {
        self.containers.remove(&container);
    }
}

/// Returns true if the world's own process has a mount of a file system (proc_pid_mountinfo(5)).
fn is_mounted_here(device: u64) -> bool {
    let mounts = std::fs::read("/proc/self/mountinfo").unwrap_or_default();
    let name = format!("{}:{}", libc::major(device), libc::minor(device));
    String::from_utf8_lossy(&mounts).lines().any(|line| line.split(' ').nth(2) == Some(&name))
}
