//! The run folder of a simulated run.

use std::path::Path;

use anyhow::Context;
use grudge_reports::{Environment, Results};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store;
use grudge_testbed::store::lanes::LaneWriter;
use jiff::Timestamp;

use super::folder::{self, FinishedRun};
use super::sim::SimulatedRun;

impl SimulatedRun {
    /// Returns its results, as its folder has them.
    pub fn results(&self, spec: &TestSpec, started: Timestamp) -> Results {
        let history = self.positions.resolve(&self.history);
        Results::of_paired(spec.clone(), started, &history, self.judgements.clone())
            .in_environment(Environment { simulated: true, ..Environment::here() })
            .with_leader_changes(self.leader_changes)
    }

    /// Writes a run folder below `store`. A simulation writes no file itself, since most runs of a sweep are discarded.
    pub fn save(&self, spec: &TestSpec, started: Timestamp, store: &Path) -> Result<FinishedRun, Failure> {
        let folder = folder::create(store, BackendKind::Simulation, spec, started)?;

        let csv = self.csv().context("cannot write the history as CSV")?;
        store::write(&folder.history(), &csv)?;
        self.schedule.save(&folder.schedule())?;
        LaneWriter::create(&folder.lanes())?.append(self.lanes.iter().cloned())?;

        folder::finish(folder, self.results(spec, started), &self.positions.resolve(&self.history), folder::Report::Now)
    }
}
