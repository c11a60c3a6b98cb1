//! What a program can ask about its machine.

use nix::errno::Errno;
use nix::libc;
use rand::Rng;
use syscalls::Sysno;

use super::{Call, CallResult, Outcome};
use crate::abi::{Rusage, Sysinfo, Tms};
use crate::machine::{FREE_MEMORY_BYTES, MEMORY_BYTES};
use crate::time::{self, ClockKind};
use crate::tracee::Buffer;
use crate::world::World;

/// The most random bytes of one call.
const MAX_RANDOM_BYTES: usize = 32 << 20;

impl World {
    pub(super) fn getrandom(&mut self, call: &Call) -> CallResult {
        self.fill_randomly(call, &[Buffer { address: call.arguments[0], length: call.arguments[1] as usize }])
    }

    pub(super) fn fill_randomly(&mut self, call: &Call, buffers: &[Buffer]) -> CallResult {
        let mut bytes = vec![0; Buffer::total(buffers).min(MAX_RANDOM_BYTES)];
        self.machines[call.machine.0].random.fill_bytes(&mut bytes);

        call.tracee.scatter(buffers, &bytes)?;
        Ok(Outcome::count(bytes.len()))
    }

    /// Answers getrusage(2) and times(2) with the time that calls have taken.
    pub(super) fn tell_usage(&mut self, call: &Call) -> CallResult {
        let ticks = |time: std::time::Duration| (time.as_millis() / 10) as i64;
        let used = self.process(call.process).cpu_time;

        if call.number == Sysno::times {
            call.tracee.write_optional(call.arguments[0], &Tms { user: ticks(used), ..Tms::default() })?;
            return Ok(Outcome::Return(ticks(self.read_clock(call.machine, ClockKind::Monotonic))));
        }

        let used = match call.int(0) {
            libc::RUSAGE_SELF => used,
            libc::RUSAGE_THREAD => self.thread(call.thread).cpu_time,
            libc::RUSAGE_CHILDREN => std::time::Duration::ZERO,
            _ => return Err(Errno::EINVAL.into()),
        };

        let usage = Rusage { user: time::timeval(used), ..Rusage::default() };
        call.tracee.write(call.arguments[1], &usage)?;
        Ok(Outcome::DONE)
    }

    pub(super) fn sysinfo(&mut self, call: &Call) -> CallResult {
        let uptime = self.read_clock(call.machine, ClockKind::Monotonic).as_secs();

        let info = Sysinfo {
            uptime,
            memory: MEMORY_BYTES,
            free_memory: FREE_MEMORY_BYTES,
            processes: 1,
            memory_unit: 1,
            ..Sysinfo::default()
        };
        call.tracee.write(call.arguments[0], &info)?;
        Ok(Outcome::DONE)
    }

    pub(super) fn tell_processors(&mut self, call: &Call) -> CallResult {
        if call.arguments[1] < 8 {
            return Err(Errno::EINVAL.into());
        }

        call.tracee.write(call.arguments[2], &((1_u64 << self.processors(call.machine)) - 1))?;
        Ok(Outcome::Return(8))
    }

    pub(super) fn tell_processor(call: &Call) -> CallResult {
        call.tracee.write_optional(call.arguments[0], &0_u32)?;
        call.tracee.write_optional(call.arguments[1], &0_u32)?;
        Ok(Outcome::DONE)
    }

    /// Reports every page as resident. Programs also use the call to find out whether a page is mapped.
    pub(super) fn mincore(call: &Call) -> CallResult {
        let [address, length, vector, ..] = call.arguments;
        if address % 4096 != 0 {
            return Err(Errno::EINVAL.into());
        }

        let last = address.saturating_add(length.saturating_sub(1));
        if length > 1 << 40 || [address, last].iter().any(|end| call.tracee.mapping_at(*end).is_none()) {
            return Err(Errno::ENOMEM.into());
        }

        call.tracee.write_array(vector, &vec![1_u8; length.div_ceil(4096) as usize])?;
        Ok(Outcome::DONE)
    }
}
