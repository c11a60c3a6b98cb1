//! The shared memory of System V in one IPC namespace (sysvipc(7)). PostgreSQL has a small segment, as a lock.

use std::fs::{self, File};

use anyhow::{Result, ensure};
use nix::errno::Errno;
use nix::libc;
use nix::sched::{CloneFlags, setns, unshare};

use crate::container::on_other_thread;

/// A new namespace counts its ids from 0. A higher one is not reached by counting.
const MAX_ID: i32 = 1_000;

/// The flag in the mode of a segment that ends with its last user (linux/shm.h).
const SHM_DEST: i32 = 0o1000;

/// The segments of a namespace, by ascending ids.
#[derive(Default)]
pub(crate) struct Segments(Vec<Segment>);

struct Segment {
    id: i32,
    description: libc::shmid_ds,
    content: Vec<u8>,
}

impl Segments {
    pub(crate) fn of(namespace: File) -> Result<Segments> {
        on_other_thread(|| {
            setns(namespace, CloneFlags::CLONE_NEWIPC)?;
            ensure!(ids_of("sem")?.is_empty(), "it uses semaphores of System V");
            ensure!(ids_of("msg")?.is_empty(), "it uses message queues of System V");

            Ok(Segments(ids_of("shm")?.into_iter().map(Segment::read).collect::<Result<_>>()?))
        })
    }

    /// Returns a new namespace with these segments.
    pub(crate) fn restore(&self) -> Result<File> {
        on_other_thread(|| {
            unshare(CloneFlags::CLONE_NEWIPC)?;
            self.0.iter().try_for_each(Segment::create)?;
            Ok(File::open("/proc/thread-self/ns/ipc")?)
        })
    }
}

/// Returns the ids of the objects of one kind in the namespace of the calling thread (proc_sysvipc(5)).
fn ids_of(kind: &str) -> Result<Vec<i32>> {
    let table = fs::read_to_string(format!("/proc/sysvipc/{kind}"))?;
    let column = table.lines().skip(1).filter_map(|line| line.split_whitespace().nth(1));

    let mut ids: Vec<i32> = column.map(str::parse).collect::<Result<_, _>>()?;
    ids.sort_unstable();
    Ok(ids)
}

/// The type of this field differs between processors.
fn mode_of(description: &libc::shmid_ds) -> i32 {
    i64::from(description.shm_perm.mode) as i32
}

impl Segment {
    fn read(id: i32) -> Result<Segment> {
        // SAFETY: zeros are a valid `struct shmid_ds`.
        let mut description: libc::shmid_ds = unsafe { std::mem::zeroed() };
        control(id, libc::IPC_STAT, &mut description)?;
        ensure!(mode_of(&description) & SHM_DEST == 0, "it uses shared memory of System V that it has removed");
        ensure!(id <= MAX_ID, "it has made more than {MAX_ID} segments of shared memory of System V");

        let content = with_memory(id, description.shm_segsz, |memory| memory.to_vec())?;
        Ok(Segment { id, description, content })
    }

    fn create(&self) -> Result<()> {
        let mut description = self.description;
        let flags = libc::IPC_CREAT | libc::IPC_EXCL | mode_of(&description);

        // Counting up to the id also lets later segments get the ids that they would have got.
        loop {
            // SAFETY: the call takes no pointer.
            let id = Errno::result(unsafe { libc::shmget(description.shm_perm.__key, self.content.len(), flags) })?;
            if id == self.id {
                break;
            }

            ensure!(id < self.id, "shared memory of System V cannot get its id back");
            control(id, libc::IPC_RMID, &mut description)?;
        }

        with_memory(self.id, self.content.len(), |memory| memory.copy_from_slice(&self.content))?;
        control(self.id, libc::IPC_SET, &mut description)
    }
}

fn control(id: i32, command: i32, description: &mut libc::shmid_ds) -> Result<()> {
    // SAFETY: the commands of this file use no more than that structure.
    Errno::result(unsafe { libc::shmctl(id, command, description) })?;
    Ok(())
}

/// Works with the bytes of a segment of this length.
fn with_memory<T>(id: i32, length: usize, work: impl FnOnce(&mut [u8]) -> T) -> Result<T> {
    // SAFETY: the kernel chooses a free address. No process that shares the segment runs meanwhile.
    unsafe {
        let address = Errno::result(libc::shmat(id, std::ptr::null(), 0))?;
        let result = work(std::slice::from_raw_parts_mut(address.cast(), length));
        libc::shmdt(address);
        Ok(result)
    }
}
