//! Makes the simulator of replicas match the state that faults want.

use std::time::Duration;

use grudge_linux::disk::DiskDefects;
use grudge_linux::net::LinkConditions;
use grudge_nodes::replica::{NodeId, Replica};
use grudge_nodes::runtime::sim::{
    ClockId, Crash, Death, DirectedLink, DiskFaults, DurationRange, Jump, MessageFilter, Mistreatment, Packets,
    SimOptions, World,
};
use grudge_testbed::cluster::maelstrom::{MessageEffect, MessageRule, Rule};
use grudge_testbed::fault::ClockChange;
use grudge_testbed::fault::simulation::{LinkFaults, NodeFaults, Outage, WrongClocks};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

/// Gives a node the wanted state. `clocks` is the state that its clocks have had until now.
pub(super) fn set_node<R: Replica>(world: &mut World<R>, node: NodeId, clocks: WrongClocks, wanted: &NodeFaults) {
    match wanted.down.filter(|_| world.replica(node).is_some()) {
        Some(Outage::Kill) => world.crash(node, Crash::Kill),
        Some(Outage::PowerLoss) => world.crash(node, Crash::PowerLoss),
        None => {}
    }

    if wanted.clocks != clocks {
        if clocks != WrongClocks::default() {
            world.correct_clocks(node);
        }
        change_clock(world, node, ClockId::Wall, wanted.clocks.wall);
        change_clock(world, node, ClockId::Monotonic, wanted.clocks.monotonic);
    }

    world.disk(node, disk_faults(wanted.disk));

    if wanted.paused {
        world.pause(node);
    } else if !wanted.held {
        world.resume(node);
    }

    let stays_down = match world.death(node) {
        // A node would die of the same cause again.
        Some(Death::FsyncFailed) => wanted.disk.fsync_error,
        Some(Death::DiskUnreadable) => wanted.disk.read_error,
        _ => false,
    };

    if !stays_down && wanted.down.is_none() {
        world.restart(node);
    }
}

fn change_clock<R: Replica>(world: &mut World<R>, node: NodeId, clock: ClockId, change: Option<ClockChange>) {
    match change {
        Some(ClockChange::Drift(ppm)) => world.set_clock_rate(node, clock, ppm),
        Some(ClockChange::Jump(by)) => {
            let jump = if by.is_negative() { Jump::Backward } else { Jump::Forward };
            world.jump_clock(node, clock, jump(by.unsigned_abs()));
        }
        // A strobing clock is refused before it begins.
        Some(ClockChange::Strobe { .. }) | None => {}
    }
}

/// Gives all links the wanted state.
pub(super) fn set_links<R: Replica>(world: &mut World<R>, before: &LinkFaults, wanted: &LinkFaults) {
    let link = |(from, to): (usize, usize)| DirectedLink { from: id(from), to: id(to) };

    // The world is only touched if something has changed. Its links are then reset and set anew.
    if wanted.cut != before.cut {
        world.heal();
        world.cut(wanted.cut.iter().copied().map(link));
    }

    if wanted.packets != before.packets {
        world.packets(None);
        for (ends, conditions) in &wanted.packets {
            world.packets_on([link(*ends)], Some(packets(conditions)));
        }
    }

    let seed = world.now().as_nanos() as u64;
    world.filter_messages((!wanted.messages.is_empty()).then(|| message_filter(wanted.messages.clone(), seed)));
}

fn message_filter(rules: Vec<MessageRule>, seed: u64) -> MessageFilter {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    Box::new(move |sender, kind| {
        let hit = rules.iter().find_map(|rule| rule.apply(index(sender), kind, true, &mut rng))?;
        Some(match hit.effect {
            MessageEffect::Drop => Mistreatment::Drop,
            MessageEffect::Delay => Mistreatment::Delay(hit.delay),
            MessageEffect::Duplicate => Mistreatment::Duplicate(hit.delay),
        })
    })
}

/// Converts the defects of a disk. Errors of writes are refused before they begin.
fn disk_faults(DiskDefects { slow, full, read_error, fsync_error, .. }: DiskDefects) -> DiskFaults {
    DiskFaults { slower: slow.map_or(0, in_fsyncs), full, fsync_error, read_error }
}

/// Converts a delay to a multiple of the simulator's mean fsync.
fn in_fsyncs(time: Duration) -> u32 {
    let default_fsync = SimOptions::default().fsync;
    let mean = (default_fsync.min + default_fsync.max) / 2;
    u32::try_from(time.as_micros() / mean.as_micros()).unwrap_or(u32::MAX)
}

/// Converts the packet faults of a link.
fn packets(conditions: &LinkConditions) -> Packets {
    let calm = Packets::calm();
    let share = |percent: u8| f64::from(percent) / 100.0;
    let min = calm.delay.min + conditions.delay;
    let max = calm.delay.max + conditions.delay + conditions.jitter;

    Packets {
        delay: DurationRange { min, max },
        late_probability: share(conditions.late),
        loss: share(conditions.loss),
        duplicate: share(conditions.duplicate),
        ..calm
    }
}

/// Converts an index, which counts from 0, to a node id, which counts from 1.
pub(super) fn id(index: usize) -> NodeId {
    NodeId(index as u64 + 1)
}

pub(super) fn index(node: NodeId) -> usize {
    usize::try_from(node.0).unwrap_or(usize::MAX) - 1
}
