//! Private namespaces for the harness and everything it starts, which end with the harness.
//!
//! [`enter`] splits the process in three:
//!
//! ```text
//! caller        waits, forwards SIGINT, SIGTERM and SIGHUP unless ignored, exits with the harness's exit code
//!  └─ init      pid 1 of a new pid namespace: reaps orphans, forwards signals, exits when the harness does
//!      └─ harness   returns from `enter`: everything else happens here
//! ```
//!
//! All three live in one new mount and pid namespace, in a user namespace if the caller is not root, and in a new
//! network namespace unless the node needs the machine's. Whichever of them is killed, nothing stays: the caller's
//! death kills init (`PR_SET_PDEATHSIG`), the harness's death ends init, and the kernel kills every process of a pid
//! namespace whose init has ended. The last process takes the network namespaces with it, their links, bridges and
//! rules, and the mounts. Nothing has a name on the host, so there is nothing to clean up by name.
//!
//! Init is a separate process, and not the harness itself, because pid 1 must reap every orphan while an async runtime
//! reaps exactly its own children, and because signals without a handler do not reach a pid 1.
//!
//! The descriptors that the caller has left open reach no program that the harness starts ([`inheritance`]).
//!
//! A harness whose nodes are on other machines has no namespaces, only a process in the place of init that kills all
//! remaining processes ([`keep`]). So has a *bare* one, whose nodes do without namespaces because the kernel refuses
//! them.

use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::libc;
use nix::sys::signal::{SigHandler, SigSet, SigmaskHow, Signal, kill, signal, sigprocmask};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, fork, getegid, geteuid, read, setpgid};
use rustix::process::{WaitOptions, wait};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::container::describe_exit;
use crate::inheritance;
use crate::kernel::mount::{MsFlags, mount};
use crate::kernel::procfs::process::{Process, all_processes};
use crate::kernel::sched::{CloneFlags, unshare};
use crate::kernel::{pipe2, prctl};

/// The exit code for a failure of the harness itself.
const HARNESS_FAILED: i32 = 255;

static ENTERED: AtomicBool = AtomicBool::new(false);
static BARE: AtomicBool = AtomicBool::new(false);

/// Is evaluated before a user namespace is created, in which everybody is root.
static IS_CALLED_BY_ROOT: LazyLock<bool> = LazyLock::new(|| geteuid().is_root());

/// The network in which the sandbox lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Network {
    /// A new one, for nodes on this machine.
    Own,
    /// That of the caller, which reaches other machines.
    Callers,
}

/// Source of the harness's rights inside the sandbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Privilege {
    /// The caller has the rights of an administrator.
    Root,
    /// The caller is an ordinary user, and root only inside a user namespace of its own.
    UserNamespace,
}

/// Advice for an ordinary user who may not create namespaces.
pub(crate) const USE_SUDO: &str = "run grudge with sudo, or allow unprivileged user namespaces with `sudo sysctl -w \
                                   kernel.unprivileged_userns_clone=1` or `sudo sysctl -w \
                                   kernel.apparmor_restrict_unprivileged_userns=0`, whichever of the two your kernel has";
/// Advice for root in a container that may not create namespaces.
pub(crate) const GRANT_RIGHTS: &str = "a container needs more rights; `grudge doctor` in it names their flags";

/// Reason why the sandbox cannot be created.
#[derive(Debug, Error)]
pub enum SandboxError {
    /// The kernel refuses namespaces to this user.
    #[error("no permission to create the cluster's namespaces ({step}: {cause}): {USE_SUDO}")]
    Permission {
        /// Step that failed.
        step: &'static str,
        /// Error of the kernel.
        cause: Errno,
    },
    /// The kernel refuses namespaces to root, as it does in a container.
    #[error("no permission to create the cluster's namespaces, although this is root ({cause}): {GRANT_RIGHTS}")]
    Container {
        /// Error of the kernel.
        cause: Errno,
    },
    /// The limit for namespaces of this kind is reached.
    #[error(
        "this user has too many namespaces ({cause}): raise the limits in /proc/sys/user, for example with \
         `sudo sysctl -w user.max_user_namespaces=10000 user.max_net_namespaces=10000`"
    )]
    Exhausted {
        /// Error of the kernel.
        cause: Errno,
    },
    /// A namespace cannot be entered by a process that already has threads.
    #[error("the sandbox must be entered before other threads are started, but this process has {0} threads")]
    Threads(usize),
    /// Anything else.
    #[error("cannot create the cluster's namespaces: {step}: {cause}")]
    Setup {
        /// Step that failed.
        step: &'static str,
        /// Error of the kernel.
        cause: io::Error,
    },
}

impl SandboxError {
    /// Returns advice for the user.
    pub fn remedy(&self) -> &'static str {
        if matches!(self, SandboxError::Container { .. }) { GRANT_RIGHTS } else { USE_SUDO }
    }

    /// Returns the error without the advice.
    pub fn brief(&self) -> String {
        match self {
            SandboxError::Permission { cause, .. } | SandboxError::Container { cause } => {
                format!("no permission to create namespaces: {cause}")
            }
            other => other.to_string(),
        }
    }

    fn at(step: &'static str) -> impl Fn(Errno) -> SandboxError {
        move |cause| match cause {
            Errno::EPERM | Errno::EACCES if *IS_CALLED_BY_ROOT => SandboxError::Container { cause },
            Errno::EPERM | Errno::EACCES => SandboxError::Permission { step, cause },
            Errno::ENOSPC | Errno::EUSERS => SandboxError::Exhausted { cause },
            other => SandboxError::Setup { step, cause: other.into() },
        }
    }

    fn file(step: &'static str) -> impl Fn(io::Error) -> SandboxError {
        move |cause| match cause.raw_os_error().map(Errno::from_raw) {
            Some(errno) => SandboxError::at(step)(errno),
            None => SandboxError::Setup { step, cause },
        }
    }
}

/// Moves the rest of the program into a sandbox. Returns in the harness process only; the caller's process waits inside
/// this function and exits with the harness's exit code.
///
/// Call it from `main`, before any thread exists.
///
/// # Errors
/// The sandbox cannot be created. The error contains advice; nothing was changed.
pub fn enter(network: Network) -> Result<Privilege, SandboxError> {
    refuse_threads()?;
    withhold_descriptors()?;

    // The first process of a container is the last one in its mount namespace. If that ended, the kernel would forget where
    // this program's file is mounted, and the harness could not start it again by its path. So the caller keeps it.
    let _former_mounts = fs::File::open("/proc/self/ns/mnt");
    let privilege = make_namespaces(network)?;

    // The caller holds the writing end of this pipe, so init can tell whether the caller has already died.
    let (alive, held_by_caller) =
        pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK).map_err(SandboxError::at("make a pipe"))?;
    let WaitSignals { signals, before } = block_signals()?;

    // A new pid namespace holds only the children of its creator, and the first of them is its init.
    // SAFETY: this process has one thread, so the child may do whatever its parent could.
    match unsafe { fork() }.map_err(SandboxError::at("fork"))? {
        ForkResult::Parent { child } => {
            drop(alive);
            std::process::exit(wait_for_child(child, "the sandbox's init", &signals, || false))
        }
        ForkResult::Child => {
            drop(held_by_caller);
            become_init(&alive)?;

            // SAFETY: as above.
            match unsafe { fork() }.map_err(SandboxError::at("fork"))? {
                ForkResult::Parent { child } => {
                    std::process::exit(wait_for_child(child, "the harness", &signals, || false))
                }
                ForkResult::Child => {
                    restore_signals(&before)?;
                    ENTERED.store(true, Ordering::SeqCst);
                    Ok(privilege)
                }
            }
        }
    }
}

/// Returns true if this process has entered a sandbox, so that its mounts end with it.
pub fn is_entered() -> bool {
    ENTERED.load(Ordering::SeqCst) && !is_bare()
}

/// Does what [`enter`] does with a network of its own if the kernel allows that, and what [`keep`] does otherwise.
///
/// # Errors
/// No process can be started.
pub fn enter_if_possible() -> Result<(), SandboxError> {
    if refusal()?.is_none() {
        return enter(Network::Own).map(drop);
    }

    BARE.store(true, Ordering::SeqCst);
    keep()
}

/// The reason why there can be no sandbox, in words.
#[derive(Debug, Serialize, Deserialize)]
pub struct Refusal {
    /// The problem.
    pub why: String,
    /// Advice for the user.
    pub remedy: String,
}

impl From<SandboxError> for Refusal {
    fn from(error: SandboxError) -> Refusal {
        Refusal { why: error.brief(), remedy: error.remedy().to_owned() }
    }
}

/// Tries a sandbox in another process, since a kernel may refuse only a later step, which cannot be undone. Call it
/// before any thread exists.
///
/// # Errors
/// No process can be started.
pub fn refusal() -> Result<Option<Refusal>, SandboxError> {
    refuse_threads()?;
    let (reader, writer) = io::pipe().map_err(SandboxError::file("make a pipe"))?;
    let WaitSignals { before, .. } = block_signals()?;

    // SAFETY: this process has one thread, so the child may do whatever its parent could.
    let child = match unsafe { fork() }.map_err(SandboxError::at("fork"))? {
        ForkResult::Parent { child } => child,
        ForkResult::Child => {
            let refusal = enter(Network::Own).err().map(Refusal::from);
            std::process::exit(i32::from(serde_json::to_writer(writer, &refusal).is_err()))
        }
    };

    drop(writer);
    let answer = io::read_to_string(reader).map_err(SandboxError::file("read a pipe"))?;
    waitpid(child, None).map_err(SandboxError::at("wait for a process"))?;
    restore_signals(&before)?;

    // A filter of system calls may kill a process instead of refusing its call.
    let killed = || Refusal::from(SandboxError::at("try them")(Errno::EPERM));
    Ok(serde_json::from_slice(answer.as_bytes()).unwrap_or_else(|_| Some(killed())))
}

/// Notes that the process which has started this one has put it into a sandbox, unless that is bare.
pub(crate) fn inherit() {
    ENTERED.store(true, Ordering::SeqCst);
}

/// Notes that the process which has started this one is [bare](is_bare), and keeps it.
pub fn inherit_bare() {
    BARE.store(true, Ordering::SeqCst);
}

/// Returns true if the nodes of this process are plain processes of the machine, without any namespace.
pub fn is_bare() -> bool {
    BARE.load(Ordering::SeqCst)
}

/// Returns true if this process is the machine's root, and not only that of a user namespace.
pub fn has_all_users() -> bool {
    let has_all = |map: String| map.contains(&u32::MAX.to_string());
    geteuid().is_root() && fs::read_to_string("/proc/self/uid_map").is_ok_and(has_all)
}

/// Moves the rest of the program into a process that a *keeper* waits for: all processes that it has started end with
/// it, and with the caller. Like [`enter`], it returns in the harness process only.
///
/// There are no namespaces, so that `ssh` works as usual: in a user namespace the files of root belong to `nobody`, and
/// `ssh` rejects a configuration with that owner.
///
/// # Errors
/// No process can be started.
pub fn keep() -> Result<(), SandboxError> {
    refuse_threads()?;
    withhold_descriptors()?;
    let caller = Pid::this();
    let WaitSignals { signals, before } = block_signals()?;

    // SAFETY: this process has one thread, so the child may do whatever its parent could.
    if let ForkResult::Parent { child } = unsafe { fork() }.map_err(SandboxError::at("fork"))? {
        std::process::exit(wait_for_child(child, "the harness's keeper", &signals, || false));
    }

    leave_foreground()?;
    prctl::set_child_subreaper(true).map_err(SandboxError::at("adopt orphans"))?;

    // The keeper must act when the caller is killed, so it gets the same signal as for the end of a child.
    prctl::set_pdeathsig(Signal::SIGCHLD).map_err(SandboxError::at("tie a process to its parent"))?;
    restore_signals(&before)?;
    outlive("the harness", || Pid::parent() != caller, kill_descendants)
}

/// Continues the program in another process and waits for it. When that has ended, or `is_needless` returns true, this
/// process calls `clear_up` and exits with the same code. The other process dies with this one.
///
/// Call it outside a sandbox: a process that has created a pid namespace cannot start others after the end of that.
///
/// # Errors
/// No process can be started.
pub fn outlive(what: &str, is_needless: impl Fn() -> bool, clear_up: impl FnOnce()) -> Result<(), SandboxError> {
    let (alive, held_by_parent) =
        pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK).map_err(SandboxError::at("make a pipe"))?;
    let WaitSignals { signals, before } = block_signals()?;

    // SAFETY: this process has one thread, so the child may do whatever its parent could.
    match unsafe { fork() }.map_err(SandboxError::at("fork"))? {
        ForkResult::Parent { child } => {
            drop(alive);
            let code = wait_for_child(child, what, &signals, is_needless);
            clear_up();
            std::process::exit(code)
        }
        ForkResult::Child => {
            drop(held_by_parent);
            die_with_parent(&alive)?;
            restore_signals(&before)
        }
    }
}

fn refuse_threads() -> Result<(), SandboxError> {
    let threads = fs::read_dir("/proc/self/task").map_err(SandboxError::file("count threads"))?.count();
    if threads > 1 { Err(SandboxError::Threads(threads)) } else { Ok(()) }
}

fn withhold_descriptors() -> Result<(), SandboxError> {
    inheritance::withhold_descriptors().map_err(SandboxError::file("list the open descriptors"))
}

/// Kills all descendants of this process, generation after generation.
pub(crate) fn kill_descendants() {
    let is_killed = |process: &Process| {
        process.stat().is_ok_and(|stat| stat.ppid == Pid::this().as_raw())
            && kill(Pid::from_raw(process.pid), Signal::SIGKILL).is_ok()
    };

    // Processes of another user cannot be killed; they end when their input does.
    while all_processes().is_ok_and(|all| all.flatten().filter(is_killed).count() > 0) {
        let _ = wait(WaitOptions::empty());
    }
}

/// Creates the namespaces; adds a user namespace only if it is needed.
fn make_namespaces(network: Network) -> Result<Privilege, SandboxError> {
    let flags = match network {
        Network::Own => CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWPID,
        Network::Callers => CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWPID,
    };

    // A user namespace is tried only if the caller's own rights are not enough.
    match unshare(flags) {
        Ok(()) => return Ok(Privilege::Root),
        Err(Errno::EPERM) => {}
        Err(cause) => return Err(SandboxError::at("unshare")(cause)),
    }

    let uid = geteuid();
    let gid = getegid();
    LazyLock::force(&IS_CALLED_BY_ROOT);
    unshare(flags | CloneFlags::CLONE_NEWUSER).map_err(SandboxError::at("unshare with a user namespace"))?;

    // An ordinary user may write a group map only after giving up setgroups.
    let write = |path: &str, text: String| fs::write(path, text).map_err(SandboxError::file("map user and group ids"));
    write("/proc/self/setgroups", "deny".to_owned())?;
    write("/proc/self/uid_map", format!("0 {uid} 1"))?;
    write("/proc/self/gid_map", format!("0 {gid} 1"))?;
    Ok(Privilege::UserNamespace)
}

/// Signals by which users stop a program.
pub const STOP_SIGNALS: [Signal; 3] = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP];

/// Returns the stop signals that this process does not ignore. `nohup`, or a shell with a background job, lets a
/// program ignore some.
///
/// # Errors
/// The kernel does not tell.
pub fn heeded_signals() -> io::Result<Vec<Signal>> {
    let mut heeded = Vec::new();
    for signal in STOP_SIGNALS {
        if !is_ignored(signal)? {
            heeded.push(signal);
        }
    }
    Ok(heeded)
}

fn is_ignored(signal: Signal) -> nix::Result<bool> {
    let mut action = MaybeUninit::<libc::sigaction>::zeroed();

    // SAFETY: without a new action the call changes nothing, and there is room for the present one.
    Errno::result(unsafe { libc::sigaction(signal as i32, std::ptr::null(), action.as_mut_ptr()) })?;
    // SAFETY: all zeros are an action, and so is what the call has written.
    Ok(unsafe { action.assume_init() }.sa_sigaction == libc::SIG_IGN)
}

/// Signals that a waiting process receives synchronously.
struct WaitSignals {
    /// Signals to forward, and SIGCHLD.
    signals: SigSet,
    /// The signal mask to restore in the harness.
    before: SigSet,
}

/// Blocks the signals, so that none is lost before it is waited for.
fn block_signals() -> Result<WaitSignals, SandboxError> {
    let step = "block signals";
    // Under an inherited SIG_IGN the kernel would reap children itself, and their exit codes would be lost.
    // SAFETY: the default action runs no code of ours.
    unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) }.map_err(SandboxError::at(step))?;

    let mut signals = SigSet::from_iter(heeded_signals().map_err(SandboxError::file(step))?);
    signals.add(Signal::SIGCHLD);
    let mut before = SigSet::empty();
    sigprocmask(SigmaskHow::SIG_BLOCK, Some(&signals), Some(&mut before)).map_err(SandboxError::at(step))?;
    Ok(WaitSignals { signals, before })
}

fn restore_signals(before: &SigSet) -> Result<(), SandboxError> {
    sigprocmask(SigmaskHow::SIG_SETMASK, Some(before), None).map_err(SandboxError::at("restore the signal mask"))
}

fn die_with_parent(alive: &OwnedFd) -> Result<(), SandboxError> {
    prctl::set_pdeathsig(Signal::SIGKILL).map_err(SandboxError::at("tie a process to its parent"))?;
    // If the parent has died just before, its end of the pipe is closed and reads as the end of a file.
    if read(alive, &mut [0]) == Ok(0) {
        std::process::exit(HARNESS_FAILED);
    }
    Ok(())
}

/// Leaves the terminal's foreground group: Ctrl-C then reaches the harness once, through the caller.
fn leave_foreground() -> Result<(), SandboxError> {
    setpgid(Pid::from_raw(0), Pid::from_raw(0)).map_err(SandboxError::at("make a process group"))
}

/// Prepares pid 1 before it starts the harness.
fn become_init(alive: &OwnedFd) -> Result<(), SandboxError> {
    die_with_parent(alive)?;
    leave_foreground()?;

    // Mounts made inside must not propagate to the host.
    let nothing = None::<&str>;
    mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_PRIVATE, nothing)
        .map_err(SandboxError::at("make mounts private"))?;
    mount_proc().map_err(SandboxError::at("mount /proc"))
}

/// Mounts a /proc with the processes of the calling process's pid namespace.
pub(crate) fn mount_proc() -> Result<(), Errno> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, None::<&str>)
}

/// Waits for `child`, or until `is_needless` returns true: reaps other processes meanwhile, forwards signals, and returns
/// the exit code.
fn wait_for_child(child: Pid, what: &str, signals: &SigSet, is_needless: impl Fn() -> bool) -> i32 {
    loop {
        if is_needless() {
            return HARNESS_FAILED;
        }

        match signals.wait() {
            Ok(Signal::SIGCHLD) => {
                // Not nix's wait, which returns an error for a death by a real-time signal, after the process was
                // reaped.
                while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
                    if pid.as_raw_nonzero().get() != child.as_raw() {
                        continue;
                    }

                    let status = ExitStatus::from_raw(status.as_raw());
                    return status.code().unwrap_or_else(|| {
                        anstream::eprintln!("grudge: {what} was {}, so the cluster was stopped", describe_exit(status));
                        HARNESS_FAILED
                    });
                }
            }
            // A child that has ended already is reaped in the next round.
            Ok(other) => {
                let _ = kill(child, other);
            }
            Err(_) => {}
        }
    }
}
