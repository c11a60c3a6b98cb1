//! Checks of the containers in which nodes run. Each starts an idle node as a cluster does, in the sandbox.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::{fs, io};

use anyhow::{Context, Result, anyhow};
use grudge_linux::container::{self, Launch, OwnKills, Scratch, StartError};
use grudge_linux::grants::{Capability, Grant};
use grudge_linux::seccomp::Interceptor;
use grudge_linux::{clock, traceless};
use nix::sys::signal::kill;
use nix::unistd::Pid;

use super::{ALLOW_PTRACE, CapabilityState, stop_and_release};

/// The user and group `nobody`, by numbers that need no entry in `/etc/passwd`.
const OTHER_USER: &str = "65534:65534";

/// A folder outside of a node's own, to which every user may write.
const FOLDER_OF_MACHINE: &str = "/var/tmp";

const ALLOW_ALL: &str = "run grudge as root with all capabilities, and without a filter of system calls";
const GET_OVERLAYS: &str = "load overlay file systems with `sudo modprobe overlay`; an ordinary user needs Linux 5.11";
const GET_LISTENER: &str = "this needs Linux 5.5, and no other program that listens to the system calls of grudge";

/// A node that waits.
struct IdleNode {
    /// The process of its command.
    main: Pid,
    /// The error, if the harness is not told of its system calls.
    listening: io::Result<()>,
}

/// Checks that a node starts.
pub(super) fn start() -> CapabilityState {
    // Without `DAC_OVERRIDE`, an overlay cannot enter its own working folder, and is read-only.
    let [chroot, dac_override] = [Capability::SysChroot, Capability::DacOverride].map(Grant::Capability);
    let needed = [chroot, dac_override, Grant::NoAppArmor, Grant::NoSeccomp];

    match with_node(None, async |_| Ok(())) {
        Ok(()) => CapabilityState::ok("each gets its own processes, files and host name"),
        Err(error) => CapabilityState::missing(format!("cannot start one: {error:#}"), ALLOW_ALL).needing(&needed),
    }
}

/// Checks that a node can change the files that it has from the machine.
pub(super) fn overlays() -> CapabilityState {
    let write = async |node: IdleNode| {
        // What is written there lies in the node's memory, and ends with it.
        let folder = format!("/proc/{}/root{FOLDER_OF_MACHINE}/grudge-doctor", node.main);
        fs::create_dir_all(folder).context(FOLDER_OF_MACHINE)
    };

    match with_node(None, write) {
        Ok(()) => CapabilityState::ok("a node can write outside its own folder, and keeps those changes to itself"),
        Err(error) => {
            CapabilityState::degraded(format!("a node cannot write outside its own folder: {error:#}"), GET_OVERLAYS)
        }
    }
}

/// Checks that the harness is told of the system calls of a node that concern it.
pub(super) fn seccomp() -> CapabilityState {
    match with_node(None, async |node| Ok(node.listening?)) {
        Ok(()) => CapabilityState::ok("a listener sees when a node syncs, kills or starts a program"),
        Err(error) => {
            let why = format!("no listener sees when a node syncs, kills or starts a program: {error:#}");
            CapabilityState::degraded(why, GET_LISTENER).needing(&[Grant::NoSeccomp])
        }
    }
}

/// Checks that a node can run under another user, and still be sent signals.
pub(super) fn users() -> CapabilityState {
    use Capability::{Chown, Kill, Setgid, Setpcap, Setuid};

    match with_node(Some(OTHER_USER), async |node| kill(node.main, None).context("it gets no signals")) {
        Ok(()) => CapabilityState::ok("a node can run under the `user` of its system"),
        Err(error) => CapabilityState::degraded(format!("a node cannot run under another user: {error:#}"), ALLOW_ALL)
            .needing(&[Chown, Kill, Setgid, Setpcap, Setuid].map(Grant::Capability)),
    }
}

/// Checks that a node under another user can be traced.
pub(super) fn tracing_of_users() -> CapabilityState {
    let needed = [Grant::Capability(Capability::SysPtrace), Grant::NoSeccomp];

    match with_node(Some(OTHER_USER), async |node| stop_and_release(node.main.as_raw()).await) {
        Ok(()) => CapabilityState::ok("a node under another user can be traced"),
        Err(error) => {
            let why = format!("a node under another user has no clock faults, thread faults or simulation: {error:#}");
            CapabilityState::degraded(why, ALLOW_PTRACE).needing(&needed)
        }
    }
}

/// Starts a node, runs a check on it, and removes it.
fn with_node(user: Option<&str>, check: impl AsyncFnOnce(IdleNode) -> Result<()> + Send) -> Result<()> {
    traceless::with_folder(|folder| {
        let scratch = Scratch::new(folder.join("scratch"))?;
        let launch = idle_launch(&scratch, &folder.join("n1"), user)?;

        let mut command = container::command(&launch)?;
        command.current_dir(folder.join("n1")).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let interceptor = Interceptor::install(&mut command, &OwnKills::RULES)?;

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let started = container::start(command, None).map_err(|error| match error {
                StartError::Program(_, cause) | StartError::Container(cause) => anyhow!(cause),
            })?;

            let listening = interceptor.serve(Arc::new(|_| Ok(())));
            let checked = check(IdleNode { main: started.container.main, listening }).await;

            started.container.abort();
            started.ended().await?;
            checked
        })
    })
}

/// Creates the folders of a node in which this program waits for a request on its standard input.
fn idle_launch(scratch: &Scratch, home: &Path, user: Option<&str>) -> io::Result<Launch> {
    fs::create_dir(home)?;
    let mut machine = scratch.machine("n1", home)?;
    machine.set_names("n1".to_owned(), &[])?;

    Ok(Launch {
        commands: vec![vec![traceless::OWN_PROGRAM.to_owned(), clock::COMMAND.to_owned()]],
        machine: Some(machine),
        user: user.map(str::to_owned),
        owned: vec![home.to_owned()],
        ..Launch::default()
    })
}
