//! The compaction of old revisions by the leader, like etcd's `--auto-compaction-retention`.

use std::collections::VecDeque;
use std::time::Duration;

use grudge_nodes_core::replica::Time;
use grudge_nodes_core::replica::history_limit::HistoryLimit;

/// The shortest time between two compactions.
const INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct AutoCompaction {
    /// The earliest time of the next compaction.
    next: Time,
    /// The revision at earlier times, the oldest first.
    samples: VecDeque<(Time, i64)>,
}

impl AutoCompaction {
    /// Returns the revision up to which the store is to be compacted now, if any.
    pub(super) fn due(&mut self, limit: HistoryLimit, now: Time, revision: i64) -> Option<i64> {
        if now < self.next {
            return None;
        }

        self.next = now + INTERVAL;
        match limit {
            HistoryLimit::Revisions(count) => Some(revision - i64::from(count)),
            HistoryLimit::Age(age) => {
                // Sampling at most ten times in each period keeps the list short.
                self.next = self.next.max(now + age / 10);
                self.samples.push_back((now, revision));

                // The newest sample that is old enough names the revision; the older ones are of no more use.
                let old = self.samples.partition_point(|(then, _)| now - *then >= age);
                self.samples.drain(..old).next_back().map(|(_, revision)| revision)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_is_kept_by_number_or_by_age() {
        let due = |limit: &str| {
            let limit = limit.parse().expect("a limit");
            let mut auto = AutoCompaction::default();
            [(0, 10), (0, 15), (30, 20), (61, 30)]
                .map(|(now, revision)| auto.due(limit, Time::from_secs(now), revision))
        };

        assert_eq!(due("5"), [Some(5), None, Some(15), Some(25)]);
        assert_eq!(due("1m"), [None, None, None, Some(10)]);
    }
}
