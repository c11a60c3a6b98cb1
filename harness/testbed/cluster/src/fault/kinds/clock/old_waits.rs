//! Decides which waits after a clock fault have a deadline from the wrong clock.
//!
//! That is certain for the waits that went on while the clock was corrected. But a thread may also have read the clock
//! just before, and begin its wait later. Nothing distinguishes that from a new wait that is longer by the lead of the
//! clock. So it is assumed only of the first wait of a thread, if the lead was long, and if by the wrong clock the wait
//! would have ended at about the moment of the correction.
//!
//! As a side effect, a thread's first wait after the fault may end early if its length is within 5 s of the clock's
//! error.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_linux::clock::{Activity, ThreadAtChange, TimedWait};

const SECOND: i64 = 1_000_000_000;
/// The shortest lead at which a wait that begins late is recognised. New waits are often as long as a shorter one, and
/// an old wait is late only by that much.
const MIN_LEAD: i64 = 10 * SECOND;
/// The longest time between the correction and the moment at which such a wait would have ended.
const MAX_DISTANCE: i64 = 2 * SECOND;
/// Time within which a thread begins a wait whose deadline it has computed.
const PATIENCE: Duration = Duration::from_secs(3);

/// A process and a time of day. A thread that is woken too early waits again with the same one.
pub(super) type Deadline = (i32, i64);

/// Returns the deadlines of those of these threads that wait.
pub(super) fn deadlines(threads: &[ThreadAtChange]) -> impl Iterator<Item = Deadline> {
    threads.iter().filter_map(|thread| Some((thread.pid, thread.activity.deadline()?)))
}

/// The waits that have outlived a wrong clock.
pub(super) struct OldWaits {
    /// Nanoseconds by which the clock was ahead.
    pub lead: i64,
    /// The true time of day at which it was corrected.
    corrected: i64,
    deadlines: BTreeSet<Deadline>,
    /// The threads that have not been seen in a wait since, by their numbers.
    undecided: BTreeMap<i32, ThreadAtChange>,
    since_correction: Duration,
    since_last_seen: Duration,
}

impl OldWaits {
    /// Begins with the threads as they were at the correction. The `earlier` deadlines are from true time.
    pub(super) fn new(threads: &[ThreadAtChange], earlier: &BTreeSet<Deadline>, lead: i64, corrected: i64) -> OldWaits {
        let undecided = threads.iter().filter(|thread| lead >= MIN_LEAD && thread.activity.deadline().is_none());
        OldWaits {
            lead,
            corrected,
            deadlines: deadlines(threads).filter(|deadline| !earlier.contains(deadline)).collect(),
            undecided: undecided.map(|thread| (thread.thread, *thread)).collect(),
            since_correction: Duration::ZERO,
            since_last_seen: Duration::ZERO,
        }
    }

    /// Returns the processes that may have such waits.
    pub(super) fn pids(&self) -> Vec<i32> {
        let waiting = self.deadlines.iter().map(|(pid, _)| *pid);
        let pids: BTreeSet<i32> = waiting.chain(self.undecided.values().map(|thread| thread.pid)).collect();
        pids.into_iter().collect()
    }

    /// Returns the threads that ran at the correction and have not been seen in a wait since.
    pub(super) fn running_threads(&self) -> impl Iterator<Item = i32> {
        self.undecided.values().filter(|thread| thread.activity == Activity::Running).map(|thread| thread.thread)
    }

    /// Returns those of the present waits that are old.
    pub(super) fn select(&mut self, mut waits: Vec<TimedWait>) -> Vec<TimedWait> {
        for wait in &waits {
            let Some(thread) = self.undecided.remove(&wait.thread) else { continue };

            // A new wait of just the lead would end soon after the correction. Idle threads are not suspected of it.
            let latest = if thread.activity == Activity::Running { MAX_DISTANCE } else { 0 };
            let shown = self.corrected + self.lead;
            if (shown - MAX_DISTANCE..=shown + latest).contains(&wait.deadline) {
                self.deadlines.insert((wait.pid, wait.deadline));
            }
        }

        waits.retain(|wait| self.deadlines.contains(&(wait.pid, wait.deadline)));
        if !waits.is_empty() {
            self.since_last_seen = Duration::ZERO;
        }
        waits
    }

    /// Notes that the threads have had this time to run.
    pub(super) fn pass(&mut self, time: Duration) {
        self.since_correction += time;
        self.since_last_seen += time;

        if self.since_correction > PATIENCE {
            self.undecided.clear();
        }
    }

    /// Returns true if no old wait is to be expected any more.
    pub(super) fn are_over(&self) -> bool {
        self.undecided.is_empty() && (self.deadlines.is_empty() || self.since_last_seen > PATIENCE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600 * SECOND;
    const MILLISECOND: i64 = SECOND / 1_000;

    /// Returns the waits of one thread whose clock is corrected at the time 0.
    fn after_correction(activity: Activity, lead: i64) -> OldWaits {
        OldWaits::new(&[ThreadAtChange { pid: 7, thread: 8, activity }], &BTreeSet::from([(7, 5 * HOUR)]), lead, 0)
    }

    fn is_old(old: &mut OldWaits, deadline: i64) -> bool {
        !old.select(vec![TimedWait { pid: 7, thread: 8, deadline }]).is_empty()
    }

    #[test]
    fn old_waits_are_distinguished_from_new_ones() {
        let table = [
            ("it went on", Activity::WaitingUntil(2 * HOUR), HOUR, 2 * HOUR, true),
            ("it is older than the fault", Activity::WaitingUntil(5 * HOUR), HOUR, 5 * HOUR, false),
            ("it follows an old one", Activity::WaitingUntil(2 * HOUR), HOUR, HOUR, false),
            ("a running thread begins it late", Activity::Running, HOUR, HOUR + MILLISECOND, true),
            ("it was begun after a lock was free", Activity::InSystemCall, HOUR, HOUR - MILLISECOND, true),
            ("an idle thread waits for an hour", Activity::InSystemCall, HOUR, HOUR + MILLISECOND, false),
            ("a running thread waits for a minute", Activity::Running, HOUR, 60 * SECOND, false),
            ("it is as long as a short lead", Activity::Running, SECOND, SECOND, false),
        ];

        for (what, activity, lead, deadline, expected) in table {
            assert_eq!(is_old(&mut after_correction(activity, lead), deadline), expected, "{what}");
        }
    }

    #[test]
    fn only_the_first_wait_of_a_thread_can_have_begun_late() {
        let mut old = after_correction(Activity::Running, HOUR);
        assert!(!is_old(&mut old, SECOND));
        assert!(!is_old(&mut old, HOUR));
    }

    #[test]
    fn waits_are_watched_for_as_long_as_an_old_one_is_seen() {
        let mut old = after_correction(Activity::WaitingUntil(2 * HOUR), HOUR);
        old.pass(PATIENCE);
        assert!(is_old(&mut old, 2 * HOUR));

        old.pass(PATIENCE);
        assert!(!old.are_over());

        old.pass(PATIENCE);
        assert!(old.are_over());
    }
}
