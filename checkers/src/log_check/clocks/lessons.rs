//! Turns a counterexample into a constraint on the offsets.
//!
//! The violation stays as long as its operations keep their order, unless one outside of it comes to explain it: a later
//! write of the value that was read, or the release of a lock.

use grudge_checkers_history::order::OpId;
use grudge_checkers_history::{Action, Event, Kind};
use grudge_checkers_invariants::integrity::Shape;
use grudge_checkers_linearizability::model::Named;
use serde_json::Value;

use super::constraint::{Constraint, NotBefore};
use super::flow::Flow;
use super::offsets::Offsets;
use super::times::Times;
use crate::checker::Checker;
use crate::log_check::trial::Trial;

/// The most operations of a counterexample that are compared, from its end.
const MAX_SHOWN: usize = 40;

struct Operation {
    id: OpId,
    events: [Event; 2],
}

/// A counterexample under some offsets.
pub(super) struct Lesson<'a> {
    trial: &'a Trial<'a>,
    times: &'a Times<'a>,
    offsets: &'a Offsets,
    flow: Option<Flow>,
    shown: Vec<Operation>,
    /// The other operations on its keys that may have had an effect at about that time.
    nearby: Vec<Operation>,
}

impl<'a> Lesson<'a> {
    pub(super) fn new(trial: &'a Trial<'a>, times: &'a Times<'a>, offsets: &'a Offsets, shown: &[OpId]) -> Lesson<'a> {
        let shown = &shown[shown.len().saturating_sub(MAX_SHOWN)..];
        let key = |op: OpId| trial.log.op(op).key;

        let around = |op: OpId| times.around(op).iter().copied().filter(move |other| key(*other) == key(op));
        let mut nearby: Vec<OpId> = shown.iter().copied().flat_map(around).collect();
        nearby.sort_unstable();
        nearby.dedup();
        nearby.retain(|op| !shown.contains(op));

        let operation = |id: &OpId| Operation { id: *id, events: trial.events(*id) };
        let shown: Vec<Operation> = shown.iter().map(operation).collect();
        let has_key = |other: &Operation| shown.iter().any(|op| op.events[0].key == other.events[0].key);
        let nearby = nearby.iter().map(operation).filter(|op| op.events[1].kind != Kind::Fail && has_key(op)).collect();

        // Transactions and sets show all that matters, and a value does not tell which of their steps that is.
        let flow = Flow::of(trial).filter(|flow| matches!(flow, Flow::Container | Flow::Of(Shape::Registers)));
        Lesson { trial, times, offsets, flow, shown, nearby }
    }

    /// Demands another order of its operations, or of those that are likely to explain it.
    pub(super) fn likely(&self) -> Option<Constraint> {
        // Where no value is known to repeat, one that was read before it was written is a violation by itself.
        let too_late = self.claims(self.shown.iter().chain(&self.nearby), |reader, writer| {
            self.flow.is_none() && self.feeds(writer, reader)
        });
        if !too_late.is_empty() {
            return Constraint::one_of(too_late);
        }

        let mut claims = self.claims(self.shown.iter(), |_, _| true);

        let related = self.nearby.iter().filter(|other| self.shown.iter().any(|shown| self.may_explain(other, shown)));
        claims.extend(self.claims(related, |_, _| true));
        Constraint::one_of(claims)
    }

    /// Demands any other order around its operations. That is surely needed, but says little.
    pub(super) fn cautious(&self) -> Option<Constraint> {
        Constraint::one_of(self.claims(self.shown.iter().chain(&self.nearby), |_, _| true))
    }

    /// Returns the claims that would undo the order between its operations and some others.
    fn claims<'o>(
        &'o self,
        others: impl Iterator<Item = &'o Operation>,
        matters: impl Fn(&Operation, &Operation) -> bool,
    ) -> Vec<NotBefore> {
        let pairs = others.flat_map(|other| self.shown.iter().flat_map(move |shown| [(shown, other), (other, shown)]));
        let claims = pairs.filter_map(|(first, second)| {
            let claim = self.times.not_before(first.id, second.id).filter(|claim| claim.slack(self.offsets) < 0)?;

            // It does not help if a value is written later, unless the reader may have it from another write.
            let is_harmless = self.flow != Some(Flow::Of(Shape::Registers)) && self.feeds(first, second);
            (matters(first, second) && !is_harmless && self.trial.uses_order_of(first.id, second.id)).then_some(claim)
        });
        claims.collect()
    }

    fn may_explain(&self, other: &Operation, shown: &Operation) -> bool {
        let [call, completion] = &other.events;
        let client = |op: &Operation| self.trial.log.op(op.id).client;

        match (self.flow, self.trial.criterion.checker()) {
            (Some(flow @ Flow::Container), _) => {
                let is_lost_removal = completion.kind == Kind::Info && flow.written(&other.events).is_empty();
                self.feeds(other, shown) || self.feeds(shown, other) || is_lost_removal
            }
            (Some(_), _) => self.feeds(other, shown),
            (_, None) => true,
            (_, Some(Checker::Linearizable(Named::Set))) => call.f != "contains" && call.value == shown.events[0].value,
            (_, Some(Checker::Linearizable(Named::Mutex))) => call.f != shown.events[0].f,
            _ if Action::of(&call.f) == Some(Action::Release) => {
                client(other) == client(shown) && self.times.precedes(shown.id, other.id, self.offsets)
            }
            _ => false,
        }
    }

    /// Returns true if one operation writes a value that the other has found.
    fn feeds(&self, writer: &Operation, reader: &Operation) -> bool {
        let Some(flow) = self.flow else {
            let is_update = matches!(writer.events[0].f.as_str(), "put" | "append" | "write");
            return is_update
                && is_read(&reader.events[0])
                && is_part(&writer.events[0].value, &reader.events[1].value);
        };

        let found = flow.found(&reader.events);
        !found.is_empty() && flow.written(&writer.events).iter().any(|value| found.contains(value))
    }
}

fn is_read(call: &Event) -> bool {
    matches!(call.f.as_str(), "read" | "get")
}

fn is_part(argument: &Value, result: &Value) -> bool {
    match (argument, result) {
        (Value::String(piece), Value::String(text)) => text.contains(piece),
        (_, Value::Array(elements)) => elements.contains(argument),
        _ => false,
    }
}
