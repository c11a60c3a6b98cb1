//! A failed run as a bug report in Markdown, for the tracker of the tested system.
//!
//! Its reader has never heard of Grudge and does not have the run's folder. So it speaks of clients, requests and steps
//! where the run has processes, operations and events, explains each fault, and contains the test.

mod account;
mod faults;
mod logs;
pub mod markdown;
mod observation;
mod operation;
mod promise;
mod reproducer;
mod setup;
mod story;

use std::fs::File;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::LazyLock;

use anyhow::{Context, Result};
use grudge_checkers::history::{Operation, csv};
use grudge_checkers::verdict::Witness;
use grudge_linux::net::MAX_NODES;
use grudge_testbed::console::names::{counted, listed, shortened};
use grudge_testbed::finding::CheckId;
use grudge_testbed::store::{RunFolder, lanes};
use grudge_testbed::system::{SecretMask, System, replace_folder};
use regex_lite::Regex;

use super::headline::{from_first_word, named_anomaly};
use super::html::RunView;
use super::lead_up::LeadUp;
use super::row_result::{RowOutcome, RowResult};
use super::{CheckRecord, FailureClass, FaultSpan, Results};
pub use account::Account;
use markdown::{code, prose};
pub(crate) use promise::Promise;
pub use reproducer::Reproducer;
pub use story::Detail;
use story::Story;

/// The most kinds of faults that the title names.
const MAX_TITLE_FAULTS: usize = 3;
/// A fault may be dated so many seconds after the first error that it has caused.
const FAULT_DELAY: f64 = 0.5;
/// The most characters of a node's last words in the title.
const MAX_TITLE_CHARS: usize = 140;

/// The folder of a node on this machine.
static NODE_FOLDER: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"/[^\s"'=:,]*/\d{8}T\d{6}Z[-\d]*/nodes/(n\d+)"#).expect("the pattern is valid"));

/// What the parts of a report share.
struct FailedRun<'r> {
    results: &'r Results,
    folder: &'r Path,
    /// The check that reports lead with.
    record: &'r CheckRecord,
    check: CheckId,
    witness: &'r Witness,
    /// The seconds that the counterexample spans, and the faults that may have caused it.
    period: RangeInclusive<f64>,
    suspects: Vec<&'r FaultSpan>,
    calls: &'r [Operation<'r>],
    promise: Promise,
    lead_up: LeadUp<'r>,
    /// Absent if this program does not know it.
    system: Option<System>,
    mask: SecretMask,
}

/// Returns the report of a stored run.
///
/// # Errors
/// The run is not invalid.
pub fn of_stored(results: &Results, folder: &RunFolder) -> Result<String> {
    // A counterexample has its operations, so only a crash needs the history.
    let file = results.crash().and_then(|_| File::open(folder.history()).ok());
    let history = file.map(|file| csv::read(file).0).unwrap_or_default();

    let calls = history.operations().unwrap_or_default();
    text(&RunView { results, calls: &calls, lanes: &lanes::read(&folder.lanes()), folder: folder.path() })
}

/// Returns the report of a run, unless that is not invalid.
pub(super) fn text(view: &RunView<'_>) -> Result<String> {
    let run = FailedRun::of(view).context("the run is not invalid")?;
    let FailedRun { results, folder, .. } = run;

    let story = Story::of(&run, Detail::FULL);
    let mut blocks = vec![
        format!("# {}: {}", run.system_name(), run.title()),
        format!("**Expected:** {}", run.promise.sentence),
        format!("**Observed:** {}", observation::of(&run, &story)),
    ];
    blocks.extend(run.remarks());

    let built_in = results.museum.as_ref().and_then(RowResult::command);
    let sections = [
        ("What happened", [vec![run.method(&story)], story.blocks()].concat()),
        ("Logs", logs::blocks(&run)),
        ("Setup", setup::blocks(&run)),
        ("How to reproduce it", Reproducer::of(results, folder)?.blocks(results, built_in)),
    ];
    for (title, section) in sections.into_iter().filter(|(_, section)| !section.is_empty()) {
        blocks.push(format!("## {title}"));
        blocks.extend(section);
    }

    Ok(blocks.join("\n\n") + "\n")
}

impl<'r> FailedRun<'r> {
    /// Returns none unless the run is invalid.
    fn of(&RunView { results, calls, lanes, folder }: &RunView<'r>) -> Option<FailedRun<'r>> {
        let record = results.leading_check()?;
        let witness = results.witness()?;
        let lead_up = LeadUp::of(results, lanes);
        let period = results.period(&witness.events, lead_up.moment);
        let system = results.spec.configured_system().ok();

        Some(FailedRun {
            results,
            folder,
            record,
            check: CheckId::named(&record.checker),
            witness,
            suspects: results.suspects(&period),
            period,
            calls,
            promise: Promise::of(record, &results.spec),
            lead_up,
            mask: system.as_ref().map(|system| system.publication().log_mask()).unwrap_or_default(),
            system,
        })
    }

    /// Returns the second at which the counterexample begins, or the first fault that is told.
    fn beginning(&self) -> f64 {
        self.suspects.iter().map(|span| span.start).fold(*self.period.start(), f64::min)
    }

    /// Frees what a node has said of secrets, and of the paths of this machine, which are shortened as in the setup.
    fn public(&self, text: &str) -> String {
        let masked = self.mask.apply(text);
        let text = NODE_FOLDER.replace_all(&masked, "$1");
        match self.system.as_ref().and_then(System::own_folder) {
            Some(folder) => replace_folder(&text, &folder.display().to_string(), "."),
            None => text.into_owned(),
        }
    }

    fn system_name(&self) -> String {
        let system = &self.results.spec.system;

        // All programs for Maelstrom are one system to Grudge.
        let program = self.system.as_ref().filter(|it| it.name == "maelstrom").and_then(System::maelstrom_program);
        let name = program.as_deref().and_then(|path| path.file_name()?.to_str()).unwrap_or(system.name());
        prose(&format!("{name} {}", system.release().unwrap_or_default()))
    }

    /// Names the failure and the faults of that time.
    fn title(&self) -> String {
        let is_of_harness = self.witness.events.is_empty() || self.check == CheckId::Liveness;
        let anomaly = named_anomaly(self.record).filter(|_| !is_of_harness);
        let anomaly = anomaly.map_or_else(|| self.promise.breach.to_owned(), |name| prose(&name));

        let words = self.results.crash().and_then(|crash| crash.logged).map(|line| self.public(line));
        let words = words.map(|line| format!(": {}", code(&shortened(from_first_word(&line), MAX_TITLE_CHARS))));
        format!("{anomaly} {}{}", self.circumstances(), words.unwrap_or_default())
    }

    fn circumstances(&self) -> String {
        // The faults between the first and the last refusal have not caused what began before them.
        let is_before_faults = |second: f64| self.results.faults_until(second + FAULT_DELAY).next().is_none();
        if self.check == CheckId::Liveness
            && !self.suspects.is_empty()
            && self.lead_up.moment.is_some_and(is_before_faults)
        {
            return "from errors that began before any fault".to_owned();
        }

        let is_during = |span: &&FaultSpan| span.unproven || span.overlaps(*self.period.start(), *self.period.end());
        let during: Vec<_> = self.suspects.iter().copied().filter(is_during).collect();

        // The steps of a script act together.
        let named = if during.is_empty() || !self.results.spec.script.is_empty() { &self.suspects } else { &during };

        let mut nouns = Vec::new();
        for noun in named.iter().map(|span| faults::noun(span)) {
            if !nouns.contains(&noun) {
                nouns.push(noun);
            }
        }

        let moment = self.lead_up.moment.filter(|_| self.check != CheckId::Liveness);
        let is_lasting =
            named.iter().any(|span| !span.ends_with_restart() && moment.is_some_and(|at| span.overlaps(at, at)));
        match nouns.len() {
            0 if self.results.faults.is_empty() => "without any fault".to_owned(),
            0 => "before any fault".to_owned(),
            1 if is_lasting => format!("during {}", nouns[0]),
            1..=MAX_TITLE_FAULTS => format!("after {}", listed(&nouns)),
            _ => "after several faults".to_owned(),
        }
    }

    /// Returns what else a reader should know at once.
    fn remarks(&self) -> Vec<String> {
        let results = self.results;
        let crash = results.any_crash().filter(|_| results.crash().is_none());
        let mut remarks =
            Vec::from_iter(crash.map(|crash| format!("**Besides:** {}", observation::of_crash(self, crash))));

        if results.triage.as_ref().is_some_and(|triage| triage.class == FailureClass::Overload) {
            let stall = results.environment.longest_stall;
            remarks
                .push(format!("**Caution:** The machine stood still for up to {stall:.1} s, which may be the cause."));
        }

        if let Some(level) = results.spec.consistency {
            remarks.push(format!(
                "**Caution:** The test chose to demand `{level}`. This is a defect only if the system promises that \
                 level for the isolation that the clients asked for."
            ));
        }

        if results.spec.misuse {
            remarks.push(
                "**Caution:** The clients made a mistake on purpose (`--misuse`), so this shows no defect of the server."
                    .to_owned(),
            );
        }

        remarks.extend(results.museum.as_ref().and_then(known_defect));
        remarks
    }

    /// Says how the failure was found.
    fn method(&self, story: &Story) -> String {
        let results = self.results;
        let is_called = |id: &usize| self.system.as_ref().is_none_or(|system| system.roles.serves_clients(*id as u64));
        let called: Vec<String> =
            (1..=results.spec.nodes.min(MAX_NODES)).filter(is_called).map(|id| format!("n{id}")).collect();

        let nodes = match results.spec.nodes {
            count if called.len() < count => format!("{} of {count} nodes ({})", called.len(), called.join(", ")),
            1 => "one node, n1".to_owned(),
            2 => "two nodes, n1 and n2".to_owned(),
            count => format!("{count} nodes, n1 to n{count}"),
        };

        // The names of the program itself stand in its logs.
        let counts_from_zero =
            self.system.as_ref().and_then(|system| system.maelstrom.as_ref()).is_some_and(|it| it.from_zero);
        let last = format!(" The program knows n{} as n0.", results.spec.nodes);
        let names: Vec<_> = results.operations.keys().take(8).map(|f| code(f)).collect();

        let mut notes = String::new();
        let is_proof = !self.witness.events.is_empty() && self.check != CheckId::Liveness && self.promise.is_built_in;
        if is_proof && !story.leaves_out_requests {
            notes.push_str(" All requests were checked, and none that is not listed can explain these answers.");
        }

        let time = results.spec.time;
        if !self.witness.events.is_empty() && results.spec.script.is_empty() && *self.period.end() > time.as_secs_f64()
        {
            notes.push_str(&format!(" The load lasted {time:#}, and the clients then made some last requests."));
        }

        format!(
            "This was found with Grudge, a fault-injection tester in the style of Jepsen. {} sent {} ({}) to {nodes}. \
             The steps below are those around the failure; times count from the start of the test.{notes}{}",
            counted(results.spec.concurrency, "client"),
            counted(results.total().sum(), "request"),
            names.join(", "),
            if counts_from_zero { last.as_str() } else { "" },
        )
    }
}

/// Says what is known of the defect of a row of the museum, if the run has shown it.
fn known_defect(result: &RowResult) -> Option<String> {
    let title = match result.outcome {
        RowOutcome::Shown if result.command().is_some() => "What is known",
        RowOutcome::Shown | RowOutcome::Unconfirmed => "What it may be",
        RowOutcome::OtherFailure | RowOutcome::NotShown | RowOutcome::Unknown => return None,
    };

    let link = result.link().map(|link| format!(": <{link}>")).unwrap_or_default();
    let report = result.row.report.as_ref().map(|report| format!(" See {}{link}.", prose(&report.name)));
    Some(format!("**{title}:** {}{}", prose(&result.row.wrong), report.unwrap_or_default()))
}
