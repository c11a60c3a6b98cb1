//! No value is read that was not written. The check takes one pass over the values.

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Operation, Outcome};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::access::{Found, Key, Shape, Written, elements};

const NO_READS: &str = "no read succeeded, so there was nothing to check";

/// Checks that each value that was read had been written to its key. The verdict is `unknown` if nothing was read.
#[must_use]
pub fn written_values(shape: Shape, history: &PairedHistory<'_>) -> Diagnosis {
    match shape {
        Shape::Counters => return counted_values(history.operations()),
        Shape::Balances(initial) => return totals(initial, history.operations()),
        _ => {}
    }

    // Whether the writes of an aborted transaction may be seen is a matter of its isolation level.
    let may_be_seen = |write: &Operation<'_>| write.outcome() != Outcome::Fail || shape == Shape::Transactions;

    // For each value, the first write that explains it, or else one that has failed.
    let mut writes: FxHashMap<Key<'_>, FxHashMap<&Value, &Operation<'_>>> = FxHashMap::default();
    for write in history.operations() {
        for Written { key, value, .. } in shape.writes(write.f(), write.key(), &write.invoke.value) {
            let first = writes.entry(key).or_default().entry(value).or_insert(write);
            if !may_be_seen(first) {
                *first = write;
            }
        }
    }

    let mut has_reads = false;
    for read in history.operations() {
        let Some(end) = read.success() else { continue };
        let found =
            if shape == Shape::Logs { polled(&end.value) } else { shape.reads(read.f(), read.key(), &end.value) };
        for Found { key, values } in found {
            has_reads = true;
            let of_key = writes.get(&key);

            for value in values {
                let write = of_key.and_then(|writes| writes.get(value)).copied();
                let (anomaly, cause) = match write.filter(|write| Some(write.call) < read.ret) {
                    Some(write) if may_be_seen(write) => continue,
                    Some(write) => ("failed write", format!("whose write had failed ({})", write.events())),
                    None => ("invented", "which no client had written there".to_owned()),
                };

                let reason = format!("{anomaly}: the read of {} found {value} in key {key}, {cause}", read.events());
                let shown = write.into_iter().chain([read]).copied();
                return Diagnosis::invalid(Some(anomaly), Witness::of(None, reason, shown));
            }
        }
    }

    if has_reads { Diagnosis::valid() } else { Diagnosis::unknown(NO_READS) }
}

/// Returns each message of a poll.
pub fn polled(result: &Value) -> Vec<Found<'_>> {
    let logs = result[0][1].as_object().into_iter().flatten();
    let records = logs.flat_map(|(log, records)| elements(records).iter().map(move |record| (log, record)));
    records.map(|(log, record)| Found { key: Key::of_text(log), values: std::slice::from_ref(&record[1]) }).collect()
}

/// Checks that every list of balances has the total with which the accounts began, as it must if reads are snapshots.
fn totals(initial: i64, operations: &[Operation<'_>]) -> Diagnosis {
    let reads = operations.iter().filter(|read| read.f() == "read" && read.outcome() == Outcome::Ok);
    let mut has_reads = false;

    for (read, balances) in reads.filter_map(|read| Some((read, read.completion?.value.as_array()?))) {
        has_reads = true;
        let surplus: i128 =
            balances.iter().filter_map(Value::as_i64).map(|it| i128::from(it) - i128::from(initial)).sum();

        if surplus != 0 {
            let reason = format!("invented: the total of the read of {} is off by {surplus}", read.events());
            return Diagnosis::invalid(Some("invented"), Witness::of(None, reason, [*read]));
        }
    }

    if has_reads { Diagnosis::valid() } else { Diagnosis::unknown(NO_READS) }
}

/// Checks that no counter is above the number of its increments that may have happened.
fn counted_values(operations: &[Operation<'_>]) -> Diagnosis {
    let mut increments: FxHashMap<Key<'_>, Vec<usize>> = FxHashMap::default();
    for increment in operations.iter().filter(|it| it.f() == "increment" && it.outcome() != Outcome::Fail) {
        increments.entry(Key::of(&increment.invoke.value)).or_default().push(increment.call);
    }

    let mut has_reads = false;
    for operation in operations.iter().filter(|operation| operation.outcome() == Outcome::Ok) {
        for (key, value) in operation.completion.and_then(|end| end.value.as_object()).into_iter().flatten() {
            has_reads = true;
            let calls = increments.get(&Key::of_text(key)).map_or(&[][..], Vec::as_slice);
            let most = calls.partition_point(|call| Some(*call) < operation.ret);

            if value.is_string() || value.as_u64().is_some_and(|value| value > most as u64) {
                let reason = format!(
                    "invented: the {} of {} found {value} in counter {key}, which had at most {most} increments",
                    operation.f(),
                    operation.events()
                );
                return Diagnosis::invalid(Some("invented"), Witness::of(None, reason, [*operation]));
            }
        }
    }

    if has_reads { Diagnosis::valid() } else { Diagnosis::unknown(NO_READS) }
}
