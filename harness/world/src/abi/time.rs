//! The structures of clocks, timers and CPU time.

use super::plain::structures;

structures! {
    /// A `struct timespec`.
    struct Timespec {
        seconds: i64,
        nanoseconds: i64,
    }

    /// A `struct timeval`.
    struct Timeval {
        seconds: i64,
        microseconds: i64,
    }

    /// A `struct timezone` (gettimeofday(2)).
    struct Timezone {
        minutes_west: i32,
        daylight_saving: i32,
    }

    /// A `struct itimerspec`.
    struct Itimerspec {
        interval: Timespec,
        value: Timespec,
    }

    /// A `struct itimerval`.
    struct Itimerval {
        interval: Timeval,
        value: Timeval,
    }

    /// A `struct timex` (adjtimex(2)). The length of a tick is in microseconds.
    struct Timex {
        modes: u32,
        padding: u32,
        adjustment: [i64; 8],
        time: Timeval,
        tick: i64,
        pulses_and_reserved: [i64; 14],
    }

    /// A `struct tms`, in ticks (times(2)).
    struct Tms {
        user: i64,
        system: i64,
        user_of_children: i64,
        system_of_children: i64,
    }

    /// A `struct rusage` (getrusage(2)).
    struct Rusage {
        user: Timeval,
        system: Timeval,
        counters: [i64; 14],
    }
}
