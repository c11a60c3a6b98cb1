//! Scripts that make nodes do their rare work without any further fault, so that a search sees its calls on files.
//!
//! Each episode comes twice, since a call that is seen only once may be on a file with a random name.

use std::time::Duration;

use super::sketch::{Sketch, named};
use crate::fault::{FaultKind, Targets};
use crate::nemesis::Trigger;

/// Each adds no step if the palette lacks its faults.
pub(super) const ALL: [fn(&mut Sketch<'_>); 2] = [maintenance, catch_up];

/// The time for which a node stays down if only its start matters.
pub(super) const SHORT_DOWNTIME: Duration = Duration::from_millis(100);

/// A restart after a crash, one after an orderly stop, and each action of an operator.
fn maintenance(sketch: &mut Sketch<'_>) {
    let mut faults = Vec::new();
    for kind in [FaultKind::Kill, FaultKind::Stop] {
        if sketch.has(kind) {
            faults.push(sketch.fault_on(kind, &Targets::One));
        }
    }

    let actions = sketch.procedures().into_iter().filter(|procedure| procedure.kind() == FaultKind::Action);
    faults.extend(actions.map(|action| sketch.fault_of(action)));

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

/// A node is down while all others restart. They can then bring it up to date only from their files.
fn catch_up(sketch: &mut Sketch<'_>) {
    if sketch.palette.nodes < 3 || !sketch.has(FaultKind::Kill) {
        return;
    }

    let recovery = sketch.recovery();
    for _ in 0..2 {
        let node = sketch.node();
        let absence = sketch.fault_on(FaultKind::Kill, &named(&node));
        sketch.push(Trigger::Calm(recovery).into(), absence, 2 * recovery);

        let restart = sketch.fault_on(FaultKind::Kill, &Targets::All);
        sketch.push(Trigger::Previous(recovery * 3 / 2).into(), restart, SHORT_DOWNTIME);
    }
}
