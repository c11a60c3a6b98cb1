//! Storms: runs in which the network is bad throughout, and one outage follows another without any calm.
//!
//! A healthy cluster finishes each request before the next begins, so a fault seldom finds anything under way. In a storm
//! all messages take time, some come many elections late, and the cluster is always in the middle of a recovery. Each
//! storm draws its own weather, as a run of TigerBeetle's VOPR does.

use std::time::Duration;

use grudge_cluster::cluster::maelstrom::{ANY_TYPE, MessageEffect};
use grudge_cluster::fault::{Fault, FaultKind, MessageFault, PacketFault, PartitionFault, PartitionShape, Targets};
use rand::seq::IndexedRandom;

use super::cues::Occasion;
use super::sketch::{Sketch, Wait};
use super::{forms, log_uniform};
use crate::{Step, Trigger};

/// The most steps of a storm, however long its run is and however short an election.
const MAX_STEPS: usize = 600;

/// The character of one storm. Each field is a percentage of its outages.
struct Temper {
    /// Those that hit the leader.
    aimed: u32,
    /// Those that move to another node in the middle of the election that they cause.
    interrupted: u32,
    /// Those during which a node crashes and starts again at once.
    with_restart: u32,
    /// Those that are no partition, although the storm may have partitions.
    of_other_kinds: u32,
}

pub(super) fn draw(sketch: &mut Sketch<'_>, length: Duration) {
    let weather = match sketch.palette.message_effects {
        Some(effects) => faults_of_messages(sketch, effects),
        None => Vec::from_iter(fault_of_packets(sketch)),
    };

    // The cluster first gets a leader, and some data that it can lose.
    let mut next = Trigger::Calm(sketch.recovery());
    for fault in weather {
        sketch.steps.push(Step { hold: None, ..Step::new(next, fault, Duration::ZERO) });
        next = Trigger::Previous(Duration::ZERO);
    }

    let temper = Temper {
        aimed: draw_percent(sketch, 40, 90),
        interrupted: draw_percent(sketch, 10, 60),
        with_restart: if sketch.chance(50) { draw_percent(sketch, 10, 50) } else { 0 },
        of_other_kinds: if sketch.chance(50) { draw_percent(sketch, 10, 50) } else { 0 },
    };

    let mut elapsed = Duration::ZERO;
    while elapsed < length && sketch.steps.len() < MAX_STEPS {
        let pause = outage(sketch, next.into(), &temper);
        next = Trigger::Previous(pause);
        elapsed += pause;
    }
}

/// Draws what happens to single messages. The first fault that hits a message decides, so the latency comes last.
fn faults_of_messages(sketch: &mut Sketch<'_>, effects: &[MessageEffect]) -> Vec<Fault> {
    let mut faults = Vec::new();
    let share = |sketch: &mut Sketch<'_>, low, high| Some(draw_percent(sketch, low, high) as u8);

    if effects.contains(&MessageEffect::Delay) {
        // A share of all messages would hardly ever hit one of an election or of a catch-up.
        for kind in sketch.palette.cues.rare_messages() {
            if sketch.chance(70) {
                let late = forms::late_messages(kind, sketch.elections(50, 300));
                faults.push(MessageFault { share: share(sketch, 30, 80), ..late });
            }
        }

        if sketch.chance(50) {
            let late = forms::late_messages(ANY_TYPE, sketch.elections(20, 200));
            faults.push(MessageFault { share: share(sketch, 2, 15), ..late });
        }
    }

    for effect in [MessageEffect::Drop, MessageEffect::Duplicate] {
        if effects.contains(&effect) && sketch.chance(20) {
            let any = forms::late_messages(ANY_TYPE, sketch.elections(20, 200));
            faults.push(MessageFault { effect, share: share(sketch, 2, 15), ..any });
        }
    }

    faults.push(forms::late_messages(ANY_TYPE, sketch.elections(3, 15)));
    faults.into_iter().map(Fault::from).collect()
}

/// Draws the latency of all links, and perhaps a loss. Connections turn a lost packet into a late message.
fn fault_of_packets(sketch: &mut Sketch<'_>) -> Option<Fault> {
    let loss = if sketch.chance(30) { draw_percent(sketch, 1, 10) as u8 } else { 0 };
    let jitter = sketch.elections(2, 15).min(Duration::from_secs(1));

    sketch.has(FaultKind::Packets).then(|| PacketFault { loss, jitter, ..PacketFault::none(Targets::All) }.into())
}

/// Adds an outage, and returns the time from the last step that it has added to the next outage.
fn outage(sketch: &mut Sketch<'_>, when: Wait, temper: &Temper) -> Duration {
    let mut hold = sketch.elections(50, 300);
    let targets = sketch.targets(&[(Targets::Leader, temper.aimed), (Targets::One, 100 - temper.aimed)]);
    let fault = absence(sketch, &targets, temper);
    sketch.push(when, fault, hold);

    if sketch.chance(temper.interrupted) {
        let first = sketch.steps.len() - 1;
        let moment = sketch.moment(Occasion::Loss, None, Duration::ZERO);
        let targets = if moment.has_node() { Targets::AtTrigger } else { targets };
        let fault = absence(sketch, &targets, temper);

        hold = sketch.elections(50, 300);
        sketch.push(moment, fault, hold);
        sketch.steps[first].hold = Some(3 * sketch.palette.scale.election);
        sketch.end_with_last_step(first, Duration::ZERO);
    }

    if sketch.chance(temper.with_restart)
        && let Some(kind) = sketch.outage_among(FaultKind::is_crash)
    {
        let delay = sketch.time(hold, 1, 100);
        let crash = sketch.fault_on(kind, &Targets::One);
        sketch.push(Trigger::Previous(delay).into(), crash, Duration::ZERO);
        hold = hold.saturating_sub(delay);
    }

    // Now and then all nodes reach each other for a while, so that the clients get to see what has happened.
    if sketch.chance(20) { hold + sketch.elections(50, 200) } else { hold }
}

/// Draws the way in which a node is away. A partition costs least, and leaves the node at work.
fn absence(sketch: &mut Sketch<'_>, targets: &Targets, temper: &Temper) -> Fault {
    if !sketch.has(FaultKind::Partition) || sketch.chance(temper.of_other_kinds) {
        return sketch.outage(targets);
    }

    if *targets == Targets::One && sketch.chance(40) {
        let shapes = [PartitionShape::OneWay, PartitionShape::Halves, PartitionShape::Bridge];
        let fitting = if sketch.palette.nodes > 2 { &shapes[..] } else { &shapes[..2] };
        return PartitionFault(fitting.choose(sketch.rng).expect("there are shapes").clone()).into();
    }
    sketch.fault_on(FaultKind::Partition, targets)
}

fn draw_percent(sketch: &mut Sketch<'_>, low: u64, high: u64) -> u32 {
    log_uniform(sketch.rng, low, high) as u32
}
