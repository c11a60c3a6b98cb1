//! Crashes a node at each call on its files in turn.
//!
//! Most defects of recovery need just one crash, between two particular calls: Pillai et al., "All File Systems Are Not
//! Created Equal", 2014. A search on real processes has time for only a few hundred faults, so it cannot leave to chance
//! that each call gets one.

use std::time::Duration;

use rand::seq::IndexedRandom;

use super::cues::Occasion;
use super::sketch::Sketch;
use crate::fault::{Fault, FaultKind, Targets};

/// A healthy node is given so long to make a call, beyond a recovery. Chores such as snapshots come every few seconds.
const PATIENCE: Duration = Duration::from_secs(5);

/// Returns true if nodes can be crashed, and a call has had few crashes so far.
pub(super) fn fits(sketch: &Sketch<'_>) -> bool {
    FaultKind::CRASHES.into_iter().any(|kind| sketch.has(kind)) && sketch.palette.cues.has_crash_points()
}

/// Brings about the occasion on which nodes make a call, and crashes the one that makes it.
pub(super) fn crash_point(sketch: &mut Sketch<'_>) {
    let (occasion, call) = sketch.palette.cues.draw_crash_point(sketch.rng).expect("the pattern fits");
    let patience = PATIENCE + sketch.recovery();

    let moment = match cause(sketch, occasion) {
        None => sketch.opening_with(call, patience),
        Some((fault, hold)) => {
            let opening = sketch.timed_opening();
            sketch.push(opening, fault, hold);
            sketch.wait_for(call, hold)
        }
    };

    let crash = sketch.crash(&Targets::AtTrigger);
    let hold = sketch.brief();
    sketch.push(moment, crash, hold);
}

/// Draws a fault that leads to an occasion, with its duration. Returns none if a healthy cluster has to do.
fn cause(sketch: &mut Sketch<'_>, occasion: Occasion) -> Option<(Fault, Duration)> {
    let (kind, targets) = match occasion {
        Occasion::Calm => return None,
        Occasion::Action => {
            let procedure = *sketch.procedures().choose(sketch.rng)?;
            return Some((sketch.fault_of(procedure), sketch.brief()));
        }
        Occasion::Restart => (sketch.outage_among(|kind| kind.about().keeps_down)?, Targets::One),
        Occasion::Rejoin => (sketch.outage_kind(&Targets::One)?, Targets::One),
        Occasion::Loss => {
            let targets = sketch.targets(&[(Targets::Leader, 1)]);
            (sketch.outage_kind(&targets)?, targets)
        }
    };
    Some((sketch.fault_on(kind, &targets), sketch.hold()))
}
