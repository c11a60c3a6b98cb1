//! The tree of processes. Each is made by its parent, with the ids that it had, and has no memory of its own yet.

use std::fs::File;

use anyhow::{Context, Result, bail, ensure};
use nix::libc;
use nix::unistd::Pid;
use syscalls::Sysno;

use super::Process;
use crate::batch::Batch;
use crate::container::{ContainerId, Containers};
use crate::loan::{FIRST_DESCRIPTOR, Lender};
use crate::pids::{self, LAST_PID};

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
    Ok(())
}

/// Adds a call of clone3(2) that makes a thread or process with these ids, unless there are none.
fn clone_as(batch: &mut Batch, ids: &[i32], flags: i32, exit_signal: i32) {
    let list = if ids.is_empty() { 0 } else { batch.ids(ids.iter().rev().map(|id| id.cast_unsigned())) };
    let words = [flags as u64, 0, 0, 0, exit_signal as u64, 0, 0, 0, list, ids.len() as u64];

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
        batch.run(self.leader().tracee).map(drop)
    }

    fn fork_from(&self, parent: &Process, older: &[Process], lender: Lender) -> Result<()> {
        let namespace_of = |process: &Process| File::open(format!("/proc/{}/ns/pid", process.pid()));
        let flags = if self.is_init() { libc::CLONE_NEWPID } else { 0 };
        let mut batch = Batch::default();

        if self.is_init() || self.relations.namespace == parent.relations.namespace {
            clone_as(&mut batch, &self.leader().ids, flags, self.relations.exit_signal);
            batch.run(parent.leader().tracee)?;
        } else {
            // It was started in a container from outside.
            let neighbour = older.iter().find(|other| other.relations.namespace == self.relations.namespace);
            let inside = namespace_of(neighbour.context("its container has no first process")?)?;
            let outside = namespace_of(parent)?;

            lender.call_with(&mut batch, &inside, Sysno::setns);
            clone_as(&mut batch, &self.leader().ids, flags, self.relations.exit_signal);
            lender.call_with(&mut batch, &outside, Sysno::setns);
            batch.run(parent.leader().tracee)?;
        }
        self.leader().tracee.wait().map(drop)
    }

    /// Makes its other threads. The first process of its PID namespace must not have been filled yet.
    pub(super) fn create_threads(&self, all: &[Process], lender: Lender) -> Result<()> {
        let others = &self.threads[1..];
        let mut batch = Batch::default();

        if self.user_namespace.is_none() {
            others.iter().for_each(|thread| clone_as(&mut batch, &thread.ids, THREAD_FLAGS, 0));
            batch.run(self.leader().tracee)?;
            return others.iter().try_for_each(|thread| thread.tracee.wait().map(drop));
        }

        // From a namespace of users of its own, it may not ask for ids. So it gets the next ones.
        for thread in others {
            self.make_next(&thread.ids, all, lender)?;
            clone_as(&mut batch, &[], THREAD_FLAGS, 0);
            std::mem::take(&mut batch).run(self.leader().tracee)?;
            thread.tracee.wait()?;
        }
        pids::use_reserved()
    }

    /// Lets the next thread of this process get these ids.
    fn make_next(&self, ids: &[i32], all: &[Process], lender: Lender) -> Result<()> {
        let [outside, inside] = ids else { bail!("it has a namespace of users outside of a container") };
        let init = all.iter().find(|other| other.is_init() && other.relations.namespace == self.relations.namespace);

        init.context("its container has no first process")?.set_last_pid(inside - 1, lender)?;
        pids::set_last(outside - 1)
    }

    /// Lets the first process of a PID namespace set the last id that was given out there.
    pub(super) fn set_last_pid(&self, pid: i32, lender: Lender) -> Result<()> {
        let file = File::options().write(true).open(LAST_PID)?;
        let text = pid.to_string();

        let mut batch = Batch::default();
        let address = batch.bytes(text.as_bytes());
        lender.lend(&mut batch, &file, |batch| {
            batch.call(Sysno::write, &[FIRST_DESCRIPTOR, address, text.len() as u64]);
        });
        batch.run(self.leader().tracee).map(drop)
    }
}
