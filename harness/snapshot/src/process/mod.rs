//! One process, with its threads.

pub(crate) mod credentials;
pub(crate) mod family;
mod settings;
mod thread;

use std::fmt;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use credentials::Credentials;
use family::Relations;
use nix::libc;
use nix::unistd::Pid;
use rustix::fs::OFlags;
use settings::{Layout, Settings};
use syscalls::Sysno;
use thread::Thread;

use crate::allowance::Allowance;
use crate::batch::{self, Batch};
use crate::container::{Container, ContainerId};
use crate::descriptors::NewDescriptions;
use crate::descriptors::table::Table;
use crate::files::nameless::NamelessFiles;
use crate::loan::{FIRST_DESCRIPTOR, Lender};
use crate::memory::{Memory, Origin};
use crate::tracee::{Queue, SignalInfo};

pub(crate) struct Process {
    name: String,
    container: ContainerId,
    relations: Relations,
    /// The first is its leader.
    threads: Vec<Thread>,
    memory: Memory,
    origin: Origin,
    layout: Layout,
    descriptors: Table,
    working_folder: PathBuf,
    pending_signals: Vec<SignalInfo>,
    settings: Settings,
    /// The last id that its PID namespace has given out, if it is the first process there.
    last_pid: Option<i32>,
    /// Present unless it is that of the tracer. Without root, a process can have another user only in this way.
    user_namespace: Option<File>,
}

/// What all processes of one restore get their state from.
pub(crate) struct Supplies<'a> {
    pub processes: &'a [Process],
    pub lender: Lender,
    pub descriptions: &'a NewDescriptions,
    pub nameless: &'a NamelessFiles,
    /// The instructions of the filter of seccomp(2).
    pub filter: &'a [u8],
    pub credentials_of_tracer: Credentials,
}

impl Process {
    /// Reads all that can be read without harm to it.
    pub(crate) fn examine(
        pid: Pid,
        container: &Container,
        descriptors: Table,
        nameless: &mut NamelessFiles,
        allowance: &Allowance,
    ) -> Result<Process> {
        let process = procfs::process::Process::new(pid.as_raw())?;
        let stat = process.stat()?;

        let mut threads: Vec<_> = process.tasks()?.map(|task| Thread::examine(&task?)).collect::<Result<_>>()?;
        threads.sort_by_key(|thread| thread.tracee.0 != pid);

        let working_folder = process.cwd()?;
        let program = process.exe()?;
        let origin = Origin::of(pid, container)?;

        container.open(&working_folder, OFlags::PATH).context("its working folder has been removed")?;
        if origin == Origin::Container {
            container.open(&program, OFlags::PATH).context("its program has been removed")?;
        }

        let inode_of = |name: &str| fs::metadata(format!("/proc/{pid}/ns/{name}")).map(|metadata| metadata.ino());
        let namespace = inode_of("pid")?;
        ensure!(inode_of("pid_for_children").ok() == Some(namespace), "it is about to start a container");

        let has_own_users = inode_of("user")? != fs::metadata("/proc/self/ns/user")?.ino();

        Ok(Process {
            user_namespace: has_own_users.then(|| File::open(format!("/proc/{pid}/ns/user"))).transpose()?,
            container: container.id(),
            relations: Relations {
                parent: Pid::from_raw(stat.ppid),
                session: Pid::from_raw(stat.session),
                group: Pid::from_raw(stat.pgrp),
                own_group: process.status()?.nspgid.and_then(|ids| ids.last().copied()).unwrap_or_default(),
                namespace,
                exit_signal: stat.exit_signal.unwrap_or(libc::SIGCHLD),
            },
            pending_signals: thread::pending_signals(threads[0].tracee, Queue::OfProcess)?,
            threads,
            memory: Memory::read(pid, origin, container, nameless, allowance)?,
            origin,
            layout: Layout::of(&stat, program)?,
            descriptors,
            working_folder,
            settings: Settings::default(),
            last_pid: None,
            name: stat.comm,
        })
    }

    fn leader(&self) -> &Thread {
        &self.threads[0]
    }

    pub(crate) fn pid(&self) -> Pid {
        self.leader().tracee.0
    }

    pub(crate) fn descriptors(&self) -> &Table {
        &self.descriptors
    }

    /// Asks it for the rest. Its program cannot go on afterwards.
    pub(crate) fn question(&mut self) -> Result<()> {
        self.threads.iter_mut().try_for_each(Thread::leave_clone)?;

        let leader = self.leader().tracee;
        batch::add_workspace(leader, self.memory.some_code()?)?;
        self.threads.iter_mut().try_for_each(Thread::question)?;

        self.settings = Settings::of(leader)?;
        self.last_pid = self.is_init().then(|| settings::last_pid_for(leader)).transpose()?;
        Ok(())
    }

    /// Fills a process that was [made](family::create), and leaves its threads at their stops. Younger ones come first.
    pub(crate) fn fill(&self, supplies: &Supplies<'_>) -> Result<()> {
        self.restore_while_alone(supplies)?;
        self.create_threads(supplies.processes, supplies.lender)?;
        self.restore_threads(supplies)
    }

    /// Restores what its threads share, and what takes the rights of the tracer.
    fn restore_while_alone(&self, supplies: &Supplies<'_>) -> Result<()> {
        let Supplies { lender, descriptions, nameless, .. } = *supplies;
        let leader = self.leader().tracee;
        self.last_pid.iter().try_for_each(|pid| self.set_last_pid(*pid, lender))?;

        // The kernel replaces the program of a process only while that has no mapping of the old one.
        let mut batch = Batch::default();
        let working_folder = batch.path(&self.working_folder);
        batch.call(Sysno::chdir, &[working_folder]);
        let _program = self.origin.open(&mut batch, lender, &self.layout.program, libc::O_RDONLY)?;
        self.layout.restore(&mut batch, &self.settings);
        batch.call(Sysno::close, &[FIRST_DESCRIPTOR]);
        self.settings.restore_first(&mut batch);
        batch.run(leader)?;

        self.memory.restore(leader, lender, nameless)?;

        let mut batch = Batch::default();
        let free = self.descriptors.restore(&mut batch, lender, descriptions);
        if let Some(namespace) = &self.user_namespace {
            lender.give(&mut batch, namespace);
            batch.call(Sysno::setns, &[free]);
            batch.call(Sysno::close, &[free]);
        }

        batch.call(Sysno::close, &[lender.0]);
        batch.run(leader).map(drop)
    }

    fn restore_threads(&self, supplies: &Supplies<'_>) -> Result<()> {
        let leader = self.leader();
        let own_id = leader.own_id();

        // The filter comes late, since it makes most calls stop.
        let mut batch = Batch::default();
        self.settings.restore(&mut batch);
        install_filter(&mut batch, supplies.filter);
        batch.run(leader.tracee)?;

        for thread in &self.threads[1..] {
            let mut batch = Batch::default();
            thread.restore_settings(&mut batch, own_id, &supplies.credentials_of_tracer);
            thread.run_last(batch)?;
        }

        // All threads block all signals by now.
        let mut batch = Batch::default();
        for info in &self.pending_signals {
            let address = batch.bytes(info);
            batch.call(Sysno::rt_sigqueueinfo, &[own_id, thread::number_of(info) as u64, address]);
        }
        leader.restore_settings(&mut batch, own_id, &supplies.credentials_of_tracer);
        self.settings.restore_last(&mut batch);
        leader.run_last(batch)?;

        self.threads[1..].iter().try_for_each(Thread::restore_stop)?;
        leader.restore_stop_without_workspace()
    }
}

/// Gives all threads of a process a filter.
fn install_filter(batch: &mut Batch, filter: &[u8]) {
    let instructions = batch.bytes(filter);
    let program = batch.words(&[(filter.len() / size_of::<libc::sock_filter>()) as u64, instructions]);

    // Without the second flag, the kernel may slow down all programs against speculative attacks.
    let flags = libc::SECCOMP_FILTER_FLAG_TSYNC | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    batch.call(Sysno::seccomp, &[libc::SECCOMP_SET_MODE_FILTER.into(), flags, program]);
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process `{}`", self.name.escape_debug())
    }
}
