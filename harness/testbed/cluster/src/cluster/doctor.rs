//! Checks of what this machine can run, with remedies: the data of `grudge doctor`.
//!
//! Nothing is inferred from versions. The checks enter the sandbox, create and partition a small network there,
//! start nodes, and trace and limit other processes. A failure is reported with the error of the kernel or the tool.

mod network;
mod nodes;

use std::borrow::Cow;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::Context;
use grudge_console::exit;
use grudge_linux::clock::{
    self, Clock, ClockCommand, ClockReadOptions, ClockRequest, ClockSettings, OffsetFn, Reading,
};
use grudge_linux::container::limits::try_data_limit;
use grudge_linux::disk::{self, Disk};
use grudge_linux::grants::{self, Capability, Grant};
use grudge_linux::kernel::procfs::process::Process;
use grudge_linux::kernel::ptrace;
use grudge_linux::net::find_restore;
use grudge_linux::sandbox::{self, Network, Privilege, Refusal};
use grudge_linux::thread_stopper::ThreadStopper;
use grudge_linux::traceless;
use grudge_system::{System, SystemError};
pub use network::{network, packets, partitions, resets};
use nix::errno::Errno;
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapabilityCheck {
    /// Name of the capability.
    pub capability: Cow<'static, str>,
    /// The result.
    pub state: CapabilityState,
}

/// The state of a capability.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CapabilityState {
    /// Available; the text says how.
    Ok(String),
    /// Missing or limited; clusters can run nevertheless.
    Degraded {
        /// The problem.
        why: String,
        /// The remedy.
        remedy: String,
    },
    /// Missing, and clusters cannot run without it.
    Missing {
        /// The problem.
        why: String,
        /// The remedy.
        remedy: String,
    },
}

impl CapabilityState {
    fn ok(method: impl Into<String>) -> CapabilityState {
        CapabilityState::Ok(method.into())
    }

    /// Returns the state of a capability that has a problem, although clusters can run.
    #[must_use]
    pub fn degraded(why: impl Into<String>, remedy: &str) -> CapabilityState {
        CapabilityState::Degraded { why: why.into(), remedy: remedy.to_owned() }
    }

    /// Returns the state of a capability that was not tried, because the check of this other one has failed.
    #[must_use]
    pub fn untried(other: &str) -> CapabilityState {
        CapabilityState::degraded(format!("not tried, since it needs `{other}`"), &format!("see `{other}`"))
    }

    /// Turns a problem into one with which no cluster can run.
    fn fatal(self) -> CapabilityState {
        match self {
            CapabilityState::Degraded { why, remedy } => CapabilityState::Missing { why, remedy },
            other => other,
        }
    }

    fn left_out(what: &str, feature: &str) -> CapabilityState {
        CapabilityState::degraded(format!("this build lacks {what}"), &exit::how_to_build_with(feature))
    }

    fn missing(why: impl Into<String>, remedy: &str) -> CapabilityState {
        CapabilityState::Missing { why: why.into(), remedy: remedy.to_owned() }
    }

    /// Returns true if nothing is amiss.
    #[must_use]
    pub fn is_ok(&self) -> bool {
        matches!(self, CapabilityState::Ok(_))
    }

    /// Replaces the remedy by flags, in a container that lacks some of the rights that the check needs.
    #[must_use]
    pub fn needing(mut self, needed: &[Grant]) -> CapabilityState {
        if let CapabilityState::Degraded { remedy, .. } | CapabilityState::Missing { remedy, .. } = &mut self
            && let Some(flags) = grants::remedy(needed)
        {
            *remedy = flags;
        }
        self
    }
}

fn check(capability: &'static str, state: CapabilityState) -> CapabilityCheck {
    CapabilityCheck { capability: Cow::Borrowed(capability), state }
}

const ALLOW_PTRACE: &str = "run grudge with sudo, or `sudo sysctl -w kernel.yama.ptrace_scope=0`";
const ALLOW_CLOCKS: &str = "run grudge with sudo; if that does not help, boot Linux with the parameter \
                            `proc_mem.force_override=always`";
/// One hour in nanoseconds.
const HOUR: i64 = 3_600_000_000_000;
const INSTALL_IPTABLES: &str = "sudo apt-get install iptables";

/// Runs all checks. Call it from `main`, before any thread exists: it enters the sandbox. Like [`sandbox::enter`], it
/// returns in the harness process only.
#[must_use]
pub fn examine() -> Vec<CapabilityCheck> {
    let namespaces = enter_sandbox();
    let in_sandbox = |check: fn() -> CapabilityState| match namespaces.is_ok() {
        true => check(),
        false => CapabilityState::untried("namespaces").fatal(),
    };

    let nodes = in_sandbox(nodes::start);
    let [overlays, seccomp, users] = [nodes::overlays, nodes::seccomp, nodes::users].map(|check| match nodes.is_ok() {
        true => check(),
        false => CapabilityState::untried("nodes"),
    });
    let tracing_of_users = match users.is_ok() {
        true => nodes::tracing_of_users(),
        false => CapabilityState::untried("users"),
    };

    let network = in_sandbox(network);
    let [partitions, packets, resets] = [partitions, packets, resets].map(|check| match &network {
        CapabilityState::Ok(_) => check(),
        _ => CapabilityState::untried("network").fatal(),
    });

    vec![
        check("namespaces", namespaces),
        check("nodes", nodes),
        check("overlays", overlays),
        check("seccomp", seccomp),
        check("users", users),
        check("iptables", iptables()),
        check("network", network),
        check("partitions", partitions),
        check("packets", packets),
        check("resets", resets),
        check("pauses", stops()),
        check("ptrace", child_tracing().needing(&[Grant::NoSeccomp])),
        check("ptrace of users", tracing_of_users),
        check("threads", threads().needing(&[Grant::NoSeccomp])),
        check("memory", memory().needing(&[Grant::NoSeccomp])),
        check("clocks", clocks().needing(&[Grant::NoSeccomp])),
        check("fuse", fuse()),
        check("systems", systems()),
    ]
}

/// Enters the sandbox, unless a trial fails: the other checks would be misled in one that is half made.
fn enter_sandbox() -> CapabilityState {
    let refusal = sandbox::refusal().unwrap_or_else(|error| Some(error.into()));
    let entered = refusal.map_or_else(|| sandbox::enter(Network::Own).map_err(Refusal::from), Err);

    let state = match entered {
        Ok(Privilege::Root) => CapabilityState::ok("network, mount and pid namespaces, as root"),
        Ok(Privilege::UserNamespace) => {
            CapabilityState::ok("network, mount and pid namespaces, inside a user namespace")
        }
        Err(Refusal { why, remedy }) => CapabilityState::Missing { why, remedy },
    };
    state.needing(&[Grant::Capability(Capability::SysAdmin), Grant::NoAppArmor, Grant::WholeProc, Grant::NoSeccomp])
}

/// Runs one check, and returns the problem and its remedy, if there is one.
pub(crate) fn missing(check: fn() -> CapabilityState) -> Option<String> {
    match check() {
        CapabilityState::Ok(_) => None,
        CapabilityState::Degraded { why, remedy } | CapabilityState::Missing { why, remedy } => {
            Some(format!("{why}; {remedy}"))
        }
    }
}

fn iptables() -> CapabilityState {
    let program = match find_restore() {
        Ok(program) => program,
        Err(_) => {
            return CapabilityState::degraded(
                "not installed; partitions need it on a host of `--hosts`, and without nftables for bridges",
                INSTALL_IPTABLES,
            );
        }
    };

    match Command::new(&program).arg("--version").output() {
        Ok(output) => {
            CapabilityState::ok(format!("{} ({})", String::from_utf8_lossy(&output.stdout).trim(), program.display()))
        }
        Err(error) => CapabilityState::degraded(format!("{}: {error}", program.display()), INSTALL_IPTABLES),
    }
}

/// Checks that process states can be read from `/proc`, as the receipts of faults need it.
pub(crate) fn stops() -> CapabilityState {
    match Process::myself().and_then(|myself| myself.stat()) {
        Ok(_) => CapabilityState::ok("signals, with thread states read from /proc"),
        Err(error) => CapabilityState::missing(format!("cannot read /proc: {error}"), "mount -t proc proc /proc"),
    }
}

/// Checks that a child process can be traced, as clock faults need it.
fn child_tracing() -> CapabilityState {
    let mut command = Command::new("/proc/self/exe");
    command.arg("--version").stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());

    // SAFETY: between fork and exec only ptrace is called, a plain system call.
    unsafe { command.pre_exec(|| ptrace::traceme().map_err(std::io::Error::from)) };
    let child = match command.spawn() {
        Ok(child) => child,
        Err(error) => return CapabilityState::degraded(format!("cannot trace a child process: {error}"), ALLOW_PTRACE),
    };

    let pid = Pid::from_raw(i32::try_from(child.id()).expect("process numbers are small"));
    match trace_until_exit(pid) {
        Ok(()) => CapabilityState::ok("child processes can be traced"),
        Err(error) => CapabilityState::degraded(format!("cannot trace a child process: {error}"), ALLOW_PTRACE),
    }
}

/// Waits until a traced child stops at its exec, reads its signal, kills it and reaps it.
fn trace_until_exit(pid: Pid) -> Result<(), Errno> {
    let signal_info = match waitpid(pid, None)? {
        WaitStatus::Stopped(_, Signal::SIGTRAP) => ptrace::getsiginfo(pid).map(drop),
        _ => return Err(Errno::ESRCH),
    };

    ptrace::kill(pid)?;
    waitpid(pid, None)?;
    signal_info
}

/// An idle process, killed when this is dropped.
struct IdleProcess(Child);

impl IdleProcess {
    /// Starts this program so that it waits for a request.
    fn waiting() -> io::Result<IdleProcess> {
        let mut command = Command::new("/proc/self/exe");
        command.arg(clock::COMMAND).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn().map(IdleProcess)
    }

    fn pid(&self) -> i32 {
        i32::try_from(self.0.id()).expect("process numbers are small")
    }
}

impl Drop for IdleProcess {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Checks that one thread of a running process can be stopped by a process that is not its parent.
pub(crate) fn threads() -> CapabilityState {
    let attempt = || -> anyhow::Result<()> {
        let idle = IdleProcess::waiting()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(stop_and_release(idle.pid()))
    };

    match attempt() {
        Ok(()) => CapabilityState::ok("single threads of a process can be stopped"),
        Err(error) => {
            CapabilityState::degraded(format!("cannot stop a single thread of a process: {error}"), ALLOW_PTRACE)
        }
    }
}

async fn stop_and_release(thread: i32) -> anyhow::Result<()> {
    let stopper = ThreadStopper::of(thread).await?.map_err(anyhow::Error::msg)?;
    stopper.release().await;
    Ok(())
}

/// Checks that the memory limit of a running process can be changed.
pub(crate) fn memory() -> CapabilityState {
    let idle = IdleProcess::waiting().map_err(|error| error.to_string());
    match idle.and_then(|idle| try_data_limit(idle.pid())) {
        Ok(()) => CapabilityState::ok("the memory limit of a running process can be changed"),
        Err(error) => CapabilityState::degraded(
            format!("cannot change the memory limit of a running process: {error}"),
            "run grudge with sudo",
        ),
    }
}

/// Checks that the known third-party systems are installed.
fn systems() -> CapabilityState {
    // A test installs a release by itself.
    let all: Vec<System> = System::all().into_iter().filter(|system| system.release.is_none()).collect();
    let missing = all.iter().filter_map(|system| match system.installation().check() {
        Err(SystemError::Missing { system, file, install }) => {
            Some((format!("{system} needs {}", file.display()), format!("{system}: {install}")))
        }
        _ => None,
    });

    let (why, install): (Vec<String>, Vec<String>) = missing.unzip();
    if why.is_empty() {
        let names = all.into_iter().map(|system| system.name).collect::<Vec<_>>();
        return CapabilityState::ok(names.join(", "));
    }

    CapabilityState::degraded(why.join(", "), &install.join("\n"))
}

/// Checks that the clock of a running process can be changed.
pub(crate) fn clocks() -> CapabilityState {
    if !clock::IS_BUILT {
        return CapabilityState::left_out("clock faults", "clocks");
    }

    let method = match clock::method() {
        Ok(method) => method,
        Err(why) => {
            return CapabilityState::degraded(why, "clock faults need a kernel with a vDSO; all other faults work");
        }
    };

    let attempt = || -> anyhow::Result<()> {
        let idle = IdleProcess::waiting()?;
        let shifted = ClockSettings { wall: OffsetFn::ahead(HOUR), ..ClockSettings::RIGHT };
        let order = ClockCommand::Turn { dial: shifted, since: None };
        let request = ClockRequest { pids: vec![idle.pid()], order, look: ClockReadOptions::default() };

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let answer = runtime.block_on(clock::ask(&request)).map_err(anyhow::Error::msg)?;
        let seen = answer.seen.into_iter().next().context("no answer")?.map_err(anyhow::Error::msg)?;

        // Half of the offset is enough to tell a shifted clock from a right one.
        let is_shifted = |reading: &Reading| reading.clock == Clock::Realtime && reading.ahead.0 > HOUR / 2;
        anyhow::ensure!(seen.readings.iter().any(is_shifted), "it still shows the right time");
        Ok(())
    };

    match attempt() {
        Ok(()) => CapabilityState::ok(method),
        Err(error) => {
            let why = error.to_string();
            let why = why.trim_end_matches(clock::SEE_DOCTOR);
            CapabilityState::degraded(format!("cannot change the clock of a process: {why}"), ALLOW_CLOCKS)
        }
    }
}

/// Checks that a FUSE filesystem can be mounted over a folder, as disk faults and power failures need it under each
/// node's data.
pub(crate) fn fuse() -> CapabilityState {
    if !disk::IS_BUILT {
        return CapabilityState::left_out("disk faults", "disks");
    }

    let attempt = |folder: &Path| -> anyhow::Result<()> {
        let data = folder.join("data");
        std::fs::create_dir(&data)?;

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let disk = Disk::mount(Path::new(traceless::OWN_PROGRAM), &data, folder.join("log")).await?;
            disk.unmount().await;
            Ok(())
        })
    };

    match traceless::with_folder(attempt) {
        Ok(()) => CapabilityState::ok("FUSE works: disk faults and power failures can be injected"),
        Err(error) => CapabilityState::degraded(
            // The folder of this try means nothing to the user.
            match error.downcast_ref() {
                Some(disk::DiskError::Mount { said, .. }) => said.trim_start_matches("grudge: ").to_owned(),
                _ => error.to_string(),
            },
            "disk faults and power failures need it: run grudge with sudo, or `sudo modprobe fuse && sudo chmod a+rw \
             /dev/fuse`, or use `grudge sim`, which needs no FUSE",
        )
        .needing(&[Grant::Fuse, Grant::NoAppArmor]),
    }
}
