//! The report of a hunt (`hunt.json`), and its comparison with earlier ones.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use grudge_nodes::replica::bugs::Bug;
use grudge_testbed::console::names::value_name;
use grudge_testbed::store;
use grudge_testbed::store::json;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::round::{Detection, HuntRound};
use super::scenario::BugScenario;

/// The subfolder of a store with one folder per hunt.
const FOLDER: &str = "hunt";
/// The name of the report's file.
const FILE: &str = "hunt.json";

/// The report of a hunt.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", expecting = "struct Report")]
pub struct HuntReport {
    /// Start time.
    pub started: Timestamp,
    /// The seed from which all others were drawn.
    pub seed: u64,
    /// Time limit of a round, in seconds.
    pub budget: f64,
    /// One row per bug.
    pub bugs: Vec<BugRow>,
    /// The runs without bugs.
    pub control: ControlRow,
    /// Set if Ctrl-C ended it early: bugs without a row were not hunted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub interrupted: bool,
}

/// The results for one bug.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct BugRow {
    /// The bug.
    pub bug: Bug,
    /// Number of rounds in which it was found.
    pub found: usize,
    /// The name of the workload.
    pub workload: String,
    /// The faults to draw from.
    pub menu: String,
    /// The faults that the first failure needed, in words.
    pub faults: Vec<String>,
    /// The checks that failed in any round.
    pub checkers: BTreeSet<String>,
    /// Median of the rounds' runs; absent if half of the rounds found nothing.
    pub runs: Option<u64>,
    /// Median of the rounds' durations in seconds; absent if half of the rounds found nothing.
    pub seconds: Option<f64>,
    /// All rounds.
    pub rounds: Vec<HuntRound>,
    /// The result on real processes, if requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub real: Option<RealOutcome>,
}

/// The result of a single round for one bug, as `--real` makes it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub enum RealOutcome {
    /// A run was invalid.
    Found {
        /// The invalid run.
        find: Detection,
        /// Number of runs, including that one.
        runs: u64,
        /// Duration in seconds.
        seconds: f64,
    },
    /// No run was invalid within the time limit.
    Missed {
        /// Number of runs.
        runs: u64,
        /// Duration in seconds.
        seconds: f64,
    },
    /// The bug cannot be found in the lab of that round.
    Impossible {
        /// The reason.
        because: String,
    },
}

/// The scenarios without bugs, which measure false positives.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ControlRow {
    /// Number of runs planned.
    pub wanted: u64,
    /// Number of runs done.
    pub runs: u64,
    /// Number of runs with the verdict `unknown`.
    pub unknown: u64,
    /// The invalid runs, at most one per scenario.
    pub invalid: Vec<FalsePositive>,
    /// Duration in seconds.
    pub seconds: f64,
}

/// An invalid run of correct replicas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct FalsePositive {
    /// The bug of the scenario.
    pub recipe: Bug,
    /// The invalid run.
    pub find: Detection,
}

impl BugRow {
    /// Summarises the rounds of a bug.
    #[must_use]
    pub fn new(bug: Bug, scenario: &BugScenario, rounds: Vec<HuntRound>, faults: Vec<String>) -> BugRow {
        let finds = || rounds.iter().filter_map(|round| round.found.as_ref());

        // A round that found nothing counts as longer than all that did.
        let mut runs: Vec<u64> =
            rounds.iter().map(|round| round.found.as_ref().map_or(u64::MAX, |_| round.runs)).collect();
        let seconds = |round: &HuntRound| round.found.as_ref().map_or(f64::INFINITY, |_| round.seconds);
        let mut seconds: Vec<f64> = rounds.iter().map(seconds).collect();

        runs.sort_unstable();
        seconds.sort_unstable_by(f64::total_cmp);
        let middle = rounds.len() / 2;
        BugRow {
            bug,
            found: finds().count(),
            workload: scenario.sim.workload.clone(),
            menu: scenario.sim.faults(),
            faults,
            checkers: finds().flat_map(|find| find.checkers.iter().cloned()).collect(),
            runs: runs.get(middle).copied().filter(|runs| *runs < u64::MAX),
            seconds: seconds.get(middle).copied().filter(|seconds| seconds.is_finite()),
            rounds,
            real: None,
        }
    }
}

impl HuntReport {
    /// Writes the report to a new folder, and returns that.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn save(&self, store: &Path) -> Result<PathBuf> {
        let folder = store::create_timestamped(&store.join(FOLDER), self.started)?;
        store::write(&folder.join(FILE), self.to_json()?.as_bytes())?;
        Ok(folder)
    }

    /// Formats the report as JSON.
    ///
    /// # Errors
    /// None that a hunt can cause.
    pub fn to_json(&self) -> Result<String> {
        Ok(json::pretty(self).context("cannot write the results as JSON")? + "\n")
    }

    /// Reads a report.
    ///
    /// # Errors
    /// It cannot be read, or is not the report of a hunt.
    pub fn read(file: &Path) -> Result<HuntReport> {
        let bytes = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        serde_json::from_slice(&bytes).with_context(|| format!("{} is not a hunt.json", file.display()))
    }

    /// Returns the bugs in `known` that were hunted now and not found.
    #[must_use]
    pub fn missed(&self, known: &BTreeSet<String>) -> Vec<Bug> {
        let missed = self.bugs.iter().filter(|row| row.found == 0 && known.contains(&value_name(&row.bug)));
        missed.map(|row| row.bug).collect()
    }

    /// Returns the names of the bugs that it found.
    #[must_use]
    pub fn found(&self) -> BTreeSet<String> {
        self.bugs.iter().filter(|row| row.found > 0).map(|row| value_name(&row.bug)).collect()
    }
}

/// Returns the names of the bugs that any hunt in this store has found.
///
/// # Errors
/// A report cannot be read.
pub fn found_before(store: &Path) -> Result<BTreeSet<String>> {
    let mut known = BTreeSet::new();
    let Ok(folders) = std::fs::read_dir(store.join(FOLDER)) else { return Ok(known) };

    for folder in folders {
        let file = folder.context("cannot list the store")?.path().join(FILE);
        if file.is_file() {
            known.extend(HuntReport::read(&file)?.found());
        }
    }

    Ok(known)
}
