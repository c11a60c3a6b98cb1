//! Adds the known order of a log to the dependencies of its transactions.
//!
//! A cycle may pass through the order of several clocks, which no single sequence of events can show.

use grudge_checkers_history::log::Timeline;
use grudge_checkers_history::order::{ExplicitOrder, HappenedBefore};
use grudge_checkers_transactions::{self as transactions, KnownOrder, Promise};

use super::outcome::{Evidence, Outcome};
use super::trial::Trial;
use super::wording;
use crate::gate::Canonical;

/// Returns an anomaly that a promise forbids, if the known order proves one.
pub(super) fn refute(trial: &Trial<'_>, order: &HappenedBefore, promise: Promise) -> Option<Outcome> {
    let timeline = Timeline::loose(trial.log, trial.log.ops(), order.skew);
    let tape = Canonical::new(&timeline, trial.criterion, trial.assumptions);

    let known = KnownOrder { graph: ExplicitOrder::of(order), node_at: &|position| timeline.op_at(position) };
    let (mut judgement, name) = transactions::refute(&tape, promise, &known)?;

    let shown = wording::translate(&mut judgement, &timeline, trial.log);
    let proof = trial.verify(&timeline, &judgement);
    Some(Outcome {
        name: Some(name),
        evidence: Evidence { shown, ..Evidence::default() },
        proof,
        ..Outcome::of(judgement)
    })
}
