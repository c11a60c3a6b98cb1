//! A script in which a node starts on a disk that does not work for a while.
//!
//! Most servers read their files only then. One that takes an error for the end of its data drops the rest: Ganesan et al.,
//! "Redundancy Does Not Imply Fault Tolerance", 2017.

use grudge_cluster::fault::{DiskDefect, DiskFault, FaultKind, Targets};

use crate::Trigger;
use crate::episodes::sketch::{SHORT_DOWNTIME, Sketch, Wait, named};

const DEFECTS: [DiskDefect; 2] = [DiskDefect::ReadError, DiskDefect::Full];

pub(super) fn draw(sketch: &mut Sketch<'_>) {
    if !sketch.has(FaultKind::Disk) || !sketch.has(FaultKind::Kill) {
        return;
    }

    let recovery = sketch.recovery();
    let calm = Trigger::Calm(2 * recovery);

    for trouble in DEFECTS {
        let targets = named(&sketch.node());
        let restart = sketch.fault_on(FaultKind::Kill, &targets);
        sketch.push(calm.clone().into(), DiskFault { targets, trouble }.into(), 2 * recovery);
        sketch.push(Wait::AT_ONCE, restart, SHORT_DOWNTIME);
    }

    // The next start shows what these have left on the disks.
    let restart = sketch.fault_on(FaultKind::Kill, &Targets::All);
    sketch.push(calm.into(), restart, SHORT_DOWNTIME);
}
