//! One process whose clocks are changed: installs the hook, changes its parameters, and restores the vDSO.

use std::ops::Range;

use nix::unistd::Pid;

use super::hook::Hook;
use super::memory::ProcessMemory;
use super::param_block::{ClockTimes, ParamBlock, STRIDE};
use super::stop_threads::ProcessToStop;
use super::vdso;

/// A process, and the hook for its vDSO.
pub(super) struct TargetProcess<'a> {
    pub pid: Pid,
    hook: &'a Hook,
    memory: ProcessMemory,
    vdso: Range<u64>,
}

impl<'a> TargetProcess<'a> {
    pub(super) fn new(pid: Pid, hook: &'a Hook) -> Result<TargetProcess<'a>, String> {
        let vdso = vdso::address_range(pid)?;
        if vdso.end - vdso.start != hook.pristine.len() as u64 {
            return Err(format!("process {pid} is not a 64-bit program"));
        }
        Ok(TargetProcess { pid, hook, memory: ProcessMemory::of(pid)?, vdso })
    }

    /// Returns the current bytes of its vDSO.
    pub(super) fn bytes(&self) -> Result<Vec<u8>, String> {
        self.memory.read(self.vdso.start, self.hook.pristine.len())
    }

    /// Returns the process in the form that [`stop_threads`](super::stop_threads) takes.
    pub(super) fn to_stop(&self) -> ProcessToStop<'_> {
        ProcessToStop { pid: self.pid, vdso: &self.vdso, memory: &self.memory }
    }

    /// Returns the parameter block in use, or a right one if the hook is absent or incomplete. An error if there are
    /// foreign changes.
    pub(super) fn param_block(&self) -> Result<ParamBlock, String> {
        self.param_block_in(&self.bytes()?)
    }

    /// Does the same for a copy of its vDSO.
    pub(super) fn param_block_in(&self, bytes: &[u8]) -> Result<ParamBlock, String> {
        if self.hook.is_foreign(bytes) {
            return Err(format!("another program has changed the vDSO of process {}", self.pid));
        }
        if !self.hook.is_complete(bytes) {
            return Ok(ParamBlock::default());
        }

        Ok(ParamBlock::decode(&bytes[self.hook.room + self.selected(bytes) * STRIDE..]))
    }

    /// Changes the clocks of the process while it is stopped. An error if a monotonic one would go backwards.
    pub(super) fn change_clocks(&self, to: &ParamBlock, now: &ClockTimes) -> Result<(), String> {
        match to.backwards(&self.param_block()?, now) {
            0 => self.set_params(to),
            by => Err(format!("a monotonic clock of process {} would go backwards by {by} ns", self.pid)),
        }
    }

    /// Removes the hook while the process is stopped, and restores every byte. Sets the clocks right first, in case
    /// this is interrupted.
    pub(super) fn remove_hook(&self) -> Result<(), String> {
        if self.bytes()? == self.hook.pristine {
            return Ok(());
        }

        // The jumps go before the code, so that none ever leads to removed code.
        self.set_params(&ParamBlock::default())?;
        for (at, jump) in &self.hook.jumps {
            self.put(*at, &self.hook.pristine[*at..*at + jump.len()])?;
        }

        let room = self.hook.room;
        self.put(room, &self.hook.pristine[room..room + self.hook.code.len()])?;

        if self.bytes()? == self.hook.pristine {
            Ok(())
        } else {
            Err(format!("the original vDSO of process {} could not be restored", self.pid))
        }
    }

    /// Changes the clocks; installs the hook if it is absent or incomplete. The code is written, with right clocks,
    /// before the first jump to it.
    pub(super) fn set_params(&self, param_block: &ParamBlock) -> Result<(), String> {
        let bytes = self.bytes()?;
        let selected = if self.hook.is_complete(&bytes) {
            self.selected(&bytes)
        } else {
            self.put(self.hook.room, &self.hook.code)?;
            for (at, jump) in &self.hook.jumps {
                self.put(*at, jump)?;
            }
            0
        };

        // The unused block is filled before it is selected, so a kill in between leaves the clocks as they were.
        let other = selected ^ 1;
        self.put(self.hook.room + other * STRIDE, &param_block.encode())?;
        self.put(self.hook.selector, &[u8::try_from(other).expect("the index is 0 or 1")])
    }

    /// Returns the index of the parameter block in use.
    fn selected(&self, vdso: &[u8]) -> usize {
        usize::from(vdso[self.hook.selector] & 1)
    }

    fn put(&self, at: usize, bytes: &[u8]) -> Result<(), String> {
        self.memory.write(self.vdso.start + at as u64, bytes)
    }
}
