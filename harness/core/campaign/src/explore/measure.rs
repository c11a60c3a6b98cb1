//! Measures a system before the search: a healthy run, an election, and the restart of a node.
//!
//! The search is inconclusive if a system with a leader elects nobody while that is cut off for 40 s. If the run had
//! only 5 s, enough failovers in later runs make up for it.

use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

use grudge_lab::{Budget, Campaign, Job, Lab, Trial};
use grudge_run::runner::caveats::{NO_FAILOVER, Warning};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::fault::{Fault, FaultKind};
use grudge_testbed::finding::CheckId;
use grudge_testbed::nemesis::episodes::cues::Cue;
use grudge_testbed::nemesis::{Step, Trigger};
use grudge_testbed::spec::{self, TestSpec};
use jiff::SignedDuration;
use serde::Serialize;

use super::announcer::Announcer;
use super::measurements::{MeasurementLog, Measurements};
use super::recording::Recording;
use super::space::SearchSpace;
use super::timeline::What;
use super::{Exploration, Mechanism, snapshots};
use crate::symptom::Symptom;

/// The lengths of the runs that wait for an election. The second is tried if the first sees none.
const ELECTION_RUNS: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(40)];
/// Two runs of the same length wait for an election for times that differ by at most so many seconds.
const WAIT_TOLERANCE: f64 = 1.0;
/// The length of the runs with a restart. It is short, since the budget does not limit them.
const RESTART_RUN: Duration = Duration::from_secs(5);
/// The time for which a crashed node stays down. It misses operations, and has most of the rest to catch up.
const DOWNTIME: Duration = Duration::from_millis(2_500);
/// The time of a run at which its fault begins: after the first operations, and with most of the run still to come.
const FAULT_BEGINS: Duration = Duration::from_millis(500);
/// The [patience](grudge_lab::Study::patience) with each run. A system that needs more is faster in the other world.
const PATIENCE: Duration = Duration::from_secs(60);

/// An election that did not happen while the leader was out.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct MissedElection {
    /// The longest time for which it was waited for.
    pub(super) seconds: f64,
    /// Set if the system's file has a `[leader]`. Some systems whose protocol tells the leader have no failover.
    pub(super) is_expected: bool,
}

impl MissedElection {
    /// Returns true if it was waited for in the longest run, which no usual election timeout explains.
    pub(super) fn had_enough_time(self) -> bool {
        self.seconds > ELECTION_RUNS[0].as_secs_f64()
    }
}

impl fmt::Display for MissedElection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{NO_FAILOVER}: no node has become leader while the leader was out for {:.0} s; check that all nodes vote when \
             a run begins, and that each tells its role. If the system has no failover, name --faults that spare the leader",
            self.seconds
        )
    }
}

/// A run that has measured the system.
pub(super) struct MeasuringRun {
    pub(super) recording: Recording,
    pub(super) ended: Instant,
}

/// The kinds of runs.
#[derive(Clone, PartialEq)]
enum Probe {
    Healthy,
    /// The same run again, which shows whether the system repeats.
    Repetition,
    Restart {
        crash: Fault,
    },
    /// A restart that shows the calls on files. Recording them slows it down, so it measures no time.
    RecordedRestart {
        crash: Fault,
    },
    /// `attempt` is the index of its length.
    Election {
        deposition: Fault,
        attempt: usize,
    },
}

/// The measuring runs of a system, and their results.
pub(super) struct Survey<'a> {
    space: &'a SearchSpace,
    store: &'a Path,
    /// All probes, of which so many have begun.
    probes: Vec<Probe>,
    begun: usize,
    pub(super) log: MeasurementLog,
    /// The kinds of faults that this machine cannot inject.
    pub(super) lacking: Vec<FaultKind>,
    pub(super) runs: Vec<MeasuringRun>,
    pub(super) announcer: Announcer,
    settings: &'a Exploration<'a>,
    /// The seconds for which a run has waited in vain for an election, at most.
    longest_wait: Option<f64>,
    /// The digest of the healthy run.
    digest: Option<u32>,
    /// The reason why the system has to be searched in another world, if there is one to fall back on.
    pub(super) obstacle: Option<String>,
}

impl<'a> Survey<'a> {
    /// Prepares the measurement of a system. Runs that fail and cannot be repeated are kept in `store` at once.
    pub(super) fn new(space: &'a SearchSpace, store: &'a Path, settings: &'a Exploration<'a>) -> Survey<'a> {
        Survey {
            space,
            store,
            settings,
            probes: Vec::new(),
            begun: 0,
            log: MeasurementLog::default(),
            lacking: Vec::new(),
            runs: Vec::new(),
            announcer: Announcer::new(),
            longest_wait: None,
            digest: None,
            obstacle: None,
        }
    }

    /// Learns what the system does, and measures those of its times that are not `known`.
    pub(super) fn take(&mut self, lab: &mut Lab, known: Measurements) -> Result<(), Failure> {
        self.log.add(known);

        self.probes.push(Probe::Healthy);
        if self.settings.has_fallback {
            self.probes.push(Probe::Repetition);
        }

        let mut timed = Vec::new();

        // If all runs record their calls on files, a restart is needed for those even when its time is known.
        if known.start.is_none() || self.space.always_records_files {
            timed.extend(self.space.crash().map(|crash| Probe::Restart { crash }));
        }
        if known.election.is_none() {
            timed.extend(self.first_election());
        }

        for _ in 0..self.space.effort.measuring_tries {
            self.probes.extend_from_slice(&timed);
        }
        lab.run(self, Budget::UNLIMITED)
    }

    /// Measures only an election.
    pub(super) fn take_election(&mut self, lab: &mut Lab) -> Result<(), Failure> {
        self.probes.extend(self.first_election());
        lab.run(self, Budget::UNLIMITED)
    }

    fn has_finding(&self) -> bool {
        self.runs.iter().any(|run| !run.recording.symptoms.is_empty())
    }

    fn first_election(&self) -> Option<Probe> {
        Some(Probe::Election { deposition: self.space.deposition()?, attempt: 0 })
    }

    /// Returns the reason why a run shows that the system cannot be searched in this world, if it does.
    fn obstacle_in(&mut self, probe: &Probe, outcome: &Result<Trial, Failure>) -> Option<String> {
        let trial = match outcome {
            Ok(trial) => trial,
            Err(failure) => return Some(failure.to_string()),
        };

        if let Some(halt) = trial.halt() {
            return Some(halt.reason);
        }

        let digest = trial.digest().ok().flatten();
        match probe {
            Probe::Repetition if digest != self.digest => Some("two runs with one seed differ".to_owned()),
            Probe::Healthy => {
                self.digest = digest;

                // A program that misses something in this world gives up. It does not answer wrongly.
                let has_given_up = |symptom: &Symptom| symptom.finding.check().means_giving_up();
                let symptom = Symptom::of_trial(trial).into_iter().find(has_given_up)?;
                Some(format!("without any fault, {}", symptom.reason))
            }
            _ => None,
        }
    }

    fn test(&self, probe: &Probe) -> TestSpec {
        let step = |fault: &Fault, hold| Step::new(Trigger::At(FAULT_BEGINS), fault.clone(), hold);
        let (time, script) = match probe {
            Probe::Healthy | Probe::Repetition => (self.space.effort.healthy_run, Vec::new()),
            Probe::Restart { crash } | Probe::RecordedRestart { crash } => (RESTART_RUN, vec![step(crash, DOWNTIME)]),
            Probe::Election { deposition, attempt } => {
                let until = Some(Trigger::Leader { nth: 1, then: Duration::ZERO });
                let time = ELECTION_RUNS[*attempt];
                (time, vec![Step { until, ..step(deposition, time) }])
            }
        };

        let time = SignedDuration::try_from(time).unwrap_or_default();
        let plain = self.space.plain_test();

        let seed = plain.seed.wrapping_add(if *probe == Probe::Repetition { 0 } else { self.begun as u64 });
        let is_for_files = matches!(probe, Probe::Healthy | Probe::RecordedRestart { .. });
        let record_files = plain.record_files || is_for_files && self.space.world.can_record_files();
        TestSpec { time, script, seed, record_files, ..plain }
    }

    /// Returns the election that was waited for, if no run has seen one.
    pub(super) fn missed_election(&self) -> Option<MissedElection> {
        let seconds = self.longest_wait.filter(|_| self.log.medians().election.is_none())?;
        Some(MissedElection { seconds, is_expected: self.space.system.leader.is_some() })
    }

    /// Notes a run that has seen no election, and says so if it has waited long enough, and longer than any before.
    fn note_missed_election(&mut self, run: &Recording) {
        let was_out = run.schedule.faults.first().filter(|fault| fault.error.is_none() && !interrupt::requested());
        let Some(seconds) = was_out.map(|fault| run.spec.time.as_secs_f64() - fault.start) else { return };

        if self.longest_wait.is_none_or(|longest| seconds > longest + WAIT_TOLERANCE) {
            self.longest_wait = Some(seconds);
            if let Some(missed) = self.missed_election().filter(|missed| missed.had_enough_time()) {
                tracing::warn!("{missed}");
            }
        }
    }

    fn read(&mut self, probe: Probe, run: Recording) {
        self.announcer.announce(&run.symptoms, &Warning::all(&run.judgements), &run.spec, self.settings.on_progress);

        let mut result = Measurements::default();
        match probe {
            Probe::Healthy => {
                result.snapshot_every = snapshots::interval(&run);

                let shows_files = run.timeline.iter().any(|it| matches!(it.what, What::Cue(Cue::File(..))));
                if shows_files
                    && !self.space.always_records_files
                    && let Some(crash) = self.space.crash()
                {
                    self.probes.push(Probe::RecordedRestart { crash });
                }
            }
            Probe::Repetition | Probe::RecordedRestart { .. } => {}
            Probe::Restart { .. } => {
                result = run.recoveries.first().map(|it| it.measurements(None)).unwrap_or_default()
            }
            Probe::Election { deposition, attempt } => {
                // An interruption heals the fault, too.
                result.election = election(&run).filter(|_| !interrupt::requested());

                // A crash ends a run before it has waited.
                if result.election.is_none() && !run.symptoms.iter().any(|it| *it.finding.check() == CheckId::Processes)
                {
                    self.note_missed_election(&run);
                }

                let longer = Probe::Election { deposition, attempt: attempt + 1 };
                if result.election.is_none() && attempt + 1 < ELECTION_RUNS.len() && !self.probes.contains(&longer) {
                    self.probes.push(longer);
                }
            }
        }

        self.log.add(result);
        self.runs.push(MeasuringRun { recording: run, ended: Instant::now() });
    }
}

impl<'a> Campaign for Survey<'a> {
    type Essence = Trial;

    fn next(&mut self) -> Option<Job> {
        let probe = self.probes.get(self.begun)?.clone();

        // The two runs that show whether the system repeats have no breakpoints, which might be the reason if it does not.
        let is_compared = self.settings.has_fallback && matches!(probe, Probe::Healthy | Probe::Repetition);
        let records_functions = !is_compared && !self.settings.without.contains(&Mechanism::Feedback);

        let mut job = Job { label: self.begun, ..Recording::job(self.test(&probe), records_functions) };
        job.study.patience = self.settings.has_fallback.then_some(PATIENCE);
        self.begun += 1;

        // With `all`, the run names the faults that the machine lacks. None is due before it ends.
        if probe == Probe::Healthy {
            job.arguments = ["--faults", "all", "--fault-gap", "1h"].map(str::to_owned).into();
        }
        Some(job)
    }

    fn examiner(&self) -> impl FnOnce(Trial) -> Result<Trial, Failure> + Send + use<'a> {
        Ok
    }

    fn absorb(&mut self, job: Job, outcome: Result<Trial, Failure>) -> Result<(), Failure> {
        let probe = self.probes[job.label].clone();

        // A finding that has been announced has to be reported, so the search then stays in its world.
        if self.settings.has_fallback && self.obstacle.is_none() && !self.has_finding() && !interrupt::requested() {
            self.obstacle = self.obstacle_in(&probe, &outcome);
        }

        let trial = match outcome {
            _ if self.obstacle.is_some() || probe == Probe::Repetition => return Ok(()),
            Ok(trial) => trial,
            Err(_) if interrupt::requested() => return Ok(()),
            // A second try would fail in the same way.
            Err(failure) if self.space.world.repeats_exactly() => return Err(failure),
            // One cluster in many fails to start, which must not cost a night's search.
            Err(failure @ Failure::Harness(_)) if job.label == 0 && !interrupt::requested() => {
                tracing::warn!("the first cluster could not be run, and is tried again: {failure}");
                self.probes.push(probe);
                return Ok(());
            }
            Err(failure) if probe == Probe::Healthy => return Err(failure),
            // The machine may lack its fault.
            Err(failure) => {
                tracing::warn!("a measurement has failed: {failure}");
                return Ok(());
            }
        };

        self.lacking.extend(trial.left_out());

        let mut recording = Recording::of(trial)?;
        recording.spec.record_files = self.space.base().record_files;
        if let Some(failed) = recording.trial.as_mut().filter(|_| !recording.symptoms.is_empty()) {
            failed.preserve(self.store)?;
        }

        self.read(probe, recording);
        Ok(())
    }

    fn is_over(&self) -> bool {
        self.obstacle.is_some() || self.has_finding() && self.settings.until_failure
    }
}

/// Returns the seconds for which the leader was cut off, if the election of another has ended that.
fn election(run: &Recording) -> Option<f64> {
    let fault = run.schedule.faults.first().filter(|fault| fault.error.is_none())?;
    let healed = run.recoveries.first()?.began.filter(|healed| *healed < spec::to_std(run.spec.time))?;
    Some(healed.as_secs_f64() - fault.start)
}
