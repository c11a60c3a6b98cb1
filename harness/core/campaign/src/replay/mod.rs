//! Replay of a recorded run: turns its folder into a test that repeats its faults, and runs that.
//!
//! A run of an older release of Grudge may need `--system` even where the system file could be found.

mod deviation;
mod injected;
mod landmarks;

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::ValueEnum;
use grudge_checkers::verdict::Verdict;
use grudge_lab::{Budget, Lab, World};
use grudge_reports::{CheckRecord, Results, overall};
use grudge_run::FinishedRun;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::finding::Findings;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::nemesis::schedule::{ReplayTrigger, TargetMode};
use grudge_testbed::spec::{self, TestSpec};
use grudge_testbed::store::RunFolder;
use jiff::SignedDuration;
use serde::Serialize;

/// Triggers of the replayed faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReplayMode {
    /// The recorded times, on the recorded nodes; exact in simulation
    Time,
    /// The recorded events (a leader change, a number of operations, an earlier fault), on nodes in the same role
    Landmarks,
    /// The triggers and targets of the test's own script
    Script,
}

/// A recorded run.
#[derive(Clone, Debug)]
pub struct StoredRun {
    /// Its test.
    pub spec: TestSpec,
    /// Its faults with their times.
    pub schedule: Schedule,
    /// Its verdict.
    pub signature: VerdictSignature,
}

/// A verdict with the names of the checks that led to it, for comparing runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerdictSignature(Signature);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Signature {
    Valid,
    Unknown { checks: BTreeSet<String> },
    Invalid(Findings),
}

/// A test that repeats the faults of a recorded run.
#[derive(Clone, Debug)]
pub struct ReplayTest {
    /// The test, with a script in place of random faults.
    pub spec: TestSpec,
    /// Faults that the backend does not support, one sentence each.
    pub left_out: Vec<String>,
}

/// The result of a replay.
#[derive(Debug, Serialize)]
pub struct ReplaySummary {
    /// The verdict of the recorded run.
    pub recorded: String,
    /// Number of tries with the same verdict.
    pub came_back: usize,
    /// Faults that the backend does not support.
    pub left_out: Vec<String>,
    pub tries: Vec<ReplayTry>,
}

/// One run of a replay.
#[derive(Debug, Serialize)]
pub struct ReplayTry {
    /// Its verdict, with the checks that led to it.
    pub ended: String,
    /// Set if its verdict is that of the recorded run.
    pub came_back: bool,
    /// Its run folder.
    pub run: PathBuf,
    /// The first point at which it differs from the recorded run, if it should have been the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub difference: Option<String>,
    #[serde(flatten)]
    pub verdict: Verdict,
}

/// Opens the folder of a run that the user has named.
pub fn open_run(path: &Path) -> Result<RunFolder, Failure> {
    RunFolder::open(path).map_err(|error| Failure::BadArguments(format!("{error:#}")))
}

impl StoredRun {
    /// Reads a run folder.
    ///
    /// # Errors
    /// The folder holds no run, or the run did not finish.
    pub fn read(folder: &RunFolder) -> Result<StoredRun, Failure> {
        StoredRun::of(folder, &Results::read(folder)?)
    }

    /// Reads the rest of a run with these results.
    pub fn of(folder: &RunFolder, results: &Results) -> Result<StoredRun, Failure> {
        let spec = TestSpec::read(&folder.test())?;
        let schedule = results.faults_to_repeat(folder)?;
        let signature = VerdictSignature::of(&results.judgements);
        Ok(StoredRun { spec, schedule, signature })
    }

    /// Returns the way of replaying that is most likely to repeat this run in such a world.
    pub fn best_mode(&self, world: World) -> ReplayMode {
        // The author of a script has chosen the triggers that matter.
        let has_played_script =
            !self.spec.script.is_empty() && self.schedule.faults.iter().all(|fault| fault.error.is_none());

        if world.repeats_exactly() {
            ReplayMode::Time
        } else if has_played_script {
            ReplayMode::Script
        } else {
            ReplayMode::Landmarks
        }
    }

    /// Builds the test that replays this run in that world.
    #[must_use]
    pub fn to_test(&self, by: ReplayMode, world: impl Into<World>) -> ReplayTest {
        let world = world.into();
        let mut left_out = Vec::new();
        let mut supported = self.schedule.clone();
        for fault in supported.faults.iter_mut().filter(|fault| fault.error.is_none()) {
            if let Err(reason) = world.check_step(&fault.as_drawn(), &self.spec.system) {
                left_out.push(format!("at {:?}: {} ({reason})", fault.start_time(), fault.drawn));
                fault.error = Some(reason);
            }
        }

        let mut spec = TestSpec { faults: Vec::new(), ..self.spec.clone() };
        let time = spec::to_std(spec.time);
        match by {
            ReplayMode::Time => spec.script = supported.script(ReplayTrigger::Time, TargetMode::Done, time),
            ReplayMode::Landmarks => {
                let script = landmarks::script(&supported, time);
                spec.script = script.steps;
                spec.time = SignedDuration::try_from(script.time).unwrap_or(spec.time);
            }
            ReplayMode::Script => spec.script.retain(|step| world.check_step(step, &self.spec.system).is_ok()),
        }
        ReplayTest { spec, left_out }
    }

    /// Replays this run `tries` times, with run folders below `store`. Ctrl-C makes the current try the last.
    pub fn replay(&self, by: ReplayMode, lab: &mut Lab, tries: u32, store: &Path) -> Result<ReplaySummary, Failure> {
        if by == ReplayMode::Script && self.spec.script.is_empty() {
            let sentence = "--by script: the faults of this run were drawn; use `--by landmarks` or `--by time`";
            return Err(Failure::BadArguments(sentence.to_owned()));
        }

        let ReplayTest { spec, left_out } = self.to_test(by, lab.world());
        for sentence in &left_out {
            tracing::warn!("fault left out: {sentence}");
        }

        let judge = |run: &FinishedRun| {
            let replayed = Schedule::read(&run.folder.schedule()).unwrap_or_default();
            let deviation = left_out.first().map(|missing| format!("a fault was left out: {missing}"));
            let deviation = deviation.or_else(|| deviation::first(&self.schedule, &replayed));
            ReplayTry::of(&run.results, run.folder.path(), &self.signature, deviation)
        };

        // Where runs repeat exactly, the same seed would only be the same run again.
        let step = u64::from(lab.world().repeats_exactly());
        let seeds = (0..u64::from(tries)).map(|number| spec.seed.saturating_add(number * step));
        let tests = seeds.map(|seed| TestSpec { seed, ..spec.clone() });

        let tries = lab.collect(tests, Budget::UNLIMITED, |trial| Ok(judge(&trial.keep(store)?)))?;
        if tries.is_empty() {
            return Err(anyhow!("the replay was interrupted before its first try had a verdict").into());
        }

        Ok(self.summary(tries, left_out))
    }

    /// Lets `again` repeat this run as it was, so many times or until Ctrl-C.
    pub fn repeat(
        &self,
        count: u32,
        again: impl Fn() -> Result<FinishedRun, Failure>,
    ) -> Result<ReplaySummary, Failure> {
        let mut tries = Vec::new();
        while tries.len() < count as usize && (tries.is_empty() || !interrupt::requested()) {
            let FinishedRun { results, folder, .. } = again()?;
            let difference = results.environment.world.as_ref().and_then(|world| world.difference.clone());
            tries.push(ReplayTry { difference, ..ReplayTry::of(&results, folder.path(), &self.signature, None) });
        }
        Ok(self.summary(tries, Vec::new()))
    }

    fn summary(&self, tries: Vec<ReplayTry>, left_out: Vec<String>) -> ReplaySummary {
        let came_back = tries.iter().filter(|one| one.came_back).count();
        ReplaySummary { recorded: self.signature.to_string(), came_back, left_out, tries }
    }
}

impl ReplayTry {
    /// Compares the results of a try with the recorded verdict. `deviation` says how its faults came otherwise.
    fn of(results: &Results, run: &Path, signature: &VerdictSignature, deviation: Option<String>) -> ReplayTry {
        let run = run.to_owned();
        match deviation.filter(|_| results.verdict == Verdict::Valid) {
            Some(deviation) => {
                let reason = format!("no violation, but the faults were not the recorded ones: {deviation}");
                ReplayTry {
                    ended: "unknown".to_owned(),
                    came_back: false,
                    run,
                    verdict: Verdict::Unknown { reason },
                    difference: None,
                }
            }
            None => ReplayTry {
                ended: VerdictSignature::of(&results.judgements).to_string(),
                came_back: signature.reproduced_by(&results.judgements),
                run,
                verdict: results.verdict.clone(),
                difference: None,
            },
        }
    }
}

impl VerdictSignature {
    /// Returns the signature of these check results.
    #[must_use]
    pub fn of(judgements: &[CheckRecord]) -> VerdictSignature {
        VerdictSignature(match overall(judgements) {
            Verdict::Valid => Signature::Valid,
            Verdict::Invalid { .. } => Signature::Invalid(Findings::of(judgements)),
            Verdict::Unknown { .. } => {
                let undecided = judgements.iter().filter(|record| !record.finding && record.verdict != Verdict::Valid);
                Signature::Unknown { checks: undecided.map(|record| record.checker.clone()).collect() }
            }
        })
    }

    /// Returns true if a check has found a violation.
    pub fn is_invalid(&self) -> bool {
        matches!(self.0, Signature::Invalid(_))
    }

    /// Returns whether these check results have the same verdict and, unless it is `valid`, share a check that led to
    /// it. That check must have found the same anomaly or crash.
    #[must_use]
    pub fn reproduced_by(&self, judgements: &[CheckRecord]) -> bool {
        match (&self.0, VerdictSignature::of(judgements).0) {
            (Signature::Valid, Signature::Valid) => true,
            (Signature::Unknown { checks }, Signature::Unknown { checks: others }) => !checks.is_disjoint(&others),
            (Signature::Invalid(findings), Signature::Invalid(others)) => findings.overlaps(&others),
            _ => false,
        }
    }
}

impl fmt::Display for VerdictSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let listed = |checks: BTreeSet<&str>| Vec::from_iter(checks).join(", ");
        match &self.0 {
            Signature::Valid => f.write_str("valid"),
            Signature::Unknown { checks } => {
                write!(f, "unknown ({})", listed(checks.iter().map(String::as_str).collect()))
            }
            Signature::Invalid(findings) => write!(f, "invalid ({})", listed(findings.names().collect())),
        }
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::{Event, History, Process};
    use grudge_checkers::verdict::Witness;
    use grudge_run::sim;
    use grudge_testbed::fault::BackendKind;
    use grudge_testbed::nemesis::FaultSelector;
    use grudge_testbed::system::SystemRef;
    use jiff::Timestamp;

    use super::*;

    fn judged(checker: &str, verdict: &str, finding: bool) -> CheckRecord {
        let verdict = match verdict {
            "valid" => Verdict::Valid,
            "unknown" => Verdict::Unknown { reason: String::new() },
            _ => Verdict::Invalid { witness: Witness { key: None, reason: String::new(), events: Vec::new() } },
        };
        CheckRecord { finding, ..CheckRecord::required(checker, verdict) }
    }

    #[test]
    fn a_replay_without_some_of_the_faults_proves_nothing() {
        let history = History::default();
        let results =
            Results::new(crate::example_test(), Timestamp::UNIX_EPOCH, &history, Vec::new()).expect("no call is open");
        let verdict =
            |deviation| ReplayTry::of(&results, Path::new("run"), &VerdictSignature::of(&[]), deviation).verdict;
        assert_eq!(verdict(None), Verdict::Valid);

        let without = verdict(Some("at 1s: cpu leader 10 % (not supported in simulation)".to_owned()));
        assert!(matches!(&without, Verdict::Unknown { reason } if reason.contains("cpu leader")), "{without}");
    }

    #[test]
    fn a_verdict_is_reproduced_if_one_of_its_checks_fails_again() {
        let first =
            [judged("lock", "invalid", false), judged("replicas", "invalid", false), judged("set", "valid", false)];
        let signature = VerdictSignature::of(&first);
        assert_eq!(signature.to_string(), "invalid (lock, replicas)");
        assert!(signature.reproduced_by(&[judged("replicas", "invalid", false), judged("lock", "unknown", false)]));
        assert!(!signature.reproduced_by(&[judged("set", "invalid", false)]), "another promise");
        assert!(!signature.reproduced_by(&[judged("lock", "invalid", true)]), "a finding does not count");
        assert!(!signature.reproduced_by(&[judged("lock", "valid", false)]));

        let valid = VerdictSignature::of(&[judged("lock", "valid", false)]);
        assert_eq!(valid.to_string(), "valid");
        assert!(valid.reproduced_by(&[judged("set", "valid", false)]));
    }

    /// The clients' events are equal byte for byte. The nemesis's are not: they now name the nodes that were selected
    /// by role before.
    #[test]
    fn a_simulated_run_replayed_by_time_is_the_same_run() {
        for (system, seed) in [("zab", 1), ("zab", 2), ("raft", 1), ("raft", 2)] {
            let spec = TestSpec {
                system: system.into(),
                faults: FaultSelector::all(BackendKind::Simulation, SystemRef::from(system).replica()),
                bugs: Vec::new(),
                seed,
                time: SignedDuration::from_secs(20),
                rate: Some(50.0),
                ..crate::example_test()
            };

            let first = sim::run(&spec).expect("it can be simulated");
            let recorded = StoredRun { spec, schedule: first.schedule, signature: VerdictSignature::of(&[]) };
            let ReplayTest { spec, left_out } = recorded.to_test(ReplayMode::Time, BackendKind::Simulation);
            assert!(!spec.script.is_empty() && left_out.is_empty(), "{system}, seed {seed}");

            let second = sim::run(&spec).expect("it can be simulated");
            let clients = |history: &History| -> Vec<Event> {
                let events = history.events.iter().filter(|event| event.process != Process::Nemesis);
                events.cloned().map(|event| Event { index: 0, ..event }).collect()
            };
            assert_eq!(clients(&first.history), clients(&second.history), "{system}, seed {seed}");
        }
    }

    /// A replayed fault is waited for at least as long as it took to come in the recorded run.
    #[test]
    fn a_replay_by_landmarks_plays_faults_that_came_late() {
        let script = r#"
            step = [
                { when = { at = "12s" }, fault = { partition = "one" }, hold = "1s" },
                { when = { previous = "11s" }, fault = { pause = "one" }, hold = "200ms" },
            ]"#;

        let steps: toml::Table = script.parse().expect("a script");
        let spec = TestSpec {
            faults: Vec::new(),
            script: steps["step"].clone().try_into().expect("two steps"),
            bugs: Vec::new(),
            time: SignedDuration::from_secs(25),
            rate: Some(50.0),
            ..crate::example_test()
        };

        let first = sim::run(&spec).expect("it can be simulated");
        let recorded = StoredRun { spec, schedule: first.schedule, signature: VerdictSignature::of(&[]) };
        let ReplayTest { spec, .. } = recorded.to_test(ReplayMode::Landmarks, BackendKind::Simulation);
        let second = sim::run(&spec).expect("it can be simulated");
        let missed: Vec<_> = second.schedule.faults.iter().filter_map(|fault| fault.error.as_ref()).collect();
        assert!(missed.is_empty() && second.schedule.faults.len() == 2, "{missed:?}");
    }

    #[test]
    fn a_fault_that_was_not_proven_is_replayed() {
        let spec = TestSpec { bugs: Vec::new(), time: SignedDuration::from_secs(10), ..crate::example_test() };
        let store = tempfile::tempdir().expect("a temporary folder");
        let mut run = sim::run(&spec).expect("it can be simulated");
        run.schedule.faults[0].error = Some("not proven".to_owned());

        let mut saved = run.save(&spec, Timestamp::now(), store.path()).expect("a temporary folder");
        let error = |results: &Results| results.faults_to_repeat(&saved.folder).expect("saved").faults.remove(0).error;
        assert!(error(&saved.results).is_some());

        saved.results.faults[0].unproven = true;
        assert_eq!(error(&saved.results), None);
    }

    #[test]
    fn unsupported_faults_are_left_out_and_named() {
        let schedule = "[[fault]]\nstart = 1.5\nwhen = { calm = '1s' }\ndrawn = { thread = 'leader' }\nhold = '1s'\n\
                        [[fault]]\nstart = 4.0\nwhen = { calm = '1s' }\ndrawn = { kill = 'leader' }\n\
                        since = { leaders = 2, leader = '300ms', acknowledged = 7 }";
        let schedule: Schedule = toml::from_str(schedule).expect("a schedule");
        let recorded = StoredRun { spec: crate::example_test(), schedule, signature: VerdictSignature::of(&[]) };
        let ReplayTest { spec, left_out } = recorded.to_test(ReplayMode::Landmarks, BackendKind::Simulation);

        assert_eq!(left_out, ["at 1.5s: thread leader (fault `thread` is not supported in simulation)"]);
        assert_eq!(spec.script.len(), 1);
        assert_eq!(spec.script[0].to_string(), "after 2 leader changes and 300ms: kill leader");
        assert!(spec.faults.is_empty());
    }
}
