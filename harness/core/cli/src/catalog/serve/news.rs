//! What the last night has changed: which defects are new, which go on, and which were not seen.

use std::collections::{BTreeSet, HashMap};

use grudge_reports::html::text::sentence;
use grudge_testbed::console::names::{counted, shortened};
use jiff::{SignedDuration, Timestamp};
use maud::{Markup, html};

use super::page::{Filters, run_link};
use crate::catalog::{Catalog, FailureGroup, RunEntry};

/// The runs of this time before the newest are the last night, which may begin before midnight.
const NIGHT: SignedDuration = SignedDuration::from_hours(16);
/// The most defects of each kind that the first page names.
const MAX_SHOWN: usize = 8;
/// The most characters of the tests in which a defect has shown.
const MAX_TESTS_CHARS: usize = 200;

/// The relation of a defect to the last night.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DefectState {
    New,
    Ongoing,
    NotSeen,
    /// Suites ask for it, so it is no news.
    Expected,
}

impl DefectState {
    pub(super) fn name(self) -> &'static str {
        match self {
            DefectState::New => "new",
            DefectState::Ongoing => "ongoing",
            DefectState::NotSeen => "not seen last night",
            DefectState::Expected => "expected",
        }
    }
}

/// The last night of a store, with the runs of each test over all nights.
pub(super) struct News<'c> {
    night_start: Timestamp,
    /// The newest first.
    by_test: HashMap<Test<'c>, Vec<&'c RunEntry>>,
}

/// What the runs of one test share.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Test<'c> {
    family: &'c str,
    variant: &'c str,
}

impl<'c> Test<'c> {
    fn of(run: &'c RunEntry) -> Test<'c> {
        Test { family: &run.family, variant: &run.variant }
    }
}

impl<'c> News<'c> {
    pub(super) fn of(catalog: &'c Catalog) -> News<'c> {
        let mut by_test = HashMap::<_, Vec<_>>::new();
        for run in &catalog.runs {
            by_test.entry(Test::of(run)).or_default().push(run);
        }

        let night_start = catalog.runs.first().and_then(|newest| newest.started.checked_sub(NIGHT).ok());
        News { night_start: night_start.unwrap_or(Timestamp::MIN), by_test }
    }

    pub(super) fn state(&self, defect: &FailureGroup<'_>) -> DefectState {
        match [defect.first_seen(), defect.last_seen()].map(|run| run.started >= self.night_start) {
            _ if defect.is_expected() => DefectState::Expected,
            [true, _] => DefectState::New,
            [_, true] => DefectState::Ongoing,
            _ => DefectState::NotSeen,
        }
    }

    /// Says in how many runs a defect has shown since its first, of the tests that have ever shown it.
    pub(super) fn rate(&self, defect: &FailureGroup<'c>) -> String {
        let since = defect.first_seen().started;
        let mut tests = Vec::new();
        for test in defect.runs.iter().copied().map(Test::of) {
            if !tests.contains(&test) {
                tests.push(test);
            }
        }

        let runs: usize = tests.iter().map(|test| self.by_test[test].partition_point(|run| run.started >= since)).sum();
        format!("{} of {}", defect.runs.len(), counted(runs, "run"))
    }

    /// Renders the section of the first page.
    pub(super) fn section(&self, catalog: &'c Catalog) -> Markup {
        let night: Vec<_> = catalog.runs.iter().take_while(|run| run.started >= self.night_start).collect();
        let failed = night.iter().filter(|run| run.triage.is_some() && !run.is_expected).count();
        let expected = night.iter().filter(|run| run.triage.is_some() && run.is_expected).count();

        let (defects, others): (Vec<_>, Vec<_>) = catalog.failures().into_iter().partition(FailureGroup::is_defect);
        let undecided = Vec::from_iter(
            others.iter().filter(|group| matches!(self.state(group), DefectState::New | DefectState::Ongoing)),
        );
        let with_state = |state| Vec::from_iter(defects.iter().filter(|defect| self.state(defect) == state));
        let new = with_state(DefectState::New);

        html! {
            section {
                h2 { "Last night" }
                p {
                    "Of " (counted(night.len(), "run")) ", " (failed) " did not pass"
                    @if expected > 0 { ", and " (expected) " failed as expected" } ". "
                    @match new.len() {
                        0 => "No defect is new.",
                        1 => "One defect is new.",
                        count => { (count) " defects are new." }
                    }
                }
                (self.list("New", &new))
                (self.list("Seen before, and again", &with_state(DefectState::Ongoing)))
                (self.list("Not seen, which does not show that they are fixed", &with_state(DefectState::NotSeen)))
                (self.list("Without a verdict on the system", &undecided))
            }
        }
    }

    fn list(&self, title: &str, defects: &[&FailureGroup<'c>]) -> Markup {
        html! {
            @if !defects.is_empty() {
                h3.spaced { (title) }
                ul {
                    @for defect in defects.iter().take(MAX_SHOWN) {
                        @let query = Filters::default().with(&[("defect", &defect.triage.fingerprint)]);
                        li {
                            b { (tests(defect)) } ": " (description(defect)) " It has shown in "
                            a href={ "/" (query) } { (self.rate(defect)) } ", last on " (run_link(defect.last_seen())) "."
                        }
                    }
                    @if defects.len() > MAX_SHOWN { li { a href="/defects" { (defects.len() - MAX_SHOWN) " more" } } }
                }
            }
        }
    }
}

/// Names the tests in which a failure has shown, the latest first.
pub(super) fn tests(group: &FailureGroup<'_>) -> String {
    let mut seen = BTreeSet::new();
    let titles = group.runs.iter().map(|run| run.title()).filter(|title| seen.insert(title.clone()));
    shortened(&titles.collect::<Vec<_>>().join("; "), MAX_TESTS_CHARS)
}

/// Describes a failure by its last run. One of the harness has only the shape of its error.
pub(super) fn description(group: &FailureGroup<'_>) -> Markup {
    let of_harness = || format!("Grudge has failed: {}.", group.triage.shape);
    sentence(&group.last_seen().headline.clone().unwrap_or_else(of_harness))
}
