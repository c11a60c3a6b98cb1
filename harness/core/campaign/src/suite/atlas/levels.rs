//! The levels of consistency of one row: what its system promises, and what its runs have refuted.

use std::time::Duration;

use grudge_checkers::history::History;
use grudge_checkers::ladder::{Ladder, Level};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::mentions;
use grudge_checkers::verdict::Verdict;
use grudge_testbed::client_binding;
use grudge_testbed::system::{Promise, System};
use serde::Serialize;

/// A column of the table with a level of consistency.
pub(super) struct LevelColumn {
    pub(super) title: &'static str,
    promise: Promise,
    /// The levels of the checker that must all hold.
    levels: &'static [Level],
}

/// The levels of the table, the strongest first.
pub(super) const LEVELS: [LevelColumn; 5] = [
    LevelColumn { title: "strong", promise: Promise::Strong, levels: &[Level::Linearizable] },
    LevelColumn { title: "sequential", promise: Promise::Sequential, levels: &[Level::Sequential] },
    LevelColumn {
        title: "session",
        promise: Promise::Session,
        levels: &[Level::ReadYourWrites, Level::MonotonicReads],
    },
    LevelColumn { title: "monotonic", promise: Promise::Monotonic, levels: &[Level::MonotonicReads] },
    LevelColumn { title: "eventual", promise: Promise::Eventual, levels: &[Level::Convergent] },
];

/// The limits of the search in one history; a level that needs more stays undecided.
const LIMITS: Limits = Limits { time: Duration::from_secs(20), memory: 1 << 30 };

/// The workloads whose reads one node answers alone, where a system has such reads.
const LOCAL_WORKLOADS: [&str; 3] = ["register-local", "register-unsynced", SETTLING_WORKLOAD];
/// The workload whose last reads are repeated until they agree.
const SETTLING_WORKLOAD: &str = "register-eventual";

/// Returns true if a system's promises are about the reads of this workload.
pub(super) fn has_promises(workload: &str) -> bool {
    workload == "register" || LOCAL_WORKLOADS.contains(&workload)
}

/// Returns true if the reads of this workload are other ones than the system's ordinary reads.
pub(super) fn reads_locally(system: &System, workload: &str) -> bool {
    LOCAL_WORKLOADS.contains(&workload) && client_binding(system).workloads().contains(&LOCAL_WORKLOADS[0])
}

/// A history that breaks a level.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Counterexample {
    /// The command of its run.
    pub command: String,
    /// The level that it breaks, as `grudge check --model` names it.
    pub model: &'static str,
    pub reason: String,
}

/// The knowledge about one level.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Finding {
    /// None if the system file does not say it.
    pub promised: Option<bool>,
    /// The number of runs in which it was proven to hold.
    pub held: usize,
    pub counterexample: Option<Counterexample>,
}

impl Finding {
    /// Returns the name of the verdict over all runs.
    pub fn verdict(&self) -> &'static str {
        match (&self.counterexample, self.held) {
            (Some(_), _) => "invalid",
            (None, 0) => "unknown",
            (None, _) => "valid",
        }
    }
}

/// A finding for each of [`LEVELS`].
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Findings(pub [Finding; 5]);

impl Findings {
    /// Returns the promises of a system under a workload, without any run.
    pub fn promised(system: &System, workload: &str) -> Findings {
        let promises = system.promises.as_ref().filter(|_| has_promises(workload)).and_then(|promises| {
            match reads_locally(system, workload) {
                true => promises.local_reads.as_ref(),
                false => Some(&promises.reads),
            }
        });

        Findings(LEVELS.map(|column| {
            let promised = promises.map(|list| list.iter().any(|promise| promise.implies(column.promise)));
            Finding { promised, ..Finding::default() }
        }))
    }

    /// Checks the history of registers that a command has made with this workload.
    pub fn of_run(mut history: History, workload: &str, command: &str) -> Findings {
        // Only some systems report versions: all are judged by their values alone.
        for event in &mut history.events {
            event.version = None;
        }
        let ladder = Ladder::of(&history, &LIMITS);

        Findings(LEVELS.map(|column| {
            // Only one workload gives the nodes their time to agree.
            let mut refutable =
                column.levels.iter().filter(|level| **level != Level::Convergent || workload == SETTLING_WORKLOAD);
            let counterexample = refutable.find_map(|level| match ladder.verdict(*level) {
                Verdict::Invalid { witness } => Some(Counterexample {
                    command: command.to_owned(),
                    model: level.name(),
                    reason: mentions::as_clients(&witness.reason),
                }),
                _ => None,
            });
            let has_held = column.levels.iter().all(|level| *ladder.verdict(*level) == Verdict::Valid);
            Finding { promised: None, held: has_held.into(), counterexample }
        }))
    }

    /// Adds the findings of other runs. An earlier counterexample stays.
    pub fn add(&mut self, other: Findings) {
        for (own, other) in self.0.iter_mut().zip(other.0) {
            own.held += other.held;
            own.counterexample = own.counterexample.take().or(other.counterexample);
        }
    }
}
