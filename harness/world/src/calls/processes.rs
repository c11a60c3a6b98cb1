//! The calls that make, end and wait for processes.

use grudge_linux::simulation::PRCTL_OPTION;
use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{ChildStatus, Rusage};
use crate::process::Death;
use crate::wait::{Source, Wait};
use crate::world::World;

/// The option of prctl(2) that returns the auxiliary vector, in which the kernel's own vDSO is named.
const PR_GET_AUXV: i32 = 0x4155_5856;

/// The status of wait(2) for a child that was continued.
const CONTINUED_STATUS: i32 = 0xffff;

impl World {
    pub(super) fn clone_task(&mut self, call: &Call) -> CallResult {
        let has = |flag: i32| call.int(0) & flag != 0;
        if has(libc::CLONE_PIDFD) {
            return Err(Errno::EINVAL.into());
        }
        if has(libc::CLONE_UNTRACED) || has(libc::CLONE_THREAD) != has(libc::CLONE_FILES) {
            return Err(self.unsupported(call, format!("`clone` with the flags {:#x}", call.int(0))));
        }
        Ok(Outcome::Pass)
    }

    pub(super) fn exit(&mut self, call: &Call) -> CallResult {
        match call.number {
            Sysno::exit => self.end_thread(call.thread)?,
            _ => self.end_process(call.process, Death::Resumed(call.tracee, 0))?,
        }
        Ok(Outcome::Pass)
    }

    pub(super) fn set_tid_address(&mut self, call: &Call) -> CallResult {
        self.thread_mut(call.thread).clear_on_exit = call.arguments[0];
        Ok(Outcome::Pass)
    }

    /// Asks the kernel without waiting, and again after the end of each child.
    pub(super) fn wait_for_child(&mut self, call: &Call) -> CallResult {
        if self.state(call).is_executed {
            return Ok(Outcome::Repeat);
        }

        let (options, usage) = if call.number == Sysno::wait4 { (2, 3) } else { (3, 4) };
        if call.int(options) & (libc::WSTOPPED | libc::WCONTINUED) != 0 {
            if let Some(outcome) = self.report_stop(call, call.int(options))? {
                call.tracee.write_optional(call.arguments[usage], &Rusage::default())?;
                return Ok(outcome);
            }
            self.watch(call.thread, Source::StopsOfChildren(call.process));
        }

        let mut arguments = call.arguments;
        arguments[options] |= libc::WNOHANG as u64;

        let result = self.execute_instead(call, call.number, arguments)?;
        call.tracee.write_optional(call.arguments[usage], &Rusage::default())?;

        // `waitid` names the child in its description, and not in its result.
        let info = if call.number == Sysno::waitid {
            call.tracee.read_optional::<ChildStatus>(call.arguments[2])?
        } else {
            None
        };
        if result > 0 || info.is_some_and(|info| info.child != 0) {
            self.bury_postponed()?;
            return Ok(Outcome::Return(result));
        }
        if call.int(options) & libc::WNOHANG != 0 {
            return Ok(Outcome::Idle(0));
        }

        self.watch(call.thread, Source::Children(call.process));
        Ok(Outcome::Wait(Wait::restartable(None)))
    }

    /// Answers a wait with a child that was stopped or continued, if there is one. The kernel knows of neither.
    fn report_stop(&mut self, call: &Call, options: i32) -> Result<Option<Outcome>, CallError> {
        let named = match (call.number, call.int(0).cast_unsigned()) {
            (Sysno::wait4, _) => call.int(0),
            (_, libc::P_ALL) => -1,
            (_, libc::P_PID) => call.int(1),
            _ => call.int(1).wrapping_neg(),
        };

        for child in self.receivers(call, named) {
            let Some(signal) = self.process(child).unreported_signal else { continue };
            let (option, status, code) = match signal {
                libc::SIGCONT => (libc::WCONTINUED, CONTINUED_STATUS, libc::CLD_CONTINUED),
                _ => (libc::WSTOPPED, libc::W_STOPCODE(signal), libc::CLD_STOPPED),
            };
            if options & option == 0 || self.parent_of(child)? != Some(call.process) {
                continue;
            }

            if options & libc::WNOWAIT == 0 {
                self.process_mut(child).unreported_signal = None;
            }

            let depth = self.process(call.process).depth();
            let id = self.id_at(self.process(child).threads[0], depth).ok_or(Errno::ECHILD)?;
            if call.number == Sysno::wait4 {
                call.tracee.write_optional(call.arguments[1], &status)?;
                return Ok(Some(Outcome::Return(id.into())));
            }

            let info = ChildStatus { signal: libc::SIGCHLD, code, child: id, status: signal, ..ChildStatus::default() };
            call.tracee.write_optional(call.arguments[2], &info)?;
            return Ok(Some(Outcome::DONE));
        }
        Ok(None)
    }

    pub(super) fn prctl(&mut self, call: &Call) -> CallResult {
        match call.int(0) {
            PRCTL_OPTION => self.request(call),

            // The kernel would send it at a moment of its own.
            libc::PR_SET_PDEATHSIG if (0..=64).contains(&call.int(1)) => {
                self.process_mut(call.process).parent_death_signal = call.int(1);
                Ok(Outcome::DONE)
            }
            libc::PR_GET_PDEATHSIG => {
                call.tracee.write(call.arguments[1], &self.process(call.process).parent_death_signal)?;
                Ok(Outcome::DONE)
            }

            PR_GET_AUXV | libc::PR_SET_TSC | libc::PR_SET_SECCOMP => Err(Errno::EINVAL.into()),
            _ => Ok(Outcome::Pass),
        }
    }
}
