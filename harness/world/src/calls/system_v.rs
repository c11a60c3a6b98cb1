//! The shared memory and the semaphores of System V. The kernel keeps them, and would tell the real times of their changes.

use std::mem::offset_of;

use nix::libc;

use super::{Call, CallResult, Outcome};
use crate::abi::Pointer;
use crate::storage::Storage;

/// The commands that describe an object by its index (linux/shm.h, linux/sem.h).
const SHM_STAT: i32 = 13;
const SHM_STAT_ANY: i32 = 15;
const SEM_STAT: i32 = 18;
const SEM_STAT_ANY: i32 = 20;

/// Handles shmctl(2).
pub(super) fn control_memory(storage: &Storage, call: &mut Call, command: i32, place: Pointer<u8>) -> CallResult {
    if ![libc::IPC_STAT, SHM_STAT, SHM_STAT_ANY].contains(&command) {
        return Ok(Outcome::Pass);
    }

    let attached = offset_of!(libc::shmid_ds, shm_atime);
    let detached = offset_of!(libc::shmid_ds, shm_dtime);
    let changed = offset_of!(libc::shmid_ds, shm_ctime);
    describe(storage, call, place, &[attached, detached, changed])
}

/// Handles semctl(2).
pub(super) fn control_semaphores(storage: &Storage, call: &mut Call, command: i32, place: Pointer<u8>) -> CallResult {
    if ![libc::IPC_STAT, SEM_STAT, SEM_STAT_ANY].contains(&command) {
        return Ok(Outcome::Pass);
    }
    describe(storage, call, place, &[offset_of!(libc::semid_ds, sem_otime), offset_of!(libc::semid_ds, sem_ctime)])
}

/// Lets the kernel describe an object, and replaces the times at these offsets by the beginning of the world. A time of
/// zero stands for "never", and stays.
fn describe(storage: &Storage, call: &mut Call, place: Pointer<u8>, times: &[usize]) -> CallResult {
    let result = call.execute()?;

    for offset in times {
        let time: Pointer<i64> = place.field(*offset);
        if call.tracee.read(time)? != 0 {
            call.tracee.write(time, &storage.inodes().epoch().seconds)?;
        }
    }
    Ok(Outcome::Return(result))
}
