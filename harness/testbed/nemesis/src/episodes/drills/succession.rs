//! A script in which the leader is replaced twice while another node is away.
//!
//! A node that has caught up may serve the right data, and yet have a gap in the log from which it updates others. That
//! shows only when it leads, and another node lacks the same entries.

use grudge_cluster::fault::{FaultKind, Targets};

use crate::Trigger;
use crate::episodes::sketch::Sketch;

/// A leader that is killed comes back with too few entries, and one that is cut off with some that it has to drop.
const OUTAGES: [FaultKind; 2] = [FaultKind::Kill, FaultKind::Partition];

pub(super) fn draw(sketch: &mut Sketch<'_>) {
    if !sketch.palette.roles.leader || !sketch.has(FaultKind::Kill) {
        return;
    }

    for kind in OUTAGES {
        if sketch.has(kind) {
            episode(sketch, kind);
        }
    }
}

fn episode(sketch: &mut Sketch<'_>, first_outage: FaultKind) {
    let recovery = sketch.recovery();
    let outage = sketch.palette.scale.election + recovery;

    let laggard = sketch.steps.len();
    let absence = sketch.fault_on(FaultKind::Kill, &Targets::One);
    sketch.push(Trigger::Calm(recovery).into(), absence, 6 * outage);

    let first = sketch.fault_on(first_outage, &Targets::Leader);
    sketch.push(Trigger::Previous(recovery).into(), first, outage);

    // The first leader is back by now, and may be elected again.
    let second = sketch.fault_on(FaultKind::Kill, &Targets::Leader);
    sketch.push(Trigger::Previous(2 * outage).into(), second, outage);
    sketch.end_with_last_step(laggard, recovery);
}
