//! The durability of writes that only their sum shows: increments of counters, and transfers between accounts.

use grudge_checkers_history::{Operation, Outcome};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::access::{Key, Shape};
use super::durability::{Audit, LastRead, LastReads, Loss, last_read};
use super::tolerance::Tolerance;

/// A change of one sum that has or may have happened.
struct Change<'h> {
    operation: Operation<'h>,
    amount: i128,
    /// The position from which every read must show it; none if it may be missing.
    due: Option<usize>,
}

/// Compares the changes of each sum with its last reads.
pub(super) fn audit<'h>(
    shape: Shape,
    operations: &[Operation<'h>],
    finals: &[Operation<'h>],
    tolerance: &Tolerance,
) -> Audit<'h> {
    let mut changes: FxHashMap<Key<'h>, Vec<Change<'h>>> = FxHashMap::default();
    for operation in operations.iter().filter(|operation| operation.outcome() != Outcome::Fail) {
        let due = operation.ret.filter(|_| operation.outcome() == Outcome::Ok && !tolerance.excuses(operation));
        for (key, amount) in amounts(operation) {
            changes.entry(key).or_default().push(Change { operation: *operation, amount, due });
        }
    }

    let mut audit = Audit::default();
    for (key, reads) in last_reads(shape, finals).by_key() {
        let Some(changes) = changes.get(key) else { continue };
        let gaps: Vec<Gap<'h>> = reads.iter().filter_map(|read| gap(shape, key, changes, read, &mut audit)).collect();
        let losses = if gaps.len() == reads.len() { &mut audit.lost } else { &mut audit.diverged };

        if let Some(Gap { missing, example }) = gaps.into_iter().min_by_key(|gap| gap.missing) {
            // One transfer can be missing from two accounts, but an increment from one counter only.
            losses.unnamed = if shape == Shape::Counters { losses.unnamed + missing } else { 1 };
            losses.example.get_or_insert(example);
        }
    }
    audit
}

/// Returns the amounts that an operation adds to sums.
fn amounts<'h>(operation: &Operation<'h>) -> Vec<(Key<'h>, i128)> {
    let argument = &operation.invoke.value;
    match (operation.f(), argument["amount"].as_i64().map(i128::from)) {
        ("increment", _) => vec![(Key::of(argument), 1)],
        ("transfer", Some(amount)) => vec![(Key::of(&argument["from"]), -amount), (Key::of(&argument["to"]), amount)],
        _ => Vec::new(),
    }
}

fn last_reads<'h>(shape: Shape, finals: &[Operation<'h>]) -> LastReads<'h, i128> {
    let mut reads = LastReads::new();
    for read in finals.iter().filter(|operation| operation.f() == "read") {
        let sums: Vec<(Key<'h>, &Value)> = match read.completion.map(|end| &end.value) {
            Some(Value::Array(sums)) => (0..).map(Key::Number).zip(sums).collect(),
            Some(Value::Object(sums)) => sums.iter().map(|(key, sum)| (Key::of_text(key), sum)).collect(),
            _ => Vec::new(),
        };

        // A counter that was asked for is 0, unless the answer has it.
        for counter in read.invoke.value.as_array().into_iter().flatten().filter(|_| shape == Shape::Counters) {
            reads.add(Key::of(counter), *read, 0);
        }

        for (key, sum) in sums {
            if let Some(sum) = sum.as_i64().or(sum.is_null().then(|| initial(shape))) {
                reads.add(key, *read, sum.into());
            }
        }
    }
    reads
}

/// Returns the value of a sum before its first change.
fn initial(shape: Shape) -> i64 {
    if let Shape::Balances(initial) = shape { initial } else { 0 }
}

/// A sum that the changes do not explain.
struct Gap<'h> {
    /// Its distance from the nearest that they do.
    missing: usize,
    example: Loss<'h>,
}

/// Compares one read with the changes of its key, and notes those that it had to show.
fn gap<'h>(
    shape: Shape,
    key: &Key<'h>,
    changes: &[Change<'h>],
    read: &LastRead<'h, i128>,
    audit: &mut Audit<'h>,
) -> Option<Gap<'h>> {
    let mut low = i128::from(initial(shape));
    let mut high = low;
    let mut last_due = None;

    for change in changes.iter().filter(|change| Some(change.operation.call) < read.operation.ret) {
        if change.due.is_some_and(|due| due < read.operation.call) {
            low += change.amount;
            high += change.amount;
            last_due = Some(change.operation);
            audit.read_back.insert(change.operation.call);
        } else {
            low += change.amount.min(0);
            high += change.amount.max(0);
        }
    }

    // A lost withdrawal raises a balance, but no loss raises a counter.
    let (bound, nearest) = match read.result {
        sum if sum < low => ("least", low),
        sum if sum > high && shape != Shape::Counters => ("most", high),
        _ => return None,
    };

    let write = last_due?;
    let doubt = if shape == Shape::Counters { "" } else { " (or else a transfer took effect that had failed)" };
    let words = format!(
        "those up to {} bring key {key} to at {bound} {nearest}, and {} found {}{doubt}",
        write.events(),
        last_read(&read.operation),
        read.result
    );
    let missing = usize::try_from(nearest.abs_diff(read.result)).unwrap_or(usize::MAX).min(changes.len());
    Some(Gap { missing, example: Loss { write, read: read.operation, words, others: Vec::new() } })
}
