//! The result of checking one history.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use grudge_checkers::checker::Checker;
use grudge_checkers::gate::{Assumed, Judged};
use grudge_checkers::judgement::{Decider, Judgement};
use grudge_checkers::log_check::{ClockOffset, StrategyName};
use grudge_checkers::mentions;
use grudge_checkers::verdict::Verdict;
use grudge_checkers::verify::Proof;
use grudge_linux::kernel::peak_memory;
use grudge_reports::{CheckRecord, terminal};
use grudge_testbed::console::text::escaped;
use grudge_testbed::finding::Finding;
use grudge_workloads::check::overall;
use owo_colors::OwoColorize;
use serde::Serialize;

/// The result of checking one file.
#[derive(Debug, Serialize)]
pub(super) struct CheckedHistory {
    file: String,
    checker: String,
    #[serde(flatten)]
    pub(super) verdict: Verdict,
    /// The name of the anomaly, as a run records it.
    #[serde(skip_serializing_if = "Option::is_none")]
    anomaly: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<String>,
    /// The names by which `--known` and `expect` mean its violations.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    findings: Vec<Finding>,
    operations: usize,
    /// Number of keys that each algorithm decided.
    deciders: BTreeMap<Decider, usize>,
    /// For a log, the strategy that has proven the verdict.
    #[serde(skip_serializing_if = "Option::is_none")]
    strategy: Option<StrategyName>,
    seconds: f64,
    /// The peak memory of this process so far, for all files together.
    peak_memory_bytes: u64,
    /// What the history leaves open, and was decided without the user.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    assumptions: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) notes: Vec<String>,
    /// Number of operations that were linearized before the search ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    ordered: Option<usize>,
    /// The result of the independent verification, if requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    proof: Option<String>,
    /// The smallest difference of the clocks that would explain a violation.
    #[serde(skip_serializing_if = "Option::is_none")]
    explaining_skew_seconds: Option<f64>,
    /// Offsets of the clocks under which a log is valid.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    clock_offsets: Vec<ClockOffset>,
    /// For the folder of a run, the result of each of its checks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    checks: Vec<CheckRecord>,
    /// For a log, the table of the counterexample's rows as its files have them.
    #[serde(skip)]
    written_rows: Option<String>,
    /// True if its values were split into key and value.
    #[serde(skip)]
    pub(super) is_keyed: bool,
}

impl CheckedHistory {
    /// Combines a judgement with its verification: a refuted verdict becomes `unknown`.
    pub(super) fn new(file: String, judged: Judged, proof: Option<Result<Proof, String>>) -> CheckedHistory {
        let checker = judged.criterion.checker().map_or_else(|| "linearizable".to_owned(), Checker::title);
        let Judgement { mut verdict, deciders, operations, orders: _, prefix, notes } = judged.judgement;
        let notes = notes.iter().map(|note| mentions::as_clients(note)).collect();
        verdict.speak_of_clients();

        let proof = match proof {
            None => None,
            // What was verified may be a verdict that has been withdrawn since.
            Some(Ok(_)) if matches!(verdict, Verdict::Unknown { .. }) => Some(describe_proof(Proof::Nothing)),
            Some(Ok(proof)) => Some(describe_proof(proof)),
            Some(Err(problem)) => {
                let reason =
                    format!("the checker's verdict was {}, but --verify refuted it: {problem}", verdict.name());
                verdict = Verdict::Unknown { reason };
                Some("refuted".to_owned())
            }
        };

        let ordered = prefix.map(|prefix| prefix.order.len());

        let mut record = CheckRecord::required(&checker, verdict);
        if let Some(name) = judged.name.filter(|_| matches!(record.verdict, Verdict::Invalid { .. })) {
            record.anomaly = Some(name.anomaly);
            record.detail = name.detail;
        }

        let findings = Finding::all_of(&record);
        let CheckRecord { verdict, anomaly, detail, .. } = record;
        let bare = CheckedHistory::bare(file, checker, verdict, operations);
        let assumptions = judged.assumed.iter().map(Assumed::to_string).collect();
        CheckedHistory { anomaly, detail, findings, deciders, assumptions, notes, ordered, proof, ..bare }
    }

    /// Combines the checks of a run.
    pub(super) fn of_run(folder: String, operations: usize, checks: Vec<CheckRecord>, note: Option<String>) -> Self {
        let bare = CheckedHistory::bare(folder, "the run's own checks".to_owned(), overall(&checks), operations);
        let findings = checks.iter().flat_map(Finding::all_of).collect();
        CheckedHistory { findings, checks, notes: note.into_iter().collect(), ..bare }
    }

    pub(super) fn bare(file: String, checker: String, verdict: Verdict, operations: usize) -> CheckedHistory {
        CheckedHistory {
            file,
            checker,
            verdict,
            anomaly: None,
            detail: None,
            findings: Vec::new(),
            operations,
            deciders: BTreeMap::new(),
            strategy: None,
            seconds: 0.0,
            peak_memory_bytes: 0,
            assumptions: Vec::new(),
            notes: Vec::new(),
            ordered: None,
            proof: None,
            explaining_skew_seconds: None,
            clock_offsets: Vec::new(),
            checks: Vec::new(),
            written_rows: None,
            is_keyed: false,
        }
    }

    /// Adds what only a log has.
    pub(super) fn of_log(
        self,
        written_rows: String,
        explaining_skew: Option<Duration>,
        clock_offsets: Vec<ClockOffset>,
    ) -> CheckedHistory {
        let is_invalid = matches!(self.verdict, Verdict::Invalid { .. });
        let explaining_skew_seconds = explaining_skew.filter(|_| is_invalid).map(|skew| skew.as_secs_f64());
        CheckedHistory { written_rows: Some(written_rows), explaining_skew_seconds, clock_offsets, ..self }
    }

    pub(super) fn decided_by(self, strategy: Option<StrategyName>) -> CheckedHistory {
        CheckedHistory { strategy, ..self }
    }

    pub(super) fn keyed(self, is_keyed: bool) -> CheckedHistory {
        CheckedHistory { is_keyed, ..self }
    }

    pub(super) fn assume(&mut self, assumed: &Assumed) {
        self.assumptions.push(assumed.to_string());
    }

    /// Adds the time that the check has taken, and the memory so far.
    pub(super) fn after(self, took: Duration) -> CheckedHistory {
        CheckedHistory { seconds: took.as_secs_f64(), peak_memory_bytes: peak_memory().unwrap_or(0), ..self }
    }

    pub(super) fn to_text(&self) -> String {
        let mut text = String::new();
        let deciders: Vec<&str> = self.deciders.keys().map(|decider| decider.name()).collect();
        let by = if deciders.is_empty() { String::new() } else { format!(", by {}", deciders.join(" and ")) };
        let name = escaped(&self.file);
        let file = name.bold();
        let memory = megabytes(self.peak_memory_bytes);
        let _ = writeln!(text, "{file}: {} operations{by}, {:.3} s, peak {memory}", self.operations, self.seconds);

        let mut judged = CheckRecord::required(&self.checker, self.verdict.clone());
        let mut rows = "";
        if let (Verdict::Invalid { witness }, Some(written)) = (&mut judged.verdict, &self.written_rows) {
            witness.events.clear();
            rows = written;
        }

        text +=
            &terminal::judgements(if self.checks.is_empty() { std::slice::from_ref(&judged) } else { &self.checks });
        text += rows;

        if let Some(ordered) = self.ordered {
            let _ = writeln!(text, "  {ordered} operations had been linearized when the search ended");
        }

        if let Some(strategy) = self.strategy {
            let _ = writeln!(text, "  strategy: {strategy}");
        }

        if let Some(proof) = &self.proof {
            let _ = writeln!(text, "  verification: {proof}");
        }

        if !self.assumptions.is_empty() {
            let _ = writeln!(text, "  assumed: {}", escaped(&self.assumptions.join("; ")));
        }

        for note in &self.notes {
            let _ = writeln!(text, "  {}", escaped(note));
        }

        for finding in &self.findings {
            let _ = writeln!(text, "finding: {}", escaped(&finding.to_string()));
        }
        text
    }
}

fn describe_proof(proof: Proof) -> String {
    match proof {
        Proof::Orders { operations } => format!("a linearization of {operations} operations was replayed"),
        Proof::Contradiction { events } => format!("no order of these {events} events is legal"),
        Proof::Nothing => "not possible for this checker and verdict, or it would take too long".to_owned(),
    }
}

/// Formats the number of histories by verdict, if there are several.
pub(super) fn summary(all: &[CheckedHistory]) -> String {
    if all.len() < 2 {
        return String::new();
    }

    let counts = ["valid", "invalid", "unknown"].map(|name| {
        let count = all.iter().filter(|checked| checked.verdict.name() == name).count();
        (count > 0).then(|| format!("{count} {name}"))
    });

    let counts: Vec<String> = counts.into_iter().flatten().collect();
    let are_logs = all.iter().all(|checked| checked.written_rows.is_some());
    let advice = if are_logs { "; each was checked by itself, and --merge would take them as one" } else { "" };
    format!("{} histories: {}{advice}\n", all.len(), counts.join(", "))
}

fn megabytes(bytes: u64) -> String {
    format!("{:.0} MB", bytes as f64 / 1e6)
}
