//! True time, by system calls that bypass the vDSO.

use std::time::Duration;

use nix::libc::{self, c_int, timespec};

/// Returns the time on a clock, in nanoseconds. Alarm clocks need a device, so their twins without alarms are read.
pub(super) fn now(clock: c_int) -> i64 {
    let clock = match clock {
        libc::CLOCK_REALTIME_ALARM => libc::CLOCK_REALTIME,
        libc::CLOCK_BOOTTIME_ALARM => libc::CLOCK_BOOTTIME,
        other => other,
    };

    let mut time = timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes one timespec, and there is room for it.
    let failed = unsafe { libc::syscall(libc::SYS_clock_gettime, clock, &raw mut time) };
    assert_eq!(failed, 0, "every kernel with a vDSO has clock {clock}");
    time.tv_sec * 1_000_000_000 + time.tv_nsec
}

/// Returns true monotonic time, in nanoseconds.
pub fn monotonic() -> i64 {
    now(libc::CLOCK_MONOTONIC)
}

/// Returns the true time of day at a moment of true monotonic time, in nanoseconds since 1970.
pub fn time_of_day(moment: i64) -> i64 {
    moment + offset(libc::CLOCK_REALTIME)
}

/// Sleeps until that moment of true monotonic time.
pub(super) fn sleep_until(moment: i64) {
    while let Ok(left @ 1..) = u64::try_from(moment - monotonic()) {
        std::thread::sleep(Duration::from_nanos(left));
    }
}

/// Returns the nanoseconds by which a clock is ahead of the monotonic one, without the lag of coarse clocks. Takes the
/// most precise of several readings, as one may be interrupted.
pub(super) fn offset(clock: c_int) -> i64 {
    let clock = match clock {
        libc::CLOCK_REALTIME_COARSE => libc::CLOCK_REALTIME,
        libc::CLOCK_MONOTONIC_COARSE => libc::CLOCK_MONOTONIC,
        other => other,
    };

    let measure = |_| {
        let before = monotonic();
        let there = now(clock);
        let after = monotonic();
        (after - before, there - before - (after - before) / 2)
    };
    let (_, offset) = (0..16).map(measure).min().expect("there are sixteen readings");
    offset
}
