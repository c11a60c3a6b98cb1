//! Reads the clocks of another process by its own code: this process copies that vDSO over its own and calls it.
//!
//! A hook uses only the vDSO and the kernel's page beside it, which is the same for every process. So the target's code
//! returns the target's time wherever it runs, and the target need not be stopped.

use std::time::Duration;

use nix::libc::{self, c_int, timespec, timeval};
use nix::sys::mman::{ProtFlags, mprotect};
use nix::sys::ptrace;
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork};

use super::arch::code::make_runnable;
use super::memory::ProcessMemory;
use super::protocol::{Clock, Reading};
use super::raw_clock;
use super::vdso::{self, FUNCTIONS, Image};

/// Interval between two readings of a strobing clock, which keeps an offset for a millisecond at least.
const READ_INTERVAL: Duration = Duration::from_micros(200);
/// Number of jumps that show a strobe: there and back.
const ENOUGH_JUMPS: u64 = 2;

impl Clock {
    /// Returns the kernel's clock on which it is based.
    fn number(self) -> c_int {
        match self {
            Clock::Realtime | Clock::Gettimeofday => libc::CLOCK_REALTIME,
            Clock::RealtimeCoarse | Clock::Time => libc::CLOCK_REALTIME_COARSE,
            Clock::Tai => libc::CLOCK_TAI,
            Clock::Monotonic => libc::CLOCK_MONOTONIC,
            Clock::MonotonicCoarse => libc::CLOCK_MONOTONIC_COARSE,
            Clock::MonotonicRaw => libc::CLOCK_MONOTONIC_RAW,
            Clock::Boottime => libc::CLOCK_BOOTTIME,
        }
    }

    /// Returns its resolution in nanoseconds.
    fn resolution(self) -> i64 {
        match self {
            Clock::Gettimeofday => 1_000,
            Clock::Time => 1_000_000_000,
            _ => 1,
        }
    }
}

/// The vDSO of another process, installed in this one. Dropping it restores the original.
pub(super) struct VdsoMirror<'a> {
    pristine: &'a [u8],
    base: u64,
    clock_gettime: unsafe extern "C" fn(c_int, *mut timespec) -> c_int,
    gettimeofday: unsafe extern "C" fn(*mut timeval, *mut libc::c_void) -> c_int,
    time: Option<unsafe extern "C" fn(*mut libc::time_t) -> libc::time_t>,
}

impl<'a> VdsoMirror<'a> {
    /// Installs it. Until it is dropped, this process may read the time by [`raw_clock`] only.
    pub(super) fn install(vdso: &[u8], pristine: &'a [u8]) -> Result<VdsoMirror<'a>, String> {
        let image = Image { bytes: pristine.to_vec() };
        let base = vdso::address_range(Pid::this())?.start;
        let at = |name| image.function(name, 1).map(|offset| base + offset as u64);
        let clock_gettime = at(FUNCTIONS.clock_gettime)?;
        let gettimeofday = at(FUNCTIONS.gettimeofday)?;
        let time = FUNCTIONS.time.map(at).transpose()?;

        overwrite(base, vdso)?;
        // SAFETY: these are the addresses of the vDSO's functions of these names, whose types are part of its contract.
        unsafe {
            Ok(VdsoMirror {
                pristine,
                base,
                clock_gettime: std::mem::transmute::<u64, unsafe extern "C" fn(c_int, *mut timespec) -> c_int>(
                    clock_gettime,
                ),
                gettimeofday: std::mem::transmute::<u64, unsafe extern "C" fn(*mut timeval, *mut libc::c_void) -> c_int>(
                    gettimeofday,
                ),
                time: time.map(|time| {
                    std::mem::transmute::<u64, unsafe extern "C" fn(*mut libc::time_t) -> libc::time_t>(time)
                }),
            })
        }
    }

    /// Returns the time that a clock shows, in nanoseconds.
    fn time_on(&self, clock: Clock) -> i64 {
        let mut spec = timespec { tv_sec: 0, tv_nsec: 0 };
        let mut val = timeval { tv_sec: 0, tv_usec: 0 };

        // SAFETY: each writes one value of its type, and there is room for it.
        unsafe {
            match clock {
                Clock::Gettimeofday => {
                    (self.gettimeofday)(&raw mut val, std::ptr::null_mut());
                    val.tv_sec * 1_000_000_000 + val.tv_usec * 1_000
                }
                Clock::Time => match self.time {
                    Some(time) => time(std::ptr::null_mut()) * 1_000_000_000,
                    None => self.time_on(Clock::RealtimeCoarse) / 1_000_000_000 * 1_000_000_000,
                },
                other => {
                    (self.clock_gettime)(other.number(), &raw mut spec);
                    spec.tv_sec * 1_000_000_000 + spec.tv_nsec
                }
            }
        }
    }

    /// Returns the most precise of several readings of a clock, with the time since a start in true monotonic time.
    pub(super) fn read(&self, clock: Clock, moment: i64) -> Reading {
        const READINGS: usize = 8;
        let moment = moment + raw_clock::offset(clock.number());
        let measure = |_| {
            let before = raw_clock::now(clock.number());
            let shown = self.time_on(clock);
            let after = raw_clock::now(clock.number());
            let ahead = (shown - after, shown + clock.resolution() - 1 - before);
            (after - before, Reading { clock, since: (before - moment, after - moment), ahead })
        };
        let (_, reading) = (0..READINGS).map(measure).min_by_key(|(width, _)| *width).expect("there are readings");
        reading
    }

    /// Watches the wall clock until it has jumped there and back, and returns the number of jumps. Gives up after as
    /// many readings as fit into `during` nanoseconds: the time that they take depends on the load of the machine.
    pub(super) fn count_jumps(&self, during: i64) -> u64 {
        let readings = u128::try_from(during).unwrap_or(0) / READ_INTERVAL.as_nanos();
        let mut flips = 0;
        let mut last: Option<(i64, i64)> = None;

        for _ in 0..readings {
            let before = raw_clock::now(libc::CLOCK_REALTIME);
            let shown = self.time_on(Clock::Realtime);
            let after = raw_clock::now(libc::CLOCK_REALTIME);
            let min_offset = shown - after;
            let max_offset = shown - before;

            // Each reading bounds the offset. The clock has jumped if two successive intervals do not overlap.
            flips += u64::from(last.is_some_and(|(lower, upper)| min_offset > upper || max_offset < lower));
            last = Some((min_offset, max_offset));

            if flips == ENOUGH_JUMPS {
                break;
            }
            std::thread::sleep(READ_INTERVAL);
        }

        flips
    }
}

impl Drop for VdsoMirror<'_> {
    fn drop(&mut self) {
        overwrite(self.base, self.pristine).expect("what could be written once can be written again");
    }
}

/// Overwrites this process's vDSO.
fn overwrite(base: u64, bytes: &[u8]) -> Result<(), String> {
    let place = std::ptr::NonNull::new(base as *mut libc::c_void).expect("the vDSO is not at address 0");
    let read = ProtFlags::PROT_READ | ProtFlags::PROT_EXEC;

    // SAFETY: the mapping is that long; no code runs in it, as the only thread of this program is here; and the
    // bytes are a vDSO of the same kernel, perhaps with a hook.
    unsafe {
        if mprotect(place, bytes.len(), read | ProtFlags::PROT_WRITE).is_ok() {
            std::ptr::copy_nonoverlapping(bytes.as_ptr(), place.as_ptr().cast::<u8>(), bytes.len());
            make_runnable(std::slice::from_raw_parts(place.as_ptr().cast(), bytes.len()));
            return mprotect(place, bytes.len(), read)
                .map_err(|error| format!("cannot protect the vDSO again: {error}"));
        }
    }

    // Kernels with CONFIG_MSEAL_SYSTEM_MAPPINGS seal it against mprotect, but not against a write through /proc.
    let memory = ProcessMemory::of(Pid::this())?;
    memory.write(base, bytes).or_else(|refusal| as_own_tracer(|| memory.write(base, bytes).is_ok()).ok_or(refusal))
}

/// Lets a child that traces this process take a step, for kernels that let only a tracer write. Returns `None` if the
/// step fails.
fn as_own_tracer(step: impl FnOnce() -> bool) -> Option<()> {
    let this = Pid::this();

    // SAFETY: this program has no other thread, whose locks the child could inherit.
    match unsafe { fork() }.ok()? {
        ForkResult::Parent { child } => matches!(waitpid(child, None), Ok(WaitStatus::Exited(_, 0))).then_some(()),
        ForkResult::Child => {
            let is_done = ptrace::seize(this, ptrace::Options::empty()).is_ok() && step();
            // SAFETY: it ends the child, and leaves what it shares with its parent alone.
            unsafe { libc::_exit(c_int::from(!is_done)) }
        }
    }
}
