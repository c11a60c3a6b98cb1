//! The limit of a process's data (`RLIMIT_DATA`: heap, thread stacks and all other private writable memory), which can
//! be changed from outside.

use procfs::process::{LimitValue, Process};
use rustix::io::Errno;
use rustix::process::{Gid, Pid, Resource, Rlimit, Uid, getegid, geteuid, prlimit};
use rustix::thread::{set_thread_res_gid, set_thread_res_uid};

const KIB: u64 = 1024;
/// More than a waiting process needs, in bytes.
const TEST_HEADROOM: u64 = 256 * 1024 * KIB;

/// Returns the size of a process's data in bytes.
pub fn data_size(pid: i32) -> Result<u64, String> {
    let status = Process::new(pid).and_then(|process| process.status()).map_err(|cause| cause.to_string())?;
    status.vmdata.map(|has| has * KIB).ok_or_else(|| format!("process {pid} has ended"))
}

/// Returns the soft limit of a process's data in bytes.
pub fn data_limit(pid: i32) -> Result<Option<u64>, String> {
    let limits = Process::new(pid).and_then(|process| process.limits()).map_err(|cause| cause.to_string())?;
    Ok(value(limits.max_data_size.soft_limit))
}

/// Changes the soft limit of a process's data.
pub fn set_data_limit(pid: i32, bytes: Option<u64>) -> Result<(), String> {
    let limits = Process::new(pid).and_then(|process| process.limits()).map_err(|cause| cause.to_string())?;
    let maximum = value(limits.max_data_size.hard_limit);
    let set = || prlimit(Pid::from_raw(pid), Resource::Data, Rlimit { current: bytes, maximum });
    set()
        .or_else(|error| if error == Errno::PERM { as_owner_of(pid, set) } else { Err(error) })
        .map(drop)
        .map_err(|cause| format!("cannot change the memory limit of process {pid}: {cause}"))
}

/// Makes a call on a thread whose real user and group are those of a process. Without `CAP_SYS_RESOURCE`, which
/// containers seldom have, prlimit(2) demands that. The ids of other threads stay as they are.
fn as_owner_of<T: Send>(pid: i32, call: impl FnOnce() -> Result<T, Errno> + Send) -> Result<T, Errno> {
    let owner = Process::new(pid).and_then(|process| process.status()).map_err(|_| Errno::SRCH)?;
    let as_owner = || {
        set_thread_res_gid(Gid::from_raw(owner.rgid), getegid(), getegid())?;
        set_thread_res_uid(Uid::from_raw(owner.ruid), geteuid(), geteuid())?;
        call()
    };
    std::thread::scope(|scope| scope.spawn(as_owner).join().expect("system calls do not panic"))
}

/// Tests on a process that its limit can be changed and restored.
pub fn try_data_limit(pid: i32) -> Result<(), String> {
    let before = data_limit(pid)?;
    let limit = data_size(pid)? + TEST_HEADROOM;
    set_data_limit(pid, Some(limit))?;

    let limited = data_limit(pid)?;
    set_data_limit(pid, before)?;

    match limited == Some(limit) && data_limit(pid)? == before {
        true => Ok(()),
        false => Err(format!("the memory limit of process {pid} does not change")),
    }
}

fn value(limit: LimitValue) -> Option<u64> {
    match limit {
        LimitValue::Unlimited => None,
        LimitValue::Value(bytes) => Some(bytes),
    }
}
