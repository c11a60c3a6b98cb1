//! What the search keeps of one run.

use std::time::Duration;

use grudge_lab::{Halt, Job, Study, Trial};
use grudge_reports::CheckRecord;
use grudge_run::runner::caveats::Warning;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::finding::CheckId;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::nemesis::episodes::TimeScale;
use grudge_testbed::nemesis::episodes::cues::Cues;
use grudge_testbed::nemesis::schedule::RecordedFault;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::functions::FunctionRow;
use grudge_workloads::check::FailureClass;

use super::actions::FailedAction;
use super::behaviour::Behaviour;
use super::circumstances::Circumstances;
use super::occasions::{self, CallOnFile, Sample, Sighting};
use super::recovery::{self, Recovery};
use super::snapshots;
use super::sources::SourceName;
use super::timeline::{self, Happening};
use crate::symptom::{self, Symptom};

/// A test that is made of a moment goes on after it, so this much more time counts towards its cost.
const TIME_BEYOND_MOMENT: Duration = Duration::from_secs(2);
/// The unit of costs. Finer differences say nothing, since the cost is an estimate.
const HAPPENINGS_PER_COST: f64 = 100.0;

const CROWDED: &str = "no recovery in time, while other runs kept all processors busy; try fewer --jobs";

/// What a run has recorded, as far as it can be told before the system is measured. Its history is not kept.
pub(super) struct Recording {
    pub(super) spec: TestSpec,
    pub(super) schedule: Schedule,
    pub(super) timeline: Vec<Happening>,
    pub(super) judgements: Vec<CheckRecord>,
    leader_changes: u64,
    pub(super) symptoms: Vec<Symptom>,
    /// What its history has shown.
    outcomes: Behaviour,
    functions: Vec<FunctionRow>,
    /// The number of operations that have succeeded.
    pub(super) acknowledged: u64,
    pub(super) recoveries: Vec<Recovery>,
    pub(super) failed_action: Option<FailedAction>,
    pub(super) halt: Option<Halt>,
    pub(super) doubt: Option<String>,
    was_crowded: bool,
    took: Duration,
    work: Duration,
    circumstances: Circumstances,
    /// The time of the first operation that has succeeded.
    first_success: Option<Duration>,
    /// The run itself if it has symptoms or was not checked, so that it can be kept.
    pub(super) trial: Option<Trial>,
}

/// The essence of a run.
pub(super) struct Essence {
    pub(super) spec: TestSpec,
    pub(super) schedule: Schedule,
    pub(super) symptoms: Vec<Symptom>,
    /// They are noted only if it has symptoms.
    pub(super) circumstances: Circumstances,
    /// The reason why its operations were not checked, if they were not.
    pub(super) doubt: Option<String>,
    /// Set if it has not recovered, and other runs may be to blame.
    pub(super) was_crowded: bool,
    pub(super) warnings: Vec<Warning>,
    pub(super) leader_changes: u64,
    /// The reason why it did not recover, if its test does not count that.
    pub(super) excused_outage: Option<String>,
    /// The reason why not all of its faults are proven, if so.
    pub(super) unproven_faults: Option<String>,
    pub(super) behaviour: Behaviour,
    pub(super) functions: Vec<FunctionRow>,
    pub(super) snapshot_every: Option<u64>,
    pub(super) samples: Vec<Sample>,
    pub(super) sightings: Vec<Sighting>,
    pub(super) calls_of_first_start: Vec<CallOnFile>,
    /// The time of the first operation that has succeeded.
    pub(super) first_success: Option<Duration>,
    pub(super) recoveries: Vec<Recovery>,
    pub(super) failed_action: Option<FailedAction>,
    pub(super) halt: Option<Halt>,
    pub(super) acknowledged: u64,
    /// The time of this machine that it has taken.
    pub(super) took: Duration,
    /// The time that it [costs](Trial::work).
    pub(super) work: Duration,
    /// The length of its main phase.
    pub(super) length: Duration,
    /// The number of things that have happened at its nodes, for each second of its main phase.
    pace: f64,
    /// The run itself if it has symptoms or was not checked, so that it can be kept.
    pub(super) trial: Option<Trial>,
}

impl Essence {
    /// Describes the run in one line, for the log.
    pub(super) fn outline(&self, source: Option<SourceName>) -> String {
        let source = source.map_or("no source".to_owned(), |source| source.to_string());
        let dated = |fault: &RecordedFault| Some(format!("{} at {:.1} s", fault.done.as_ref()?, fault.start));
        let faults = Vec::from_iter(self.schedule.faults.iter().filter_map(dated)).join(", ");
        let findings = Vec::from_iter(self.symptoms.iter().map(ToString::to_string)).join(", ");

        format!(
            "a run of {source} has taken {:.1} s: `{}` on {} for {:.0} s, faults [{faults}], findings [{findings}]",
            self.took.as_secs_f64(),
            self.spec.workload,
            self.spec.nodes_and_clients(),
            self.length.as_secs_f64(),
        )
    }

    /// Estimates the work that a run of this test takes up to a time and a little beyond; at least 1.
    pub(super) fn cost_until(&self, at: Duration) -> u64 {
        (self.pace * (at + TIME_BEYOND_MOMENT).as_secs_f64() / HAPPENINGS_PER_COST) as u64 + 1
    }
}

impl Recording {
    /// Returns the job of a test whose run is to be recorded.
    pub(super) fn job(spec: TestSpec, records_functions: bool) -> Job {
        Job { study: Study { keeps_activity: true, records_functions, ..Study::default() }, ..Job::from(spec) }
    }

    pub(super) fn of(mut trial: Trial) -> Result<Recording, Failure> {
        // A world that halts before its cluster is up leaves no schedule.
        let schedule = if trial.halt().is_some() { Schedule::default() } else { trial.schedule()? };
        let timeline = timeline::of(trial.take_observations(), &schedule, trial.spec.nodes);

        let history = trial.history()?;
        let symptoms = Symptom::of_trial(&trial);
        let circumstances = match symptoms.is_empty() {
            true => Circumstances::default(),
            false => Circumstances::of(&schedule, &history.events, &timeline),
        };

        let was_crowded = symptoms.is_empty() && trial.was_slowed_by_others();
        let mut recording = Recording {
            circumstances,
            spec: trial.spec.clone(),
            judgements: trial.judgements().to_vec(),
            leader_changes: trial.leader_changes(),
            doubt: if was_crowded { Some(CROWDED.to_owned()) } else { symptom::doubt(trial.judgements(), &symptoms) },
            was_crowded,
            symptoms,
            outcomes: Behaviour::of_history(&trial.spec.workload, &history),
            functions: trial.functions(),
            acknowledged: recovery::successes(&history.events).count() as u64,
            recoveries: Recovery::all(&history, &schedule, &timeline),
            first_success: recovery::successes(&history.events).next().map(recovery::time_of),
            halt: trial.halt(),
            took: trial.took,
            work: trial.work(),
            failed_action: FailedAction::of(&trial, &schedule),
            trial: None,
            schedule,
            timeline,
        };

        if !recording.symptoms.is_empty() || recording.doubt.is_some() {
            recording.trial = Some(trial);
        }
        Ok(recording)
    }

    /// Returns true if a node was seen to lead.
    pub(super) fn has_leader(&self) -> bool {
        self.timeline.iter().any(Happening::is_election)
    }

    /// Returns the length of its main phase, which its script may have prolonged.
    pub(super) fn length(&self) -> Duration {
        let ends = self.schedule.faults.iter().map(|fault| fault.stop.unwrap_or(fault.start));
        Duration::from_secs_f64(ends.fold(self.spec.time.as_secs_f64(), f64::max))
    }

    pub(super) fn into_essence(mut self, scale: TimeScale, cues: &Cues) -> Essence {
        let calls_of_first_start = occasions::take_calls_of_first_start(&mut self.timeline, self.first_success);

        let outage = self.judgements.iter().find(|it| it.finding && it.class == Some(FailureClass::Liveness));
        let faults = self.judgements.iter().find(|record| CheckId::Faults.made(record));
        let snapshot_every = snapshots::interval(&self);
        let samples = occasions::samples(&self.timeline, self.first_success, scale);
        let sightings = occasions::sightings(&self, &samples);
        let length = self.length();

        let mut behaviour = self.outcomes;
        behaviour.add_timeline(&self.timeline, self.spec.nodes, cues);
        for FunctionRow { time, program, name } in &self.functions {
            if time.is_some() {
                behaviour.sites.add((program, name));
            }
        }

        Essence {
            excused_outage: outage.and_then(|record| record.verdict.reason()).map(str::to_owned),
            unproven_faults: faults.and_then(|record| record.verdict.reason()).map(str::to_owned),
            doubt: self.doubt,
            was_crowded: self.was_crowded,
            warnings: Warning::all(&self.judgements),
            leader_changes: self.leader_changes,
            behaviour,
            sightings,
            calls_of_first_start,
            first_success: self.first_success,
            samples,
            snapshot_every,
            functions: self.functions,
            recoveries: self.recoveries,
            failed_action: self.failed_action,
            halt: self.halt,
            took: self.took,
            work: self.work,
            acknowledged: self.acknowledged,
            pace: self.timeline.len() as f64 / length.as_secs_f64().max(1.0),
            length,
            spec: self.spec,
            schedule: self.schedule,
            symptoms: self.symptoms,
            trial: self.trial,
            circumstances: self.circumstances,
        }
    }
}
