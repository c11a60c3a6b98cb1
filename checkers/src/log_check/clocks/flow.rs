//! The flow of values between operations. Whatever the clocks say, no value is read before it is written.

use grudge_checkers_core::profile::ObjectKind;
use grudge_checkers_history::order::OpId;
use grudge_checkers_history::{Event, Kind, Operation};
use grudge_checkers_invariants::integrity::{Found, Key, Shape, Written, polled};
use grudge_checkers_linearizability::model::{Data, Datum};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::constraint::NotBefore;
use super::times::Times;
use crate::log_check::trial::Trial;

/// The form in which the operations of a checker write and find values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Flow {
    Of(Shape),
    /// Values are put in, and taken out one at a time.
    Container,
}

impl Flow {
    /// Returns none if no value names the operation that has written it.
    pub(super) fn of(trial: &Trial<'_>) -> Option<Flow> {
        match trial.criterion.profile().objects {
            ObjectKind::Registers => Some(Flow::Of(Shape::Registers)),
            ObjectKind::Transactional => Some(Flow::Of(Shape::Transactions)),
            ObjectKind::GrowingSets => Some(Flow::Of(Shape::Sets)),
            ObjectKind::Logs => Some(Flow::Of(Shape::Logs)),
            ObjectKind::Containers => Some(Flow::Container),
            ObjectKind::AnyShape => trial.log.ops().find_map(|op| {
                let [invoke, _] = &trial.events(op);
                Shape::guess(&[Operation { invoke, completion: None, call: 0, ret: None }]).map(Flow::Of)
            }),
            ObjectKind::Counters | ObjectKind::Accounts { .. } | ObjectKind::Other => None,
        }
    }

    /// Returns the values that an operation may have written, each with its object within the key.
    pub(super) fn written<'e>(self, [call, completion]: &'e [Event; 2]) -> Vec<(Key<'e>, &'e Value)> {
        let argument = if call.value.is_null() { &completion.value } else { &call.value };
        match self {
            _ if completion.kind == Kind::Fail => Vec::new(),
            Flow::Container if is_removal(call) => Vec::new(),
            Flow::Container => vec![(whole(), argument)],
            Flow::Of(shape) => {
                let f = if call.f == "broadcast" { "add" } else { &call.f };

                // In the row of a whole operation, a message may have its offset.
                let content = |value: &'e Value| value.get(1).filter(|_| shape == Shape::Logs).unwrap_or(value);
                shape
                    .writes(f, None, argument)
                    .into_iter()
                    .map(|Written { key, value, .. }| (key, content(value)))
                    .collect()
            }
        }
    }

    /// Returns the values that an operation has certainly found.
    pub(super) fn found<'e>(self, [call, completion]: &'e [Event; 2]) -> Vec<(Key<'e>, &'e Value)> {
        let objects = match (self, call.f.as_str()) {
            _ if completion.kind != Kind::Ok => Vec::new(),
            (Flow::Container, _) if !is_removal(call) => Vec::new(),
            (Flow::Container, _) | (Flow::Of(Shape::Registers), "read") => return vec![(whole(), &completion.value)],
            (Flow::Of(Shape::Registers), "cas") => return vec![(whole(), &call.value[0])],
            (Flow::Of(Shape::Logs), _) => polled(&completion.value),
            (Flow::Of(shape), f) => shape.reads(f, None, &completion.value),
        };
        objects
            .into_iter()
            .flat_map(|Found { key, values }| values.iter().map(move |value| (key.clone(), value)))
            .collect()
    }
}

fn whole() -> Key<'static> {
    Key::Text("".into())
}

fn is_removal(call: &Event) -> bool {
    matches!(call.f.as_str(), "dequeue" | "pop" | "poll" | "drain")
}

/// A value that has passed from its only writer to a reader.
#[derive(Clone, Copy)]
pub(super) struct Transfer {
    pub(super) key: Datum,
    pub(super) writer: OpId,
    pub(super) reader: OpId,
}

/// Returns claims that hold for the true clocks: an effect did not come before its cause, nor a reader before its writer.
pub(super) fn certain_claims(times: &Times<'_>, transfers: &[Transfer]) -> Vec<NotBefore> {
    let claim = |cause: OpId, effect: OpId| {
        times.not_before(effect, cause).filter(|_| times.has_clock(effect) && times.has_clock(cause))
    };
    let of_causes = |effect| times.order.sources(effect).iter().filter_map(move |cause| claim(*cause, effect));

    let of_values = transfers.iter().filter_map(|transfer| claim(transfer.writer, transfer.reader));
    times.order.ops().flat_map(of_causes).chain(of_values).collect()
}

pub(super) fn transfers(trial: &Trial<'_>) -> Vec<Transfer> {
    let ops = trial.log.ops();
    let Some(flow) = Flow::of(trial) else { return Vec::new() };

    let initial = trial.assumptions.parameters().registers.initial;
    let may_be_initial = |value: &Value| value.is_null() || *value == initial || *value == 0;

    let mut data = Data::default();
    let mut name = |call: &Event, object: Key<'_>, value: &Value| -> [Datum; 3] {
        [&call.key.as_deref().into(), &object.to_string().into(), value].map(|part| data.intern(part))
    };

    let mut writers: FxHashMap<[Datum; 3], Option<OpId>> = FxHashMap::default();
    for op in ops.clone() {
        let events = trial.events(op);
        for (object, value) in flow.written(&events).into_iter().filter(|(_, value)| !may_be_initial(value)) {
            writers.entry(name(&events[0], object, value)).and_modify(|writer| *writer = None).or_insert(Some(op));
        }
    }

    writers.retain(|_, writer| writer.is_some());

    let mut transfers = Vec::new();
    for reader in ops.filter(|_| !writers.is_empty()) {
        let events = trial.events(reader);
        for (object, value) in flow.found(&events) {
            let name @ [key, ..] = name(&events[0], object, value);
            transfers.extend(writers.get(&name).copied().flatten().map(|writer| Transfer { key, writer, reader }));
        }
    }
    transfers
}
