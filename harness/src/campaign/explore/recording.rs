//! What the search keeps of one run.

use std::time::Duration;

use grudge_checkers::history::{History, Kind, Process};
use grudge_workloads::check::FailureClass;

use super::behaviour::Behaviour;
use super::occasions::{self, Sample};
use super::timeline::{self, Happening};
use crate::campaign::symptom::{self, Symptom};
use crate::console::exit::Failure;
use crate::lab::{Job, Study, Trial};
use crate::nemesis::Schedule;
use crate::nemesis::episodes::TimeScale;
use crate::nemesis::episodes::cues::Cues;
use crate::report::CheckRecord;
use crate::run::runner::caveats::Warning;
use crate::spec::TestSpec;

/// All that a run has recorded.
pub(super) struct Recording {
    pub(super) spec: TestSpec,
    pub(super) history: History,
    pub(super) schedule: Schedule,
    pub(super) timeline: Vec<Happening>,
    pub(super) judgements: Vec<CheckRecord>,
    leader_changes: u64,
    pub(super) symptoms: Vec<Symptom>,
    /// The run itself if it has symptoms, so that it can be kept.
    failed: Option<Trial>,
}

/// The essence of a run.
pub(super) struct Essence {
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
    /// The run itself if it has symptoms, so that it can be kept.
    pub(super) failed: Option<Trial>,
}

impl Essence {
    /// Estimates the work that a run of this test takes up to a time and a little beyond, in hundreds of happenings.
    pub(super) fn cost_until(&self, at: Duration) -> u64 {
        (self.pace * (at + Duration::from_secs(2)).as_secs_f64() / 100.0) as u64 + 1
    }
}

impl Recording {
    /// Returns the job of a test whose run is to be recorded.
    pub(super) fn job(spec: TestSpec) -> Job {
        Job { study: Study { keeps_activity: true, branch: None }, ..Job::from(spec) }
    }

    pub(super) fn of(mut trial: Trial) -> Result<Recording, Failure> {
        let spec = trial.spec.clone();
        let schedule = trial.schedule()?;
        let timeline = timeline::of(trial.take_observations(), &schedule);
        let judgements = trial.judgements().to_vec();
        let leader_changes = trial.leader_changes();
        let symptoms = Symptom::of_trial(&trial);

        let (history, failed) = match symptoms.is_empty() {
            true => (trial.into_history()?, None),
            false => (trial.history()?.into_owned(), Some(trial)),
        };
        Ok(Recording { spec, history, schedule, timeline, judgements, leader_changes, symptoms, failed })
    }

    /// Returns the times at which operations have succeeded, each with its node.
    pub(super) fn successes(&self) -> impl Iterator<Item = (Duration, Option<&str>)> {
        let succeeded = self.history.events.iter().filter(|event| event.kind == Kind::Ok);
        let of_clients = succeeded.filter(|event| event.process != Process::Nemesis);
        of_clients.map(|event| (Duration::from_nanos(event.time), event.node.as_deref()))
    }

    pub(super) fn into_essence(self, scale: TimeScale, cues: &Cues) -> Essence {
        let outage = self.judgements.iter().find(|it| it.finding && it.class == Some(FailureClass::Liveness));
        Essence {
            excused_outage: outage.and_then(|record| record.verdict.reason()).map(str::to_owned),
            doubt: symptom::doubt(&self.judgements, &self.symptoms),
            warnings: Warning::all(&self.judgements),
            leader_changes: self.leader_changes,
            behaviour: Behaviour::of(&self.timeline, &self.spec, &self.history, cues),
            samples: occasions::samples(&self.timeline, scale),
            acknowledged: self.successes().count() as u64,
            pace: self.timeline.len() as f64 / self.spec.time.as_secs_f64().max(1.0),
            spec: self.spec,
            schedule: self.schedule,
            symptoms: self.symptoms,
            failed: self.failed,
        }
    }
}
