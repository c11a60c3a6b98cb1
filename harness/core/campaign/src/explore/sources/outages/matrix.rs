//! The results of the outage matrix, as the report has them, and their table for a terminal.

use std::collections::BTreeSet;

use grudge_testbed::console::names::shortened;
use serde::{Deserialize, Serialize};

use crate::explore::recording::Essence;
use crate::shrink::distinct;
use crate::symptom::brief;

/// The width of all targets side by side on a terminal. Further ones get a table of their own.
const TABLE_WIDTH: usize = 60;
/// The width of the names of faults, the least one of a target, and that of a single cell.
const NAME_WIDTH: usize = 17;
const MIN_TARGET_WIDTH: usize = 15;
const CELL_WIDTH: usize = 4;

/// The outages of a search, row by row.
#[derive(Serialize, Deserialize)]
pub(in crate::explore) struct OutageMatrix(pub(super) Vec<CellRecord>);

/// One outage.
#[derive(Serialize, Deserialize)]
pub(in crate::explore) struct CellRecord {
    pub(super) fault: String,
    pub(super) target: String,
    pub(super) seconds: u64,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "outcome")]
pub(in crate::explore) enum Outcome {
    NotTried,
    Valid,
    Invalid { finding: String },
    Unknown { reason: String },
}

impl Outcome {
    /// Judges the run of an outage. There is none if its cluster has not started.
    pub(super) fn of(run: Option<&Essence>) -> Outcome {
        let Some(run) = run else { return Outcome::Unknown { reason: "the test could not be run".to_owned() } };
        if let Some(symptom) = run.symptoms.first() {
            return Outcome::Invalid { finding: symptom.to_string() };
        }

        // An outage counts only with its receipt, and only if the system has served again afterwards.
        let reasons = [&run.doubt, &run.unproven_faults, &run.excused_outage];
        reasons.into_iter().flatten().next().map_or(Outcome::Valid, |reason| Outcome::Unknown { reason: brief(reason) })
    }

    pub(super) fn is_invalid(&self) -> bool {
        matches!(self, Outcome::Invalid { .. })
    }

    /// Returns its sign in a table.
    pub(in crate::explore) fn sign(&self) -> &'static str {
        match self {
            Outcome::NotTried => ".",
            Outcome::Valid => "ok",
            Outcome::Invalid { .. } => "BAD",
            Outcome::Unknown { .. } => "?",
        }
    }

    /// Returns its finding, or the reason why it has no verdict.
    pub(in crate::explore) fn detail(&self) -> Option<&str> {
        match self {
            Outcome::NotTried | Outcome::Valid => None,
            Outcome::Invalid { finding: text } | Outcome::Unknown { reason: text } => Some(text),
        }
    }
}

impl OutageMatrix {
    fn tried(&self) -> impl Iterator<Item = &CellRecord> {
        self.0.iter().filter(|cell| !matches!(cell.outcome, Outcome::NotTried))
    }

    pub(in crate::explore) fn is_untried(&self) -> bool {
        self.tried().next().is_none()
    }

    /// Says how many were tried.
    pub(in crate::explore) fn headline(&self) -> String {
        format!("{} of {} tried, each alone in its run", self.tried().count(), self.0.len())
    }

    /// Returns the faults of which an outage was tried.
    pub(in crate::explore) fn faults(&self) -> Vec<&str> {
        distinct(self.tried().map(|cell| cell.fault.as_str()))
    }

    /// Returns the targets of those faults.
    pub(in crate::explore) fn targets(&self) -> Vec<&str> {
        let faults = self.faults();
        let shown = self.0.iter().filter(|cell| faults.contains(&cell.fault.as_str()));
        distinct(shown.map(|cell| cell.target.as_str()))
    }

    /// Returns the lengths in seconds, in ascending order.
    pub(in crate::explore) fn lengths(&self) -> Vec<u64> {
        let lengths: BTreeSet<u64> = self.0.iter().map(|cell| cell.seconds).collect();
        lengths.into_iter().collect()
    }

    /// Returns the outcome of an outage; none if there is no such outage.
    pub(in crate::explore) fn outcome(&self, fault: &str, target: &str, seconds: u64) -> Option<&Outcome> {
        let is_meant = |cell: &&CellRecord| cell.fault == fault && cell.target == target && cell.seconds == seconds;
        self.0.iter().find(is_meant).map(|cell| &cell.outcome)
    }

    /// Returns a sentence for each outage that has failed or has no verdict, the former first.
    pub(in crate::explore) fn details(&self) -> Vec<String> {
        let mut cells: Vec<&CellRecord> = self.0.iter().collect();
        cells.sort_by_key(|cell| !cell.outcome.is_invalid());

        let sentence = |CellRecord { fault, target, seconds, outcome }: &CellRecord| {
            Some(format!("{fault} of {target} for {seconds} s: {}", outcome.detail()?))
        };
        cells.into_iter().filter_map(sentence).collect()
    }

    /// Renders it with a line for each fault, and a group of columns for each target.
    pub(in crate::explore) fn lines(&self) -> Vec<String> {
        let lengths = self.lengths();
        let longest_target = self.targets().iter().map(|target| target.chars().count()).max().unwrap_or_default();
        let width = (longest_target + 2).clamp(MIN_TARGET_WIDTH, TABLE_WIDTH);

        let line = |name: &str, groups: Vec<String>| {
            let groups: String = groups.iter().map(|group| format!("{group:width$}")).collect();
            format!("{:NAME_WIDTH$}{groups}", shortened(name, NAME_WIDTH - 2)).trim_end().to_owned()
        };
        let group = |cell: &dyn Fn(u64) -> String| -> String {
            lengths.iter().map(|seconds| format!("{:CELL_WIDTH$}", cell(*seconds))).collect()
        };

        let mut lines = Vec::new();
        for targets in self.targets().chunks(TABLE_WIDTH / width) {
            lines.push(line("", targets.iter().map(|target| shortened(target, width - 2)).collect()));
            lines.push(line("", vec![group(&|seconds| format!("{seconds}s")); targets.len()]));

            for fault in self.faults() {
                let sign = |target, seconds| self.outcome(fault, target, seconds).map_or("", Outcome::sign).to_owned();
                let groups: Vec<String> =
                    targets.iter().map(|target| group(&|seconds| sign(target, seconds))).collect();

                if groups.iter().any(|group| !group.trim().is_empty()) {
                    lines.push(line(fault, groups));
                }
            }
        }

        lines.push("ok: valid, BAD: invalid, ?: no verdict, .: not tried".to_owned());
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_a_line_for_each_fault_that_was_tried() {
        let cell = |fault: &str, target: &str, seconds, outcome| CellRecord {
            fault: fault.to_owned(),
            target: target.to_owned(),
            seconds,
            outcome,
        };
        let matrix = OutageMatrix(vec![
            cell("kill", "db", 1, Outcome::Valid),
            cell("kill", "db", 10, Outcome::Invalid { finding: "liveness".to_owned() }),
            cell("kill", "web", 1, Outcome::NotTried),
            cell("kill", "web", 10, Outcome::Unknown { reason: "too slow".to_owned() }),
            cell("reset", "db", 1, Outcome::Valid),
            cell("pause", "db", 1, Outcome::NotTried),
        ]);

        let expected = [
            "                 db             web",
            "                 1s  10s        1s  10s",
            "kill             ok  BAD        .   ?",
            "reset            ok",
            "ok: valid, BAD: invalid, ?: no verdict, .: not tried",
        ];
        assert_eq!(matrix.lines(), expected);
        assert_eq!(matrix.details(), ["kill of db for 10 s: liveness", "kill of web for 10 s: too slow"]);
    }
}
