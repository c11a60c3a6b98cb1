//! The time that calls take, and how threads that seem to poll are slowed down.

use std::time::Duration;

/// The time that a call takes.
pub(crate) const CALL_TIME: Duration = Duration::from_micros(1);
/// The calls without a wait after which a thread counts as polling, and the time that each further one takes. A program
/// that never waits would otherwise need ten real seconds for each simulated one.
const BUSY_CALLS: u32 = 20_000;
const BUSY_CALL_TIME: Duration = Duration::from_micros(50);

/// The calls in a row that may find nothing to do before the thread is put to sleep. Its sleep grows with each further
/// one by the first of these times, up to the second.
const IDLE_CALLS: u32 = 16;
const IDLE_STEP: Duration = Duration::from_micros(10);
const MAX_IDLE_SLEEP: Duration = Duration::from_millis(1);

/// The emulated instructions and signals in a row that count as one such call.
const TRAPS_PER_IDLE_CALL: u32 = 200;

/// The rounds of a busy loop between two sleeps.
const ROUNDS_PER_SLEEP: u32 = 200;

/// The first and the longest sleep of a thread in a loop without a call.
const FIRST_SPIN_SLEEP: Duration = Duration::from_micros(10);
const MAX_SPIN_SLEEP: Duration = Duration::from_millis(20);

/// Returns the next sleep of a thread that has slept for so long in such a loop.
pub(crate) fn spin_sleep(slept: Duration) -> Duration {
    (slept / 4).clamp(FIRST_SPIN_SLEEP, MAX_SPIN_SLEEP)
}

/// A node that loses so much time in these ways may have had real work, such as a long log to replay.
const NOTABLE_SLOWDOWN: Duration = Duration::from_secs(2);

/// How much one thread seems to poll.
#[derive(Clone, Copy, Default)]
pub(crate) struct Pace {
    /// Its calls since it has last waited.
    busy_calls: u32,
    /// The last of them in a row that have found nothing to do.
    idle_calls: u32,
    /// Its emulated instructions and signals since its last call.
    traps: u32,
    /// Its rounds in busy loops since their last sleep, and all those sleeps since its last call.
    rounds: u32,
    slept_in_loop: Duration,
    /// Its waits so far.
    waits: u64,
    readings: Readings,
}

/// The numbers of a thread's last readings of clocks.
#[derive(Clone, Copy, Default)]
pub(crate) struct Readings {
    pub since_wait: u32,
    /// Those since its last call of another kind.
    pub in_series: u32,
    /// Those between its last wait and the first time that it was seen to compute for long. This depends on real time.
    pub before_computing: Option<u32>,
}

impl Pace {
    /// Counts a call that begins, and returns the time that it takes. More than [`CALL_TIME`] is a delay.
    pub(crate) fn begin_call(&mut self, is_of_harness: bool) -> Duration {
        self.busy_calls = self.busy_calls.saturating_add(1);
        self.traps = 0;
        self.slept_in_loop = Duration::ZERO;

        // The harness may be busy for long with a loop that ends, but must not stop the time for ever.
        match self.busy_calls {
            busy if is_of_harness && busy < 50 * BUSY_CALLS => Duration::ZERO,
            ..BUSY_CALLS => CALL_TIME,
            _ => BUSY_CALL_TIME,
        }
    }

    pub(crate) fn begin_wait(&mut self) {
        self.busy_calls = 0;
        self.waits += 1;
        self.readings = Readings::default();
    }

    pub(crate) fn note_readings(&mut self, count: u32) {
        self.readings.since_wait = self.readings.since_wait.wrapping_add(count);
        self.readings.in_series = self.readings.in_series.wrapping_add(count);
    }

    /// Notes that it computes for long, after so many readings since its last wait.
    pub(crate) fn note_computing(&mut self, readings: u32) {
        self.readings.before_computing.get_or_insert(readings);
    }

    pub(crate) fn end_series_of_readings(&mut self) {
        self.readings.in_series = 0;
    }

    /// Counts a call that ends. Returns the time for which the thread has to sleep, if it has to.
    pub(crate) fn end_call(&mut self, was_idle: bool) -> Option<Duration> {
        self.idle_calls = if was_idle { self.idle_calls + 1 } else { 0 };

        let beyond = self.idle_calls.checked_sub(IDLE_CALLS)?;
        Some((IDLE_STEP * (beyond + 1)).min(MAX_IDLE_SLEEP))
    }

    /// Counts an emulated instruction or a signal. Returns the time for which the thread has to sleep, if it has to give
    /// way; that may be none at all.
    pub(crate) fn note_trap(&mut self) -> Option<Duration> {
        self.traps = (self.traps + 1) % TRAPS_PER_IDLE_CALL;
        (self.traps == 0).then(|| self.end_call(true).unwrap_or_default())
    }

    /// Counts a round of a busy loop. Returns the time for which the thread has to sleep, if it has to.
    pub(crate) fn note_round(&mut self) -> Option<Duration> {
        self.rounds = (self.rounds + 1) % ROUNDS_PER_SLEEP;

        let sleep = (self.rounds == 0).then(|| spin_sleep(self.slept_in_loop))?;
        self.slept_in_loop += sleep;
        Some(sleep)
    }

    pub(crate) fn slept_in_loop(self) -> Duration {
        self.slept_in_loop
    }

    pub(crate) fn idle_calls(self) -> u32 {
        self.idle_calls
    }

    pub(crate) fn waits(self) -> u64 {
        self.waits
    }

    pub(crate) fn readings(self) -> Readings {
        self.readings
    }
}

/// The time in which any thread of a machine was being slowed down. All other time is deducted from it, since many
/// threads spin briefly before each wait.
#[derive(Clone, Copy, Default)]
pub(super) struct Lag {
    amount: Duration,
    /// The end of the last delay.
    since: Duration,
}

impl Lag {
    /// Adds a delay that begins now.
    pub(super) fn add(&mut self, delay: Duration, now: Duration) {
        let begin = now.max(self.since);
        let end = begin.max(now + delay);

        self.amount = self.amount.saturating_sub(begin - self.since) + (end - begin);
        self.since = end;
    }

    pub(super) fn is_notable(&self) -> bool {
        self.amount >= NOTABLE_SLOWDOWN
    }
}
