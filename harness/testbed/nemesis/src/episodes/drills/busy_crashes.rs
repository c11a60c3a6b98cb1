//! A script in which all nodes crash in the middle of their work, several times.
//!
//! No node is left that could repair the others, so a write that was acknowledged before it was on disk is lost.

use std::time::Duration;

use grudge_cluster::fault::Targets;

use crate::Trigger;
use crate::episodes::sketch::{SHORT_DOWNTIME, Sketch};

/// A crash may spare the latest writes, and the next write of a key hides a loss.
const CRASHES: usize = 5;
/// The least time between two crashes, in which clients connect again and write.
const MIN_WORK: Duration = Duration::from_secs(1);

pub(super) fn draw(sketch: &mut Sketch<'_>) {
    let Some(kind) = sketch.hardest_crash() else { return };

    let crash = sketch.fault_on(kind, &Targets::All);
    let working = Trigger::Calm((2 * sketch.recovery()).max(MIN_WORK));
    for _ in 0..CRASHES {
        sketch.push(working.clone().into(), crash.clone(), SHORT_DOWNTIME);
    }
}
