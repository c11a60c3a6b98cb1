//! The report of a run: on the terminal, as JSON, as one HTML file and as JUnit XML. All exporters use the same
//! [`Results`].

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use grudge_checkers::history::History;
use grudge_checkers::verdict::Verdict;
pub use grudge_workloads::check::{CheckRecord, overall};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::spec::TestSpec;
use crate::store::{self, RunFolder};

mod html;
pub(crate) mod junit;
mod plot;
pub mod summary;
pub mod terminal;

pub use summary::{FaultSpan, Latency, Operations};

/// The longest history that has plots, in nanoseconds: a day.
const LONGEST_PLOT: u64 = 86_400 * 1_000_000_000;

/// The plots of any history, as in the report of a run, by name and as SVG. There are none for a history without times,
/// or for one longer than a day.
///
/// # Errors
/// An invocation and its completion do not match.
pub fn plots(mut history: History) -> Result<Vec<(&'static str, String)>> {
    let times = history.events.iter().map(|event| event.time);
    let (Some(first), Some(last)) = (times.clone().min(), times.max()) else { return Ok(Vec::new()) };
    if first == last || last - first > LONGEST_PLOT {
        return Ok(Vec::new());
    }
    history.events.iter_mut().for_each(|event| event.time -= first);
    let plots = plot::all(&history.operations()?, &summary::faults(&history))?;
    Ok(["latency", "quantiles", "rate"].into_iter().zip(plots).collect())
}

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
    /// Start time.
    pub started: Timestamp,
    /// Duration in seconds, from the first operation to the last.
    pub seconds: f64,
    /// The resolved test.
    pub spec: TestSpec,
}

impl Results {
    /// Summarises a finished run.
    ///
    /// # Errors
    /// Invocations and completions do not match, which cannot happen in the runner's histories.
    pub fn new(spec: TestSpec, started: Timestamp, history: &History, judgements: Vec<CheckRecord>) -> Result<Results> {
        Ok(Results {
            test: spec.name(),
            verdict: overall(&judgements),
            operations: summary::operations(&history.operations()?),
            faults: summary::faults(history),
            judgements,
            started,
            seconds: history.events.last().map_or(0.0, |event| event.time as f64 / 1e9),
            spec,
        })
    }

    /// Reads the results of an earlier run.
    ///
    /// # Errors
    /// The run did not finish, or the file is malformed.
    pub fn read(folder: &RunFolder) -> Result<Results> {
        let path = folder.results();
        let text = std::fs::read_to_string(&path).with_context(|| {
            format!(
                "cannot read {}: the run did not finish; `grudge check` can still check its history.csv",
                path.display()
            )
        })?;
        serde_json::from_str(&text).with_context(|| format!("{} is malformed", path.display()))
    }

    /// Writes `results.json`, `report.html` and `junit.xml` into the run's folder.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn write(&self, folder: &RunFolder, history: &History) -> Result<()> {
        store::write(&folder.results(), self.to_json()?.as_bytes())?;
        store::write(&folder.html(), html::page(self, history)?.as_bytes())?;
        store::write(&folder.junit(), junit::render(self)?.as_bytes())
    }

    /// The results as JSON.
    ///
    /// # Errors
    /// None that a run can cause.
    pub fn to_json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self).context("cannot write the results as JSON")? + "\n")
    }
}
