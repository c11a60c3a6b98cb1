//! A run that has ended with a verdict, in whichever world.

use std::borrow::Cow;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use grudge_checkers::history::History;
use grudge_checkers::verdict::Verdict;
use grudge_nodes::runtime::sim::{Activity, Violation, ViolationKind};
use grudge_reports::{CheckRecord, EarlyEnd, FaultSpan, Triage};
use grudge_run::runner::history_file;
use grudge_run::sim::SimulatedRun;
use grudge_run::{FinishedRun, programs};
pub use grudge_testbed::cluster::role_after;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::file_calls::{self, FileCallRow};
use grudge_testbed::store::functions::{self, FunctionRow};
use grudge_testbed::store::lanes::{self, LaneEvent};
use grudge_testbed::store::messages::{self, MessageRecord};
use grudge_testbed::store::{self, RunFolder};
use grudge_workloads::check::Doubt;
use jiff::Timestamp;

use super::stores::TemporaryStore;

/// The time that an ordinary machine takes for a system call of a simulated program, with the computing before it.
const COST_OF_CALL: Duration = Duration::from_micros(50);
/// The same for setting up their world, and for reading its results.
const COST_OF_WORLD: Duration = Duration::from_millis(250);
/// The same for an operation of state machines, and for a second in which they only exchange heartbeats.
const COST_OF_OPERATION: Duration = Duration::from_micros(100);
const COST_OF_IDLE_SECOND: Duration = Duration::from_millis(1);

/// A finished run of a lab.
pub struct Trial {
    pub spec: TestSpec,
    /// The time of this machine that it took, with the start and the end of its cluster.
    pub took: Duration,
    record: Record,
}

enum Record {
    InMemory(Box<SimulatedRun>),
    InFolder(Box<StoredRecord>),
}

struct StoredRecord {
    run: FinishedRun,
    /// Set if it has shared saturated processors with other runs of its lab.
    was_crowded: bool,
    /// Present if its folder is removed unless it is kept.
    temporary: Option<TemporaryStore>,
}

/// What was seen of the nodes of a run.
pub enum Observations {
    /// All that they did, if the [job](super::Job::study) has asked for that.
    Steps(Vec<Activity>),
    /// What shows from outside: roles and log lines, file operations if the test records those, and the messages of
    /// Maelstrom's nodes.
    Signs { lanes: Vec<LaneEvent>, calls: Vec<FileCallRow>, messages: Box<dyn Iterator<Item = MessageRecord>> },
}

/// The early end of a run, for which its system is not to blame.
#[derive(Clone)]
pub struct Halt {
    pub cause: HaltCause,
    pub reason: String,
}

/// The causes that most likely hide a defect come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum HaltCause {
    /// A node has given up after its world had refused a call, or slowed it down. That may be a defect of either.
    Handicap,
    /// A thread has kept computing without any system call.
    Spin,
    /// Its campaign has lost its [patience](super::Study::patience).
    GivenUp,
    /// A program has done something that its world cannot simulate.
    Limit,
}

impl Trial {
    pub(super) fn simulated(spec: TestSpec, run: SimulatedRun) -> Trial {
        Trial { spec, took: run.wall, record: Record::InMemory(Box::new(run)) }
    }

    /// `was_crowded` is set if it has shared saturated processors with other runs of its lab.
    pub(super) fn stored(
        spec: TestSpec,
        run: FinishedRun,
        took: Duration,
        temporary: Option<TemporaryStore>,
        was_crowded: bool,
    ) -> Trial {
        Trial { spec, took, record: Record::InFolder(Box::new(StoredRecord { run, was_crowded, temporary })) }
    }

    /// Returns the results of its checks.
    pub fn judgements(&self) -> &[CheckRecord] {
        match &self.record {
            Record::InMemory(run) => &run.judgements,
            Record::InFolder(stored) => &stored.run.results.judgements,
        }
    }

    /// Returns true if its system was slow while other runs kept all processors busy, so that it may get a verdict alone.
    pub fn was_slowed_by_others(&self) -> bool {
        let is_slow = |record: &CheckRecord| matches!(record.doubt, Some(Doubt::Slow | Doubt::Late | Doubt::Busy));
        matches!(&self.record, Record::InFolder(stored) if stored.was_crowded) && self.judgements().iter().any(is_slow)
    }

    /// Returns the verdict that its report has.
    pub fn verdict(&self) -> Verdict {
        match &self.record {
            Record::InMemory(run) => run.verdict(),
            Record::InFolder(stored) => stored.run.results.verdict.clone(),
        }
    }

    /// Returns the class and the fingerprint that its report has, unless it is valid.
    pub fn triage(&self) -> Option<Triage> {
        match &self.record {
            Record::InMemory(run) => Triage::of(&self.spec.name(), &run.judgements, 0.0),
            Record::InFolder(stored) => stored.run.results.triage.clone(),
        }
    }

    /// Returns the longest time for which the machine stood still, in seconds.
    pub fn longest_stall(&self) -> f64 {
        match &self.record {
            Record::InMemory(_) => 0.0,
            Record::InFolder(stored) => stored.run.results.environment.longest_stall,
        }
    }

    pub fn leader_changes(&self) -> u64 {
        match &self.record {
            Record::InMemory(run) => run.leader_changes,
            Record::InFolder(stored) => stored.run.results.leader_changes.unwrap_or_default(),
        }
    }

    /// Returns the kinds of faults of its test that this machine cannot inject.
    pub fn left_out(&self) -> &[FaultKind] {
        match &self.record {
            Record::InMemory(_) => &[],
            Record::InFolder(stored) => &stored.run.results.environment.left_out,
        }
    }

    /// Returns the number of operations that its clients have invoked.
    pub fn operations(&self) -> u64 {
        match &self.record {
            Record::InMemory(run) => run.operations(),
            Record::InFolder(stored) => stored.run.results.total().sum(),
        }
    }

    /// Returns its length by the clock of its world.
    pub fn length(&self) -> Duration {
        match &self.record {
            Record::InMemory(run) => run.simulated,
            Record::InFolder(stored) => {
                let results = &stored.run.results;
                Duration::from_secs_f64(
                    results.environment.world.as_ref().map_or(results.seconds, |world| world.seconds),
                )
            }
        }
    }

    /// Returns the time that it costs. Where runs repeat exactly, this is estimated from what it has done, and so is the
    /// same on every machine.
    pub fn work(&self) -> Duration {
        match &self.record {
            Record::InMemory(run) => {
                let waiting = COST_OF_IDLE_SECOND.mul_f64(run.simulated.as_secs_f64());
                waiting + COST_OF_OPERATION.mul_f64(run.operations() as f64)
            }
            Record::InFolder(stored) => {
                let Some(world) = &stored.run.results.environment.world else { return self.took };

                // A start that it shares with other tests is made once for all.
                let shared = if self.spec.start_seed.is_some() { world.calls_of_start } else { 0 };
                COST_OF_WORLD + COST_OF_CALL.mul_f64((world.calls - shared) as f64)
            }
        }
    }

    /// Returns a digest of its history and its faults, if another run can have the same.
    pub fn digest(&self) -> anyhow::Result<Option<u32>> {
        match &self.record {
            Record::InMemory(run) => run.digest().map(Some),
            Record::InFolder(stored) => {
                Ok(stored.run.results.environment.world.as_ref().map(|world| crc32fast::hash(world.digest.as_bytes())))
            }
        }
    }

    /// Returns the reason why its world could not run it to its end, if so.
    pub fn halt(&self) -> Option<Halt> {
        let is_of_world =
            |record: &&CheckRecord| record.checker == programs::CHECK || record.doubt == Some(Doubt::Handicap);
        let reason = self.judgements().iter().find(is_of_world)?.verdict.reason()?;
        let Record::InFolder(stored) = &self.record else { return None };

        let world = stored.run.results.environment.world.as_ref()?;
        let cause = match world.early_end {
            Some(EarlyEnd::GivenUp) => HaltCause::GivenUp,
            Some(EarlyEnd::Spin) => HaltCause::Spin,
            _ if world.refusal.is_some() => HaltCause::Handicap,
            None if world.slowdown.is_some() => HaltCause::Handicap,
            _ => HaltCause::Limit,
        };
        Some(Halt { cause, reason: reason.to_owned() })
    }

    /// Returns its faults as its report lists them.
    pub fn faults(&self) -> Vec<FaultSpan> {
        match &self.record {
            Record::InMemory(run) => run.results(&self.spec, Timestamp::UNIX_EPOCH).faults,
            Record::InFolder(stored) => stored.run.results.faults.clone(),
        }
    }

    /// Returns its faults, for a test that repeats them.
    pub fn schedule(&self) -> Result<Schedule, Failure> {
        match &self.record {
            Record::InMemory(run) => Ok(run.schedule.clone()),
            Record::InFolder(stored) => stored.run.results.faults_to_repeat(&stored.run.folder),
        }
    }

    pub fn history(&self) -> anyhow::Result<Cow<'_, History>> {
        match &self.record {
            Record::InMemory(run) => Ok(Cow::Borrowed(&run.history)),
            Record::InFolder(stored) => Ok(Cow::Owned(history_file::read(&stored.run.folder.history())?)),
        }
    }

    pub fn into_history(self) -> anyhow::Result<History> {
        match self.record {
            Record::InMemory(run) => Ok(run.history),
            Record::InFolder(_) => self.history().map(Cow::into_owned),
        }
    }

    /// Hands out what was seen of its nodes. A second call may find nothing.
    pub fn take_observations(&mut self) -> Observations {
        match &mut self.record {
            Record::InMemory(run) => Observations::Steps(std::mem::take(&mut run.activity)),
            Record::InFolder(stored) => {
                let folder = &stored.run.folder;
                Observations::Signs {
                    lanes: lanes::read(&folder.lanes()),
                    calls: file_calls::read(folder.path()),
                    messages: Box::new(messages::read(folder.path())),
                }
            }
        }
    }

    /// Returns the first invariant that a step of its state machines has broken, and the time at which its history
    /// began. Both are on the clock of its world.
    pub fn first_broken_invariant(&self) -> Option<(Violation, Duration)> {
        let Record::InMemory(run) = &self.record else { return None };

        // Work that is never finished shows only at a deadline.
        let of_steps = run.violations.iter().filter(|violation| violation.kind != ViolationKind::Unfinished);
        Some((of_steps.min_by_key(|violation| violation.at)?.clone(), run.start))
    }

    /// Returns the functions of its nodes' programs, if the [job](super::Job::study) has asked for them.
    pub fn functions(&self) -> Vec<FunctionRow> {
        match &self.record {
            Record::InMemory(_) => Vec::new(),
            Record::InFolder(stored) => functions::read(stored.run.folder.path()),
        }
    }

    /// Gives it a folder in `store` that stays, with its report. One that lasts already stays where it is.
    pub fn keep(mut self, store: &Path) -> Result<FinishedRun, Failure> {
        self.preserve(store)?;
        match self.record {
            Record::InMemory(run) => run.save(&self.spec, Timestamp::now(), store),
            Record::InFolder(stored) => Ok(stored.run),
        }
    }

    /// Moves its folder to `store` if that is temporary. A run without a folder can be repeated, and gets none.
    pub fn preserve(&mut self, store: &Path) -> Result<(), Failure> {
        let stored = match &mut self.record {
            Record::InFolder(stored) if stored.temporary.is_some() => stored,
            _ => return Ok(()),
        };

        if programs::lacks_data(&stored.run) {
            stored.run = programs::conclude(programs::run_without_snapshots(&stored.run, store)?)?;
            stored.temporary = None;
            return Ok(());
        }

        let results = &stored.run.results;
        let is_simulated = results.environment.simulated;
        let kept = RunFolder::create(
            store,
            &format!("{}{}", results.backend().folder_prefix(), results.test),
            results.started,
        )?;
        let moved = fs::remove_dir(kept.nodes()).and_then(|()| fs::rename(stored.run.folder.path(), kept.path()));
        moved.with_context(|| format!("cannot move a run to {}: {}", kept.path().display(), store::ADVICE))?;

        stored.run = match is_simulated {
            true => programs::conclude(FinishedRun::new(stored.run.results.clone(), kept))?,
            false => FinishedRun::new(grudge_reports::rewrite(&kept)?, kept),
        };
        stored.temporary = None;
        Ok(())
    }
}
