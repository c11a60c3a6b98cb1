//! What the search keeps of one run.

use std::time::Duration;

use grudge_checkers::history::{History, Kind, Process};
use grudge_workloads::check::FailureClass;

use super::behaviour::Behaviour;
use super::occasions::{self, Sample};
use super::timeline::{self, Happening};
use crate::campaign::symptom::{self, Symptom};
use crate::console::exit::Failure;
use crate::nemesis::Schedule;
use crate::nemesis::episodes::TimeScale;
use crate::nemesis::episodes::cues::Cues;
use crate::report::CheckRecord;
use crate::run::FinishedRun;
use crate::run::runner::caveats::Warning;
use crate::run::runner::history_file;
use crate::run::sim::{self, Study};
use crate::spec::TestSpec;
use crate::store::{file_calls, lanes};

/// All that a run has recorded.
pub(super) struct Recording {
    pub(super) spec: TestSpec,
    pub(super) history: History,
    pub(super) schedule: Schedule,
    pub(super) timeline: Vec<Happening>,
    pub(super) judgements: Vec<CheckRecord>,
    leader_changes: u64,
    /// The longest stall of the machine, in seconds.
    stall: f64,
}

/// The essence of a run.
pub(super) struct Trial {
    pub(super) spec: TestSpec,
    pub(super) schedule: Schedule,
    pub(super) symptoms: Vec<Symptom>,
    /// The reason why its operations were not checked, if they were not.
    pub(super) doubt: Option<String>,
    pub(super) warnings: Vec<Warning>,
    pub(super) leader_changes: u64,
    /// The reason why it did not recover, if its test does not count that.
    pub(super) excused_outage: Option<String>,
    pub(super) behaviour: Behaviour,
    pub(super) samples: Vec<Sample>,
    pub(super) acknowledged: u64,
    /// The number of things that have happened at its nodes, for each second of its main phase.
    pace: f64,
}

impl Trial {
    /// Estimates the work that a run of this test takes up to a time and a little beyond, in hundreds of happenings.
    pub(super) fn cost_until(&self, at: Duration) -> u64 {
        (self.pace * (at + Duration::from_secs(2)).as_secs_f64() / 100.0) as u64 + 1
    }
}

impl Recording {
    /// Runs a test in simulation.
    pub(super) fn simulate(spec: TestSpec) -> Result<Recording, Failure> {
        let run = sim::study(&spec, Study { keeps_activity: true, branch: None })?;
        let timeline = timeline::of_simulation(run.activity, &run.schedule);
        Ok(Recording {
            spec,
            history: run.history,
            schedule: run.schedule,
            timeline,
            judgements: run.judgements,
            leader_changes: run.leader_changes,
            stall: 0.0,
        })
    }

    /// Reads the folder of a run on real processes.
    pub(super) fn read(spec: TestSpec, FinishedRun { results, folder }: &FinishedRun) -> Result<Recording, Failure> {
        let schedule = results.faults_to_repeat(folder)?;
        Ok(Recording {
            spec,
            history: history_file::read(&folder.history())?,
            timeline: timeline::of_processes(&lanes::read(&folder.lanes()), file_calls::read(folder.path()), &schedule),
            schedule,
            judgements: results.judgements.clone(),
            leader_changes: results.leader_changes.unwrap_or_default(),
            stall: results.environment.longest_stall,
        })
    }

    /// Returns the times at which operations have succeeded, each with its node.
    pub(super) fn successes(&self) -> impl Iterator<Item = (Duration, Option<&str>)> {
        let succeeded = self.history.events.iter().filter(|event| event.kind == Kind::Ok);
        let of_clients = succeeded.filter(|event| event.process != Process::Nemesis);
        of_clients.map(|event| (Duration::from_nanos(event.time), event.node.as_deref()))
    }

    pub(super) fn symptoms(&self) -> Vec<Symptom> {
        Symptom::all(&self.judgements, self.stall)
    }

    pub(super) fn into_trial(self, scale: TimeScale, cues: &Cues) -> Trial {
        let symptoms = self.symptoms();
        let outage = self.judgements.iter().find(|it| it.finding && it.class == Some(FailureClass::Liveness));
        Trial {
            excused_outage: outage.and_then(|record| record.verdict.reason()).map(str::to_owned),
            doubt: symptom::doubt(&self.judgements, &symptoms),
            warnings: Warning::all(&self.judgements),
            leader_changes: self.leader_changes,
            symptoms,
            behaviour: Behaviour::of(&self.timeline, &self.spec, &self.history, cues),
            samples: occasions::samples(&self.timeline, scale),
            acknowledged: self.successes().count() as u64,
            pace: self.timeline.len() as f64 / self.spec.time.as_secs_f64().max(1.0),
            spec: self.spec,
            schedule: self.schedule,
        }
    }
}
