//! The run folder of a simulated run.

use std::path::Path;

use anyhow::Context;
use jiff::Timestamp;

use super::FinishedRun;
use super::sim::SimulatedRun;
use crate::console::exit::Failure;
use crate::report::{Environment, Results};
use crate::spec::TestSpec;
use crate::store::lanes::LaneWriter;
use crate::store::{self, RunFolder};

impl SimulatedRun {
    /// Returns its results, as its folder has them.
    pub(crate) fn results(&self, spec: &TestSpec, started: Timestamp) -> Results {
        let history = self.positions.resolve(&self.history);
        Results::of_paired(spec.clone(), started, &history, self.judgements.clone())
            .in_environment(Environment { simulated: true, ..Environment::here() })
            .with_leader_changes(self.leader_changes)
    }

    /// Writes a run folder below `store`. A simulation writes no file itself, since most runs of a sweep are discarded.
    pub(crate) fn save(&self, spec: &TestSpec, started: Timestamp, store: &Path) -> Result<FinishedRun, Failure> {
        let folder = RunFolder::create(store, &format!("sim-{}", spec.name()), started)?;
        spec.write(&folder.test())?;

        let csv = self.csv().context("cannot write the history as CSV")?;
        store::write(&folder.history(), &csv)?;
        self.schedule.save(&folder.schedule())?;

        let results = self.results(spec, started);

        // The report reads the lanes from their file.
        LaneWriter::create(&folder.lanes())?.append(self.lanes.iter().cloned())?;
        results.write_paired(&folder, &self.positions.resolve(&self.history))?;

        Ok(FinishedRun { results, folder })
    }
}
