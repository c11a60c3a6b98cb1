//! Requests to the process that changes clocks, and its responses.

use serde::{Deserialize, Serialize};

use super::offset::ClockSettings;

/// End of errors that depend on permissions of the machine.
pub const SEE_DOCTOR: &str = "; `grudge doctor` says what to do";

/// A request to change or read the clocks of processes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClockRequest {
    /// The target processes.
    pub pids: Vec<i32>,
    /// The operation.
    pub order: ClockCommand,
    /// Options for reading the clocks afterwards.
    pub look: ClockReadOptions,
}

/// An operation on clocks.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClockCommand {
    /// Applies offsets to all processes, starting at one moment. Refused where a monotonic clock would go backwards.
    /// One that is catching up goes on with that if the change leaves monotonic clocks alone.
    Turn {
        /// The offsets.
        dial: ClockSettings,
        /// Start of the wall clocks' offsets, in nanoseconds of true monotonic time; by default the moment of the
        /// change. If it is given, the processes join an earlier change, and those that have inherited it keep it.
        since: Option<i64>,
    },
    /// Changes nothing.
    Read {
        /// The starts that readings count from.
        since: OffsetStarts,
    },
    /// Makes the clocks right and restores every byte. Waits for a monotonic clock that is ahead: it runs at half speed
    /// until true time has caught up. One that is behind leaps.
    Right,
    /// The same without the wait: a process whose monotonic clock has to catch up keeps its hook.
    TowardsRight,
    /// Ends these waits as if their deadline had come, unless they have ended. Reads no clock.
    TimeOut(Vec<TimedWait>),
}

/// A thread's wait until a time of day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedWait {
    /// The process.
    pub pid: i32,
    /// The thread.
    pub thread: i32,
    /// Nanoseconds since 1970.
    pub deadline: i64,
}

/// A thread at the moment at which its wall clock was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadAtChange {
    /// The process.
    pub pid: i32,
    /// The thread.
    pub thread: i32,
    /// What it did.
    pub activity: Activity,
}

/// What a thread does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Activity {
    /// It runs the code of its program.
    Running,
    /// It waits until this time of day, in nanoseconds since 1970.
    WaitingUntil(i64),
    /// It is in any other system call.
    InSystemCall,
}

impl Activity {
    /// Returns the time of day until which it waits.
    #[must_use]
    pub fn deadline(self) -> Option<i64> {
        match self {
            Activity::WaitingUntil(deadline) => Some(deadline),
            Activity::Running | Activity::InSystemCall => None,
        }
    }
}

/// Starts of offsets, in nanoseconds of true monotonic time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OffsetStarts {
    /// Start for wall clocks.
    pub wall: i64,
    /// Start for monotonic clocks.
    pub monotonic: i64,
}

impl OffsetStarts {
    /// Returns the start for one clock.
    #[must_use]
    pub fn of(self, clock: Clock) -> i64 {
        if clock.is_wall() { self.wall } else { self.monotonic }
    }
}

/// Options for reading clocks.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct ClockReadOptions {
    /// Waits until so many nanoseconds after the start of the monotonic clocks' offset.
    pub after: i64,
    /// Watches the wall clock until it has jumped there and back, which should take at most so many nanoseconds.
    pub during: i64,
}

/// The response to a request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ClockResponse {
    /// The starts that readings count from.
    pub since: OffsetStarts,
    /// The clocks of each process, or a sentence with the error.
    pub seen: Vec<Result<ProcessClocks, String>>,
    /// The threads of the processes whose wall clock got another offset.
    #[serde(default)]
    pub threads: Vec<ThreadAtChange>,
}

/// Measured clocks of one process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProcessClocks {
    /// One reading of each clock, by the code of the process.
    pub readings: Vec<Reading>,
    /// Number of jumps of the wall clock while it was watched.
    pub flips: u64,
    /// The parameters of its hook, read back from its memory.
    #[serde(default)]
    pub parameters: HookParameters,
}

/// The parameters that the hook of a process follows. The default is that of a process without one.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct HookParameters {
    /// The offsets.
    pub settings: ClockSettings,
    /// Start of the monotonic clocks' offset, in nanoseconds of true monotonic time.
    pub monotonic_since: i64,
    /// If its monotonic clocks were slowed down, the nanoseconds until they are right; 0 once they are.
    pub catching_up: Option<i64>,
}

/// A function or clock id that returns the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Clock {
    /// `CLOCK_REALTIME`
    Realtime,
    /// `CLOCK_REALTIME_COARSE`
    RealtimeCoarse,
    /// `CLOCK_TAI`
    Tai,
    /// `gettimeofday`
    Gettimeofday,
    /// `time`
    Time,
    /// `CLOCK_MONOTONIC`
    Monotonic,
    /// `CLOCK_MONOTONIC_COARSE`
    MonotonicCoarse,
    /// `CLOCK_MONOTONIC_RAW`
    MonotonicRaw,
    /// `CLOCK_BOOTTIME`
    Boottime,
}

impl Clock {
    /// All of them.
    pub const ALL: [Clock; 9] = [
        Clock::Realtime,
        Clock::RealtimeCoarse,
        Clock::Tai,
        Clock::Gettimeofday,
        Clock::Time,
        Clock::Monotonic,
        Clock::MonotonicCoarse,
        Clock::MonotonicRaw,
        Clock::Boottime,
    ];

    /// Returns true if it returns the time of day.
    #[must_use]
    pub fn is_wall(self) -> bool {
        matches!(self, Clock::Realtime | Clock::RealtimeCoarse | Clock::Tai | Clock::Gettimeofday | Clock::Time)
    }
}

/// One reading of a clock, between two readings of true time. All in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// The clock that was read.
    pub clock: Clock,
    /// True time on that clock since the start: lower and upper bound.
    pub since: (i64, i64),
    /// Offset from true time: lower and upper bound.
    pub ahead: (i64, i64),
}
