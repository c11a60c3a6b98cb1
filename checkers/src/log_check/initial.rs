//! Registers that had values before the history began.
//!
//! Each value that a register may have held gets a write before all operations. These writes are concurrent, so that
//! any one of the values may be the one that was left.

use rustc_hash::{FxHashMap, FxHashSet};

use crate::gate::{Assumptions, Canonical, Criterion};
use crate::history::log::OperationLog;
use crate::history::{Event, History, Kind, Operation};
use crate::model::{CasRegister, Data, Datum, Meaning, Model};

/// What the operations on one key show about its first value.
#[derive(Default)]
struct KeyValues {
    written: FxHashSet<Datum>,
    /// The values that were found, each with the earliest start of an operation that found it.
    found: FxHashMap<Datum, i64>,
    /// Those of them that an operation has found for certain.
    proven: FxHashSet<Datum>,
    /// The earliest end of a write that has succeeded.
    overwritten: Option<i64>,
}

/// Gives a log the writes that it needs with this skew, if its initial values are unknown.
pub(super) fn set_writes(log: &mut OperationLog, criterion: &Criterion, assumptions: &Assumptions, skew: i64) {
    if !assumptions.has_unknown_initial {
        return;
    }
    log.remove_earlier_writes();

    let mut data = Data::default();
    let null = data.intern(&serde_json::Value::Null);

    let mut keys: Vec<(String, KeyValues)> = collect(log, criterion, assumptions, &mut data).into_iter().collect();
    keys.sort_by(|(one, _), (other, _)| one.cmp(other));

    for (key, KeyValues { written, found, proven, overwritten }) in keys {
        // A value that nobody wrote can only be the first. Otherwise it is any that was found before it was overwritten.
        let mut values: Vec<Datum> = proven.difference(&written).copied().collect();
        if values.is_empty() {
            let is_early = |start: i64| overwritten.is_none_or(|end| start <= end.saturating_add(skew));
            values = found.iter().filter(|(_, start)| is_early(**start)).map(|(value, _)| *value).collect();
        }

        // Registers are empty at first, so that needs no write by itself.
        values.sort_unstable();
        if values != [null] {
            values.into_iter().for_each(|value| log.add_earlier_write(&key, &data.text(value)));
        }
    }
}

fn collect(
    log: &OperationLog,
    criterion: &Criterion,
    assumptions: &Assumptions,
    data: &mut Data,
) -> FxHashMap<String, KeyValues> {
    let no_events = History::default();
    let canonical = Canonical::new(&no_events, criterion, assumptions);
    let model = CasRegister { rules: assumptions.parameters().registers };

    let mut keys: FxHashMap<String, KeyValues> = FxHashMap::default();
    let mut events = [Event::empty(), Event::empty()];
    for op in log.ops() {
        for (is_completion, event) in [false, true].into_iter().zip(&mut events) {
            log.fill(op, is_completion, event);
            canonical.rename(event);
        }

        // An operation that the model cannot read is reported by the check.
        let [invoke, completion] = &events;
        let operation = Operation { invoke, completion: Some(completion), call: 0, ret: Some(1) };
        let Ok(Meaning::Must(step) | Meaning::May(step)) = model.read(&operation, data) else { continue };

        let has_succeeded = completion.kind == Kind::Ok;
        let values = keys.entry(operation.key().unwrap_or_default().to_owned()).or_default();
        if let Some(value) = model.produces(&step) {
            values.written.insert(value);
            values.overwritten = values.overwritten.into_iter().chain(has_succeeded.then_some(log.op(op).end)).min();
        }

        // A compare-and-set of unknown outcome may have found its value, but does not prove that it was there.
        if let Some(value) = model.observes(&step) {
            values.proven.extend(has_succeeded.then_some(value));
            let earliest = values.found.entry(value).or_insert(i64::MAX);
            *earliest = log.op(op).start.min(*earliest);
        }
    }
    keys
}
