//! The tree of processes. Each is made by its parent, with the ids that it had, and has no memory of its own yet.

use std::fs::File;

use anyhow::{Context, Result, ensure};
use nix::libc;
use nix::unistd::Pid;
use syscalls::Sysno;

use super::Process;
use super::thread::Thread;
use crate::batch::Batch;
use crate::container::{ContainerId, Containers};
use crate::loan::{FIRST_DESCRIPTOR, Lender};
use crate::pids::LAST_PID;

/// The flags with which the C libraries and Go make threads.
const THREAD_FLAGS: i32 = libc::CLONE_VM
    | libc::CLONE_FS
    | libc::CLONE_FILES
    | libc::CLONE_SIGHAND
    | libc::CLONE_THREAD
    | libc::CLONE_SYSVSEM;

/// The place of a process among the others (credentials(7)).
pub(super) struct Relations {
    pub parent: Pid,
    pub session: Pid,
    pub group: Pid,
    /// The id of its group as it knows it.
    pub own_group: i32,
    /// The inode of its PID namespace.
    pub namespace: u64,
    pub exit_signal: i32,
}

/// Checks that each process can be made after those before it.
pub(crate) fn check(processes: &[Process]) -> Result<()> {
    for (index, process) in processes.iter().enumerate().skip(1) {
        process.check_relations(&processes[..index]).with_context(|| process.to_string())?;
    }
    Ok(())
}

/// Makes all processes but the first, which exists and has nothing but its workspace and its lender.
pub(crate) fn create(processes: &[Process], containers: &Containers, lender: Lender) -> Result<()> {
    for (index, process) in processes.iter().enumerate().skip(1) {
        process.create(&processes[..index], containers, lender).with_context(|| process.to_string())?;
    }
    processes.iter().try_for_each(|process| process.create_threads().with_context(|| process.to_string()))
}

/// Adds a call of clone3(2) that makes a thread or process with the ids of this one.
fn clone_as(batch: &mut Batch, thread: &Thread, flags: i32, exit_signal: i32) {
    let ids = batch.ids(thread.ids.iter().rev().map(|id| id.cast_unsigned()));
    let words = [flags as u64, 0, 0, 0, exit_signal as u64, 0, 0, 0, ids, thread.ids.len() as u64];

    let arguments = batch.words(&words);
    batch.call(Sysno::clone3, &[arguments, size_of_val(&words) as u64]);
}

impl Process {
    /// Returns true for the first process of a PID namespace.
    pub(super) fn is_init(&self) -> bool {
        self.leader().own_id() == 1
    }

    fn parent_among<'a>(&self, older: &'a [Process]) -> Result<&'a Process> {
        older.iter().find(|other| other.pid() == self.relations.parent).context("its parent is younger than itself")
    }

    fn check_relations(&self, older: &[Process]) -> Result<()> {
        let Relations { session, group, .. } = self.relations;
        let parent = &self.parent_among(older)?.relations;

        let can_get_session = session == self.pid() || session == parent.session;
        let can_get_group = group == self.pid() || older.iter().any(|other| other.relations.group == group);
        ensure!(can_get_session && can_get_group, "the leader of its session or of its group has ended");
        Ok(())
    }

    fn create(&self, older: &[Process], containers: &Containers, lender: Lender) -> Result<()> {
        let parent = self.parent_among(older)?;
        self.fork_from(parent, older, lender)?;

        let mut batch = Batch::default();
        if self.relations.session == self.pid() {
            batch.call(Sysno::setsid, &[]);
        } else if self.relations.group != parent.relations.group {
            batch.call(Sysno::setpgid, &[0, self.relations.own_group as u64]);
        }

        let container = containers.get(self.container);
        if self.container != parent.container {
            container.enter(&mut batch, lender);
        }
        if self.is_init() {
            ensure!(self.container != ContainerId::OF_TRACER, "it has a PID namespace, but no mounts of its own");
            container.replace_proc(&mut batch);
        }

        // Ids that are asked for do not move this counter.
        let file = File::options().write(true).open(LAST_PID)?;
        if let Some(last_pid) = &self.last_pid {
            let text = batch.bytes(last_pid.as_bytes());
            lender.lend(&mut batch, &file, |batch| {
                batch.call(Sysno::pwrite64, &[FIRST_DESCRIPTOR, text, last_pid.len() as u64, 0]);
            });
        }
        batch.run(self.leader().tracee).map(drop)
    }

    fn fork_from(&self, parent: &Process, older: &[Process], lender: Lender) -> Result<()> {
        let namespace_of = |process: &Process| File::open(format!("/proc/{}/ns/pid", process.pid()));
        let flags = if self.is_init() { libc::CLONE_NEWPID } else { 0 };
        let mut batch = Batch::default();

        if self.is_init() || self.relations.namespace == parent.relations.namespace {
            clone_as(&mut batch, self.leader(), flags, self.relations.exit_signal);
            batch.run(parent.leader().tracee)?;
        } else {
            // It was started in a container from outside.
            let neighbour = older.iter().find(|other| other.relations.namespace == self.relations.namespace);
            let inside = namespace_of(neighbour.context("its container has no first process")?)?;
            let outside = namespace_of(parent)?;

            lender.call_with(&mut batch, &inside, Sysno::setns);
            clone_as(&mut batch, self.leader(), flags, self.relations.exit_signal);
            lender.call_with(&mut batch, &outside, Sysno::setns);
            batch.run(parent.leader().tracee)?;
        }
        self.leader().tracee.wait().map(drop)
    }

    fn create_threads(&self) -> Result<()> {
        let mut batch = Batch::default();
        self.settings.restore_first(&mut batch);
        self.threads[1..].iter().for_each(|thread| clone_as(&mut batch, thread, THREAD_FLAGS, 0));
        batch.run(self.leader().tracee)?;

        self.threads[1..].iter().try_for_each(|thread| thread.tracee.wait().map(drop))
    }
}
