//! `explore.json`: the result of a search.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use grudge_run::runner::caveats::NO_FAILOVER;
use grudge_testbed::console::exit::Exit;
use grudge_testbed::store;
use grudge_testbed::store::json;
use jiff::Timestamp;
use serde::Serialize;

use super::coverage::{Coverage, Outlook};
use super::defects::Defect;
use super::doubt::Doubt;
use super::failover::MissedElection;
use super::front_ends::FrontEnds;
use super::measurements::Measurements;
use super::real_try::RealTry;
use super::scheduler::SourceTally;
use super::sources::checklist::{CrashPointReport, MessageReport, PointReport};
use super::sources::outages::OutageMatrix;
use super::{Mechanism, StoredSearch};
use crate::suite::shard::Shard;

/// The result of a search.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct SearchReport {
    pub(super) system: String,
    pub(super) simulated: bool,
    /// The reason why it was not, although that was tried first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) not_simulated: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) real_tries: Vec<RealTry>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) shard: Option<Shard>,
    /// The number of the corpora of other stores that it has taken in.
    pub(super) merged_corpora: usize,
    pub(super) started: Timestamp,
    pub(super) seed: u64,
    /// The time of the search, without shrinking.
    pub(super) seconds: f64,
    /// The part of that for the run without faults.
    pub(super) measuring_seconds: f64,
    /// The most runs at a time.
    pub(super) side_by_side: usize,
    pub(super) without: Vec<Mechanism>,
    pub(super) interrupted: bool,
    pub(super) measurements: Measurements,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) missed_election: Option<MissedElection>,
    pub(super) defects: Vec<Defect>,
    pub(super) coverage: Coverage,
    pub(super) sources: BTreeMap<String, SourceTally>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) outages: Option<OutageMatrix>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) crash_points: Option<CrashPointReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) first_starts: Option<PointReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) message_faults: Option<MessageReport>,
    pub(super) outlook: Outlook,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) front_ends: Option<FrontEnds>,
    pub(super) folder: String,
    /// The reason for the verdict `unknown`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) doubt: Option<Doubt>,
    /// Sentences about the ways in which it has tested less than it seems to, or not where it was asked to.
    pub(super) notes: Vec<String>,
}

impl SearchReport {
    /// Returns true unless its sources have no further tests, or it is inconclusive for a reason that would stay.
    pub fn may_gain_from_time(&self) -> bool {
        !self.outlook.is_exhausted && self.doubt.as_ref().is_none_or(Doubt::may_pass_with_time)
    }

    /// Returns the reason why the search says nothing although it has found no defect, if so.
    pub(super) fn find_doubt(&self, omission: Option<Doubt>) -> Option<Doubt> {
        let drawn = self.coverage.drawn_runs() + self.coverage.failed_starts();
        if !self.defects.is_empty() {
            None
        } else if self.interrupted {
            Some(Doubt::Interrupted)
        } else if omission.is_some() {
            omission
        } else if self.coverage.has_excused_run {
            Some(Doubt::ExcusedNode)
        } else if self.simulated && self.real_tries.iter().any(RealTry::leaves_spin_open) {
            Some(Doubt::UnexplainedSpin)
        } else if self.lacks_failover() {
            Some(Doubt::NoFailover)
        } else if drawn == 0 && self.outlook.is_exhausted {
            Some(Doubt::NoFittingTest)
        } else if drawn == 0 {
            Some(Doubt::NoRunWithFault)
        } else if self.coverage.runs_with_faults <= drawn / 2 {
            Some(Doubt::FewCheckedRuns)
        } else {
            None
        }
    }

    /// Returns true if a cluster that should elect leaders [has not](super::failover).
    fn lacks_failover(&self) -> bool {
        let Some(missed) = self.missed_election.filter(|missed| missed.is_expected) else { return false };

        let runs_without = self.coverage.warnings.get(NO_FAILOVER).map_or(0, |setback| setback.runs);
        missed.had_enough_time() || self.coverage.runs_with_failover <= runs_without
    }

    /// Returns the folder of the run that shows the first defect best.
    pub fn first_failure(&self) -> Option<&Path> {
        let Defect { signs, small, .. } = self.defects.first()?;
        Some(Path::new(small.as_ref().map_or(&signs[0].run, |small| &small.run)))
    }

    /// Returns the folder with its files.
    pub fn folder(&self) -> &Path {
        Path::new(&self.folder)
    }

    /// Returns true if it has run on real processes since the simulation had failed.
    pub fn has_fallen_back(&self) -> bool {
        self.not_simulated.is_some()
    }

    pub fn exit(&self) -> Exit {
        match self.doubt {
            _ if !self.defects.is_empty() => Exit::Invalid,
            Some(_) => Exit::Unknown,
            None => Exit::Valid,
        }
    }

    pub fn to_json(&self) -> Result<String> {
        Ok(json::pretty(self).context("cannot write the search's report as JSON")? + "\n")
    }

    /// Writes it and its page to the folder of its search, and points `latest` at that.
    pub(super) fn save(&self, folder: &Path) -> Result<()> {
        store::write(&folder.join(store::SEARCH_RESULTS), self.to_json()?.as_bytes())?;
        StoredSearch::read(folder)?.write_page()?;
        store::point_latest(folder).with_context(|| format!("cannot write {}: {}", folder.display(), store::ADVICE))
    }
}
