//! The differences between two nights of a suite.

use std::collections::{HashMap, HashSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::failure_record::FailureRecord;
use super::merge::ATTEMPT;
use super::outcome::TestStatus;
use super::row::TestRow;

/// A test is slower if it takes so many times as long, and also [`SLOWER_SECONDS`] more.
const SLOWER_FACTOR: f64 = 1.25;
/// The minimum increase in seconds, which keeps short tests from being reported for noise.
const SLOWER_SECONDS: f64 = 5.0;

/// The names of the tests that have changed since an earlier night.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Changes {
    /// The start of the earlier night.
    pub since: Timestamp,
    /// They fail with a fingerprint that no recent failure had.
    pub new: Vec<String>,
    /// They count as fixed: they failed, and have passed often enough since to rule out chance.
    pub mended: Vec<String>,
    /// They failed, and pass tonight, which may be chance.
    #[serde(default)]
    pub not_hit: Vec<String>,
    /// They fail as they did.
    pub still_failing: Vec<String>,
    /// They end as expected, but take much longer.
    pub slower: Vec<String>,
}

impl Changes {
    /// Compares the tests that were run, and notes in each row how often its test has failed, for the next night.
    pub fn between(since: Timestamp, before: &[TestRow], now: &mut [TestRow]) -> Changes {
        // With new seeds, a defect shows in another test each night.
        let recorded = before.iter().flat_map(|row| &row.failures).flat_map(FailureRecord::fingerprints).cloned();
        let known: HashSet<String> = fingerprints(before).chain(recorded).collect();
        let tonight: HashSet<String> = fingerprints(now).collect();

        // A failed attempt comes before the last one of its test, and counts in its place.
        let before: HashMap<_, _> = before.iter().rev().map(|row| (test_name(row), row)).collect();
        let mut changes = Changes { since, ..Changes::default() };

        let mut compared = HashSet::new();
        for row in now.iter_mut().filter(|row| compared.insert(test_name(row).to_owned()) || fails(row)) {
            let old = before.get(test_name(row)).copied();
            row.failures = FailureRecord::after(old, row);
            if !row.outcome.was_run() {
                continue;
            }

            let is_known = row.triage.as_ref().is_some_and(|triage| known.contains(&triage.fingerprint));
            let is_fixed = |record: &FailureRecord| {
                record.shows_repair(old.is_some_and(|old| follows_change(old, row)))
                    && record.fingerprint.as_ref().is_none_or(|fingerprint| !tonight.contains(fingerprint))
            };

            let list = match (old, &row.failures) {
                _ if fails(row) && is_known => &mut changes.still_failing,
                (Some(old), _) if fails(row) && fails_alike(old, row) => &mut changes.still_failing,
                _ if fails(row) => &mut changes.new,
                (_, Some(record)) if is_fixed(record) => {
                    row.failures = None;
                    &mut changes.mended
                }
                (_, Some(_)) => &mut changes.not_hit,
                (Some(old), None) if fails(old) => &mut changes.mended,
                (Some(old), None) if is_slower(old, row) => &mut changes.slower,
                _ => continue,
            };
            list.push(row.name.clone());
        }

        changes
    }

    /// Renders a heading and a list, for a terminal and for Markdown.
    #[must_use]
    pub fn text(&self) -> String {
        let mut lists = vec![
            ("new", &self.new),
            ("fixed", &self.mended),
            ("still failing", &self.still_failing),
            ("slower", &self.slower),
        ];
        if !self.not_hit.is_empty() {
            lists.push(("not hit tonight, and perhaps not fixed", &self.not_hit));
        }

        let lines = lists.into_iter().map(|(title, names)| {
            format!("- {title}: {}\n", if names.is_empty() { "none".to_owned() } else { names.join(", ") })
        });
        format!("Since {}:\n{}", self.since.strftime("%Y-%m-%d %H:%M UTC"), lines.collect::<String>())
    }
}

/// Returns the name of a row without the number of its attempt.
fn test_name(row: &TestRow) -> &str {
    row.name.split(ATTEMPT).next().unwrap_or_default()
}

fn fails(row: &TestRow) -> bool {
    row.outcome.was_run() && row.status() != TestStatus::AsExpected
}

/// Returns the fingerprints of the tests that fail.
fn fingerprints(rows: &[TestRow]) -> impl Iterator<Item = String> {
    rows.iter().filter(|row| fails(row)).filter_map(|row| Some(row.triage.as_ref()?.fingerprint.clone()))
}

/// Compares failures without a fingerprint: a missed bug has none, and neither has a report of an older release.
fn fails_alike(old: &TestRow, row: &TestRow) -> bool {
    fails(old) && old.triage.is_none() && old.outcome.name() == row.outcome.name()
}

/// Returns true if only a change can explain another outcome. Real processes may pass by chance with the same seed.
fn follows_change(old: &TestRow, row: &TestRow) -> bool {
    old.seed == row.seed && old.checksum.is_none_or(|old| Some(old) != row.checksum)
}

fn is_slower(old: &TestRow, row: &TestRow) -> bool {
    old.seconds.is_some_and(|old| row.seconds >= Some((old * SLOWER_FACTOR).max(old + SLOWER_SECONDS)))
}

#[cfg(test)]
mod tests {
    use grudge_reports::Triage;

    use super::*;
    use crate::suite::outcome::TestOutcome;
    use crate::suite::report::tests::example;

    /// Compares nights with new seeds, on which one test fails (`x`, or otherwise: `y`) or passes (`.`). Returns the last changes.
    fn after_nights(nights: &str) -> Changes {
        let mut before = Vec::new();
        let mut changes = Changes::default();
        for (night, seed) in nights.chars().zip(1..) {
            let triage = Some(Triage::of_harness("t", &night.to_string()));
            let failed = TestRow { seed, triage, ..example().tests.remove(2) };
            let passed = TestRow { outcome: TestOutcome::Valid, triage: None, ..failed.clone() };
            let mut now = vec![if night == '.' { passed } else { failed }];
            changes = Changes::between(Timestamp::UNIX_EPOCH, &before, &mut now);
            before = now;
        }
        changes
    }

    #[test]
    fn a_rare_defect_that_is_not_hit_is_not_fixed() {
        for nights in ["x.", "..x......", "x...x...x..."] {
            let changes = after_nights(nights);
            assert_eq!((changes.mended.len(), changes.not_hit.len()), (0, 1), "{nights}");
        }
    }

    #[test]
    fn a_rare_defect_is_not_new_when_it_is_hit_again() {
        assert_eq!(after_nights("x...x").still_failing, ["etcd-lock-7"]);
    }

    #[test]
    fn a_defect_is_not_new_after_a_night_with_another() {
        assert_eq!(after_nights("xyx").still_failing, ["etcd-lock-7"]);
    }

    #[test]
    fn a_failed_attempt_is_remembered() {
        let failed = TestRow { name: "etcd-lock-7 (attempt 1)".to_owned(), ..example().tests.remove(2) };
        let passed = TestRow { seed: 8, outcome: TestOutcome::Valid, ..example().tests.remove(2) };
        let changes = Changes::between(Timestamp::UNIX_EPOCH, &[failed, passed.clone()], &mut [passed]);
        assert_eq!(changes.not_hit, ["etcd-lock-7"]);
    }

    #[test]
    fn a_regular_failure_is_fixed_after_enough_passes() {
        assert_eq!(after_nights("xxxxx..").mended, ["etcd-lock-7"]);
    }

    #[test]
    fn a_pass_with_the_same_seed_mends_only_after_a_change() {
        let failed = [TestRow { checksum: Some(1), ..example().tests.remove(2) }];
        let fixed = |checksum| {
            let mut now = [TestRow { outcome: TestOutcome::Valid, checksum: Some(checksum), ..failed[0].clone() }];
            Changes::between(Timestamp::UNIX_EPOCH, &failed, &mut now).mended.len()
        };
        assert_eq!((fixed(1), fixed(2)), (0, 1));
    }

    #[test]
    fn each_change_is_in_its_list() {
        let mut before = example().tests;
        before[5].triage = Some(Triage::of_harness("t", "the disk is full"));
        let mut now = before.clone();
        now[0].seconds = Some(120.0);
        now[1].outcome = TestOutcome::Valid;
        now[2].outcome = TestOutcome::Valid;
        now[4].outcome = TestOutcome::NotRun { reason: String::new() };
        now[5].triage = Some(Triage::of_harness("t", "a host is lost"));

        let text = Changes::between(Timestamp::UNIX_EPOCH, &before, &mut now).text();
        assert!(
            text.ends_with(
                "- new: bug-7, broken-7\n- fixed: etcd-lock-7\n- still failing: missed-7\n- slower: zab-lock-7\n"
            ),
            "{text}"
        );
    }
}
