//! All that a run depends on beside its programs, and what is to be recorded of it.

use std::fs::File;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use grudge_linux::simulation::Computation;

/// The settings of a world.
#[derive(Debug)]
pub struct Settings {
    /// The seed of all random choices.
    pub seed: u64,
    /// The number of nodes.
    pub nodes: usize,
    /// The number of processors of each machine, at most 64; the seed chooses one or two if absent.
    pub processors: Option<u32>,
    /// The most calls that a thread makes before another gets its turn.
    pub longest_turn: u32,
    /// The time of day at the beginning, since 1970.
    pub epoch: Duration,
    /// The folder with the files of this run. They count as written at the beginning, and are no inputs.
    pub folder: PathBuf,
    /// The time after which a thread that makes no call halts the world: simulated time in a cycle, and otherwise CPU time.
    pub spin_limit: Duration,
    /// Returns true once nobody wants to wait that long. A thread that computes then halts the world soon.
    pub is_interrupted: fn() -> bool,
    /// The computations that take time, as [earlier runs](crate::Record::computation) have named them.
    pub computations: Vec<Computation>,
    /// A file that gets two bytes of the digest after each call.
    pub digests: Option<File>,
    /// That file of an earlier run, with which this one is compared.
    pub expected: Option<File>,
    /// The calls that are to be listed.
    pub trace: Option<Trace>,
    /// Set to record the [functions](crate::World::functions) that nodes enter.
    pub records_functions: bool,
    /// The time of the history at which the world stands still, so that it can be looked into.
    pub stop_at: Option<Duration>,
}

/// A list of the calls that nodes and clients make.
#[derive(Debug)]
pub struct Trace {
    /// The times of the history at which they are listed.
    pub times: Range<Duration>,
    /// The file that gets a line for each.
    pub file: File,
}

impl Settings {
    /// The usual [`Settings::epoch`]: the beginning of 2026.
    pub const USUAL_EPOCH: Duration = Duration::from_secs(1_767_225_600);

    /// The usual [`Settings::longest_turn`].
    pub const USUAL_TURN: u32 = 64;

    /// Returns the settings of a world that records nothing.
    pub fn new(seed: u64, nodes: usize, folder: PathBuf) -> Settings {
        Settings {
            seed,
            nodes,
            processors: None,
            longest_turn: Settings::USUAL_TURN,
            epoch: Settings::USUAL_EPOCH,
            folder,
            spin_limit: Duration::from_secs(20),
            is_interrupted: || false,
            computations: Vec::new(),
            digests: None,
            expected: None,
            trace: None,
            records_functions: false,
            stop_at: None,
        }
    }
}
