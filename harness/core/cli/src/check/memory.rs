//! The memory that a check may use if `--memory` does not say.
//!
//! A process that exceeds its resource limits aborts, and one that exceeds those of its control group is killed. A check
//! has to end before either happens, so that its result is `unknown`.

use std::path::Path;

use grudge_checkers::linearizability::Limits;
use grudge_linux::kernel::procfs;
use grudge_linux::kernel::procfs::process::Process;
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};

const CGROUPS: &str = "/sys/fs/cgroup";

/// Resource limits also count memory that is only reserved. A list that grows needs three times its size for a moment,
/// and the allocator may still hold its earlier copies.
const RESERVED_PER_RESIDENT: u64 = 5;

/// The bytes that a check may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemoryBudget {
    /// For the whole process; none if nothing limits it.
    pub(super) total: Option<usize>,
    /// For the searches of one history.
    pub(super) of_search: usize,
}

impl MemoryBudget {
    /// Returns the budget that the user has stated, or else the one that the limits of this process leave for each of so
    /// many checks at once.
    pub(super) fn new(stated: Option<usize>, checks: usize) -> MemoryBudget {
        match stated {
            Some(bytes) => MemoryBudget { total: Some(bytes), of_search: bytes },
            None => MemoryBudget::within(room_of_process(), checks),
        }
    }

    fn within(room: Option<u64>, checks: usize) -> MemoryBudget {
        let total = room.map(|room| usize::try_from(room).unwrap_or(usize::MAX));
        let usual = Limits::default().memory;

        // The other half is for the history, and for tables that are copied while they grow.
        MemoryBudget { total, of_search: total.map_or(usual, |total| usual.min(total / 2 / checks.max(1))) }
    }
}

/// Returns the resident memory that this process can safely reach, if anything limits that.
fn room_of_process() -> Option<u64> {
    let process = Process::myself().ok();
    let statm = process.as_ref().and_then(|process| process.statm().ok());
    let program = statm.map_or(0, |statm| statm.size.saturating_sub(statm.data) * procfs::page_size());

    let of_addresses = soft_limit(Resource::RLIMIT_AS).map(|limit| limit.saturating_sub(program));
    let reservable = of_addresses.into_iter().chain(soft_limit(Resource::RLIMIT_DATA)).min();
    let reservable = reservable.map(|bytes| bytes / RESERVED_PER_RESIDENT);

    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let of_group = cgroup_limit(Path::new(CGROUPS), &groups).map(|limit| limit / 5 * 4);
    reservable.into_iter().chain(of_group).min()
}

fn soft_limit(resource: Resource) -> Option<u64> {
    let (soft, _) = getrlimit(resource).ok()?;
    (soft != RLIM_INFINITY).then_some(soft)
}

/// Returns the lowest limit of these control groups and their ancestors. They are given as in `/proc/self/cgroup`.
fn cgroup_limit(root: &Path, groups: &str) -> Option<u64> {
    let limit_of = |line: &str| {
        let (_, rest) = line.split_once(':')?;
        let (controllers, path) = rest.split_once(':')?;

        // Version 2 has one hierarchy, and version 1 has one for each controller.
        let (mount, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => (root.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };

        let read =
            |group: &Path| std::fs::read_to_string(mount.join(group).join(file)).ok()?.trim().parse::<u64>().ok();
        Path::new(path.trim_start_matches('/')).ancestors().filter_map(read).min()
    };
    groups.lines().filter_map(limit_of).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_a_group_and_its_ancestors_counts() -> std::io::Result<()> {
        let root = tempfile::tempdir()?;
        for (file, limit) in [
            ("jobs/memory.max", "500\n"),
            ("jobs/check/memory.max", "max\n"),
            ("memory/memory.limit_in_bytes", "700\n"),
        ] {
            let file = root.path().join(file);
            std::fs::create_dir_all(file.parent().expect("it is in a folder"))?;
            std::fs::write(file, limit)?;
        }

        assert_eq!(cgroup_limit(root.path(), "0::/jobs/check\n"), Some(500));
        assert_eq!(cgroup_limit(root.path(), "5:cpu:/jobs\n4:memory:/docker/1f\n"), Some(700));
        assert_eq!(cgroup_limit(root.path(), "0::/other\n"), None);
        Ok(())
    }

    #[test]
    fn checks_that_run_at_once_share_the_room() {
        assert_eq!(MemoryBudget::within(Some(800), 4).of_search, 100);
        assert_eq!(MemoryBudget::within(None, 4), MemoryBudget { total: None, of_search: Limits::default().memory });
    }
}
