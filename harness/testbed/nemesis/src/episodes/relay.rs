//! The relay: an outage that moves from node to node at the steps of a recovery.
//!
//! The node that was away comes back when the next one leaves, so a quorum is always about to form. The cluster goes
//! through many elections and synchronisations in a short time, and finishes few of them.
//!
//! Four or more nodes may also be split into halves.

use std::time::Duration;

use grudge_cluster::fault::{Fault, FaultKind, PartitionFault, PartitionShape, Targets};
use rand::RngExt;

use super::cues::Occasion;
use super::sketch::{Sketch, Wait, occasion_after};
use super::{Approach, Tempo};

/// Draws a relay of two to five hops.
pub(super) fn relay(sketch: &mut Sketch<'_>) {
    // Defects that need the same kind of fault several times would hardly get it from independent choices.
    let kind = sketch.outage_kind(&Targets::One).filter(|_| sketch.chance(60));

    let opening = sketch.opening();
    let targets = sketch.targets(&[(Targets::Leader, 4), (Targets::One, 1)]);
    let away = leave(sketch, opening, kind, &targets);

    // Nothing is to be waited for after the loss of a follower, but the others get ahead of it.
    let moment = if targets == Targets::Leader { next_moment(sketch) } else { sketch.progress() };
    let hops = sketch.rng.random_range(1..=4);
    run_hops(sketch, vec![away], moment, kind, hops);
}

/// Takes the steps of an approach, and goes on as a relay at its moment.
pub(super) fn break_in(sketch: &mut Sketch<'_>, approach: &Approach) {
    sketch.steps.clone_from(&approach.steps);

    let moment = sketch.end_of(approach);
    let hops = if sketch.chance(60) { 1 } else { 2 };
    run_hops(sketch, approach.in_force.clone(), moment, None, hops);
}

/// Adds hops from a moment on. `away` has the steps whose faults are in force then.
fn run_hops(sketch: &mut Sketch<'_>, mut away: Vec<usize>, mut moment: Wait, kind: Option<FaultKind>, hops: u32) {
    for hop in 1..=hops {
        let next = hand_over(sketch, moment, kind);
        for earlier in std::mem::replace(&mut away, vec![next]) {
            if sketch.chance(80) {
                let then = if sketch.chance(70) { Duration::ZERO } else { sketch.brief() };
                sketch.end_with_last_step(earlier, then);
            }
        }

        if hop == hops {
            let is_slow = sketch.palette.tempo == Tempo::Slow;
            let hold = if is_slow { sketch.long() } else { sketch.time(sketch.recovery(), 100, 220) };
            sketch.steps[next].hold = Some(hold);
            return;
        }
        moment = next_moment(sketch);
    }
}

/// Draws the moment of the next hop: when clients are served again, in the middle of that work, in the return of a
/// node, or in the election.
fn next_moment(sketch: &mut Sketch<'_>) -> Wait {
    let returning = sketch.steps.iter().rev().skip(1).find(|step| step.until.is_some());
    let comeback = returning.map(|step| occasion_after(&step.fault));

    let occasion = match sketch.rng.random_range(0..100) {
        0..22 => return sketch.progress(),
        22..36 => Occasion::Calm,
        36..58 => comeback.unwrap_or(Occasion::Loss),
        _ => Occasion::Loss,
    };
    sketch.moment(occasion, None, Duration::ZERO)
}

/// Takes the next node away, and returns the index of that step. Now and then nodes crash at the same moment, and have
/// only their disks to remind them of it.
fn hand_over(sketch: &mut Sketch<'_>, moment: Wait, kind: Option<FaultKind>) -> usize {
    let here = if moment.has_node() { 20 } else { 0 };

    if moment.has_node() && sketch.chance(25) {
        crash(sketch, moment, &Targets::AtTrigger);
        return leave(sketch, Wait::AT_ONCE, kind, &Targets::One);
    }

    // Among four or more nodes a leader can also be cut off in company, and go on with those that are with it.
    let can_split = sketch.palette.nodes >= 4 && sketch.outage_among(|kind| kind == FaultKind::Partition).is_some();
    if can_split && sketch.chance(35) {
        return stay_away(sketch, moment, PartitionFault(PartitionShape::Halves).into());
    }

    let targets = sketch.targets(&[(Targets::AtTrigger, here), (Targets::Leader, 4), (Targets::One, 1)]);
    let away = leave(sketch, moment, kind, &targets);
    if sketch.chance(35) {
        crash(sketch, Wait::AT_ONCE, &Targets::All);
    }
    away
}

/// Adds an outage that outlasts an election, of this kind if there is one. Returns the index of its step.
fn leave(sketch: &mut Sketch<'_>, moment: Wait, kind: Option<FaultKind>, targets: &Targets) -> usize {
    let fault = match kind {
        Some(kind) => sketch.fault_on(kind, targets),
        None => sketch.outage(targets),
    };
    stay_away(sketch, moment, fault)
}

fn stay_away(sketch: &mut Sketch<'_>, moment: Wait, fault: Fault) -> usize {
    let hold = sketch.time(sketch.recovery(), 150, 300);
    sketch.push(moment, fault, hold);
    sketch.steps.len() - 1
}

fn crash(sketch: &mut Sketch<'_>, moment: Wait, targets: &Targets) {
    let fault = sketch.crash(targets);
    let hold = sketch.elections(1, 20);
    sketch.push(moment, fault, hold);
}
