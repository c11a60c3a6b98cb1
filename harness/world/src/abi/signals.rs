//! The structures of signals.

use nix::libc;

use super::plain::structures;

/// A set of signals, in which signal n is bit n - 1.
pub(crate) type SignalSet = u64;

structures! {
    /// The kernel's `struct sigaction`, which differs from that of the C library.
    struct Sigaction {
        handler: u64,
        flags: u64,
        restorer: u64,
        mask: u64,
    }

    /// The fields of a `struct sigevent` that the kernel uses (sigevent(3type)).
    struct Sigevent {
        value: [i32; 2],
        signal: i32,
        delivery: i32,
        thread: i32,
    }

    /// The beginning of a `siginfo_t` about a child, as far as waitid(2) writes it.
    struct ChildStatus {
        signal: i32,
        error: i32,
        code: i32,
        padding: i32,
        child: i32,
        user: u32,
        status: i32,
    }

    /// A whole `siginfo_t`. Behind the code, it has the fields of SIGCHLD.
    struct SignalInfo {
        head: ChildStatus,
        padding: i32,
        user_time: i64,
        system_time: i64,
        unused: [u64; 10],
    }

    /// A whole `siginfo_t` with the fields of a timer.
    struct TimerSignal {
        signal: i32,
        error: i32,
        code: i32,
        padding: i32,
        timer: i32,
        overruns: i32,
        value: [i32; 2],
        unused: [u64; 12],
    }

    /// A `struct ptrace_peeksiginfo_args` (ptrace(2)).
    struct PeekSignals {
        first: u64,
        flags: u32,
        count: u32,
    }
}

impl TimerSignal {
    /// Describes the signal of a timer of setitimer(2) while it is queued. Linux marks it as its own, which no other process may
    /// do. So it is sent as that of a timer with a negative number, and [corrected](SignalInfo::unmask_interval_timer) later.
    pub(crate) fn of_interval_timer(signal: i32) -> TimerSignal {
        TimerSignal { signal, code: libc::SI_TIMER, timer: -signal, ..TimerSignal::default() }
    }
}

impl SignalInfo {
    /// Returns the number of the timer that has sent it. That lies where the id of a child does.
    pub(crate) fn timer(&self) -> Option<i32> {
        (self.head.code == libc::SI_TIMER).then_some(self.head.child)
    }

    /// Makes the signal of a timer of setitimer(2) look as on Linux. Go counts no other for its profiles.
    pub(crate) fn unmask_interval_timer(&mut self) {
        if self.timer().is_some_and(i32::is_negative) {
            self.head = ChildStatus { signal: self.head.signal, code: libc::SI_KERNEL, ..ChildStatus::default() };
        }
    }
}
