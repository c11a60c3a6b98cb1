//! Clock faults: changes the clocks of running processes from outside, whatever language they are written in.
//!
//! Programs read the time through the vDSO, a few functions that the kernel maps into each process: C and Rust through
//! the C library, the JVM likewise, Go directly. Each process gets a private copy as soon as it is written to. A jump
//! ([`hook`]) replaces the beginning of `clock_gettime`, `gettimeofday` and `time`. It leads to code ([`code`]) that
//! calls the original and adds the offset in its parameters ([`param_block`], [`offset`]). Jumps and parameters are
//! written ([`target`]) while all threads of all processes concerned are stopped outside the vDSO ([`stop_threads`]),
//! by a separate process ([`helper`], [`mod@execute`]). The result is measured by running the target's own bytes
//! ([`vdso_mirror`]). All that depends on the processor is in `x86_64/` and `aarch64/`, which have the same items.
//!
//! **Clocks.** There are two groups, each with its own offset: the wall clock (`CLOCK_REALTIME`, its coarse twin,
//! `CLOCK_TAI`, `gettimeofday`, `time`) and the monotonic clock (`CLOCK_MONOTONIC`, its coarse twin,
//! `CLOCK_MONOTONIC_RAW`, `CLOCK_BOOTTIME`). Clocks that count processor time are not changed.
//!
//! **A monotonic clock never goes backwards**, in any thread, also while it is changed: no thread can read it between
//! the start of the new offset and the moment at which that takes effect. When the fault ends, a clock that is behind
//! leaps, as if the process had been stopped; one that is ahead runs at half speed until true time has caught up. It
//! does not keep its lead, because the kernel, which does not know the offset, would lengthen every wait until an
//! absolute time by as much, long after the fault.
//!
//! **The programs of a node agree.** One that begins during the fault, or while the clock catches up, gets the
//! parameters of its node before it can read the time ([`node_clock`]).
//!
//! **Waits.** The kernel uses true time for waits until an absolute time. Those until a time of day can be found
//! ([`mod@timed_waits`]) and ended from outside ([`mod@time_out`]).
//!
//! **Limits.** A system call made without the vDSO returns true time. Timers, and waits until a time on the monotonic
//! clock, end late by as much as the clock is ahead. The JVM waits like that.
//!
//! **Crashes.** The tracer may be killed at any moment, see [`stop_threads`]. The hook follows its parameters without
//! any help, a strobe included. All changes end with the processes of the sandbox.
//!
//! On a host with a clock of its own, another way of changing clocks would take [`ClockSettings`] as well.

mod helper;
pub mod offset;
mod protocol;

cfg_select! {
    target_os = "linux" => {
        mod node_clock;

        // Only a part of each is used where clocks cannot be changed.
        #[cfg_attr(not(feature = "clocks"), allow(dead_code))]
        mod memory;
        #[cfg_attr(not(feature = "clocks"), allow(dead_code))]
        mod param_block;
        #[cfg_attr(not(feature = "clocks"), allow(dead_code))]
        mod raw_clock;
        #[cfg_attr(not(feature = "clocks"), allow(dead_code))]
        mod timed_waits;

        pub use node_clock::{NodeClock, WholeNode};
        pub use raw_clock::{monotonic, time_of_day};
        pub use timed_waits::timed_waits;
    }
    _ => {
        pub use crate::elsewhere::clock::*;
    }
}

cfg_select! {
    all(target_os = "linux", feature = "clocks") => {
        #[cfg_attr(target_arch = "aarch64", path = "aarch64/mod.rs")]
        #[cfg_attr(target_arch = "x86_64", path = "x86_64/mod.rs")]
        mod arch;
        mod code;
        mod execute;
        mod hook;
        mod stop_threads;
        mod target;
        mod time_out;
        pub mod vdso;
        mod vdso_mirror;

        pub use arch::prologue;
        use execute::execute;

        /// Describes how clocks are changed on this machine.
        ///
        /// # Errors
        /// One sentence with the reason why they cannot be.
        pub fn method() -> Result<&'static str, String> {
            hook::Hook::for_this_kernel().map(|hook| hook.method.description())
        }
    }
    _ => {
        /// Describes how clocks are changed on this machine.
        ///
        /// # Errors
        /// Always, in this build.
        pub fn method() -> Result<&'static str, String> {
            Err(UNSUPPORTED.to_owned())
        }

        fn execute(_: &ClockRequest, _: &mut [WholeNode]) -> Result<ClockResponse, String> {
            Err(UNSUPPORTED.to_owned())
        }

        const UNSUPPORTED: &str = "this build lacks the feature `clocks`";
    }
}

pub use helper::{COMMAND, ask, ask_with_nodes, serve};
pub use offset::{ClockSettings, OffsetFn};
pub use protocol::{
    Activity, Clock, ClockCommand, ClockReadOptions, ClockRequest, ClockResponse, HookParameters, OffsetStarts,
    ProcessClocks, Reading, SEE_DOCTOR, ThreadAtChange, TimedWait,
};

/// Whether this build can change clocks, on machines that allow it.
pub const IS_BUILT: bool = cfg!(all(target_os = "linux", feature = "clocks"));

/// The largest lag of the coarse clocks in nanoseconds: two ticks of the slowest kernel.
pub const MAX_COARSE_LAG: i64 = 20_000_000;
