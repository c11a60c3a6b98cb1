//! Decides why a node's process has ended: from its status, the sender of the signal, and what the node had suffered.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use grudge_linux::container::is_crash_signal;
use grudge_system::RestartPolicy;
use nix::sys::signal::Signal;

use super::start::NodeStart;

/// The time after a fault in which a process may still finish a shutdown that the fault has begun.
pub const SHUTDOWN_TIME: Duration = Duration::from_secs(5);

/// A shell reports a command that a signal has ended by this number plus that of the signal (POSIX, "Exit Status for
/// Commands"). So does the JVM when it is told to end.
const SIGNAL_EXIT_BASE: i32 = 128;

/// Exit codes that admit a defect: of a panic in Go, `EX_SOFTWARE` of sysexits(3), which the built-in replicas use for
/// a broken invariant, and of a panic in Rust.
const DEFECT_CODES: [i32; 3] = [2, 70, 101];
/// Those of panics. Many programs also give up by one, or by an abort, when a call fails.
const PANIC_CODES: [i32; 2] = [2, 101];

/// A shell with job control reports a command that was only stopped as if that signal had ended it.
const STOP_UNDER_JOB_CONTROL: &str = "a pause, which its start script took for the end of the server (avoid `set -m`)";

/// The reason why a process has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ExitCause {
    /// The harness has killed it.
    Harness,
    /// It has reacted to a fault, and is to be started again.
    Fault,
    /// Another program has killed it, or the kernel for want of memory.
    Outsider,
    /// This may be the reason or not: damage to its data, which it would refuse at every start, or a fault just before.
    Damage(String),
    /// Nothing explains it.
    Crash,
}

/// The senders of SIGKILL shortly before a process ended.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Killers {
    pub harness: bool,
    /// One of the node's own processes.
    pub node: bool,
}

/// The faults that may make a node exit.
#[derive(Debug, Default)]
pub(crate) struct Excuses {
    /// The number of those that are active.
    active: usize,
    /// The time until which the present process may finish a shutdown.
    shutdown_deadline: Option<Instant>,
    /// Set if it was paused before that time, or during a fault.
    is_shutdown_paused: bool,
    /// The signal by which the harness has asked the present process to end.
    stop_signal: Option<Signal>,
    /// The last damage to its data, in words.
    damage: Option<String>,
}

impl Excuses {
    /// Excuses any exit, until [`Excuses::end_fault`] is called.
    pub(crate) fn begin_fault(&mut self) {
        self.active += 1;
    }

    pub(crate) fn end_fault(&mut self) {
        self.active -= 1;
    }

    /// Excuses an orderly exit for [`SHUTDOWN_TIME`] from `now` on.
    pub(crate) fn allow_shutdown(&mut self, now: Instant) {
        self.shutdown_deadline = Some(now + SHUTDOWN_TIME);
    }

    /// Excuses any end of the present process but a crash, since it is about to get this signal.
    pub(crate) fn expect_stop(&mut self, signal: Signal) {
        self.stop_signal = Some(signal);
    }

    /// Notes that the process is paused or resumed. A shutdown that a pause interrupts gets its time again.
    pub(super) fn set_paused(&mut self, is_paused: bool, now: Instant) {
        if self.is_shutdown_paused && !is_paused {
            self.allow_shutdown(now);
        }
        self.is_shutdown_paused = is_paused && (self.has_active_fault() || self.may_shut_down(now));
    }

    fn may_shut_down(&self, now: Instant) -> bool {
        self.shutdown_deadline.is_some_and(|deadline| now <= deadline)
    }

    pub(crate) fn has_active_fault(&self) -> bool {
        self.active > 0
    }

    /// Records damage that stays after its fault has ended.
    pub(crate) fn add_damage(&mut self, damage: String) {
        self.damage = Some(damage);
    }

    /// Forgets the faults that have ended: a new process has not suffered them.
    pub(super) fn restart(&mut self) {
        self.stop_signal = None;
        self.shutdown_deadline = None;
        self.is_shutdown_paused = false;
    }

    /// Explains an exit at the time `now`.
    pub(super) fn cause(&self, status: ExitStatus, killers: Killers, now: Instant) -> ExitCause {
        // A node may crash just before the harness kills it, so the harness's word alone is not enough.
        if killers.harness && status.signal() == Some(Signal::SIGKILL as i32) {
            return ExitCause::Harness;
        }
        if self.has_active_fault() {
            return ExitCause::Fault;
        }

        let admits_defect = status.code().is_some_and(|code| DEFECT_CODES.contains(&code));
        if let Some(sent) = self.stop_signal {
            let has_crashed =
                deadly_signal(status).is_some_and(|signal| signal != sent && is_crash_signal(signal as i32));
            // Go answers signals such as SIGQUIT with the code of a panic.
            let has_failed = admits_defect && matches!(sent, Signal::SIGTERM | Signal::SIGINT | Signal::SIGHUP);
            if !has_crashed && !has_failed {
                return ExitCause::Fault;
            }
        }

        match deadly_signal(status) {
            Some(Signal::SIGKILL) if killers.node => {}
            Some(Signal::SIGKILL | Signal::SIGTERM | Signal::SIGINT | Signal::SIGHUP | Signal::SIGQUIT) => {
                return ExitCause::Outsider;
            }
            Some(Signal::SIGSTOP) => return ExitCause::Damage(STOP_UNDER_JOB_CONTROL.to_owned()),
            _ => {}
        }

        let is_orderly = deadly_signal(status).is_none() && !admits_defect;
        if is_orderly && self.may_shut_down(now) {
            return ExitCause::Fault;
        }

        let has_panicked = status.code().is_some_and(|code| PANIC_CODES.contains(&code));
        if (has_panicked || deadly_signal(status) == Some(Signal::SIGABRT)) && self.may_shut_down(now) {
            return ExitCause::Damage("a fault that had just ended".to_owned());
        }

        self.damage.clone().map_or(ExitCause::Crash, ExitCause::Damage)
    }
}

/// The exits that the role of a node allows at any time.
#[derive(Clone, Copy)]
pub(super) struct ExitRules {
    restart: RestartPolicy,
    may_complete: bool,
}

#[derive(PartialEq)]
pub(crate) enum AllowedExit {
    /// The node is to be started again.
    Restart,
    /// It has done its work.
    Completion,
}

impl ExitRules {
    pub(super) fn of(start: &NodeStart) -> ExitRules {
        ExitRules { restart: start.service.restart, may_complete: start.node.listener().is_none() }
    }

    /// Returns none if that exit needs an excuse, as one by a signal always does.
    pub(super) fn allowance(self, status: ExitStatus) -> Option<AllowedExit> {
        match status.code().filter(|_| deadly_signal(status).is_none())? {
            code if self.restart.covers(code) => Some(AllowedExit::Restart),
            0 if self.may_complete => Some(AllowedExit::Completion),
            _ => None,
        }
    }
}

/// Returns the signal that has ended a process, or the server below its start script.
fn deadly_signal(status: ExitStatus) -> Option<Signal> {
    let number = status.signal().or_else(|| Some(status.code()? - SIGNAL_EXIT_BASE))?;
    Signal::try_from(number).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signal(signal: Signal) -> ExitStatus {
        ExitStatus::from_raw(signal as i32)
    }

    fn code(code: i32) -> ExitStatus {
        ExitStatus::from_raw(code << 8)
    }

    #[test]
    fn a_kill_is_attributed_to_its_sender() {
        let nobody = Killers::default();
        let harness = Killers { harness: true, ..nobody };
        let node = Killers { node: true, ..nobody };
        let table = [
            (signal(Signal::SIGKILL), harness, ExitCause::Harness),
            (signal(Signal::SIGSEGV), harness, ExitCause::Crash),
            (signal(Signal::SIGKILL), node, ExitCause::Crash),
            (code(137), node, ExitCause::Crash),
            (signal(Signal::SIGKILL), nobody, ExitCause::Outsider),
            (code(137), nobody, ExitCause::Outsider),
            (code(143), node, ExitCause::Outsider),
            (code(139), nobody, ExitCause::Crash),
            (code(9), nobody, ExitCause::Crash),
            (code(0), nobody, ExitCause::Crash),
        ];

        for (status, killers, cause) in table {
            assert_eq!(Excuses::default().cause(status, killers, Instant::now()), cause, "{status}, {killers:?}");
        }
    }

    #[test]
    fn after_a_fault_only_a_prompt_and_orderly_exit_is_excused() {
        let mut excuses = Excuses::default();
        let cause = |excuses: &Excuses, status, now| excuses.cause(status, Killers::default(), now);
        let start = Instant::now();

        excuses.begin_fault();
        assert_eq!(cause(&excuses, signal(Signal::SIGABRT), start), ExitCause::Fault);

        excuses.end_fault();
        excuses.allow_shutdown(start);
        assert_eq!(cause(&excuses, code(1), start + SHUTDOWN_TIME), ExitCause::Fault);
        assert!(matches!(cause(&excuses, signal(Signal::SIGABRT), start), ExitCause::Damage(_)));
        assert_eq!(cause(&excuses, signal(Signal::SIGSEGV), start), ExitCause::Crash);
        assert_eq!(cause(&excuses, code(70), start), ExitCause::Crash);
        assert_eq!(cause(&excuses, code(1), start + 2 * SHUTDOWN_TIME), ExitCause::Crash);

        excuses.restart();
        assert_eq!(cause(&excuses, code(1), start), ExitCause::Crash, "the new process has not suffered the fault");
    }

    #[test]
    fn only_a_pause_during_a_shutdown_gives_it_more_time() {
        let start = Instant::now();
        let resumed = start + 10 * SHUTDOWN_TIME;
        for (paused, cause) in [(start, ExitCause::Fault), (start + 2 * SHUTDOWN_TIME, ExitCause::Crash)] {
            let mut excuses = Excuses::default();
            excuses.allow_shutdown(start);
            excuses.set_paused(true, paused);
            excuses.set_paused(false, resumed);

            assert_eq!(excuses.cause(code(1), Killers::default(), resumed), cause);
        }
    }

    #[test]
    fn a_pause_that_outlasts_a_fault_does_not_take_its_excuse() {
        let start = Instant::now();
        let resumed = start + 10 * SHUTDOWN_TIME;

        let mut excuses = Excuses::default();
        excuses.begin_fault();
        excuses.set_paused(true, start);
        excuses.allow_shutdown(start);
        excuses.end_fault();
        excuses.set_paused(false, resumed);

        assert_eq!(excuses.cause(code(1), Killers::default(), resumed), ExitCause::Fault);
    }

    #[test]
    fn damage_explains_the_exits_of_later_processes() {
        let mut excuses = Excuses::default();
        excuses.add_damage("a bit was flipped".to_owned());
        excuses.restart();

        let cause = excuses.cause(code(1), Killers::default(), Instant::now());
        assert_eq!(cause, ExitCause::Damage("a bit was flipped".to_owned()));
    }
}
