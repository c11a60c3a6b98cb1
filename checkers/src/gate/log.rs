//! The rules of the gate that change the operations of a log, which is then checked many times and in many ways.

use std::collections::BTreeSet;

use grudge_checkers_history::log::OperationLog;
use grudge_checkers_history::{Action, Event, Kind, by_number, is_false};

use super::initial::{self, Filling};
use super::refusals::{RefusalTally, Refusals};
use super::seen::Seen;
use super::{Assumed, Assumptions, Criterion, FalseAnswers, Judged, conflicts};
use crate::guess::Guess;
use crate::log_check::LogRequest;

/// The gate for one log.
pub(crate) struct LogGate {
    /// The request without what the operations of the log now express.
    pub(crate) request: LogRequest,
    assumed: Vec<Assumed>,
}

impl LogGate {
    /// Lets the refusals of a log fail, and adds the operations that make its initial state.
    pub(crate) fn prepare(log: &mut OperationLog, criterion: &Criterion, request: &LogRequest) -> LogGate {
        let mut stated = request.request.assumptions.clone();
        stated.is_jepsen |= log.is_jepsen();

        let is_lock = criterion.checker().is_some_and(Guess::may_have_tokens);
        let guess = (is_lock && request.request.criterion.is_none()).then(|| guess_in_order_of_time(log));

        let mut request = request.clone();
        request.request.assumptions.false_answers = Some(FalseAnswers::Value);
        if let Some(filling) = Filling::of(criterion, &stated) {
            fill(log, &filling);
            request.request.assumptions.initial = None;
        }

        let refusals = fail_refusals(log, criterion, &stated);
        let seen = Seen { guess: guess.as_ref(), refusals, has_keyed_versions: log.has_keyed_versions() };

        let mut assumed = log.assumed().to_vec();
        assumed.extend(log.assumed_unit(request.clock_skew).filter(|_| criterion.profile().uses_real_time()));
        assumed.extend(seen.assumed(criterion, &stated));
        LogGate { request, assumed }
    }

    /// Lets a verdict stand as far as the checker has used what the user said, and adds what was assumed.
    pub(crate) fn admit(&self, mut judged: Judged) -> Judged {
        initial::admit(&mut judged, &self.request.request.assumptions);
        conflicts::admit(&mut judged);
        judged.assumed.clone_from(&self.assumed);
        judged
    }
}

/// Whether the numbers of a lock are tokens shows in their order, which the rows of a log need not have.
fn guess_in_order_of_time(log: &OperationLog) -> Guess {
    let mut ops = Vec::from_iter(log.ops());
    by_number::sort(&mut ops, |op| log.op(*op).end);

    let mut guess = Guess::default();
    for event in ops.into_iter().flat_map(|op| log.events_of(op)) {
        guess.push(&event);
    }
    guess
}

fn fill(log: &mut OperationLog, filling: &Filling<'_>) {
    let mut keys = BTreeSet::new();
    let mut call = Event::empty();
    for op in log.ops() {
        log.fill(op, false, &mut call);
        keys.insert(call.key.take().unwrap_or_default());
    }

    for key in keys {
        log.add_earlier_sequence(filling.operation, &key, filling.arguments);
    }
}

fn fail_refusals(log: &mut OperationLog, criterion: &Criterion, stated: &Assumptions) -> RefusalTally {
    let mut refusals = Refusals::new(criterion, stated);
    let ops = log.ops_with_false();
    let is_element = ops.iter().any(|op| has_found_false(&log.events_of(*op)[1]));
    let [mut call, mut completion] = [Event::empty(), Event::empty()];

    // Rows have no order, so the first round only finds out whether `false` was stored.
    for is_last_round in [false, true] {
        refusals.tally = RefusalTally::default();
        for &op in &ops {
            log.fill(op, false, &mut call);
            log.fill(op, true, &mut completion);

            let mut is_refusal = !is_element && log.has_one_value(op) && refusals.push_row(&completion);
            if !is_refusal {
                refusals.push(&call);
                is_refusal = refusals.push(&completion);
            }

            if is_refusal && is_last_round {
                log.set_outcome(op, Kind::Fail);
            }
        }
    }
    refusals.tally
}

/// Returns true if an operation has returned `false` as an element of a set or a container.
fn has_found_false(completion: &Event) -> bool {
    let elements = completion.value.as_array().map_or(std::slice::from_ref(&completion.value), Vec::as_slice);
    Action::of(&completion.f).is_some_and(Action::finds_data) && elements.iter().any(is_false)
}
