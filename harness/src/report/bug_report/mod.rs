//! A failed run as a bug report in Markdown, for the tracker of the tested system.
//!
//! Its reader has never heard of Grudge and does not have the run's folder. So it speaks of clients, requests and steps
//! where the run has processes, operations and events, explains each fault, and contains the test. It is made from
//! `results.json` and whichever other files the run has, never from the whole history.

mod faults;
mod logs;
mod markdown;
mod operation;
mod promise;
mod reproducer;
mod setup;
mod story;

use std::path::Path;

use anyhow::{Context, Result};
use grudge_checkers::verdict::Witness;

use super::headline::{from_first_word, named_anomaly};
use super::lead_up::LeadUp;
use super::{CheckRecord, CrashReason, FailureClass, Results, triage};
use crate::console::names::{capitalized, counted, listed, shortened};
use crate::finding::CheckId;
use crate::store::lanes::LaneEvent;
use crate::system::{SecretMask, System};
use markdown::{code, prose};
use promise::Promise;
pub(crate) use reproducer::Reproducer;
use story::Story;

/// The most kinds of faults that the title names.
const MAX_TITLE_FAULTS: usize = 2;
/// The most characters of a check's reason, and of a node's last words in the title.
const MAX_REASON_CHARS: usize = 1_500;
const MAX_TITLE_CHARS: usize = 80;

/// What the parts of a report share.
struct FailedRun<'r> {
    results: &'r Results,
    folder: &'r Path,
    /// The check that decides the verdict.
    record: &'r CheckRecord,
    witness: &'r Witness,
    promise: Promise,
    lead_up: LeadUp<'r>,
    /// Absent if this program does not know it.
    system: Option<System>,
    mask: SecretMask,
}

/// Returns the report of a run.
///
/// # Errors
/// The run is not invalid.
pub(crate) fn text(results: &Results, lanes: &[LaneEvent], folder: &Path) -> Result<String> {
    let (record, witness) =
        triage::decisive(&results.judgements).zip(results.witness()).context("the run is not invalid")?;
    let system = results.spec.configured_system().ok();
    let run = FailedRun {
        results,
        folder,
        record,
        witness,
        promise: Promise::of(record, &results.spec),
        lead_up: LeadUp::of(results, lanes),
        mask: system.as_ref().map(System::public_mask).unwrap_or_default(),
        system,
    };

    let story = Story::of(&run);
    let mut blocks = vec![
        format!("# {}: {}", run.system_name(), run.title()),
        format!("**Expected:** {}", run.promise.sentence),
        format!("**Observed:** {}", run.observation(&story)),
    ];
    blocks.extend(run.remarks());

    let built_in = None;
    let sections = [
        ("What happened", [vec![run.method()], story.blocks()].concat()),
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

impl FailedRun<'_> {
    /// Returns the second at which the counterexample begins, or the first fault that is told.
    fn beginning(&self) -> f64 {
        let events = &self.witness.events;
        let starts = self.results.suspects(events).into_iter().map(|span| span.start);
        starts.fold(*self.results.period(events).start(), f64::min)
    }

    fn system_name(&self) -> String {
        let system = &self.results.spec.system;

        // All programs for Maelstrom are one system to Grudge.
        let program = self.system.as_ref().filter(|it| it.name == "maelstrom").and_then(|it| it.command.first());
        let name = program.and_then(|path| path.rsplit('/').next()).unwrap_or(system.name());
        prose(&format!("{name} {}", system.release().unwrap_or_default()))
    }

    /// Names the failure and the faults of that time.
    fn title(&self) -> String {
        let is_of_harness = self.witness.events.is_empty() || CheckId::Liveness.made(self.record);
        let anomaly = named_anomaly(self.record).filter(|_| !is_of_harness);
        let anomaly = anomaly.map_or_else(|| self.promise.breach.to_owned(), |name| prose(&name));

        let words = self.results.crash().and_then(|crash| crash.logged).map(|line| self.mask.apply(line));
        let words = words.map(|line| format!(": {}", code(&shortened(from_first_word(&line), MAX_TITLE_CHARS))));
        format!("{anomaly} {}{}", self.circumstances(), words.unwrap_or_default())
    }

    fn circumstances(&self) -> String {
        let period = self.results.period(&self.witness.events);
        let suspects = self.results.suspects(&self.witness.events);
        let during: Vec<_> =
            suspects.iter().copied().filter(|span| span.overlaps(*period.start(), *period.end())).collect();
        let named = if during.is_empty() { suspects } else { during };

        let mut nouns = Vec::new();
        for noun in named.iter().map(|span| faults::noun(span)) {
            if !nouns.contains(&noun) {
                nouns.push(noun);
            }
        }

        let moment = self.results.moment().filter(|_| !CheckId::Liveness.made(self.record));
        let is_lasting =
            named.iter().any(|span| !span.ends_with_restart() && moment.is_some_and(|at| span.overlaps(at, at)));
        match nouns.len() {
            0 => "without any fault".to_owned(),
            1 if is_lasting => format!("during {}", nouns[0]),
            1..=MAX_TITLE_FAULTS => format!("after {}", listed(&nouns)),
            _ => "after several faults".to_owned(),
        }
    }

    /// Says what contradicts the promise.
    fn observation(&self, story: &Story) -> String {
        if let Some(crash) = self.results.crash() {
            return self.crash_sentence(crash);
        }

        let reason = story.cited_in(&self.mask.apply(&self.witness.reason));
        let reason = match CheckId::named(&self.record.checker) {
            CheckId::Liveness => reason.replace("worker", "client").replace("\n  ", ". "),
            CheckId::Logs => reason.lines().next().unwrap_or_default().to_owned(),
            _ => reason,
        };

        // The name of a node keeps its small letter.
        let sentence = shortened(reason.trim().trim_end_matches('.'), MAX_REASON_CHARS);
        let begins_with_word =
            sentence.split([' ', ':']).next().is_some_and(|word| word.chars().all(char::is_alphabetic));
        prose(&if begins_with_word { capitalized(&sentence) } else { sentence }) + "."
    }

    /// Returns what else a reader should know at once.
    fn remarks(&self) -> Vec<String> {
        let results = self.results;
        let crash = results.crash_reason().and_then(CrashReason::parse).filter(|_| results.crash().is_none());
        let mut remarks = Vec::from_iter(crash.map(|crash| format!("**Besides:** {}", self.crash_sentence(crash))));

        if results.triage.as_ref().is_some_and(|triage| triage.class == FailureClass::Overload) {
            let stall = results.environment.longest_stall;
            remarks
                .push(format!("**Caution:** The machine stood still for up to {stall:.1} s, which may be the cause."));
        }

        remarks
    }

    /// Says how the failure was found.
    fn method(&self) -> String {
        let results = self.results;
        let nodes = match results.spec.nodes {
            1 => "one node, n1".to_owned(),
            count => format!("{count} nodes, n1 to n{count}"),
        };

        // The names of the program itself stand in its logs.
        let counts_from_zero =
            self.system.as_ref().and_then(|system| system.maelstrom.as_ref()).is_some_and(|it| it.from_zero);
        let last = format!(" The program knows n{} as n0.", results.spec.nodes);
        let names: Vec<_> = results.operations.keys().take(8).map(|f| code(f)).collect();

        format!(
            "This was found with Grudge, a fault-injection tester in the style of Jepsen. {} sent {} ({}) to {nodes}. \
             These steps are the ones that matter; times count from the start of the test.{}",
            counted(results.spec.concurrency, "concurrent client"),
            counted(results.total().sum(), "request"),
            names.join(", "),
            if counts_from_zero { last.as_str() } else { "" },
        )
    }

    fn crash_sentence(&self, crash: CrashReason<'_>) -> String {
        let words = crash.logged.map(|line| code(&shortened(&self.mask.apply(line), MAX_REASON_CHARS)));
        let words = words.map(|words| format!(" It logged: {words}")).unwrap_or_default();
        format!("{} ended by itself ({}).{words}", prose(crash.node), prose(crash.status))
    }
}
