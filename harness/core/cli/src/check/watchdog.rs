//! Holds the check of a single history to `--memory` and `--budget`, whichever checker runs.
//!
//! Searches watch both limits themselves, and end with a better reason. This ends the program if anything else goes on
//! beyond them: a checker that keeps the whole history, or an algorithm that is slow on it.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use grudge_linux::{kernel, mutex};

use super::watching::watched;

/// The time between two looks at the limits.
const INTERVAL: Duration = Duration::from_millis(5);
/// The time after the limit in which a search reports what it has found.
const GRACE: Duration = Duration::from_millis(600);
/// A lower limit is left to the searches, since the program needs that much without any history.
const MIN_BYTES: u64 = 64_000_000;

pub(super) struct Watchdog {
    memory: Option<usize>,
    time: Duration,
    /// The moment since which the time counts. Reading the history does not count.
    since: Mutex<Option<Instant>>,
}

impl Watchdog {
    pub(super) fn new(memory: Option<usize>, time: Duration) -> Watchdog {
        Watchdog { memory, time, since: Mutex::new(None) }
    }

    /// Lets the time count from now on.
    pub(super) fn restart_clock(&self) {
        *mutex::lock(&self.since) = Some(Instant::now());
    }

    /// Lets the time count anew if it counts at all, because more of the history was read.
    pub(super) fn note_reading(&self) {
        let mut since = mutex::lock(&self.since);
        *since = since.map(|_| Instant::now());
    }

    /// Lets the time count no longer, once there is a verdict.
    pub(super) fn stop_clock(&self) {
        *mutex::lock(&self.since) = None;
    }

    /// Runs a check. If that exceeds a limit, `give_up` gets the reason, and has to end the program.
    pub(super) fn guard<T>(&self, check: impl FnOnce() -> T, give_up: impl FnOnce(String) + Send) -> T {
        // Unwatched, the searches still keep the limits.
        watched(check, INTERVAL, || self.exceeded(), give_up)
    }

    fn exceeded(&self) -> Option<String> {
        let since = *mutex::lock(&self.since);
        if since.is_some_and(|since| since.elapsed() > self.time.saturating_add(GRACE)) {
            return Some(format!("out of time ({:?}); a larger --budget may decide it", self.time));
        }

        let memory = self.memory?;
        let most = (memory as u64).saturating_add(memory as u64 / 10).max(MIN_BYTES);
        if kernel::resident_memory()? <= most {
            return None;
        }
        Some(format!(
            "out of memory ({memory} bytes); a larger --memory may decide it, if the process may have that much"
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_check_that_goes_on_beyond_its_time_is_given_up() {
        let watchdog = Watchdog::new(None, Duration::ZERO);
        watchdog.restart_clock();

        let (given_up, reasons) = mpsc::channel();
        let reason = watchdog.guard(|| reasons.recv(), move |reason| given_up.send(reason).expect("the check waits"));
        assert!(reason.is_ok_and(|reason| reason.starts_with("out of time")));
    }
}
