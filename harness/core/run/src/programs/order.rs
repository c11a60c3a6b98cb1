//! What a supervisor is asked to do, and what it reports.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use grudge_linux::simulation::Computation;
use grudge_reports::WorldRecord;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::{RunFolder, WORLD};
use grudge_testbed::system::System;
use serde::{Deserialize, Serialize};

use super::trunks::protocol::Growth;
use super::{DIGESTS, computations};
use crate::sim::{Branch, Study};

/// The argument of `grudge world`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Order {
    /// The run's folder, with its test.
    pub folder: PathBuf,
    pub seed: u64,
    pub nodes: usize,
    /// Those of each machine; the seed chooses them if absent.
    pub processors: Option<u32>,
    /// The most calls that a thread makes before another gets its turn, unless that is as usual.
    pub longest_turn: Option<u32>,
    /// A folder that the programs see as empty, since it differs from run to run.
    pub hidden: Option<PathBuf>,
    /// Set if its system does without namespaces where the kernel refuses them.
    pub can_run_bare: bool,
    /// The earliest time of day at which the world may begin, since 1970.
    pub not_before: Duration,
    /// The computations that take time.
    pub computations: Vec<Computation>,
    /// The digests of an earlier run, with which this one is compared.
    pub expected: Option<PathBuf>,
    /// The times of the history whose calls are listed.
    pub traced: Option<Range<Duration>>,
    pub inspection: Option<Inspection>,
    /// Set to list the functions that the nodes enter.
    pub records_functions: bool,
    /// Present if the run is one of many, and not worth waiting for: it is given up when it is interrupted, or when its
    /// time has hardly passed in so much real time.
    pub patience: Option<Duration>,
    pub branch: Option<Branch>,
    /// Present if the run is the first of a [trunk](super::trunks), in whose folder its own lies.
    pub growth: Option<Growth>,
}

/// A look at a node in the middle of a run, which ends there.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Inspection {
    /// The time of the history.
    pub at: Duration,
    /// The index of the node.
    pub node: usize,
    /// The name of the process that the debugger gets; the one with the most threads if absent.
    pub process: Option<String>,
    pub tool: Tool,
    /// The variables that the tool gets beside those of the world.
    pub environment: Vec<(String, String)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Tool {
    /// gdb, with these further arguments.
    Debugger(Vec<String>),
    /// A shell in the node's folder, or this command there.
    Shell(Vec<String>),
}

/// The result of `grudge world`, beside the files of its guest.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub record: WorldRecord,
    /// The reason why the world could not go on.
    pub halt: Option<String>,
    /// The computation in which it has halted, if time that passes there might let it go on.
    pub computation: Option<Computation>,
    /// The time of the history at which a process of a node has last ended by itself.
    pub last_exit: Option<Duration>,
    /// The calls and options that the world has refused or ignored, in one sentence.
    pub limitations: Option<String>,
    /// The first point at which the run has left the expected one.
    pub divergence: Option<String>,
    /// The result of the tool of its inspection; absent unless it has come to that time.
    pub tool_has_succeeded: Option<bool>,
}

impl Order {
    /// Returns the order for a plain run.
    pub(super) fn of(folder: &RunFolder, spec: &TestSpec, system: &System) -> Order {
        Order {
            processors: spec.processors,
            can_run_bare: system.can_run_bare(),
            not_before: newest_certificate(system).unwrap_or_default(),
            ..Order::new(folder.path(), spec.start().seed, spec.nodes)
        }
    }

    /// Adds what a study asks for.
    pub(super) fn with(self, study: Study) -> Order {
        Order { records_functions: study.records_functions, patience: study.patience, branch: study.branch, ..self }
    }

    /// Makes it the order for a repetition of the run in a folder.
    pub(super) fn repeating(self, recorded: &Path) -> Order {
        let expected = recorded.join(WORLD).join(DIGESTS).canonicalize().ok();
        Order { expected, computations: computations::recorded_in(recorded), ..self }
    }

    pub(super) fn new(folder: &Path, seed: u64, nodes: usize) -> Order {
        Order {
            folder: std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned()),
            seed,
            nodes,
            processors: None,
            longest_turn: None,
            hidden: None,
            can_run_bare: false,
            not_before: Duration::ZERO,
            computations: Vec::new(),
            expected: None,
            traced: None,
            inspection: None,
            records_functions: false,
            patience: None,
            branch: None,
            growth: None,
        }
    }
}

/// Returns a time at which the certificates of a system's clients are valid: an hour after the last was written.
fn newest_certificate(system: &System) -> Option<Duration> {
    let tls = serde_json::to_value(system.tls.as_ref()?).ok()?;
    let files = tls.as_object()?.values().filter_map(|value| std::fs::metadata(value.as_str()?).ok());

    let newest = files.filter_map(|file| file.modified().ok()).max()?;
    Some(Duration::from_secs(newest.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_secs() + 3_600))
}
