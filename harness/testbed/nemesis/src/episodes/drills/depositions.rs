//! A script in which the leader is cut off from the other nodes, while its clients go on using it.
//!
//! Until it resigns, it may answer reads with what its successor has overwritten. It also logs writes that are never
//! committed. When it is back, it must neither acknowledge those nor win an election by them.

use std::time::Duration;

use grudge_cluster::fault::{FaultKind, Targets};

use crate::Trigger;
use crate::episodes::sketch::{Sketch, Wait};

/// Who wins an election is a matter of luck, so each episode comes several times.
const ROUNDS: usize = 2;

pub(super) fn draw(sketch: &mut Sketch<'_>) {
    if !sketch.palette.roles.leader || !sketch.has(FaultKind::Partition) {
        return;
    }

    for _ in 0..ROUNDS {
        return_to_successor(sketch);
        return_to_election(sketch);
    }
}

/// The leader comes back when its successor has worked for a while, and its own clients still wait.
fn return_to_successor(sketch: &mut Sketch<'_>) {
    let index = depose(sketch);

    let step = &mut sketch.steps[index];
    step.until = Some(Trigger::Leader { nth: 1, then: sketch.palette.scale.election });
    step.anyway = true;
}

/// The leader comes back when its successor is cut off. That is so soon that the old leader has the longest log.
fn return_to_election(sketch: &mut Sketch<'_>) {
    let first = depose(sketch);

    let election = sketch.palette.scale.election;
    let elected = sketch.wait_for(Trigger::Leader { nth: 1, then: election / 8 }, election);
    cut_off_leader(sketch, elected, election + sketch.recovery());
    sketch.end_with_last_step(first, Duration::ZERO);
}

/// Cuts the leader off once the cluster has settled, and returns the index of that step.
fn depose(sketch: &mut Sketch<'_>) -> usize {
    // A leader that comes back may cause one more election.
    let settled = Trigger::Calm(2 * sketch.recovery());

    cut_off_leader(sketch, settled.into(), 4 * sketch.recovery());
    sketch.steps.len() - 1
}

fn cut_off_leader(sketch: &mut Sketch<'_>, when: Wait, hold: Duration) {
    let fault = sketch.fault_on(FaultKind::Partition, &Targets::Leader);
    sketch.push(when, fault, hold);
}
