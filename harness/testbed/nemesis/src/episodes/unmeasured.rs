//! Episodes among the random faults of a single run, whose system nobody has measured.

use std::time::Duration;

use grudge_cluster::fault::targets::KnownRoles;
use grudge_cluster::fault::{BackendKind, FaultKind};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::cues::Cues;
use super::{Palette, Tempo, TimeScale, log_uniform};
use crate::{EPISODE_STREAM, FaultSelector, Step, Trigger};

/// The faults of these episodes. They destroy no data, however they overlap.
const KINDS: [FaultKind; 5] =
    [FaultKind::Partition, FaultKind::Pause, FaultKind::Kill, FaultKind::Stop, FaultKind::Power];

/// The limits of the time that an election is guessed to take, in milliseconds.
const BUILT_IN_ELECTION: [u64; 2] = [300, 600];
const FOREIGN_ELECTION: [u64; 2] = [500, 3_000];

/// The cluster of a run, as far as it is known before its start.
#[derive(Clone, Copy)]
pub struct Outline {
    pub nodes: usize,
    pub is_built_in: bool,
    /// The time to live of sessions and leases.
    pub ttl: Duration,
}

/// A source of episodes that guesses the system's times anew for each.
pub(crate) struct UnmeasuredEpisodes {
    faults: Vec<FaultSelector>,
    outline: Outline,
    rng: ChaCha8Rng,
}

impl UnmeasuredEpisodes {
    /// Returns none unless one of the faults can take any node out of the cluster.
    pub(crate) fn new(seed: u64, faults: &[FaultSelector], outline: Outline) -> Option<UnmeasuredEpisodes> {
        let usable = KINDS.into_iter().map(FaultSelector::Any).filter(|selector| faults.contains(selector));
        let faults: Vec<FaultSelector> = usable.collect();
        if faults.is_empty() {
            return None;
        }

        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(EPISODE_STREAM);
        Some(UnmeasuredEpisodes { faults, outline, rng })
    }

    /// Draws an episode that begins after a calm of this length.
    pub(crate) fn draw(&mut self, roles: KnownRoles, calm: Duration) -> Vec<Step> {
        let Outline { nodes, is_built_in, ttl } = self.outline;
        let [low, high] = if is_built_in { BUILT_IN_ELECTION } else { FOREIGN_ELECTION };
        let election = Duration::from_millis(log_uniform(&mut self.rng, low, high));

        let palette = Palette {
            operations: &[],
            faults: &self.faults,
            may_cut_clients: false,
            message_effects: None,
            nodes,
            roles,
            // A test has the same plan on every backend, and the simulator has the fewest forms of faults.
            backend: BackendKind::Simulation,
            scale: TimeScale { election, restart: election / 3, ttl, snapshot_every: None },
            tempo: Tempo::Fast,
            cues: &Cues::default(),
        };

        let mut steps = palette.episode(&mut self.rng);
        steps[0].when = Trigger::Calm(calm);
        steps
    }
}
