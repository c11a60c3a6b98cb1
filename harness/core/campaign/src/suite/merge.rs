//! The shards of one night as one report.
//!
//! By default only the newest seed is merged, with a warning about failed shards that had other seeds shortly before.
//! Each suite in the folders gets a report, even one without shards.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::store;
use jiff::SignedDuration;

use super::failure_record::{FailureRecord, MAX_PASSES};
use super::outcome::{TestOutcome, TestStatus};
use super::report::SuiteReport;
use super::row::TestRow;
use super::shard::Shard;

/// Reports that were started within this time may have been meant as one night.
const NIGHT: SignedDuration = SignedDuration::from_hours(12);

/// What stands between the name of a test and the number of an earlier attempt.
pub(super) const ATTEMPT: &str = " (attempt ";

/// Reports with their folders.
pub(crate) type Reports = Vec<(PathBuf, SuiteReport)>;

/// Returns all reports at or below these paths, the oldest first.
///
/// # Errors
/// A path does not exist, or a report is damaged.
pub fn find(paths: &[PathBuf]) -> Result<Reports, Failure> {
    let mut reports = Vec::new();
    for path in paths {
        let path = path
            .canonicalize()
            .map_err(|error| Failure::BadArguments(format!("cannot read {}: {error}", path.display())))?;

        let files = if path.is_file() {
            vec![path]
        } else {
            store::find(&path).suites.iter().map(|it| path.join(it).join("suite.json")).collect()
        };

        for file in files {
            let report = SuiteReport::read(&file).map_err(|error| Failure::BadArguments(format!("{error:#}")))?;
            reports.push((file.parent().unwrap_or(&file).to_owned(), report));
        }
    }

    reports.sort_by_key(|(_, report)| report.started);
    Ok(reports)
}

/// Merges the newest night of each suite. A suite that was divided in two ways has a report for each, and so have two
/// files of one name.
pub fn each_suite(mut reports: Reports) -> Vec<SuiteReport> {
    // An earlier result of merging only repeats its shards.
    let shards = reports.iter().filter(|(_, report)| report.shard.is_some());
    let seeds_of_shards: BTreeMap<_, _> = shards.map(|(_, report)| (report.suite.clone(), report.seed)).collect();
    reports.retain(|(_, report)| !report.merged || !seeds_of_shards.contains_key(&report.suite));

    let seeds = reports.iter().map(|(_, report)| (report.suite.clone(), report.seed));
    let seeds: BTreeMap<_, _> = seeds.chain(seeds_of_shards).collect();
    let (tonight, others): (Reports, Reports) = reports.into_iter().partition(|(_, it)| seeds[&it.suite] == it.seed);

    // Shards that were given no common seed look like several nights.
    let start = tonight.iter().map(|(_, report)| report.started).min().unwrap_or_default();
    for (folder, report) in others.iter().filter(|(_, other)| start.duration_since(other.started) < NIGHT) {
        if report.exit() != Exit::Valid {
            let (folder, seed) = (folder.display(), report.seed);
            tracing::warn!("{folder} has failed tests, and is left out for its other seed, {seed}");
        }
    }

    let mut nights = BTreeMap::<_, Reports>::new();
    for (folder, report) in tonight {
        nights.entry(Night::of(&report)).or_default().push((folder, report));
    }
    nights.into_values().filter_map(newest_night).collect()
}

/// What the shards of one night have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Night {
    suite: String,
    seed: u64,
    shards: Option<usize>,
    checksum: Option<u32>,
}

impl Night {
    fn of(report: &SuiteReport) -> Night {
        let shards = report.shard.map(|shard| shard.all().count());
        Night { suite: report.suite.clone(), seed: report.seed, shards, checksum: report.checksum }
    }
}

/// Merges the reports of the night to which the newest of these belongs. The folders of its runs are absolute.
fn newest_night(mut reports: Reports) -> Option<SuiteReport> {
    let newest = reports.last().map(|(_, report)| report.clone())?;

    // A report that is no shard is a whole night.
    reports.drain(..if newest.shard.is_none() { reports.len() - 1 } else { 0 });
    reports.retain(|(_, report)| Night::of(report) == Night::of(&newest));

    let is_missing = |shard: &Shard| reports.iter().all(|(_, report)| report.shard != Some(*shard));
    let missing = newest.shard.iter().flat_map(|shard| shard.all()).filter(is_missing).collect();
    let mut merged =
        SuiteReport { merged: true, missing, shard: None, tests: Vec::new(), atlas: None, changes: None, ..newest };

    let mut attempts = BTreeMap::<String, Vec<TestRow>>::new();
    for (folder, report) in reports {
        // Shards run in parallel, so the night takes as long as the longest of them.
        merged.started = merged.started.min(report.started);
        merged.seconds = merged.seconds.max(report.seconds);

        for row in report.tests {
            // A shard may have been downloaded twice.
            let earlier = attempts.entry(row.name.clone()).or_default();
            if !earlier.iter().any(|other| other.seconds == row.seconds && other.outcome == row.outcome) {
                earlier.push(TestRow { run: row.run.map(|run| folder.join(run)), ..row });
            }
        }
    }

    merged.tests = attempts.into_values().flat_map(rows_that_count).collect();
    Some(merged)
}

/// Merges the newest night like [`newest_night`]. A test that it lacks, as after `--only`, keeps the row of its last
/// failure, if that is recent.
pub fn night_to_compare(reports: Reports) -> Option<SuiteReport> {
    let recent = reports.iter().rev().take(MAX_PASSES as usize);
    let rows: Vec<TestRow> = recent.flat_map(|(_, report)| report.tests.clone()).collect();

    let mut night = newest_night(reports)?;
    let mut names: BTreeSet<String> = night.tests.iter().map(|row| row.name.clone()).collect();
    let latest = rows.into_iter().filter(|row| names.insert(row.name.clone()));
    night.tests.extend(latest.filter(|row| FailureRecord::of(row).is_some()));
    Some(night)
}

/// Returns the last attempt of a test that was run, and each earlier one that has found an unexpected violation: a test
/// that passes when it is run again has not disproved that.
fn rows_that_count(mut attempts: Vec<TestRow>) -> Vec<TestRow> {
    let last = attempts.iter().rposition(|row| row.outcome.was_run()).unwrap_or(attempts.len() - 1);
    let last = attempts.remove(last);

    let is_violation =
        |row: &TestRow| row.status() == TestStatus::Unexpected && matches!(row.outcome, TestOutcome::Invalid { .. });
    let violations = attempts.into_iter().zip(1..).filter(|(row, _)| is_violation(row));
    let renamed = violations.map(|(row, number)| TestRow { name: format!("{}{ATTEMPT}{number})", row.name), ..row });
    renamed.chain([last]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite::report::tests::example;

    /// Returns a shard with one of the example's tests, as it is read from its file.
    fn shard(shard: &str, seed: u64, test: usize) -> (PathBuf, SuiteReport) {
        let report =
            SuiteReport { shard: shard.parse().ok(), seed, tests: vec![example().tests.remove(test)], ..example() };
        ("/store".into(), serde_json::from_str(&report.to_json().expect("it is JSON")).expect("it is read again"))
    }

    #[test]
    fn a_shard_of_another_night_does_not_fill_a_gap() {
        let merged =
            newest_night(vec![shard("2/3", 6, 2), shard("1/3", 7, 0), shard("3/3", 7, 1)]).expect("there are some");
        assert_eq!(merged.reruns(), ["grudge suite nightly --seed 7 --shard 2/3"]);
        assert_eq!((merged.tests.len(), merged.exit()), (2, Exit::Unknown));
    }

    /// Merges a night whose first shard had the outcome of this test of the example, and passed when it was run again.
    fn rerun_after(test: usize) -> SuiteReport {
        let mut first = shard("1/2", 7, test);
        first.1.tests[0].name = example().tests[0].name.clone();
        newest_night(vec![first, shard("2/2", 7, 1), shard("1/2", 7, 0)]).expect("there are some")
    }

    #[test]
    fn a_shard_that_was_run_again_replaces_a_failure_of_the_harness() {
        let merged = rerun_after(5);
        assert_eq!((merged.tests.len(), merged.exit()), (2, Exit::Valid));
    }

    #[test]
    fn a_violation_stays_when_its_shard_is_run_again() {
        let merged = rerun_after(2);
        assert_eq!((merged.tests[1].name.as_str(), merged.exit()), ("zab-lock-7 (attempt 1)", Exit::Invalid));
    }

    #[test]
    fn a_copy_of_a_shard_is_no_further_attempt() {
        let merged = newest_night(vec![shard("1/1", 7, 2), shard("1/1", 7, 2)]).expect("there are some");
        assert_eq!(merged.tests.len(), 1);
    }

    #[test]
    fn shards_of_two_files_with_one_name_are_no_whole_night() {
        let mut other = shard("2/2", 7, 1);
        other.1.checksum = Some(1);
        let exits: Vec<_> = each_suite(vec![shard("1/2", 7, 0), other]).iter().map(SuiteReport::exit).collect();
        assert_eq!(exits, [Exit::Unknown, Exit::Unknown]);
    }

    #[test]
    fn a_suite_without_shards_is_not_passed_over() {
        let whole = shard("", 7, 2);
        let exits: Vec<_> = each_suite(vec![whole, shard("1/1", 7, 0)]).iter().map(SuiteReport::exit).collect();
        assert_eq!(exits, [Exit::Invalid, Exit::Valid]);
    }

    #[test]
    fn a_night_with_some_tests_does_not_forget_the_failures_of_others() {
        let night = night_to_compare(vec![shard("", 6, 2), shard("", 7, 0)]).expect("there are some");
        assert_eq!(night.tests.len(), 2);
    }

    #[test]
    fn every_suite_is_merged() {
        let mut other = shard("1/1", 8, 0);
        other.1.suite = "other".to_owned();
        let exits: Vec<_> = each_suite(vec![shard("1/1", 7, 2), other]).iter().map(SuiteReport::exit).collect();
        assert_eq!(exits, [Exit::Invalid, Exit::Valid]);
    }
}
