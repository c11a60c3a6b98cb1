//! The ids of processes. Restored ones get those that they had, so no other process may take these meanwhile.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

/// The last id that was given out in the PID namespace of its reader. The next process gets the next free one.
pub(crate) const LAST_PID: &str = "/proc/sys/kernel/ns_last_pid";

/// So many of the highest ids are left to the processes and threads that keep and restore snapshots.
const RESERVED: i32 = 256;

/// The longest wait for processes that were killed, and the interval between two looks at them.
const TIME_TO_DIE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_micros(500);

fn read_number(path: &str) -> Result<i32> {
    Ok(fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?.trim().parse()?)
}

pub(crate) fn last() -> Result<i32> {
    read_number(LAST_PID)
}

pub(crate) fn set_last(pid: i32) -> Result<()> {
    fs::write(LAST_PID, pid.to_string()).with_context(|| format!("cannot write {LAST_PID}"))
}

/// Returns the id before the reserved ones.
pub(crate) fn before_reserved() -> Result<i32> {
    Ok(read_number("/proc/sys/kernel/pid_max")? - RESERVED)
}

/// Lets the next processes and threads get reserved ids.
pub(crate) fn use_reserved() -> Result<()> {
    set_last(before_reserved()?)
}

/// Returns all processes of the caller's PID namespace, also those that are not reaped yet.
pub(crate) fn all() -> Result<BTreeSet<Pid>> {
    Ok(numbers_in("/proc")?.map(Pid::from_raw).collect())
}

/// Lists the names in a folder of `/proc` that are numbers.
pub(crate) fn numbers_in(folder: &str) -> Result<impl Iterator<Item = i32> + use<>> {
    Ok(fs::read_dir(folder)?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()))
}

/// Waits until only these processes are left, and reaps the others as far as they are the caller's.
pub(crate) fn wait_for_end_of_all_but(kept: &BTreeSet<Pid>) -> Result<()> {
    let began = Instant::now();
    loop {
        let flags = WaitPidFlag::__WALL | WaitPidFlag::WNOHANG;
        while waitpid(None, Some(flags)).is_ok_and(|status| status != WaitStatus::StillAlive) {}

        if all()?.is_subset(kept) {
            return Ok(());
        }
        ensure!(began.elapsed() < TIME_TO_DIE, "a process that was killed does not end");
        std::thread::sleep(POLL_INTERVAL);
    }
}
