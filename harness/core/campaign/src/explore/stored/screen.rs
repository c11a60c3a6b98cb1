//! The summary of a search on the terminal.

use grudge_reports::terminal::escaped;
use grudge_testbed::console::names::{counted, shortened};
use grudge_testbed::console::width;
use grudge_testbed::store;
use owo_colors::OwoColorize;

use super::super::scheduler::SourceTally;
use super::super::sources::SourceName;
use super::super::summary::{counts, names};
use super::{NextCommand, SearchRecord, ShownDefect, StoredSearch};

/// So many defects are shown with the steps of their small tests and their explanations. The page has all.
const MAX_DETAILED: usize = 2;
/// The most lines of an explanation, and the most characters of the reason of an inconclusive run.
const MAX_EXPLANATION_LINES: usize = 3;
const MAX_REASON_CHARS: usize = 160;
/// The most characters of what a check has observed. Its contradiction comes last.
const MAX_OBSERVED_CHARS: usize = 400;

impl StoredSearch {
    /// Renders its summary without the last line, which is the [verdict](StoredSearch::verdict_line).
    pub fn screen(&self) -> String {
        let mut lines = vec![format!("{} {}", escaped(&self.record.system).bold(), self.circumstances())];

        for defect in self.defects() {
            lines.push(String::new());
            lines.push(escaped(&format!("defect {}: {}", defect.number, defect.headline())).bold().to_string());
            lines.extend(self.details(&defect).iter().map(|line| escaped(line)));
        }

        if let Some(matrix) = self.outages() {
            lines.extend([String::new(), format!("outages: {}", matrix.headline())]);
            lines.extend(matrix.lines().iter().map(|line| escaped(&format!("  {line}"))));
        }

        lines.push(String::new());
        lines.extend(self.limits().iter().map(|line| escaped(line)));
        lines.push(format!("report: {}\n", escaped(&store::relative(&self.page_file()))));
        width::fitted(&lines.join("\n"))
    }

    pub fn verdict_line(&self) -> String {
        let line = match (self.record.defects.len(), &self.record.doubt) {
            (0, None) => "verdict: no defect found\n".to_owned(),
            (0, Some(doubt)) => format!("verdict: unknown: {doubt}\n"),
            (count, _) => format!("verdict: invalid: {}\n", counted(count, "defect")),
        };
        width::fitted(&escaped(&line))
    }

    fn details(&self, defect: &ShownDefect<'_>) -> Vec<String> {
        let record = defect.record;
        let NextCommand { label, line } = self.command_for(defect);
        let mut lines = vec![
            format!("  finding: {}, in {}", record.name(), counted(record.runs(), "run")),
            width::command(&format!("  {label}"), &line),
        ];
        if defect.number > MAX_DETAILED {
            return lines;
        }

        lines.extend(record.outline().iter().map(|line| format!("    {line}")));
        if record.small.as_ref().is_some_and(|small| small.is_out_of_time) {
            lines.push("    the time for shrinking ran out, so a smaller test may fail, too".to_owned());
        }

        let observed = record.symptom().map(|symptom| shortened(&symptom.reason, MAX_OBSERVED_CHARS));
        lines.extend(observed.map(|observed| format!("  first seen as: {observed}")));

        let explanation = record.explanation();
        if !explanation.is_empty() {
            lines.push("  what had to happen:".to_owned());
            lines.extend(explanation.iter().take(MAX_EXPLANATION_LINES).map(|line| format!("    {line}")));
        }
        lines
    }

    /// Says what was tried. Where nothing was found, it matters as much what was not.
    fn limits(&self) -> Vec<String> {
        let SearchRecord { coverage, outlook, notes, defects, .. } = &self.record;
        let mut lines = vec![format!("covered: {}", self.effort())];

        if defects.is_empty() {
            lines.push(format!("  faults: {}", counts(&coverage.faults)));
            lines.extend(outlook.gaps().into_iter().map(|(title, all)| format!("{title}: {}", names(all))));

            for (title, setbacks) in coverage.setbacks() {
                let Some(commonest) = setbacks.values().max_by_key(|setback| setback.runs) else { continue };
                let runs = counted(setbacks.values().map(|setback| setback.runs).sum::<u64>(), "run");
                lines.push(format!("{title}: {runs}, as in: {}", shortened(&commonest.example, MAX_REASON_CHARS)));
            }

            if outlook.is_still_growing() {
                lines.push("the coverage was still growing, so the search has seen only a part".to_owned());
            }
        }

        let repeated = self.record.sources.get(&SourceName::Regressions.to_string());
        if let Some(SourceTally { runs, failures: Some(failures), .. }) = repeated {
            let tests = counted(*runs, "failing test");
            lines.push(format!("repeated: {tests} of earlier searches, of which {failures} failed again"));
        }

        lines.extend(notes.iter().cloned());
        lines
    }
}
