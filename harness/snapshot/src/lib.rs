//! Snapshots of the processes of a simulated world, with their files, from which the world goes on many times.
//!
//! The *tracer* is the process that traces all others. It takes a snapshot while each of their threads stands at a stop:
//!
//! 1. [`Survey::of`] reads all that can be seen from outside. If it finds something that no snapshot can hold, nothing has
//!    changed, and the world can go on.
//! 2. [`Survey::into_snapshot`] asks the processes for the rest, and kills them.
//! 3. [`Snapshot::fork`] restores the files, and forks the tracer. The parent keeps the snapshot, and may fork again when
//!    its child has ended.
//! 4. In the child, [`Snapshot::restore`] makes all processes anew, with the ids that they had, and each thread at its stop.
//!
//! So the tracer's own memory is saved by fork(2), and no field of a world can be forgotten. Its descriptors are restored
//! like those of the other processes. A child can take further snapshots, which makes a stack of them.
//!
//! Making everything anew is one path for all cases, whatever the last branch has done: it may have killed processes, changed
//! their users or closed their pipes. The methods are those of [CRIU](https://criu.org/Checkpoint/Restore), which cannot be used
//! since the processes are traced already. Far less is left to them here, as time, sockets of the network, timers and futexes
//! all lie in the tracer's memory.
//!
//! The tracer must have one thread, and must have entered a [sandbox]. It needs no root.
#![cfg(target_os = "linux")]

mod allowance;
mod arch;
mod batch;
mod container;
mod descriptors;
mod files;
mod loan;
mod memory;
mod pids;
mod process;
mod tracee;

use std::collections::{BTreeSet, HashMap};
use std::os::fd::RawFd;

use allowance::Allowance;
use anyhow::{Context, Result, ensure};
use batch::Batch;
use container::Containers;
use descriptors::table::{self, Table};
use descriptors::{Collector, Descriptions};
use files::Files;
pub use files::Storage;
use files::nameless::NamelessFiles;
use grudge_linux::registers::CallRegisters;
use grudge_linux::{attic, sandbox};
use loan::Lender;
use memory::Memory;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{ForkResult, Pid, fork};
use process::credentials::Credentials;
use process::{Process, Supplies, family};
use tracee::Tracee;

/// A snapshot that is not complete, of processes that can still go on.
pub struct Survey(Snapshot);

/// The state of some processes that no longer exist.
pub struct Snapshot {
    /// Oldest first.
    processes: Vec<Process>,
    containers: Containers,
    descriptions: Descriptions,
    descriptors_of_tracer: Table,
    files: Files,
    nameless: NamelessFiles,
    /// The other processes of the sandbox, among which the tracer is.
    bystanders: BTreeSet<Pid>,
    last_pid: i32,
    bytes: usize,
}

/// What the kernel has numbered differently in a restore.
pub struct Renumbering {
    /// The new inodes of pipes and sockets, by their old ones.
    pub inodes: HashMap<u64, u64>,
}

impl Survey {
    /// Looks at these processes, which are listed oldest first. The first has started all others. The snapshot may take
    /// so many bytes of memory.
    ///
    /// # Errors
    /// No snapshot can be taken at this moment, or on this machine. The message says why.
    pub fn of(pids: &[Pid], storage: &Storage, max_bytes: usize) -> Result<Survey> {
        ensure!(sandbox::is_entered(), "the run has no namespaces of its own");

        let last_pid = pids::last()?;
        let highest = pids.iter().map(|pid| pid.as_raw()).fold(last_pid, i32::max);
        ensure!(highest < pids::before_reserved()?, "its processes have used up nearly all ids");

        // The threads that visit containers must leave no gap in the ids.
        pids::use_reserved()?;
        let surveyed = Survey::read(pids, storage, &Allowance::of(max_bytes), last_pid);
        pids::set_last(last_pid)?;
        surveyed
    }

    fn read(pids: &[Pid], storage: &Storage, allowance: &Allowance, last_pid: i32) -> Result<Survey> {
        let own_numbers = numbers_of_tracer(storage)?;
        let bystanders = bystanders_of(pids)?;

        let mut containers = Containers::new()?;
        let places: Vec<_> =
            pids.iter().map(|pid| containers.of(*pid).with_context(|| name_of(*pid))).collect::<Result<_>>()?;

        // Descriptors come first, since they may lead to files that are mapped and have no name.
        let mut nameless = NamelessFiles::default();
        let mut collector = Collector::new(&containers, &mut nameless)?;
        let mut read_table = |pid, numbers: &[RawFd]| {
            Table::read(pid, numbers, |copy, info| collector.add(copy, info)).with_context(|| name_of(pid))
        };

        let tables: Vec<_> =
            pids.iter().map(|pid| read_table(*pid, &table::numbers_of(*pid)?)).collect::<Result<_>>()?;
        let descriptors_of_tracer = read_table(Pid::this(), &own_numbers)?;
        let descriptions = collector.finish();

        let mut processes = Vec::new();
        for ((pid, place), table) in pids.iter().zip(places).zip(tables) {
            let process = Process::examine(*pid, containers.get(place), table, &mut nameless, allowance);
            processes.push(process.with_context(|| name_of(*pid))?);
        }
        family::check(&processes)?;

        nameless.read(allowance)?;
        Ok(Survey(Snapshot {
            files: Files::read(storage, &containers, allowance).context("cannot save the files")?,
            processes,
            containers,
            descriptions,
            descriptors_of_tracer,
            nameless,
            bystanders,
            last_pid,
            bytes: allowance.used(),
        }))
    }

    /// Completes the snapshot, and kills the processes.
    ///
    /// # Errors
    /// A process has not answered. None of them can go on then.
    pub fn into_snapshot(self) -> Result<Snapshot> {
        let mut snapshot = self.0;
        for process in &mut snapshot.processes {
            process.question().with_context(|| process.to_string())?;
        }

        for process in &snapshot.processes {
            let _ = kill(process.pid(), Signal::SIGKILL);
        }
        snapshot.descriptors_of_tracer.release_own()?;
        Ok(snapshot)
    }
}

/// Returns the descriptors of the tracer, without its standard streams and those that belong to snapshots.
fn numbers_of_tracer(storage: &Storage) -> Result<Vec<RawFd>> {
    let mut unchanged = BTreeSet::from([0, 1, 2, storage.descriptor()]);
    unchanged.extend(attic::descriptors());

    let mut numbers = table::numbers_of(Pid::this())?;
    numbers.retain(|number| !unchanged.contains(number));
    Ok(numbers)
}

/// Returns the other processes of the sandbox, unless one of them belongs to these.
fn bystanders_of(pids: &[Pid]) -> Result<BTreeSet<Pid>> {
    let mut others = pids::all()?;
    others.retain(|other| !pids.contains(other));

    for other in &others {
        let parent = Pid::from_raw(procfs::process::Process::new(other.as_raw())?.stat()?.ppid);
        ensure!(
            !pids.contains(&parent),
            "{} has a child that has ended, and that it has not waited for",
            name_of(parent)
        );
    }
    Ok(others)
}

fn name_of(pid: Pid) -> String {
    let name = std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
    format!("process `{}`", name.trim_end().escape_debug())
}

impl Snapshot {
    /// Returns the memory that it takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Waits until the processes of the last branch are gone, restores the files, and forks. Returns the id of the child
    /// in the parent, and none in the child, which has to [restore](Snapshot::restore) the rest.
    ///
    /// # Errors
    /// The last branch has done something that cannot be undone, so the snapshot is of no further use.
    pub fn fork(&mut self) -> Result<Option<Pid>> {
        pids::wait_for_end_of_all_but(&self.bystanders)?;
        pids::use_reserved()?;

        self.files.restore().context("cannot restore the files")?;
        self.nameless.restore()?;
        self.containers.prepare()?;

        // SAFETY: the tracer has one thread, so its child may do whatever it could.
        match unsafe { fork() }? {
            ForkResult::Parent { child } => Ok(Some(child)),
            ForkResult::Child => Ok(None),
        }
    }

    /// Makes the processes anew. `spawn` starts any program as the first was started, and leaves it at the stop after its
    /// execve(2). `filter` has the instructions of their filter, which must stop at `getppid`.
    ///
    /// # Errors
    /// The kernel has refused a step, so the snapshot is of no use.
    pub fn restore(self, spawn: impl FnOnce() -> Result<Pid>, filter: &[u8]) -> Result<Renumbering> {
        let first = self.processes[0].pid();
        pids::set_last(first.as_raw() - 1)?;
        ensure!(spawn()? == first, "the first process has not got its id back");
        pids::use_reserved()?;

        let lender = Lender(self.processes.iter().map(|process| process.descriptors().end()).fold(1, u64::max) + 1);
        clear(Tracee(first), lender)?;
        family::create(&self.processes, &self.containers, lender)?;

        let descriptions = self.descriptions.create(&self.containers, &self.nameless)?;
        let credentials_of_tracer = Credentials::own()?;
        let supplies = Supplies {
            processes: &self.processes,
            lender,
            descriptions: &descriptions,
            nameless: &self.nameless,
            filter,
            credentials_of_tracer,
        };

        for process in self.processes.iter().rev() {
            process.fill(&supplies).with_context(|| process.to_string())?;
        }

        self.descriptors_of_tracer.restore_own(&descriptions)?;
        let inodes = self.descriptions.complete(&descriptions)?;
        pids::set_last(self.last_pid)?;
        Ok(Renumbering { inodes })
    }
}

/// Takes the memory and the descriptors from the first process, so that all others are made quickly and are as empty.
fn clear(first: Tracee, lender: Lender) -> Result<()> {
    batch::add_workspace(first, first.registers()?.instruction())?;

    let mut batch = Batch::default();
    Memory::clear(first.0, &mut batch)?;
    lender.introduce(&mut batch);
    batch.run(first).map(drop)
}
