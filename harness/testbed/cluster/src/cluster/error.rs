//! Errors at the start of a cluster, and failures of the hosts that it runs on.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use grudge_linux::disk::DiskError;
use grudge_linux::net::{MAX_NODES, NetError};
use grudge_linux::sandbox;
use grudge_system::SystemError;
use thiserror::Error;

use super::log_text::readable;

/// The reason why a cluster did not start. Each message says what to do or where to look.
#[derive(Debug, Error)]
pub enum ClusterError {
    /// The number of nodes is not supported.
    #[error("the number of nodes must be 1 to {MAX_NODES}, not {0}")]
    Size(usize),
    /// The system cannot be started like this.
    #[error(transparent)]
    System(#[from] SystemError),
    /// The network cannot be set up.
    #[error(transparent)]
    Net(#[from] NetError),
    /// The file system below a node's data cannot be mounted.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// A remote host cannot be used.
    #[error(transparent)]
    Host(#[from] HostError),
    /// Something is missing on a remote host.
    #[error("host {host}: {cause}")]
    Unfit {
        /// The host's name.
        host: String,
        /// The missing part.
        cause: SystemError,
    },
    /// A remote host does not support a fault of the test.
    #[error("fault `{fault}` is not possible on host {host}: {why}")]
    Unable {
        /// The kind of the fault.
        fault: String,
        /// The host's name.
        host: String,
        /// The reason.
        why: String,
    },
    /// A file or folder of the run cannot be used.
    #[error("cannot use {path}: {cause}", path = path.display())]
    Folder {
        /// Its path.
        path: PathBuf,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// A command that prepares the cluster has failed.
    #[error("`{key}` failed on {node} ({status}); its log ends with:\n{log}", log = indented(log))]
    Command {
        /// The key of the system file that has the command.
        key: &'static str,
        /// The node's name.
        node: String,
        /// The command's exit status in words.
        status: String,
        /// The last lines of the node's log.
        log: Vec<String>,
    },
    /// A process could not be started.
    #[error("cannot start {node}: {program}: {cause}", program = program.display())]
    Spawn {
        /// The node's name.
        node: String,
        /// The program.
        program: PathBuf,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// The namespaces and file systems of a node cannot be made.
    #[error("cannot make the container of {node}: {cause}; `grudge doctor` says what this machine lacks")]
    Container {
        /// The node's name.
        node: String,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// A node exited before the cluster was ready.
    #[error(
        "{node} exited during its start ({status}){hint}; its log ends with:\n{log}",
        hint = hint(*code, log),
        log = indented(log)
    )]
    Died {
        /// The node's name.
        node: String,
        /// Its exit status.
        status: String,
        /// Its exit code, unless a signal has ended it.
        code: Option<i32>,
        /// The last lines of its log.
        log: Vec<String>,
    },
    /// All nodes run, but the cluster is not ready.
    #[error(
        "the cluster was not ready within {patience:?} ({roles}); {asked}the log of {node} ends with:\n{log}",
        asked = asked(node, exchanges),
        log = indented(log)
    )]
    NotServing {
        /// The time limit.
        patience: Duration,
        /// The last answer of each node.
        roles: String,
        /// A node that is not ready.
        node: String,
        /// The request for its role and the answer, as the lines of a transcript; none if it was not reached.
        exchanges: Vec<String>,
        /// The last lines of its log.
        log: Vec<String>,
    },
}

/// The words by which an error says that a node was reached when it was asked for its role.
#[doc(hidden)]
pub const ASKED_FOR_ROLE: &str = "was asked for its role";

/// Failure of a remote host.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum HostError {
    /// Its agent did not start, or the connection to it is lost.
    #[error("host {host} is lost: {why}")]
    Lost {
        /// Name of the host.
        host: String,
        /// The reason.
        why: String,
    },
    /// Its agent reported an error.
    #[error("host {host}: {said}")]
    Failed {
        /// Name of the host.
        host: String,
        /// The error.
        said: String,
    },
}

/// Returns a likely reason for an exit.
fn hint(code: Option<i32>, log: &[String]) -> &'static str {
    let changes_user = |line: &String| ["chown", "gosu", "su-exec", "setpriv"].iter().any(|tool| line.contains(tool));

    if code == Some(0) {
        ", as a daemon does: start it in the foreground, or give a job `once = true`"
    } else if !sandbox::has_all_users() && log.iter().any(changes_user) {
        ", perhaps since only root can change users: set `user` to the one that it would change to"
    } else {
        ""
    }
}

/// Indents the lines of a log, to stand below a sentence.
fn indented(lines: &[String]) -> String {
    if lines.is_empty() {
        return "  (the log is empty)".to_owned();
    }
    lines.iter().map(|line| format!("  {}", readable(line))).collect::<Vec<_>>().join("\n")
}

/// Returns the clause that shows how a node was asked for its role.
fn asked(node: &str, exchanges: &[String]) -> String {
    if exchanges.is_empty() { String::new() } else { format!("{node} {ASKED_FOR_ROLE}:\n{}\n", indented(exchanges)) }
}
