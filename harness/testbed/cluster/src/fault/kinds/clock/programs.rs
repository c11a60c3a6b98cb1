//! The programs that run on nodes, and requests to their clocks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_linux::clock::{
    ClockCommand, ClockReadOptions, ClockRequest, ClockSettings, OffsetStarts, ProcessClocks, ThreadAtChange,
    WholeNode, ask_with_nodes,
};
use grudge_linux::kernel::procfs::process::{Process, Stat};
use tokio::time::sleep;

use super::reading::assess;
use crate::cluster::ClusterState;
use crate::fault::{ClockReading, FaultError};

/// Interval between two looks at a program that the kernel is loading.
const LOADING_INTERVAL: Duration = Duration::from_millis(1);
/// Number of those looks. A program that takes longer is changed like any other that starts later.
const MAX_LOADING_LOOKS: usize = 1_000;

/// A program that runs in a process of a node. When the process executes another program, that one has clocks of its
/// own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RunningProgram {
    node: usize,
    pub pid: i32,
    /// The start address of its stack, which is random for each execution.
    stack: u64,
}

pub(super) type Programs = BTreeSet<RunningProgram>;

impl RunningProgram {
    fn of(node: usize, pid: i32) -> Option<RunningProgram> {
        // A process has no code, and so no clocks, while it loads a program and from early in its exit on.
        let stat = stat(pid).filter(|stat| stat.startcode != 0)?;
        Some(RunningProgram { node, pid, stack: stat.startstack })
    }

    pub(super) fn has_ended(self) -> bool {
        RunningProgram::of(self.node, self.pid) != Some(self)
    }
}

fn stat(pid: i32) -> Option<Stat> {
    Process::new(pid).and_then(|process| process.stat()).ok()
}

/// Returns all programs that run on these nodes.
pub(super) fn programs(state: &ClusterState, nodes: &[usize]) -> Programs {
    let of_node = |node: &usize| {
        let node = *node;
        let pids = state.processes[node].pids().unwrap_or_default();
        pids.into_iter().filter_map(move |pid| RunningProgram::of(node, pid))
    };
    nodes.iter().flat_map(of_node).collect()
}

/// Waits until the kernel has loaded the command of a node that was just started.
pub(super) async fn until_loaded(state: &ClusterState, node: usize) {
    let pid = state.processes[node].pid().as_raw();
    for _ in 0..MAX_LOADING_LOOKS {
        if !stat(pid).is_some_and(|stat| stat.startcode == 0 && stat.vsize != 0) {
            return;
        }
        sleep(LOADING_INTERVAL).await;
    }
}

/// Sends commands to the clocks of programs, and compares what they show afterwards with the settings.
pub(super) struct ClockCheck {
    /// The fault, for errors.
    pub fault: String,
    /// The names of all nodes.
    pub names: Vec<String>,
    pub settings: ClockSettings,
}

/// The outcome of a command.
#[derive(Default)]
pub(super) struct Outcome {
    pub since: OffsetStarts,
    /// The threads whose wall clock was changed.
    pub threads: Vec<ThreadAtChange>,
    /// The programs whose clocks agree with the settings.
    pub agreeing: BTreeMap<RunningProgram, AgreeingClocks>,
    /// The others, but for those that have ended meanwhile.
    pub failed: BTreeMap<RunningProgram, FaultError>,
}

/// The clocks of a program, as they were read and as a receipt has them.
pub(super) struct AgreeingClocks {
    pub seen: ProcessClocks,
    pub reading: ClockReading,
}

impl ClockCheck {
    /// Sends a command to all these programs, by one helper process.
    pub(super) async fn send(
        &self,
        programs: &Programs,
        order: ClockCommand,
        look: ClockReadOptions,
    ) -> Result<Outcome, FaultError> {
        self.send_with_nodes(programs, order, look, &mut Vec::new()).await
    }

    /// Does the same, and changes these nodes as a whole.
    pub(super) async fn send_with_nodes(
        &self,
        programs: &Programs,
        order: ClockCommand,
        look: ClockReadOptions,
        nodes: &mut Vec<WholeNode>,
    ) -> Result<Outcome, FaultError> {
        if programs.is_empty() && nodes.is_empty() {
            return Ok(Outcome::default());
        }

        let request = ClockRequest { pids: programs.iter().map(|program| program.pid).collect(), order, look };
        let answer = ask_with_nodes(&request, nodes).await.map_err(|cause| FaultError::failed(&self.fault, cause))?;
        let mut outcome = Outcome { since: answer.since, threads: answer.threads, ..Outcome::default() };

        for (program, seen) in programs.iter().zip(answer.seen) {
            let node = &self.names[program.node];
            let assessed = seen.and_then(|seen| {
                let reading = assess(node, program.pid, &seen, answer.since, &self.settings)?;
                Ok(AgreeingClocks { seen, reading })
            });

            match assessed {
                Ok(clocks) => {
                    outcome.agreeing.insert(*program, clocks);
                }
                Err(_) if program.has_ended() => {}
                Err(seen) => {
                    outcome.failed.insert(*program, self.unproven(node, &seen));
                }
            }
        }

        Ok(outcome)
    }

    pub(super) fn unproven(&self, node: &str, seen: &str) -> FaultError {
        FaultError::no_receipt(&self.fault, format!("{node}: {seen}"))
    }
}

impl Outcome {
    /// Returns the first failure, if there is one.
    pub(super) fn check(&self) -> Result<(), FaultError> {
        self.failed.values().next().cloned().map_or(Ok(()), Err)
    }
}
