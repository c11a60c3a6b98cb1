//! The numbers of the files in `/proc`. The kernel makes those files anew whenever it likes, and so does a snapshot. So their
//! numbers follow from their paths, and the world remembers nothing of them.

use std::hash::BuildHasher;
use std::path::{Component, Path};

use nix::libc;
use nix::sys::stat::lstat;
use nix::sys::statfs::{PROC_SUPER_MAGIC, statfs};
use rustc_hash::FxBuildHasher;

use crate::calls::Call;

/// The number of that file system. The world counts the others from 1, and no container has so many.
pub(crate) const DEVICE: u64 = 255;

/// The number of its root, which some programs check (linux/proc_ns.h).
const ROOT: u64 = 1;

/// Returns true for the kernel's description of a file in the caller's `/proc`.
pub(crate) fn is_in_proc(call: &Call, stat: &libc::stat) -> bool {
    let is_without_disk = stat.st_blocks == 0 && libc::major(stat.st_dev) == 0;
    if !is_without_disk {
        return false;
    }

    // Below a root of its own, a process may have an ordinary folder of that name.
    let root = format!("/proc/{}/root/proc", call.tracee.0);
    lstat(root.as_str()).is_ok_and(|root| root.st_dev == stat.st_dev)
        && statfs(root.as_str()).is_ok_and(|mounted| mounted.filesystem_type() == PROC_SUPER_MAGIC)
}

/// Returns the number of the file at a path.
///
/// All ids count as one name. A process has several, and `self`, but no folder gets the number of one that it lies in.
pub(crate) fn number_at(path: &Path) -> u64 {
    let mut names: Vec<&[u8]> = Vec::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => match name.as_encoded_bytes() {
                b"self" => names.push(b"0"),
                b"thread-self" => names.extend([b"0", b"task".as_slice(), b"0"]),
                id if id.iter().all(u8::is_ascii_digit) => names.push(b"0"),
                name => names.push(name),
            },
            Component::ParentDir => drop(names.pop()),
            _ => {}
        }
    }

    // Old programs refuse numbers of more than 32 bits.
    if names == [b"proc"] { ROOT } else { FxBuildHasher.hash_one(names) as u32 as u64 | 1 << 31 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_one_number_under_all_its_names_and_not_that_of_its_folder() {
        let number = |path: &str| number_at(Path::new(path));

        assert_eq!(number("/proc/self/fd"), number("/proc/7/task/../fd"));
        assert_eq!(number("/proc/thread-self"), number("/proc/7/task/9"));
        assert_ne!(number("/proc/7"), number("/proc/7/task/7"));
        assert_eq!(number("/proc/7/.."), ROOT);
    }
}
