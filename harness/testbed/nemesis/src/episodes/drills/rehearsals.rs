//! Scripts that make nodes do their rare work without any further fault, so that a search sees its calls on files.
//!
//! Each episode comes twice, since a call that is seen only once may be on a file with a random name.

use grudge_cluster::fault::{FaultKind, Targets};

use crate::Trigger;
use crate::episodes::sketch::{SHORT_DOWNTIME, Sketch};

/// A restart after a crash, one after an orderly stop, and each action of an operator.
pub(super) fn maintenance(sketch: &mut Sketch<'_>) {
    let mut faults = Vec::new();
    for kind in [FaultKind::Kill, FaultKind::Stop] {
        if sketch.has(kind) {
            faults.push(sketch.fault_on(kind, &Targets::One));
        }
    }
    faults.extend(sketch.actions());

    // Nearly every run has a restart after a crash. Here it only tells which calls need nothing else.
    if faults.iter().all(|fault| fault.kind().is_crash()) {
        return;
    }

    // An action is over when its command has ended, but a node that has restarted still has to catch up.
    for fault in faults.iter().chain(&faults) {
        let follows_restart = sketch.steps.last().is_some_and(|step| step.fault.kind().about().keeps_down);
        let calm = if follows_restart { sketch.recovery() } else { sketch.recovery() / 2 };
        sketch.push(Trigger::Calm(calm).into(), fault.clone(), SHORT_DOWNTIME);
    }
}

pub(super) fn catch_up(sketch: &mut Sketch<'_>) {
    if !sketch.has(FaultKind::Kill) {
        return;
    }

    for _ in 0..2 {
        let node = sketch.node();
        sketch.leave_behind(&node, FaultKind::Kill);
    }
}
