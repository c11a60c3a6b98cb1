//! The workspace of an agent on its host, and its removal.
//!
//! The process that was started stays outside the sandbox and waits: when all processes inside have ended, for whatever
//! reason, it removes firewall rules and folder. If it is killed itself, the kernel kills the others, and the next
//! agent on the host removes rules and folder.
//!
//! Two locks end with the last process that holds them: a socket with an abstract name, and a lock on a file in the
//! folder. The name belongs to the network namespace, as the rules do.

use std::io;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::{Path, PathBuf};

use grudge_linux::kernel::SocketAddrExt;
use grudge_linux::locked_folder::LockedFolder;
use grudge_linux::net::HostFirewall;
use grudge_linux::sandbox::{self, Network, SandboxError};
use nix::unistd::geteuid;
use thiserror::Error;

/// Parent of the agents' folders: data that is fsynced there is on a disk.
const FOLDERS: &str = "/var/tmp";
/// Prefix of their names.
const PREFIX: &str = "grudge-agent-";
/// The name of the socket that is taken while an agent is at work.
const SOCKET: &[u8] = b"grudge-agent";

/// Reason why an agent cannot create its workspace.
#[derive(Debug, Error)]
pub enum WorkspaceError {
    /// Faults of a whole machine need root.
    #[error("faults need root on the host: allow this user to run `sudo -n`")]
    NotRoot,
    /// Another agent is running: two that cut the same network would undo each other's cuts.
    #[error("another run of grudge is using this host; wait until it ends")]
    Taken,
    /// The folder cannot be created.
    #[error("cannot create a folder in {FOLDERS}: {0}")]
    Folder(#[source] io::Error),
    /// The sandbox cannot be created.
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    /// The socket cannot be taken.
    #[error("cannot take the agent's lock: {0}")]
    Lock(#[source] io::Error),
}

/// Resources of an agent on its host. They are removed when it and all processes that it has started have ended.
#[derive(Debug)]
pub struct Workspace {
    /// Contains all files that it writes.
    pub(super) folder: PathBuf,
    /// Drops packets; or the reason why it cannot.
    pub(super) firewall: Result<HostFirewall, String>,
    _lock: LockedFolder,
    _taken: UnixListener,
}

impl Workspace {
    /// Removes leftovers of an agent that was killed together with its waiting process, and enters a sandbox. Call it
    /// from `main`, before any thread exists; it returns in the agent's process only.
    ///
    /// # Errors
    /// [`WorkspaceError`].
    pub fn settle() -> Result<Workspace, WorkspaceError> {
        if !geteuid().is_root() {
            return Err(WorkspaceError::NotRoot);
        }

        // Once the lock is ours, any rules that exist belong to a dead agent.
        let taken = take_lock()?;
        let firewall = HostFirewall::find();
        if let Ok(firewall) = &firewall {
            remove_rules(firewall);
        }

        let folder = LockedFolder::create(Path::new(FOLDERS), PREFIX).map_err(WorkspaceError::Folder)?;
        let clean_up = || {
            if let Ok(firewall) = &firewall {
                remove_rules(firewall);
            }
            folder.remove();
        };

        // The calling process stays behind here, and cleans up when all others have ended.
        sandbox::outlive("the sandbox", || false, clean_up)?;
        sandbox::enter(Network::Callers)?;
        let firewall = firewall.map_err(|error| error.to_string());
        Ok(Workspace { folder: folder.path().to_owned(), firewall, _lock: folder, _taken: taken })
    }
}

fn take_lock() -> Result<UnixListener, WorkspaceError> {
    let address = SocketAddr::from_abstract_name(SOCKET).map_err(WorkspaceError::Lock)?;
    UnixListener::bind_addr(&address).map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => WorkspaceError::Taken,
        _ => WorkspaceError::Lock(error),
    })
}

fn remove_rules(firewall: &HostFirewall) {
    if let Err(error) = firewall.remove() {
        tracing::warn!("cannot remove the firewall rules of grudge: {error}");
    }
}
