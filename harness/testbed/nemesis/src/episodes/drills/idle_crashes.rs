//! A script in which all nodes crash when their clients have been away for a while.
//!
//! Under load, the next write flushes or repairs what the last one has left undone. And a system that may lose its
//! latest writes must lose nothing here.

use std::time::Duration;

use grudge_cluster::fault::{Fault, Targets};

use crate::Trigger;
use crate::episodes::sketch::{SHORT_DOWNTIME, Sketch, Wait};
use crate::episodes::{IDLE_AFTER, forms};

/// Each action of an operator is performed once just before a lull, and once at the end of another.
pub(super) fn draw(sketch: &mut Sketch<'_>) {
    let Some(kind) = sketch.hardest_crash().filter(|_| sketch.palette.may_cut_clients) else { return };

    let crash = sketch.fault_on(kind, &Targets::All);
    let calm = Trigger::Calm(sketch.recovery().max(IDLE_AFTER));

    let actions = sketch.actions();
    if actions.is_empty() {
        return lull(sketch, calm.into(), None, &crash);
    }

    for action in actions {
        sketch.push(calm.clone().into(), action.clone(), Duration::ZERO);
        lull(sketch, Wait::AT_ONCE, None, &crash);

        lull(sketch, calm.clone().into(), Some(action), &crash);
    }
}

/// Keeps the clients away until their sessions and leases have ended, and until the crash that follows.
fn lull(sketch: &mut Sketch<'_>, opening: Wait, last_action: Option<Fault>, crash: &Fault) {
    let quiet = sketch.palette.scale.ttl + IDLE_AFTER;
    let cut = sketch.steps.len();
    sketch.push(opening, forms::cut_from_clients(sketch.palette.nodes), 2 * quiet + sketch.recovery());

    let mut moment = Trigger::Previous(quiet);
    if let Some(action) = last_action {
        sketch.push(moment.into(), action, Duration::ZERO);
        moment = Trigger::Previous(sketch.recovery());
    }

    sketch.push(moment.into(), crash.clone(), SHORT_DOWNTIME);
    sketch.end_with_last_step(cut, Duration::ZERO);
}
