//! A script in which a node is killed in the middle of what an operator has asked of it.
//!
//! The files that it leaves behind may do no harm until the next attempt builds on them, and a later start reads them.

use std::time::Duration;

use grudge_linux::disk::{FileCall, FileEvent, FilePattern, Moment};

use crate::cluster::FileStop;
use crate::fault::{Fault, FaultKind, Targets};
use crate::nemesis::Trigger;
use crate::nemesis::episodes::sketch::{SHORT_DOWNTIME, Sketch, named};

/// A shutdown is interrupted at each of the first so many files that it creates.
const FILES_OF_SHUTDOWN: u64 = 3;

pub(super) fn draw(sketch: &mut Sketch<'_>) {
    if !sketch.has(FaultKind::Kill) {
        return;
    }

    for action in sketch.actions() {
        interrupt_action(sketch, action);
    }

    if sketch.has(FaultKind::Stop) {
        for nth in 1..=FILES_OF_SHUTDOWN {
            interrupt_shutdown(sketch, nth);
        }
    }
}

/// Kills the node whose new file is ready but not in place. That file is out of date when the action is repeated.
fn interrupt_action(sketch: &mut Sketch<'_>, action: Fault) {
    let recovery = sketch.recovery();
    sketch.push(Trigger::Calm(recovery).into(), action.clone(), Duration::ZERO);

    let rename = FileStop { event: on_any_file(Moment::Before, FileCall::Rename), node: None, nth: 1 };
    kill_at(sketch, rename, 3 * recovery);
    sketch.push(Trigger::Calm(recovery).into(), action, Duration::ZERO);

    let restart = sketch.fault_on(FaultKind::Kill, &Targets::All);
    sketch.push(Trigger::Calm(recovery / 2).into(), restart, SHORT_DOWNTIME);
}

/// Does what a supervisor does when a shutdown takes too long for it.
fn interrupt_shutdown(sketch: &mut Sketch<'_>, nth: u64) {
    let node = sketch.node();
    let stop = sketch.fault_on(FaultKind::Stop, &named(&node));
    sketch.push(Trigger::Calm(sketch.recovery()).into(), stop, SHORT_DOWNTIME);

    let creation = FileStop { event: on_any_file(Moment::After, FileCall::Create), node: Some(node), nth };
    kill_at(sketch, creation, SHORT_DOWNTIME);
}

fn kill_at(sketch: &mut Sketch<'_>, call: FileStop, downtime: Duration) {
    let kill = sketch.fault_on(FaultKind::Kill, &Targets::AtTrigger);
    sketch.push(sketch.wait_for(Trigger::File(call), Duration::ZERO), kill, downtime);
}

fn on_any_file(moment: Moment, call: FileCall) -> FileEvent {
    FileEvent { moment, call, file: FilePattern::any() }
}
