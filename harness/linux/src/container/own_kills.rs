//! Notices when the processes of a node send SIGKILL themselves.
//!
//! wait(2) does not tell who sent a deadly signal. A server that ends itself by SIGKILL has crashed, while one that the
//! kernel or another program kills has shown no defect. Other signals can be caught, and many runtimes raise them again
//! after their clean-up, so the sender of those says nothing.

use std::fs;
use std::iter::successors;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use nix::libc;
use procfs::process::Process;

use crate::seccomp::{Call, Rule};

/// The longest time from a kill until the end of the node that it explains. A start script may clean up in between.
const MAX_DELAY: Duration = Duration::from_secs(3);

/// The last SIGKILLs that a node has sent. Clones share them.
#[derive(Clone, Default)]
pub struct OwnKills(Arc<Mutex<LastKills>>);

#[derive(Default)]
struct LastKills {
    /// The time of the last one that went to a descendant of its sender.
    of_descendant: Option<Instant>,
    of_other: Option<Instant>,
}

impl OwnKills {
    /// The calls that [`OwnKills::note`] needs to see.
    pub const RULES: [Rule; 4] = [
        Rule::With { number: libc::SYS_kill, index: 1, value: libc::SIGKILL },
        Rule::With { number: libc::SYS_tkill, index: 1, value: libc::SIGKILL },
        Rule::With { number: libc::SYS_tgkill, index: 2, value: libc::SIGKILL },
        Rule::With { number: libc::SYS_pidfd_send_signal, index: 1, value: libc::SIGKILL },
    ];

    /// Records the call if it is a kill.
    pub fn note(&self, call: &Call) {
        // The kernel reads the argument as an `int`.
        let first = call.arguments[0] as i32;
        let victim = match call.number {
            // A negative number names a process group by its leader.
            libc::SYS_kill | libc::SYS_tkill | libc::SYS_tgkill => first.checked_abs(),
            libc::SYS_pidfd_send_signal => process_of_pidfd(call.thread, first),
            _ => return,
        };

        let Some(is_descendant) = victim.and_then(|victim| is_descendant(victim, call.thread)) else { return };
        let mut last = self.0.lock().expect("the mutex is not poisoned");
        match is_descendant {
            true => last.of_descendant = Some(Instant::now()),
            false => last.of_other = Some(Instant::now()),
        }
    }

    /// Returns true if a kill explains that the node's command has just ended with this status.
    pub fn explains(&self, status: ExitStatus) -> bool {
        let last = self.0.lock().expect("the mutex is not poisoned");
        let is_recent = |kill: Option<Instant>| kill.is_some_and(|time| time.elapsed() < MAX_DELAY);

        // The command is nobody's descendant, so such a kill cannot have ended it: servers routinely kill their
        // helpers. But a script that has killed its server reports that by its exit code.
        is_recent(last.of_other) || (status.code().is_some() && is_recent(last.of_descendant))
    }
}

/// Returns the process that a thread's descriptor refers to, by its id in the container (proc_pid_fdinfo(5)).
fn process_of_pidfd(thread: u32, descriptor: i32) -> Option<i32> {
    let info = fs::read_to_string(format!("/proc/{thread}/fdinfo/{descriptor}")).ok()?;
    let ids = info.lines().find_map(|line| line.strip_prefix("NSpid:"))?;
    ids.split_whitespace().last()?.parse().ok()
}

/// Tells whether `victim`, an id in the container, descends from the process of `thread`; none if there is no victim.
fn is_descendant(victim: i32, thread: u32) -> Option<bool> {
    // 0 is the caller's own process group (kill(2)).
    if victim == 0 {
        return Some(false);
    }

    let caller = Process::new(thread.try_into().ok()?).ok()?.status().ok()?.nstgid?.pop()?;
    let parent = |pid: &i32| {
        let process = Process::new_with_root(format!("/proc/{thread}/root/proc/{pid}").into()).ok()?;
        Some(process.stat().ok()?.ppid)
    };

    let mut ancestors = successors(Some(parent(&victim)?), parent);
    Some(ancestors.any(|ancestor| ancestor == caller))
}
