//! The patterns of episodes. A new one is a function, and a line in [`PATTERNS`].
//!
//! Three in ten episodes add slow disks or links, to widen the windows between the steps of a protocol.

use std::time::Duration;

use grudge_cluster::fault::{Fault, FaultKind, PartitionFault, PartitionShape, Targets};
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};

use super::cues::{Cue, Occasion};
use super::relay::relay;
use super::sketch::{Sketch, Wait, named, occasion_after};
use super::{Weight, forms};
use crate::Trigger;

/// A way in which a cluster gets into trouble.
struct Pattern {
    draw: fn(&mut Sketch<'_>),
    weight: Weight,
    /// Returns false for a cluster or for faults with which it would do nothing.
    fits: fn(&Sketch<'_>) -> bool,
}

const PATTERNS: [Pattern; 11] = [
    Pattern { draw: single, weight: Weight { fast: 1, slow: 10 }, fits: |_| true },
    Pattern { draw: burst, weight: Weight { fast: 3, slow: 3 }, fits: |_| true },
    Pattern { draw: relay, weight: Weight { fast: 20, slow: 3 }, fits: |sketch| sketch.palette.nodes > 2 },
    Pattern { draw: laggard, weight: Weight { fast: 2, slow: 5 }, fits: |sketch| sketch.palette.nodes > 1 },
    Pattern { draw: relapse, weight: Weight { fast: 1, slow: 2 }, fits: |_| true },
    Pattern { draw: blackout, weight: Weight { fast: 1, slow: 2 }, fits: |_| true },
    Pattern { draw: ambush, weight: Weight { fast: 1, slow: 3 }, fits: |_| true },
    Pattern { draw: mishap, weight: Weight { fast: 4, slow: 8 }, fits: |sketch| !sketch.procedures().is_empty() },
    Pattern { draw: scramble, weight: Weight { fast: 6, slow: 8 }, fits: |sketch| sketch.has(FaultKind::Preempt) },
    Pattern { draw: breakdown, weight: Weight { fast: 1, slow: 2 }, fits: |sketch| sketch.has(FaultKind::Disk) },
    Pattern { draw: lull, weight: Weight { fast: 1, slow: 4 }, fits: |sketch| sketch.palette.may_cut_clients },
];

/// Draws an episode of any pattern. Some take place in a cluster that is slow.
pub(super) fn draw(sketch: &mut Sketch<'_>) {
    let slowness = if sketch.chance(30) { forms::slowness(sketch) } else { None };
    match slowness {
        Some(fault) => during(sketch, fault, any_pattern),
        None => any_pattern(sketch),
    }
}

/// Draws a pattern that leads to an occasion.
pub(super) fn draw_for(sketch: &mut Sketch<'_>, occasion: Occasion) {
    match occasion {
        Occasion::Restart | Occasion::Rejoin if sketch.palette.nodes > 1 && sketch.chance(50) => laggard(sketch),
        Occasion::Action if !sketch.procedures().is_empty() => mishap(sketch),
        _ => any_pattern(sketch),
    }
}

/// Opens an episode with a fault that lasts until just after the last of those that `draw` adds.
pub(super) fn during(sketch: &mut Sketch<'_>, fault: Fault, draw: impl FnOnce(&mut Sketch<'_>)) {
    let opening = sketch.timed_opening();
    sketch.push(opening, fault, Duration::ZERO);
    draw(sketch);

    let length = sketch.palette.length(&sketch.steps[1..]);
    sketch.steps[0].hold = Some(Duration::from_secs(2 * length.as_secs() + 1));

    let then = sketch.elections(10, 300);
    sketch.end_with_last_step(0, then);
}

fn any_pattern(sketch: &mut Sketch<'_>) {
    let tempo = sketch.palette.tempo;
    let patterns: Vec<&Pattern> = PATTERNS.iter().filter(|pattern| (pattern.fits)(sketch)).collect();
    let pattern = patterns.choose_weighted(sketch.rng, |pattern| pattern.weight.at(tempo)).expect("some always fit");
    (pattern.draw)(sketch);
}

/// One fault in any form. Some outlast sessions and leases.
fn single(sketch: &mut Sketch<'_>) {
    let opening = sketch.opening();
    let targets = sketch.targets(&[(Targets::Leader, 3), (Targets::One, 1)]);
    let fault = if sketch.chance(65) { sketch.outage(&targets) } else { sketch.any_fault() };
    let hold = if sketch.chance(60) { sketch.time(sketch.palette.scale.ttl, 110, 160) } else { sketch.long() };
    sketch.push(opening, fault, hold);
}

/// A fault, and more of them during the election and the recovery that it causes.
fn burst(sketch: &mut Sketch<'_>) {
    let opening = sketch.opening();
    let targets = sketch.targets(&[(Targets::Leader, 6), (Targets::One, 1), (Targets::Followers, 2)]);
    let fault = if sketch.chance(80) { sketch.outage(&targets) } else { sketch.any_fault() };
    let hold = sketch.hold();
    sketch.push(opening, fault, hold);
    sketch.maybe_end_at_cue();

    for _ in 0..sketch.rng.random_range(1..=4) {
        follow_up(sketch);
    }
}

/// A node falls behind while the others go on, restart or leave. It is hit when it comes back.
fn laggard(sketch: &mut Sketch<'_>) {
    let mut names = shuffled_names(sketch);
    let node = names.pop().expect("a cluster has a node");
    let opening = sketch.opening();
    let absence = sketch.outage(&named(&node));
    let occasion = occasion_after(&absence);
    let lag = sketch.long();
    sketch.push(opening, absence, lag);

    // Some wait for a snapshot, after which the log no longer has what the node lacks.
    let snapshot_every = sketch.palette.scale.snapshot_every;
    let mut left = lag;
    if let Some(nth) = snapshot_every.filter(|_| sketch.chance(25)) {
        let step = sketch.steps.last_mut().expect("it was just pushed");
        left = 3 * lag;
        step.until = Some(Trigger::Acknowledged { nth, then: Duration::ZERO });
        step.hold = Some(left);
        step.anyway = true;
    } else if !names.is_empty() && sketch.chance(70) {
        let delay = sketch.time(lag, 30, 95);
        left = lag.saturating_sub(delay);
        meanwhile(sketch, &names, delay, left);
    }

    if sketch.chance(80) {
        let moment = sketch.moment(occasion, Some(&node), left);
        let targets = sketch.targets(&[(named(&node), 6), (Targets::Leader, 2), (Targets::All, 2)]);
        hit(sketch, moment, &targets);
    }
    for _ in 0..sketch.rng.random_range(0..=2) {
        follow_up(sketch);
    }
}

/// Disturbs the other nodes while one is away, which it will be for `left` more.
fn meanwhile(sketch: &mut Sketch<'_>, others: &[String], delay: Duration, left: Duration) {
    let (targets, hold) = match sketch.rng.random_range(0..4) {
        0 => (Targets::Nodes(others.to_vec()), sketch.brief()),
        1 => (sketch.targets(&[(Targets::Leader, 1)]), sketch.hold()),
        _ => {
            // The cluster then needs the node that is behind for its quorum.
            let away = others[..((sketch.palette.nodes - 1) / 2).max(1)].to_vec();
            (Targets::Nodes(away), left + sketch.time(sketch.recovery(), 30, 300))
        }
    };

    let fault = sketch.outage(&targets);
    sketch.push(Trigger::Previous(delay).into(), fault, hold);
}

/// The same node is hit again and again while it recovers.
fn relapse(sketch: &mut Sketch<'_>) {
    let node = sketch.node();
    let opening = sketch.opening();
    let fault = sketch.outage(&named(&node));
    let hold = sketch.hold();
    sketch.push(opening, fault, hold);

    for _ in 0..sketch.rng.random_range(1..=4) {
        let moment = sketch.comeback(Some(&node));
        let fault = if sketch.chance(60) { sketch.crash(&named(&node)) } else { sketch.outage(&named(&node)) };
        let hold = sketch.brief();
        sketch.push(moment, fault, hold);
    }
}

/// All nodes go down at once, and come back at different times.
fn blackout(sketch: &mut Sketch<'_>) {
    let mut names = shuffled_names(sketch);
    let late = names.split_off(sketch.palette.nodes / 2 + 1);
    let late = sketch.targets(&[(Targets::Leader, 1), (Targets::Nodes(late.clone()), u32::from(!late.is_empty()))]);

    let opening = sketch.opening();
    if sketch.palette.nodes > 2 && sketch.chance(70) {
        let fault = sketch.outage(&late);
        let hold = sketch.long();
        sketch.push(opening, fault, hold);
        hit(sketch, Wait::AT_ONCE, &Targets::All);
    } else {
        hit(sketch, opening, &Targets::All);
    }

    if sketch.chance(50) {
        follow_up(sketch);
    }
}

/// A node is hit in the middle of its ordinary work, or of a chore that it does now and then.
fn ambush(sketch: &mut Sketch<'_>) {
    let occasion = if sketch.chance(60) { Occasion::Calm } else { Occasion::Loss };
    let patience = sketch.long();
    let moment = sketch.opening_at(occasion, patience);
    strike(sketch, moment);
}

/// A node is hit during an operator's procedure, or as soon as that is done.
fn mishap(sketch: &mut Sketch<'_>) {
    let opening = sketch.timed_opening();
    let moment = begin_procedure(sketch, opening);
    strike(sketch, moment);
    if sketch.chance(40) {
        follow_up(sketch);
    }
}

/// The threads of all nodes overtake each other in their ordinary work, or in a recovery.
fn scramble(sketch: &mut Sketch<'_>) {
    let opening = sketch.timed_opening();
    let fault = sketch.fault_on(FaultKind::Preempt, &Targets::All);
    let hold = sketch.long().max(sketch.palette.scale.ttl);
    sketch.push(opening, fault, hold);

    if sketch.chance(40) {
        burst(sketch);
    }
}

/// Disks hang, and their nodes crash before they have come back.
fn breakdown(sketch: &mut Sketch<'_>) {
    let opening = sketch.opening();
    let targets = sketch.targets(&[(Targets::All, 3), (Targets::Followers, 1), (Targets::Leader, 1)]);
    let stall = sketch.elections(10, 150);
    sketch.push(opening, forms::stalled_disk(targets), 2 * stall);

    end_with_crash(sketch, sketch.steps.len() - 1, Trigger::Previous(stall).into());
}

/// The clients go away, and later the idle cluster crashes. Under load, the next write flushes or repairs what the last
/// one has left undone. An operator's procedure may come before the lull, or during it.
fn lull(sketch: &mut Sketch<'_>) {
    let has_procedures = !sketch.procedures().is_empty();
    let procedure_is_first = has_procedures && sketch.chance(50);

    let mut moment = sketch.timed_opening();
    if procedure_is_first {
        moment = begin_procedure(sketch, moment);
    }

    let quiet = sketch.time(sketch.palette.scale.ttl, 60, 200);
    let cut = sketch.steps.len();
    sketch.push(moment, PartitionFault(PartitionShape::AllFromClients).into(), quiet + 3 * sketch.recovery());

    let mut moment = Trigger::Previous(quiet).into();
    if has_procedures && !procedure_is_first && sketch.chance(80) {
        moment = begin_procedure(sketch, moment);
    }

    end_with_crash(sketch, cut, moment);
}

/// Adds a crash of all nodes, until which the fault of an earlier step lasts.
fn end_with_crash(sketch: &mut Sketch<'_>, step: usize, moment: Wait) {
    let crash = sketch.crash(&Targets::All);
    let hold = sketch.brief();
    sketch.push(moment, crash, hold);
    sketch.end_with_last_step(step, Duration::ZERO);
}

/// Adds one of the palette's procedures, and draws a moment during it or just after it.
fn begin_procedure(sketch: &mut Sketch<'_>, when: Wait) -> Wait {
    let procedures = sketch.procedures();
    let procedure = procedures.choose(sketch.rng).expect("the palette has procedures");
    let fault = sketch.fault_of(procedure);

    let occasion = if fault.kind() == FaultKind::Action { Occasion::Action } else { Occasion::Restart };
    let hold = sketch.brief();
    sketch.push(when, fault, hold);
    sketch.moment(occasion, None, hold)
}

/// Adds a fault at the node that has shown a cue, mostly a crash.
fn strike(sketch: &mut Sketch<'_>, moment: Wait) {
    let here = if moment.has_node() { 8 } else { 0 };
    let targets = sketch.targets(&[(Targets::AtTrigger, here), (Targets::All, 2), (Targets::One, 1)]);
    if sketch.chance(35) {
        return hit(sketch, moment, &targets);
    }

    let fault = sketch.crash(&targets);
    let hold = if sketch.chance(70) { sketch.brief() } else { sketch.hold() };
    sketch.push(moment, fault, hold);
}

/// Adds a fault that begins with the last one, during its consequences, or when its nodes come back.
fn follow_up(sketch: &mut Sketch<'_>) {
    let last = sketch.steps.last().expect("an episode opens with a fault");
    let is_action = last.fault.kind() == FaultKind::Action;
    let has_cue = Cue::of(&last.when).is_some();

    // After a fault at a cue, the state of that moment is lost unless the others are hit at once.
    let moment = match sketch.rng.random_range(0..100) {
        _ if is_action => sketch.moment(Occasion::Action, None, Duration::ZERO),
        0..20 => Wait::AT_ONCE,
        20..45 if has_cue => Wait::AT_ONCE,
        20..75 => sketch.moment(Occasion::Loss, None, Duration::ZERO),
        _ => sketch.comeback(None),
    };

    let here = if moment.has_node() { 30 } else { 0 };
    let choices = [(Targets::AtTrigger, here), (Targets::Leader, 3), (Targets::One, 2), (Targets::All, 4)];
    let targets = sketch.targets(&choices);
    hit(sketch, moment, &targets);
}

/// Adds an outage of these nodes, or now and then another fault.
fn hit(sketch: &mut Sketch<'_>, moment: Wait, targets: &Targets) {
    let fault = if sketch.chance(92) { sketch.outage(targets) } else { sketch.any_fault() };

    // Nothing happens while all nodes are down.
    let hold = if *targets == Targets::All && sketch.chance(80) { sketch.brief() } else { sketch.hold() };
    sketch.push(moment, fault, hold);
    sketch.maybe_end_at_cue();
}

fn shuffled_names(sketch: &mut Sketch<'_>) -> Vec<String> {
    let mut names: Vec<String> = (1..=sketch.palette.nodes).map(|id| format!("n{id}")).collect();
    names.shuffle(sketch.rng);
    names
}
