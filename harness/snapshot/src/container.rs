//! The namespaces and the root that some processes share.
//!
//! They are not made anew, but kept open while no process lives in them. So all mounts keep their numbers. Only the PID
//! namespace cannot outlive its first process, and that of System V is simpler to fill than to clear up.

use std::fs::{self, File};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread;

use anyhow::{Context, Result, ensure};
use nix::libc;
use nix::sched::{CloneFlags, setns, unshare};
use nix::unistd::{Pid, chroot, fchdir};
use procfs::FromRead;
use procfs::process::{MountInfo, MountInfos};
use rustix::fs::{Mode, OFlags, ResolveFlags, openat, openat2};
use syscalls::Sysno;

use crate::batch::Batch;
use crate::files::open_place;
use crate::loan::Lender;
use crate::memory::system_v::Segments;

const PROC: &str = "/proc";

/// The index of a container. The first is that of the tracer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ContainerId(usize);

impl ContainerId {
    pub(crate) const OF_TRACER: ContainerId = ContainerId(0);
}

/// The containers of all processes.
pub(crate) struct Containers(Vec<Container>);

pub(crate) struct Container {
    id: ContainerId,
    identity: Identity,
    mount_namespace: File,
    network_namespace: File,
    name_namespace: File,
    /// Present between the preparation of a restore and its end, unless it is the tracer's.
    ipc_namespace: Option<File>,
    root: OwnedFd,
    mounts: Vec<MountInfo>,
    segments: Segments,
}

/// The inodes of its namespaces and of its root.
#[derive(PartialEq, Eq)]
struct Identity {
    mounts: u64,
    network: u64,
    names: u64,
    ipc: u64,
    root: u64,
}

impl Identity {
    fn of(pid: Pid) -> Result<Identity> {
        let inode = |name: &str| fs::metadata(format!("/proc/{pid}/{name}")).map(|metadata| metadata.ino());
        Ok(Identity {
            mounts: inode("ns/mnt")?,
            network: inode("ns/net")?,
            names: inode("ns/uts")?,
            ipc: inode("ns/ipc")?,
            root: inode("root")?,
        })
    }
}

impl Containers {
    /// Begins with that of the caller.
    pub(crate) fn new() -> Result<Containers> {
        Ok(Containers(vec![Container::examine(ContainerId::OF_TRACER, Pid::this())?]))
    }

    /// Returns the container of a process, and adds it if it is new.
    pub(crate) fn of(&mut self, pid: Pid) -> Result<ContainerId> {
        let identity = Identity::of(pid)?;
        if let Some(known) = self.0.iter().find(|known| known.identity == identity) {
            return Ok(known.id);
        }

        let overlaps =
            |other: &Container| other.identity.mounts == identity.mounts || other.identity.ipc == identity.ipc;
        ensure!(!self.0.iter().any(overlaps), "it has a root or namespaces of its own within its container");

        let id = ContainerId(self.0.len());
        self.0.push(Container::examine(id, pid)?);
        Ok(id)
    }

    pub(crate) fn get(&self, id: ContainerId) -> &Container {
        &self.0[id.0]
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Container> {
        self.0.iter()
    }

    /// Makes them ready for processes, while they have none.
    pub(crate) fn prepare(&mut self) -> Result<()> {
        self.0.iter_mut().try_for_each(Container::prepare)
    }
}

impl Container {
    fn examine(id: ContainerId, pid: Pid) -> Result<Container> {
        let open = |name: &str| File::open(format!("/proc/{pid}/{name}"));
        Ok(Container {
            id,
            identity: Identity::of(pid)?,
            mount_namespace: open("ns/mnt")?,
            network_namespace: open("ns/net")?,
            name_namespace: open("ns/uts")?,
            ipc_namespace: None,
            root: open_place(format!("/proc/{pid}/root"))?,
            mounts: MountInfos::from_read(open("mountinfo")?)?.0,
            segments: if id == ContainerId::OF_TRACER { Segments::default() } else { Segments::of(open("ns/ipc")?)? },
        })
    }

    pub(crate) fn id(&self) -> ContainerId {
        self.id
    }

    pub(crate) fn mounts(&self) -> &[MountInfo] {
        &self.mounts
    }

    /// Opens a file as a process of the container would.
    pub(crate) fn open(&self, path: &Path, flags: OFlags) -> Result<OwnedFd> {
        loop {
            match openat2(&self.root, path, flags | OFlags::CLOEXEC, Mode::empty(), ResolveFlags::IN_ROOT) {
                // Any rename on the machine can disturb the lookup of `..`.
                Err(rustix::io::Errno::AGAIN) => {}
                opened => return opened.with_context(|| format!("cannot open {}", path.display())),
            }
        }
    }

    /// Does some work on a thread that has the files and the network of the container.
    pub(crate) fn visit<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        on_other_thread(|| {
            unshare(CloneFlags::CLONE_FS)?;
            setns(&self.network_namespace, CloneFlags::CLONE_NEWNET)?;
            setns(&self.mount_namespace, CloneFlags::CLONE_NEWNS)?;
            fchdir(&self.root)?;
            chroot(".")?;
            work()
        })
    }

    fn prepare(&mut self) -> Result<()> {
        // Its own `/proc` shows no process any more.
        let proc = open_place(PROC)?;
        let present = self.visit(|| {
            let file = openat(&proc, "thread-self/mountinfo", OFlags::CLOEXEC, Mode::empty())?;
            Ok(MountInfos::from_read(File::from(file))?.0)
        })?;

        ensure!(lasting_mounts(&present) == lasting_mounts(&self.mounts), "the mounts of a container have changed");

        if self.id != ContainerId::OF_TRACER {
            self.ipc_namespace = Some(self.segments.restore()?);
        }
        Ok(())
    }

    /// Moves a new process into it.
    pub(crate) fn enter(&self, batch: &mut Batch, lender: Lender) {
        let namespaces = [&self.network_namespace, &self.name_namespace, &self.mount_namespace];
        for namespace in namespaces.into_iter().chain(&self.ipc_namespace) {
            lender.call_with(batch, namespace, Sysno::setns);
        }

        let here = batch.path(".");
        lender.call_with(batch, &self.root, Sysno::fchdir);
        batch.call(Sysno::chroot, &[here]);
    }

    /// Lets the first process of a new PID namespace replace `/proc`, which still shows the old one.
    pub(crate) fn replace_proc(&self, batch: &mut Batch) {
        let is_on_top = |mount: &&MountInfo| {
            !self.mounts.iter().any(|other| other.pid == mount.mnt_id && other.mount_point == mount.mount_point)
        };
        let at_proc = self.mounts.iter().filter(|mount| mount.mount_point == Path::new(PROC));
        let Some(old) = at_proc.filter(is_on_top).max_by_key(|mount| mount.mnt_id) else { return };

        let flags = libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC;
        let point = batch.path(PROC);
        let kind = batch.path("proc");
        batch.call(Sysno::umount2, &[point, libc::MNT_DETACH as u64]);
        batch.call(Sysno::mount, &[kind, point, kind, flags]);

        // Containers protect some files there by mounting them read-only.
        for cover in self.mounts.iter().filter(|mount| mount.pid == old.mnt_id) {
            let point = batch.path(&cover.mount_point);
            batch.call(Sysno::mount, &[point, point, 0, libc::MS_BIND]);
            batch.call(Sysno::mount, &[0, point, 0, flags | libc::MS_BIND | libc::MS_REMOUNT | libc::MS_RDONLY]);
        }
    }
}

/// Returns the mounts that no restore replaces, by their ids and their places.
fn lasting_mounts(mounts: &[MountInfo]) -> Vec<(i32, &PathBuf)> {
    let lasting = mounts.iter().filter(|mount| !mount.mount_point.starts_with(PROC));
    lasting.map(|mount| (mount.mnt_id, &mount.mount_point)).collect()
}

/// Does some work that changes the namespaces of its thread. An ordinary user could not return to those of the machine.
pub(crate) fn on_other_thread<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    thread::scope(|scope| {
        let thread = thread::Builder::new().spawn_scoped(scope, work)?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
