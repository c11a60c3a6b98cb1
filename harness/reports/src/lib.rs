//! The report of a run: on the terminal, as JSON, as one HTML file and as JUnit XML. All exporters use the same
//! [`Results`].
//!
//! This crate is a part of `grudge`, and is not meant to be used by itself.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

use std::collections::BTreeMap;
use std::fs::File;

use anyhow::{Context, Result};
use grudge_checkers::history::{History, csv};
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::verdict::Verdict;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::program;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::finding::Findings;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::messages::MessageCounts;
use grudge_testbed::store::{self, RunFolder, json, lanes};
use grudge_testbed::system::LeaderDiscovery;
pub use grudge_workloads::check::{CheckRecord, FailureClass, overall};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub mod bug_report;
mod crash_reason;
mod environment;
pub mod explanation;
mod headline;
pub mod html;
pub mod junit;
mod lead_up;
mod lost_write;
mod maelstrom;
pub mod row_result;
mod service_names;
pub mod small_test;
mod suspects;
pub mod terminal;
mod triage;

pub use crash_reason::CrashReason;
pub use environment::{EarlyEnd, Environment, WorldRecord, version};
#[cfg(feature = "parquet")]
pub use grudge_reports_data::parquet_records;
pub use grudge_reports_data::{RecordedReceipt, export, plot, summary};
use grudge_reports_data::{calls, fault_words};
pub use grudge_testbed::spec::test_text;
pub use headline::{first_line, wrong_answer};
pub use lost_write::LostWrite;
pub use row_result::RowResult;
pub use summary::{Counts, FaultSpan, Latency, Operations};
pub use triage::Triage;

/// The results of one run, as `results.json` holds them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Results {
    /// The test's name.
    pub test: String,
    /// The worst verdict of all checks.
    #[serde(flatten)]
    pub verdict: Verdict,
    /// The results of all checks.
    pub judgements: Vec<CheckRecord>,
    /// Statistics of operations, by name.
    pub operations: BTreeMap<String, Operations>,
    /// Faults in their order.
    pub faults: Vec<FaultSpan>,
    /// Number of times that a node became leader during the main phase; absent if the system has no known leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_changes: Option<u64>,
    /// The numbers of messages, if the nodes speak Maelstrom's protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<MessageCounts>,
    /// Start time.
    pub started: Timestamp,
    /// Duration in seconds, from the first operation to the last.
    pub seconds: f64,
    /// The resolved test.
    #[serde(with = "grudge_testbed::spec::compiled_once")]
    pub spec: TestSpec,
    /// The software and the machine.
    #[serde(default)]
    pub environment: Environment,
    /// The kind of failure, unless it is valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub triage: Option<Triage>,
    /// What the run says about its row of the museum, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub museum: Option<RowResult>,
}

impl Results {
    /// Summarises a finished run.
    ///
    /// # Errors
    /// Invocations and completions do not match, which cannot happen in the runner's histories.
    pub fn new(spec: TestSpec, started: Timestamp, history: &History, judgements: Vec<CheckRecord>) -> Result<Results> {
        Ok(Results::of_paired(spec, started, &PairedHistory::new(history)?, judgements))
    }

    /// Summarises a finished run whose history is already paired.
    #[must_use]
    pub fn of_paired(
        spec: TestSpec,
        started: Timestamp,
        history: &PairedHistory<'_>,
        judgements: Vec<CheckRecord>,
    ) -> Results {
        Results {
            triage: Triage::of(&spec.name(), &judgements, 0.0),
            environment: Environment::default(),
            test: spec.name(),
            verdict: overall(&judgements),
            operations: summary::operations(history.operations()),
            faults: summary::faults(history.history()),
            leader_changes: None,
            messages: None,
            museum: None,
            judgements,
            started,
            seconds: history.events().last().map_or(0.0, |event| plot::seconds(event.time)),
            spec,
        }
    }

    /// Adds the environment, which the triage depends on.
    #[must_use]
    pub fn in_environment(self, environment: Environment) -> Results {
        Results { triage: Triage::of(&self.test, &self.judgements, environment.longest_stall), environment, ..self }
    }

    /// Adds the number of leader changes, if the system has a leader that can be known.
    pub fn with_leader_changes(self, count: u64) -> Results {
        let is_known =
            self.spec.system.known().is_some_and(|system| system.clients().leaders() == LeaderDiscovery::Known);
        Results { leader_changes: is_known.then_some(count), ..self }
    }

    /// Reads the faults that repeat this run. One without a receipt is among them if it may have had an effect: an
    /// upgrade that crashes its node cannot be proven, and is the cause all the same.
    pub fn faults_to_repeat(&self, folder: &RunFolder) -> Result<Schedule, Failure> {
        let mut schedule = Schedule::read(&folder.schedule())?;
        let unproven = self.faults.iter().filter(|span| span.unproven).filter_map(|span| span.number.checked_sub(1));

        for index in unproven {
            if let Some(fault) = schedule.faults.get_mut(index) {
                fault.error = None;
            }
        }
        Ok(schedule)
    }

    /// Returns the findings that decide its triage and its verdict. Whether a run shows further ones is often chance.
    pub fn main_findings(&self) -> Findings {
        Findings::of(triage::cause(&self.judgements).into_iter().chain(triage::decisive(&self.judgements)))
    }

    /// Says what the nemesis has achieved, where the table of faults does not.
    pub(crate) fn disturbance(&self) -> Vec<String> {
        let is_calm = self.spec.faults.is_empty() && self.spec.script.is_empty();
        let achieved = match is_calm {
            true => Some("faults: none; nothing disturbed the system in this test".to_owned()),
            false => self.leader_changes.map(|count| format!("leader changes: {count}")),
        };

        achieved.into_iter().chain(self.left_out()).collect()
    }

    /// Names the faults that the test has done without, since this machine lacks them.
    pub(crate) fn left_out(&self) -> Option<String> {
        let kinds: Vec<&str> = self.environment.left_out.iter().map(|kind| kind.name()).collect();
        if kinds.is_empty() {
            return None;
        }
        Some(format!(
            "left out: this machine cannot inject {}; `{} doctor` says why",
            kinds.join(", "),
            program::name()
        ))
    }

    /// Returns the outcomes of all operations.
    #[must_use]
    pub fn total(&self) -> Counts {
        let mut total = Counts::default();
        for operations in self.operations.values() {
            total += operations.counts();
        }
        total
    }

    /// Returns a sentence if a run without faults has reached less than half of its rate.
    #[must_use]
    pub fn shortfall(&self) -> Option<String> {
        // Workers also wait for nodes that are down or cut off, which more of them would not change. Nor do they help a
        // system that leaves calls without an answer.
        if self.faults.iter().any(FaultSpan::was_in_force) || self.total().info > 0 {
            return None;
        }

        let reached = self.total().sum() as f64 / self.seconds.min(self.spec.time.as_secs_f64());
        let asked = self.spec.rate.filter(|asked| reached < asked / 2.0)?;
        Some(format!(
            "rate: {reached:.0} of {asked} operations a second; all clients were waiting for answers, so more \
             --concurrency may help, unless they wait for a lock"
        ))
    }

    /// Reads the results of an earlier run.
    ///
    /// # Errors
    /// The run did not finish, or the file is malformed.
    pub fn read(folder: &RunFolder) -> Result<Results> {
        let path = folder.results();
        let bytes = std::fs::read(&path).with_context(|| {
            format!(
                "cannot read {}: the run did not finish; `grudge check` can still check its history.csv",
                path.display()
            )
        })?;

        let results = Results::from_json(&bytes).with_context(|| format!("{} is malformed", path.display()))?;

        // Runs of older versions get their triage here.
        let environment = results.environment.clone();
        Ok(results.in_environment(environment))
    }

    /// Parses what `--json` has printed.
    pub fn from_json(bytes: &[u8]) -> serde_json::Result<Results> {
        serde_json::from_slice(bytes)
    }

    /// Writes `results.json`, `report.html` and `junit.xml` into the run's folder.
    ///
    /// # Errors
    /// A file cannot be written, or the events of the history do not pair.
    pub fn write(&self, folder: &RunFolder, history: &History) -> Result<()> {
        self.write_paired(folder, &PairedHistory::new(history)?)
    }

    /// Writes only `results.json`, from which the other two can be made later.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write_json(&self, folder: &RunFolder) -> Result<()> {
        store::write(&folder.results(), self.to_json()?.as_bytes())
    }

    /// Writes the same files as [`Results::write`] for a history that is already paired.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn write_paired(&self, folder: &RunFolder, history: &PairedHistory<'_>) -> Result<()> {
        self.write_json(folder)?;

        let run = html::RunView {
            results: self,
            calls: history.operations(),
            lanes: &lanes::read(&folder.lanes()),
            folder: folder.path(),
        };

        maelstrom::pages::write(self, folder.path())?;
        store::write(&folder.html(), html::page(&run).as_bytes())?;
        store::write(&folder.junit(), junit::render(self)?.as_bytes())
    }

    /// Returns the kind of world in which its run can be repeated on this machine.
    #[must_use]
    pub fn backend(&self) -> BackendKind {
        match self.environment.world {
            Some(_) => BackendKind::Programs,
            None if self.environment.simulated => BackendKind::Simulation,
            None => BackendKind::Processes,
        }
    }

    /// Returns the results as JSON.
    ///
    /// # Errors
    /// None that a run can cause.
    pub fn to_json(&self) -> Result<String> {
        Ok(json::pretty(self).context("cannot write the results as JSON")? + "\n")
    }
}

/// Writes the report of a run again from the files in its folder, and returns its results.
pub fn rewrite(folder: &RunFolder) -> Result<Results> {
    let results = Results::read(folder)?;
    let path = folder.history();
    let file = File::open(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let (history, damage) = csv::read(file);

    if let Some(damage) = damage {
        tracing::warn!("{}: {damage}; the report shows the events before that", path.display());
    }

    results.write(folder, &history)?;
    Ok(results)
}
