//! A script in which the leader meets each plain outage once.

use std::time::Duration;

use grudge_cluster::fault::{FaultKind, Targets};

use crate::Trigger;
use crate::episodes::sketch::Sketch;

/// The ways in which a leader loses touch with its quorum, although its process lives on.
const OUTAGES: [(FaultKind, Targets); 4] = [
    (FaultKind::Partition, Targets::Leader),
    (FaultKind::Pause, Targets::Followers),
    (FaultKind::Pause, Targets::Leader),
    (FaultKind::Disk, Targets::Leader),
];

/// A node that is down for so long is back before the others miss it.
const UNNOTICED_DOWNTIME: Duration = Duration::from_millis(10);

pub(super) fn draw(sketch: &mut Sketch<'_>) {
    let outages: Vec<_> = OUTAGES.into_iter().filter(|(kind, _)| sketch.has(*kind)).collect();
    if outages.is_empty() || !sketch.palette.roles.leader {
        return;
    }

    let calm = Trigger::Calm(sketch.recovery());
    if sketch.has(FaultKind::Kill) {
        let restart = sketch.fault_on(FaultKind::Kill, &Targets::Leader);
        sketch.push(calm.clone().into(), restart, UNNOTICED_DOWNTIME);
    }

    // Each outlasts an election, and the sessions and leases that the old leader knows.
    let hold = sketch.palette.scale.election * 3 / 2 + sketch.palette.scale.ttl;
    for (kind, targets) in outages {
        let fault = sketch.fault_on(kind, &targets);
        sketch.push(calm.clone().into(), fault, hold);
    }
}
