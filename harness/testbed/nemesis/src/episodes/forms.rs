//! The forms of faults that only scripts and episodes have, with their times in the system's units.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_cluster::cluster::maelstrom::{ANY_TYPE, MessageEffect};
use grudge_cluster::fault::{
    CLIENTS, ClockChange, ClockFault, Direction, DiskDefect, DiskFault, Fault, FaultKind, MessageFault, PacketFault,
    PartitionFault, PartitionShape, Targets,
};
use grudge_system::LatencyDistribution;
use jiff::SignedDuration;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::log_uniform;
use super::sketch::Sketch;

/// The delay of a disk or a link that holds everything until the fault ends.
const STALL: Duration = Duration::from_secs(60);

/// Returns a fault that was drawn as usual, or another form of it that the backend has.
pub(super) fn any_form(sketch: &mut Sketch<'_>, usual: Fault) -> Fault {
    let other = match &usual {
        _ if sketch.chance(50) => return usual,
        Fault::Partition(_) => partition(sketch),
        Fault::Disk(disk) => DiskFault { targets: disk.targets.clone(), trouble: disk_defect(sketch) }.into(),
        Fault::Packets(packets) => packets_of(sketch, packets.targets.clone()),
        Fault::Clock(clock) => {
            let by = SignedDuration::try_from(sketch.elections(10, 1_000)).unwrap_or_default();
            let every = Duration::from_millis(log_uniform(sketch.rng, 10, 500));
            ClockFault { change: ClockChange::Strobe { by, every }, ..clock.clone() }.into()
        }
        _ => return usual,
    };

    let is_possible = other.check().is_ok() && other.check_backend(sketch.palette.backend).is_ok();
    if is_possible { other } else { usual }
}

/// Draws a fault that lets the cluster work, but slowly. Steps of a protocol that follow each other within
/// microseconds then lie so far apart that another fault can come between them.
pub(super) fn slowness(sketch: &mut Sketch<'_>) -> Option<Fault> {
    let kinds = [FaultKind::Disk, FaultKind::Packets, FaultKind::Messages];
    let is_possible = |kind: &FaultKind| match kind {
        FaultKind::Disk => sketch.has(*kind),
        _ if sketch.palette.nodes == 1 => false,
        FaultKind::Packets => sketch.has(*kind),
        _ => sketch.palette.message_effects.is_some() && !sketch.has(FaultKind::Packets),
    };
    let kinds: Vec<FaultKind> = kinds.into_iter().filter(is_possible).collect();
    let targets =
        sketch.targets(&[(Targets::All, 4), (Targets::Followers, 2), (Targets::One, 1), (Targets::Leader, 1)]);

    Some(match kinds.choose(sketch.rng)? {
        FaultKind::Disk => DiskFault { targets, trouble: DiskDefect::Slow(sketch.elections(5, 60).min(STALL)) }.into(),
        FaultKind::Messages => late_messages(ANY_TYPE, sketch.elections(3, 20)).into(),
        _ => PacketFault { delay: sketch.elections(3, 20).min(STALL), ..PacketFault::none(targets) }.into(),
    })
}

/// Draws a delay of all packets of these nodes that is long enough for the others to replace a leader.
pub(super) fn late_packets(sketch: &mut Sketch<'_>, targets: Targets) -> Fault {
    let delay = sketch.elections(150, 400).min(STALL);
    PacketFault { delay, direction: Direction::Both, ..PacketFault::none(targets) }.into()
}

pub(super) fn stalled_disk(targets: Targets) -> Fault {
    DiskFault { targets, trouble: DiskDefect::Slow(STALL) }.into()
}

/// Returns a fault that delays the messages of a type, each by a random time with this mean.
pub(super) fn late_messages(kind: &str, mean: Duration) -> MessageFault {
    MessageFault {
        kind: Some(kind.to_owned()),
        spares_services: true,
        by: SignedDuration::try_from(mean.min(STALL)).unwrap_or_default(),
        distribution: LatencyDistribution::Exponential,
        ..MessageFault::new(MessageEffect::Delay)
    }
}

/// Draws a cut of a single link, or of the clients.
fn partition(sketch: &mut Sketch<'_>) -> Fault {
    let one = sketch.node();
    let other = Some(sketch.node()).filter(|other| *other != one).unwrap_or_else(|| CLIENTS.to_owned());

    let mut cuts = BTreeMap::from([(one.clone(), BTreeSet::from([other.clone()]))]);
    if sketch.chance(50) {
        cuts.insert(other, BTreeSet::from([one]));
    }

    let cuts_leader = sketch.palette.roles.leader && sketch.chance(20);
    PartitionFault(if cuts_leader { PartitionShape::LeaderFromClients } else { PartitionShape::Links(cuts) }).into()
}

fn disk_defect(sketch: &mut Sketch<'_>) -> DiskDefect {
    match sketch.rng.random_range(0..6) {
        0 => DiskDefect::FsyncError,
        1 => DiskDefect::WriteError,
        2 => DiskDefect::Slow(sketch.elections(5, 300).min(STALL)),
        _ => DiskDefect::Slow(STALL),
    }
}

/// Draws a long delay, a heavy loss, corruption or a narrow link, in one direction or in both.
fn packets_of(sketch: &mut Sketch<'_>, targets: Targets) -> Fault {
    let direction = *[Direction::In, Direction::Out, Direction::Both].choose(sketch.rng).expect("there are three");
    let calm = PacketFault { direction, ..PacketFault::none(targets) };

    Fault::Packets(match sketch.rng.random_range(0..7) {
        0 => PacketFault { loss: sketch.rng.random_range(30..90), ..calm },
        1 => PacketFault { corrupt: sketch.rng.random_range(1..30), ..calm },
        2 => PacketFault { rate: u32::try_from(log_uniform(sketch.rng, 64, 4_000)).ok(), ..calm },
        3 => PacketFault { jitter: sketch.elections(20, 300).min(STALL), ..calm },
        _ => PacketFault { delay: sketch.elections(10, 300).min(STALL), ..calm },
    })
}
