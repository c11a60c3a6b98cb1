//! What one run says about its row of the museum: whether the defect of that row has shown.

use std::fs;

use grudge_checkers::history::shared_sort::SharedSort;
use grudge_checkers::verdict::Verdict;
use grudge_testbed::console::names::{listed, shortened};
use grudge_testbed::spec::exhibit::{Exhibit, ExhibitFiles, ExhibitKind, PublicReport, RunRole};
use grudge_testbed::store::RunFolder;
use grudge_testbed::system::{LinePattern, SecretMask};
use serde::{Deserialize, Serialize};

use super::{CheckRecord, Results};

/// The number of characters to which a line of a log is shortened.
const MAX_LINE_CHARS: usize = 300;

/// A run of a row, as `results.json` holds it. It has the whole description, so a later report needs no other file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RowResult {
    /// The row.
    #[serde(with = "grudge_testbed::spec::compiled_once")]
    pub row: Exhibit,
    /// Which of its tests was run; absent if options have made another test of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<RunRole>,
    /// Whether its defect has shown.
    pub outcome: RowOutcome,
    /// The line that has its evidence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evidence: Option<LoggedLine>,
    /// Set if no log shows that the run has reached its precondition.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_precondition: bool,
    /// The checks that have failed without a finding that it expects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_failures: Vec<String>,
}

/// Whether the defect of a row has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RowOutcome {
    /// The run has the finding, and its logs have all that the row requires.
    Shown,
    /// The run has the finding, but not that support.
    Unconfirmed,
    /// The run is invalid without the finding.
    OtherFailure,
    /// The run is valid.
    NotShown,
    /// The run has no verdict.
    Unknown,
}

/// A line of a node's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedLine {
    /// The name of the node.
    pub node: String,
    /// The text of the line.
    pub line: String,
}

impl LoggedLine {
    /// Finds a text in the logs of a run. It may span lines, as a stack trace does; the last one is returned.
    pub fn find(text: &LinePattern, run: &RunFolder) -> Option<LoggedLine> {
        let mut nodes: Vec<_> = fs::read_dir(run.nodes()).into_iter().flatten().flatten().collect();
        nodes.shared_sort_by_key(fs::DirEntry::file_name);

        nodes.iter().find_map(|node| {
            let log = fs::read(node.path().join("log")).ok()?;
            let line = text.last_matched_line(&String::from_utf8_lossy(&log))?.trim().to_owned();
            Some(LoggedLine { node: node.file_name().display().to_string(), line })
        })
    }
}

impl RowResult {
    /// Judges a finished run.
    pub fn of(files: ExhibitFiles, results: &Results, run: &RunFolder, mask: &SecretMask) -> RowResult {
        let role = files.role_of(&results.spec);
        let row = files.exhibit;

        let is_expected = |record: &CheckRecord| row.expect.iter().any(|finding| finding.is_in(record));
        let has_failed = |record: &&CheckRecord| !record.finding && matches!(record.verdict, Verdict::Invalid { .. });
        let others = results.judgements.iter().filter(has_failed).filter(|record| !is_expected(record));
        let other_failures = others.map(|record| record.checker.clone()).collect();

        let evidence = row.evidence.as_ref().and_then(|text| LoggedLine::find(text, run));
        let lacks_evidence = row.evidence.is_some() && evidence.is_none();
        let lacks_precondition = row.precondition.as_ref().is_some_and(|text| LoggedLine::find(text, run).is_none());

        let outcome = match results.verdict {
            Verdict::Valid => RowOutcome::NotShown,
            Verdict::Unknown { .. } => RowOutcome::Unknown,
            Verdict::Invalid { .. } if !results.judgements.iter().any(is_expected) => RowOutcome::OtherFailure,
            Verdict::Invalid { .. } if lacks_evidence || lacks_precondition => RowOutcome::Unconfirmed,
            Verdict::Invalid { .. } => RowOutcome::Shown,
        };

        // Masking comes first, since shortening could cut a secret in two.
        let evidence = evidence
            .map(|LoggedLine { node, line }| LoggedLine { node, line: shortened(&mask.apply(&line), MAX_LINE_CHARS) });
        RowResult { row, role, outcome, evidence, lacks_precondition, other_failures }
    }

    /// Says whether the defect has shown.
    pub fn sentence(&self) -> String {
        let name = self.subject();
        let others = listed(&self.other_failures);

        match (self.role, self.outcome) {
            (Some(RunRole::Test), RowOutcome::Shown) => format!("This is {name}."),
            (Some(RunRole::Test), RowOutcome::NotShown) if self.lacks_precondition => {
                format!("This time, {name} did not show: the run never reached the state that it needs.")
            }
            (Some(RunRole::Test), RowOutcome::NotShown) => format!("This time, {name} did not show."),

            (Some(RunRole::Control), RowOutcome::NotShown) => format!("This is the control, and {name} did not show."),
            (Some(RunRole::Control), RowOutcome::Shown | RowOutcome::Unconfirmed) => {
                format!("This is the control and should be valid, but it has the finding of {name}.")
            }

            // Only the row's own test was compared with a control. Its `known` may differ, too.
            (None, RowOutcome::Shown) => format!("This looks like {name}, but options have changed the row's test."),
            (None, RowOutcome::NotShown) => {
                format!("Options have changed the row's test, and no finding of {name} counts against this run.")
            }

            (_, RowOutcome::Unconfirmed) => {
                format!("The run has the finding of {name}, but its logs do not confirm that cause: it may be another.")
            }
            (_, RowOutcome::OtherFailure) => {
                format!("Something else has failed ({others}), and {name} did not show.")
            }
            (_, RowOutcome::Unknown) => format!("The run has no verdict, so it says nothing about {name}."),
        }
    }

    /// Names the defect within a sentence.
    fn subject(&self) -> String {
        let Exhibit { name, kind, report, .. } = &self.row;
        match (kind, report) {
            (ExhibitKind::Defect, Some(report)) => report.name.clone(),
            (ExhibitKind::Defect, None) => format!("the defect {name}"),
            (ExhibitKind::TradeOff, _) => format!("the trade-off {name}"),
        }
    }

    /// Describes the row, and what the sentence rests on. Each text has a title.
    pub(crate) fn facts(&self) -> Vec<(&'static str, String)> {
        let row = &self.row;
        let report = row.report.as_ref().map(|PublicReport { name, url }| format!("{name}, {url}"));
        let mut facts = vec![
            ("row", format!("{}: {}", row.name, row.wrong)),
            ("public report", report.unwrap_or_else(|| "none is known".to_owned())),
        ];

        if matches!(self.outcome, RowOutcome::Shown | RowOutcome::Unconfirmed) {
            facts.extend(self.support());
        }

        facts.push(match self.role {
            Some(RunRole::Control) => ("test", row.command_of(RunRole::Test)),
            _ => ("control", row.command_of(RunRole::Control)),
        });
        facts
    }

    /// Says what ties the finding to the defect, and what is missing.
    fn support(&self) -> Vec<(&'static str, String)> {
        let row = &self.row;
        let missing = |text: &LinePattern| format!("no log matches `{}`", String::from(text.clone()));
        let evidence = match (&self.evidence, &row.evidence, &row.identified_by) {
            (Some(LoggedLine { node, line }), ..) => format!("{node} logged: {line}"),
            (None, Some(text), _) => missing(text),
            (None, None, Some(reason)) => format!("none in the logs. {reason}"),
            (None, None, None) => "the row names none, so only the finding identifies it".to_owned(),
        };

        let precondition = row.precondition.as_ref().filter(|_| self.lacks_precondition).map(missing);
        let others = (!self.other_failures.is_empty()).then(|| listed(&self.other_failures));
        let facts = [("evidence", Some(evidence)), ("precondition", precondition), ("also failed", others)];
        facts.into_iter().filter_map(|(title, text)| Some((title, text?))).collect()
    }

    /// Returns the address of the public report, if it is safe in a link.
    #[must_use]
    pub fn link(&self) -> Option<&str> {
        self.row.report.as_ref()?.link()
    }

    /// Returns the command that runs the same test, if that is the row's own.
    #[must_use]
    pub fn command(&self) -> Option<&str> {
        (self.role == Some(RunRole::Test)).then_some(&self.row.command)
    }

    /// Returns its lines in the summary of a run.
    pub(super) fn summary(&self) -> String {
        let facts = self.facts().into_iter().map(|(title, text)| format!("  {title}: {}\n", text.replace('\n', " ")));
        format!("museum: {}\n{}", self.sentence(), facts.collect::<Vec<_>>().concat())
    }
}
