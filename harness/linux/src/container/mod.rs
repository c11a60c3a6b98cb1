//! Containers: each node has its own processes, files, host name and shared memory, as on a separate machine.
//!
//! ```text
//! harness
//!  └─ grudge container  the first process of a PID namespace
//!      ├─ command       and all that it starts
//!      └─ beside        the node's second command, if it has one
//! ```
//!
//! A process stays in the PID namespace of its node (pid_namespaces(7)), whatever session, process group or user it
//! changes to: supervisors, daemons, `su` and PostgreSQL's backends cannot escape a fault. When init ends, the kernel
//! kills all others, and waiting for init succeeds only when none of them is left.
//!
//! The containers of a [bare](sandbox::is_bare) harness have no namespaces. Their init adopts all orphans, so that it
//! stays the ancestor of all processes of its node, which are killed one by one.

mod copy;
mod files;
mod given_files;
mod image;
mod output;
mod scratch;
mod shared;
mod status;
pub mod user;

cfg_select! {
    target_os = "linux" => {
        mod change_of_user;
        mod init;
        pub mod limits;
        mod logs;
        mod own_kills;
        mod privileges;

        pub use init::run;
        pub use own_kills::OwnKills;
    }
    _ => {
        pub use crate::elsewhere::container::*;
    }
}

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader, PipeReader};
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::thread;
use std::time::Duration;

use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};
use tokio::process::{Child, Command};
use tokio::runtime::Handle;

use crate::kernel::procfs::ProcResult;
use crate::kernel::procfs::process::{ProcState, Process, Task, all_processes};
use crate::kernel::sched::{CloneFlags, setns, unshare};
use crate::sandbox;
pub(crate) use files::{bind, detach};
pub use given_files::GivenFile;
pub use image::{Image, Mount};
pub use output::OutputCopy;
pub use scratch::Scratch;
pub use shared::SharedMount;
pub use status::{describe_exit, is_crash_signal};

/// Interval between two looks at processes that shut down.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The argument of `grudge container`: commands to run in a container.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Launch {
    /// Command lines. The container ends with the first of them that ends.
    pub commands: Vec<Vec<String>>,
    /// Files and names that separate the node from others on the same machine.
    pub machine: Option<Machine>,
    /// A process of a running container whose files, names and processes the commands share, instead of a `machine`.
    pub inside: Option<i32>,
    /// The image whose files and environment the commands get, instead of the machine's.
    pub image: Option<Image>,
    /// The working folder of the commands, if it is not that of the image or of this process.
    pub working_folder: Option<PathBuf>,
    /// Files that are written first.
    pub files: Vec<GivenFile>,
    /// The user under whom the commands run.
    pub user: Option<String>,
    /// Files and folders that are given to that user first.
    pub owned: Vec<PathBuf>,
    /// Files and folders of logs, which are copied to standard output.
    pub logs: Vec<PathBuf>,
    /// A folder whose file system is synced when the command has ended.
    pub synced: Option<PathBuf>,
    /// The time that other processes get to end by themselves, after the command has.
    #[serde(default)]
    pub grace: Duration,
    /// The number of containers that the node has had before this one.
    pub predecessors: usize,
    /// Set if it has no namespaces, and so shares everything with the machine.
    pub is_bare: bool,
    /// The index of the node on whose machine the commands run, in a simulated world.
    pub simulated_node: Option<usize>,
}

/// Files and names that make a container look like a separate machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Machine {
    /// Its host name; that of the real machine if absent.
    pub name: Option<String>,
    /// The folder of the node, which has the same path inside and outside.
    pub home: PathBuf,
    /// A folder in memory for the node's mounts and volatile files. It outlives the container.
    pub scratch: PathBuf,
    /// A file that replaces `/etc/hosts`.
    pub hosts: Option<PathBuf>,
    /// Set if the node's files lie on the disk layer.
    pub has_disk_layer: bool,
    /// Set if its mounts have to outlast a snapshot. The container's init sets it for a simulated node.
    #[serde(skip)]
    pub allows_snapshots: bool,
    /// Paths in the project of the node's system. A loss of power does not empty that, wherever it lies.
    pub project: Vec<PathBuf>,
}

/// A report of `grudge container`: one line of JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum InitReport {
    /// All commands are running.
    Started,
    /// The container cannot be set up.
    Failed(String),
    /// A program could not be started, with the error number.
    NotStarted { program: PathBuf, errno: i32 },
    /// A command has ended.
    Ended(Ended),
}

/// A command that has ended, and the container with it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Ended {
    /// Its index in [`Launch::commands`].
    pub command: usize,
    /// Its status, as wait(2) returns it.
    pub status: i32,
    /// Number of processes that it left in the background.
    pub left: usize,
}

/// Reason why a container cannot be started.
#[derive(Debug)]
pub enum StartError {
    /// This program of its commands cannot be started.
    Program(PathBuf, io::Error),
    /// The container itself cannot be created.
    Container(io::Error),
}

impl From<io::Error> for StartError {
    fn from(error: io::Error) -> StartError {
        StartError::Container(error)
    }
}

/// A container that was started. Its owner waits for its end.
pub struct Started {
    /// Its processes.
    pub container: Container,
    init: Child,
    reports: BufReader<PipeReader>,
    /// The copy of its output to a log, if it writes to a pipe.
    pub output: Option<OutputCopy>,
}

/// The processes of a container.
#[derive(Clone, Copy, Debug)]
pub struct Container {
    /// The first process of its PID namespace.
    pub init: Pid,
    /// The process of its first command.
    pub main: Pid,
}

/// Creates the command that starts a container. Its environment, folder and standard streams are those of the
/// container's commands.
pub fn command(launch: &Launch) -> io::Result<Command> {
    let launch = Launch { is_bare: sandbox::is_bare(), ..launch.clone() };
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("container").arg(serde_json::to_string(&launch)?).process_group(0);
    Ok(command)
}

/// Starts a container, given a command of [`command`] and the [`Launch::inside`] of that.
pub fn start(command: Command, inside: Option<i32>) -> Result<Started, StartError> {
    start_with(command, inside, |_| {})
}

/// Does the same, and passes init to `spawned` before it waits for anything that init does.
pub fn start_with(mut command: Command, inside: Option<i32>, spawned: impl FnOnce(Pid)) -> Result<Started, StartError> {
    let (reader, writer) = io::pipe()?;
    let descriptor = writer.as_raw_fd();
    command.arg(descriptor.to_string());

    // SAFETY: fcntl is async-signal-safe, and the descriptor is open until the command was spawned.
    unsafe {
        command.pre_exec(move || {
            fcntl(BorrowedFd::borrow_raw(descriptor), FcntlArg::F_SETFD(FdFlag::empty()))?;
            Ok(())
        });
    }

    let init = if sandbox::is_bare() { command.spawn() } else { spawn_in_pid_namespace(&mut command, inside) }?;
    // With our end closed, reading the reports ends when init does.
    drop(writer);

    let number =
        init.id().and_then(|pid| i32::try_from(pid).ok()).expect("a child that was not waited for has a number");
    let container = Container { init: Pid::from_raw(number), main: Pid::from_raw(number) };
    spawned(container.init);

    let mut started = Started { container, init, reports: BufReader::new(reader), output: None };

    match started.report() {
        Some(InitReport::Started) => {}
        Some(InitReport::NotStarted { program, errno }) => {
            return Err(StartError::Program(program, io::Error::from_raw_os_error(errno)));
        }
        Some(InitReport::Failed(cause)) => return Err(StartError::Container(io::Error::other(cause))),
        Some(InitReport::Ended(_)) | None => {
            return Err(StartError::Container(io::Error::other("`grudge container` ended before it started anything")));
        }
    }

    // If a command has ended already, waiting for the container reports it.
    if let Some(main) = started.container.processes().into_iter().flatten().next() {
        started.container.main = Pid::from_raw(main);
    }
    Ok(started)
}

/// Starts a command in the PID namespace of that process, or else as the first process of a new one. Does so on a
/// separate thread, since the namespace for children of the calling thread changes permanently.
fn spawn_in_pid_namespace(command: &mut Command, of: Option<i32>) -> io::Result<Child> {
    let runtime = Handle::current();
    let spawn = || {
        match of {
            Some(pid) => setns(File::open(format!("/proc/{pid}/ns/pid"))?, CloneFlags::CLONE_NEWPID)?,
            None => unshare(CloneFlags::CLONE_NEWPID)?,
        }
        let _in_runtime = runtime.enter();
        command.spawn()
    };
    thread::scope(|scope| scope.spawn(spawn).join()).expect("starting a process does not panic")
}

impl Started {
    /// Waits until all processes of the container are gone. Returns its status, and the command that ended it, unless
    /// it was killed as a whole.
    pub async fn ended(mut self) -> io::Result<(ExitStatus, Option<Ended>)> {
        let status = self.init.wait().await?;
        if let Some(output) = self.output.take() {
            output.finished().await;
        }

        // No writer is left, so reading does not block.
        match self.report() {
            Some(InitReport::Ended(ended)) => Ok((ExitStatus::from_raw(ended.status), Some(ended))),
            _ => Ok((status, None)),
        }
    }

    fn report(&mut self) -> Option<InitReport> {
        let mut line = String::new();
        self.reports.read_line(&mut line).ok()?;
        serde_json::from_slice(line.as_bytes()).ok()
    }
}

impl Container {
    /// Lists the process ids in the container without init, oldest first.
    pub fn processes(self) -> ProcResult<Vec<i32>> {
        let stats = all_processes()?.flatten().filter_map(|process| process.stat().ok());
        let stats: HashMap<i32, (i32, u64)> = stats.map(|stat| (stat.pid, (stat.ppid, stat.starttime))).collect();
        let parent = |pid: &i32| stats.get(pid).map(|(parent, _)| *parent);
        let init = self.init.as_raw();
        let is_inside = |pid: i32| std::iter::successors(parent(&pid), parent).any(|ancestor| ancestor == init);
        let mut inside: Vec<(u64, i32)> =
            stats.iter().filter(|(pid, _)| is_inside(**pid)).map(|(pid, (_, start))| (*start, *pid)).collect();

        inside.sort_unstable();
        Ok(inside.into_iter().map(|(_, pid)| pid).collect())
    }

    /// Kills all of its processes.
    pub fn kill(self) -> nix::Result<()> {
        if sandbox::is_bare() {
            self.kill_one_by_one()?;
        }
        kill(self.init, Signal::SIGKILL)
    }

    /// Kills each process but init, which is stopped first, so that it lives to adopt those that are started meanwhile.
    fn kill_one_by_one(self) -> nix::Result<()> {
        kill(self.init, Signal::SIGSTOP)?;

        let mut killed = HashSet::new();
        loop {
            let mut processes = self.processes().unwrap_or_default();
            processes.retain(|pid| killed.insert(*pid));
            if processes.is_empty() {
                return Ok(());
            }

            // A process that has ended meanwhile needs no signal.
            for pid in processes {
                let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
            }
        }
    }

    /// Kills all of its processes, also if it has no PID namespace of its own. They may have ended already.
    pub fn abort(self) {
        let _ = self.signal(Signal::SIGKILL);
        let _ = self.kill();
    }

    /// Sends a signal to all of its processes, as a service manager does, and waits until they have exited. Until then
    /// init is stopped: it would kill a server that is still shutting down as soon as its start script has gone.
    pub async fn shut_down(self, signal: Signal) {
        // A container that has ended meanwhile needs none of these signals.
        let _ = kill(self.init, Signal::SIGSTOP);

        for pid in self.processes().unwrap_or_default() {
            let _ = kill(Pid::from_raw(pid), signal);

            // A start script that is slow to die would still reap its server, and take the exit status with it.
            while is_about_to_receive(pid, signal) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }

        while self.processes().unwrap_or_default().into_iter().any(has_threads) {
            tokio::time::sleep(EXIT_POLL_INTERVAL).await;
        }
        let _ = kill(self.init, Signal::SIGCONT);
    }

    /// Sends a signal to each process but init. One that is started meanwhile may miss it: check, and repeat.
    pub fn signal(self, signal: Signal) -> ProcResult<()> {
        // Parents stop first and continue last, so that none sees its child stopped.
        let mut processes = self.processes()?;
        if signal == Signal::SIGCONT {
            processes.reverse();
        }

        for pid in processes {
            if let Err(error) = kill(Pid::from_raw(pid), signal) {
                tracing::debug!("process {pid}: {signal}: {error}");
            }
        }
        Ok(())
    }
}

/// Returns true if a process or thread in that state has not ended.
pub(crate) fn has_not_ended(state: ProcState) -> bool {
    !matches!(state, ProcState::Zombie | ProcState::Dead)
}

/// Returns true if the process exists and has not ended.
pub fn is_running(pid: i32) -> bool {
    Process::new(pid).and_then(|process| process.stat()?.state()).is_ok_and(has_not_ended)
}

/// Returns true if a signal is pending for a process, which will act on it as soon as it gets a processor.
fn is_about_to_receive(pid: i32, signal: Signal) -> bool {
    let Ok(status) = Process::new(pid).and_then(|process| process.status()) else { return false };
    let is_pending = status.shdpnd & !status.sigblk & (1 << (signal as i32 - 1)) != 0;
    is_pending && status.state.starts_with(['R', 'S'])
}

/// Returns true if any thread of a process is left. Its first one may exit long before the others.
fn has_threads(pid: i32) -> bool {
    threads(&[pid]).next().is_some()
}

/// Returns the threads of these processes and their states, without those that have ended.
pub fn threads(processes: &[i32]) -> impl Iterator<Item = (Task, ProcState)> {
    let tasks = processes.iter().filter_map(|pid| Process::new(*pid).ok()?.tasks().ok()).flatten().flatten();
    let with_state = tasks.filter_map(|task| {
        let state = task.stat().ok()?.state().ok()?;
        Some((task, state))
    });
    with_state.filter(|(_, state)| has_not_ended(*state))
}
