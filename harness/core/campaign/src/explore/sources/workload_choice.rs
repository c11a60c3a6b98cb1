//! Chooses the workload of each new test.

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use crate::explore::chance::Chance;
use crate::explore::space::SearchSpace;
use crate::suite::shard::Shard;

/// Those of the runs without a main workload that draw from the whole API. Few requests of a server are sent by
/// any other workload.
const API_WORKLOAD: Chance = Chance::new(2, 5);

/// Returns one of the main workloads, that of the whole API, one of the basic ones, or the next of all in turn. `turns`
/// counts the last kind, over this search and the earlier ones.
pub(super) fn draw_workload(space: &SearchSpace, shard: Shard, turns: &mut usize, rng: &mut ChaCha8Rng) -> String {
    let favourites = if !space.is_of_front_ends() && space.effort.main_workload.draw(rng) {
        space.main_workloads()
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

    let turn = shard.item_of_round(*turns);
    *turns += 1;
    space.workloads[turn % space.workloads.len()].clone()
}
