//! Chooses the workload of each new test.

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

use crate::explore::chance::Chance;
use crate::explore::space::SearchSpace;
use crate::suite::shard::Shard;

/// Those of the runs without a main workload that draw from the whole API. Few requests of a server are sent by
/// any other workload.
const API_WORKLOAD: Chance = Chance::new(2, 5);

pub(super) struct WorkloadChoice {
    /// The workloads that each get a test before the others are drawn, the first one last.
    untried: Vec<String>,
    shard: Shard,
}

impl WorkloadChoice {
    pub(super) fn new(space: &SearchSpace, shard: Shard, rng: &mut ChaCha8Rng) -> WorkloadChoice {
        let mut untried = Vec::new();

        if space.effort.tries_basic_workloads_first && !space.is_of_front_ends() && space.workloads.len() > 1 {
            untried = space.basic_workloads();
            untried.shuffle(rng);
            untried.extend(space.api_workload().map(|info| info.name.to_owned()));
        }
        WorkloadChoice { untried, shard }
    }

    /// Returns one of the main workloads, that of the whole API, one of the basic ones, or the next of all in turn.
    /// `turns` counts the last kind, over this search and the earlier ones.
    pub(super) fn next(&mut self, space: &SearchSpace, turns: &mut usize, rng: &mut ChaCha8Rng) -> String {
        let favourites = if !space.is_of_front_ends() && space.effort.main_workload.draw(rng) {
            space.main_workloads()
        } else if let Some(untried) = self.untried.pop() {
            vec![untried]
        } else if let Some(api) = space.api_workload()
            && API_WORKLOAD.draw(rng)
        {
            vec![api.name.to_owned()]
        } else if !space.is_of_front_ends() && rng.random() {
            space.basic_workloads()
        } else {
            Vec::new()
        };
        if let Some(workload) = favourites.choose(rng) {
            return workload.clone();
        }

        let turn = self.shard.item_of_round(*turns);
        *turns += 1;
        space.workloads[turn % space.workloads.len()].clone()
    }
}
