//! The clock that all programs of a node share, as those of a real machine do.
//!
//! A process that executes a program gets a new vDSO, and with it true time. But each program begins by setting up its
//! runtime, before it can read a clock. A system call of that is [stopped](crate::seccomp) until the program has the
//! parameters of its node. They outlive the node's processes, so a restart continues its clock.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use procfs::KernelVersion;
use procfs::process::Process;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex as Gate, OwnedMutexGuard};

#[cfg(feature = "clocks")]
use super::arch::FIRST_CALLS;
use super::param_block::{ClockTimes, ParamBlock};
use super::{MAX_COARSE_LAG, raw_clock};
use crate::seccomp::{Call, Rule};

/// Where clocks cannot be changed, no program needs to be stopped.
#[cfg(not(feature = "clocks"))]
const FIRST_CALLS: &[Rule] = &[];

/// The clock of one node. Clones share it.
#[derive(Clone, Default)]
pub struct NodeClock {
    parameters: Arc<Mutex<ParamBlock>>,
    /// Programs that begin wait for it.
    gate: Arc<Gate<()>>,
}

/// A node whose clock is changed together with those of its processes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WholeNode {
    /// The first process of its container, if it is up. All descendants of that are changed.
    pub(super) init: Option<i32>,
    pub(super) parameters: ParamBlock,
}

impl NodeClock {
    /// Returns the calls that [`NodeClock::pass_on`] needs to see. Before Linux 5.5, a stopped call cannot continue.
    pub fn rules() -> &'static [Rule] {
        let can_continue = KernelVersion::current().is_ok_and(|kernel| kernel >= KernelVersion::new(5, 5, 0));
        if can_continue { FIRST_CALLS } else { &[] }
    }

    /// Returns the only one of [`NodeClock::rules`] on x86-64, as earlier releases did.
    #[doc(hidden)]
    pub fn rule() -> Option<Rule> {
        NodeClock::rules().first().copied()
    }

    /// Gives this clock to the caller, if that is a program that begins. It blocks while the clock is being changed.
    pub fn pass_on(&self, call: &Call) {
        if !FIRST_CALLS.iter().any(|rule| rule.number() == call.number) {
            return;
        }

        // Some runtimes make the same call later on, or in each new thread. Their process has its clock already.
        let caller = Process::new(call.thread.cast_signed()).and_then(|process| process.stat());
        if caller.is_ok_and(|stat| stat.num_threads > 1) {
            return;
        }

        let _entered = self.gate.blocking_lock();
        let parameters = self.parameters().clone();
        if parameters.is_right_from(&ClockTimes::of_each(raw_clock::now)) {
            return;
        }

        // A program that is missed here is changed a little later, or the fault has no receipt.
        if let Err(error) = install(call.thread.cast_signed(), &parameters) {
            tracing::debug!("a new program does not get the clock of its node: {error}");
        }
    }

    /// Keeps programs from beginning, so that none misses a change or is changed by two at once.
    pub async fn hold_new_programs(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.gate).lock_owned().await
    }

    /// Describes the node for a change.
    pub fn whole_node(&self, init: Option<i32>) -> WholeNode {
        WholeNode { init, parameters: self.parameters().clone() }
    }

    /// Takes over the result of a change.
    pub fn follow(&self, changed: WholeNode) {
        *self.parameters() = changed.parameters;
    }

    /// Returns the time until its monotonic clocks are right, if they were slowed down and are still ahead.
    pub fn catching_up(&self) -> Option<Duration> {
        let described = self.parameters().describe(&ClockTimes::of_each(raw_clock::now));
        let left = described.catching_up.filter(|left| *left > 0)?;
        Some(Duration::from_nanos((left + MAX_COARSE_LAG).unsigned_abs()))
    }

    fn parameters(&self) -> MutexGuard<'_, ParamBlock> {
        self.parameters.lock().expect("the mutex is not poisoned")
    }
}

/// Installs the hook in a process that waits in its first system call, and so need not be stopped.
#[cfg(feature = "clocks")]
fn install(pid: i32, parameters: &ParamBlock) -> Result<(), String> {
    use std::sync::LazyLock;

    use nix::sys::ptrace;
    use nix::unistd::Pid;

    use super::hook::Hook;
    use super::stop_threads::on_tracing_thread;
    use super::target::TargetProcess;

    static HOOK: LazyLock<Result<Hook, String>> = LazyLock::new(Hook::for_this_kernel);

    // A call that a tracer has interrupted is seen twice, and the program may be running at the second time.
    let target = TargetProcess::new(Pid::from_raw(pid), HOOK.as_ref().map_err(Clone::clone)?)?;
    if target.param_block()? == *parameters {
        return Ok(());
    }

    // Some kernels let only a tracer write.
    target.set_params(parameters).or_else(|refusal| {
        on_tracing_thread(|| {
            ptrace::seize(target.pid, ptrace::Options::empty()).map_err(|_| refusal)?;
            target.set_params(parameters)
        })
    })
}

#[cfg(not(feature = "clocks"))]
fn install(_: i32, _: &ParamBlock) -> Result<(), String> {
    Err(super::UNSUPPORTED.to_owned())
}
