//! The durability of writes that their values identify: those of registers, sets, lists and logs.

use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Operation, Outcome};
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use super::access::{Found, Key, Shape, Update, Written};
use super::durability::{Audit, LastRead, LastReads, Loss, last_read, read_at_node};
use super::tolerance::Tolerance;
use crate::missed_since::missed_since;

/// The values that a read has found.
pub(super) type Content<'h> = FxHashSet<&'h Value>;

/// A write of one key that has or may have happened.
struct KeyWrite<'h> {
    operation: Operation<'h>,
    value: &'h Value,
    update: Update,
}

impl KeyWrite<'_> {
    fn acknowledged(&self) -> Option<usize> {
        self.operation.ret.filter(|_| self.operation.outcome() == Outcome::Ok)
    }
}

/// Collects the last reads among successful operations.
pub(super) fn last_reads<'h>(shape: Shape, finals: &[Operation<'h>]) -> LastReads<'h, Content<'h>> {
    let mut reads = LastReads::new();
    for read in finals {
        for Found { key, values } in found_by(shape, read) {
            reads.add(key, *read, values.iter().collect());
        }
    }
    reads
}

/// Returns the objects that a successful operation has read, unless it also writes.
fn found_by<'h>(shape: Shape, read: &Operation<'h>) -> Vec<Found<'h>> {
    // A transaction that writes may read from an old snapshot, and cannot be repeated until that is recent.
    let only_reads = read.outcome() == Outcome::Ok && shape.writes(read.f(), read.key(), &read.invoke.value).is_empty();
    let end = read.completion.filter(|_| only_reads);
    end.map(|end| shape.reads(read.f(), read.key(), &end.value)).unwrap_or_default()
}

/// Compares all writes with the last reads of their keys.
pub(super) fn audit<'h>(
    shape: Shape,
    history: &PairedHistory<'h>,
    reads: &LastReads<'h, Content<'h>>,
    tolerance: &Tolerance,
    since: u64,
) -> Audit<'h> {
    let mut writes: FxHashMap<Key<'h>, Vec<KeyWrite<'h>>> = FxHashMap::default();
    for operation in history.operations().iter().filter(|operation| operation.outcome() != Outcome::Fail) {
        for Written { key, value, update } in shape.writes(operation.f(), operation.key(), &operation.invoke.value) {
            writes.entry(key).or_default().push(KeyWrite { operation: *operation, value, update });
        }
    }

    // Other keys are only written after the last fault, to show that the system has recovered.
    let is_old = |writes: &Vec<KeyWrite<'h>>| writes[0].operation.invoke.index < since;
    let mut audit = Audit { keys: writes.values().filter(|writes| is_old(writes)).count(), ..Audit::default() };
    let mut key_audits = Vec::new();
    for (key, reads) in reads.by_key() {
        let Some(writes) = writes.get(key) else { continue };

        // Where several writes have one value, the last gives the system the benefit of the doubt.
        let mut ends: FxHashMap<&Value, usize> = FxHashMap::default();
        for write in writes {
            let end = ends.entry(write.value).or_default();
            *end = write.acknowledged().unwrap_or(usize::MAX).max(*end);
        }

        let key_audit = KeyAudit { key, reads, ends, tolerance };
        writes.iter().for_each(|write| key_audit.compare(write, &mut audit));
        key_audit.compare_nodes(writes, &mut audit);
        audit.keys_read += usize::from(is_old(writes));
        key_audits.push((key_audit, writes));
    }

    for (losses, is_at_all_nodes) in [(&mut audit.lost, true), (&mut audit.diverged, false)] {
        let Some(loss) = &mut losses.example else { continue };
        let narrower = key_audits.iter().find_map(|(key_audit, writes)| {
            let write = writes.iter().rfind(|write| write.operation.call == loss.write.call)?;
            key_audit.narrowed(shape, history, write, loss, is_at_all_nodes)
        });
        if let Some(narrower) = narrower {
            *loss = narrower;
        }
    }
    audit
}

/// The last reads of one key.
struct KeyAudit<'a, 'h> {
    key: &'a Key<'h>,
    reads: Vec<&'a LastRead<'h, Content<'h>>>,
    /// The position after which each value cannot have been written.
    ends: FxHashMap<&'h Value, usize>,
    tolerance: &'a Tolerance,
}

impl<'h> KeyAudit<'_, 'h> {
    /// Enters one write into the audit.
    fn compare(&self, write: &KeyWrite<'h>, audit: &mut Audit<'h>) {
        let shown_by = self.reads.iter().filter(|read| read.result.contains(write.value)).map(|read| read.operation);
        let shown_by = shown_by.min_by_key(|read| read.ret);

        // A write of unknown outcome has happened if one node shows it in the end. Then the others owe it, too.
        let Some(known) = write.acknowledged().or(shown_by.and_then(|read| read.ret)) else { return };
        let mut later = self.reads.iter().filter(|read| known < read.operation.call).peekable();
        if later.peek().is_none() {
            return;
        }

        let operation = write.operation;
        audit.read_back.insert(operation.call);

        let Some(lacking) = later.clone().find(|read| self.lacks(&read.result, write)) else { return };
        if self.tolerance.excuses(&operation) {
            audit.excused.insert(operation.call);
            return;
        }

        let kept = later.find(|read| !self.lacks(&read.result, write)).map(|read| read.operation);
        let other = kept.or(shown_by.filter(|_| write.acknowledged().is_none()));

        // A node that was last read before the write may have it.
        let may_be_kept = other.is_some() || self.reads.iter().any(|read| read.operation.call <= known);
        let losses = if may_be_kept { &mut audit.diverged } else { &mut audit.lost };

        losses.writes.insert(operation.call);
        losses.offer(&operation, || self.example(write, lacking, other));
    }

    /// Enters two overlapping writes of a register of which different nodes have kept a different one.
    fn compare_nodes(&self, writes: &[KeyWrite<'h>], audit: &mut Audit<'h>) {
        let Some(begun) = self.reads.iter().map(|read| read.operation.call).min() else { return };
        let is_settled = |write: &&KeyWrite<'h>| {
            write.update == Update::Replaces
                && self.ends[write.value] < begun
                && !self.tolerance.excuses(&write.operation)
        };
        let mut shown = writes
            .iter()
            .filter(is_settled)
            .filter_map(|write| Some((write, *self.reads.iter().find(|read| read.result.contains(write.value))?)));

        let Some((one, read)) = shown.next() else { return };
        let overlaps =
            |(other, _): &(&KeyWrite<'h>, _)| other.value != one.value && other.operation.call < self.ends[one.value];
        let Some((other, other_read)) = shown.find(overlaps) else { return };

        audit.diverged.writes.insert(other.operation.call);
        audit.diverged.offer(&other.operation, || {
            let words = format!(
                "{} was written to key {} ({}), which {} found, and {} found the concurrent {}",
                other.value,
                self.key,
                other.operation.events(),
                last_read(&other_read.operation),
                last_read(&read.operation),
                one.value
            );
            Loss {
                write: other.operation,
                read: read.operation,
                words,
                others: vec![one.operation, other_read.operation],
            }
        });
    }

    /// Returns true if a read shows neither a write nor one that may have replaced it.
    fn lacks(&self, content: &Content<'h>, write: &KeyWrite<'h>) -> bool {
        let is_older = |value| self.ends.get(value).is_some_and(|end| *end < write.operation.call);
        match write.update {
            Update::Adds => !content.contains(write.value),
            // Writing `null` empties a register, and cannot be told from a loss.
            _ if content.is_empty() => self.ends.get(&Value::Null).is_none_or(|end| *end < write.operation.call),
            Update::Replaces => content.iter().all(is_older),
            Update::Competes => false,
        }
    }

    fn example(
        &self,
        write: &KeyWrite<'h>,
        read: &LastRead<'h, Content<'h>>,
        other: Option<Operation<'h>>,
    ) -> Loss<'h> {
        let mut words = self.sentence(write, &last_read(&read.operation), &read.result);
        words.extend(other.map(|other| format!(", unlike {}", last_read(&other))));
        Loss { write: write.operation, read: read.operation, words, others: other.into_iter().collect() }
    }

    /// Returns the example of a loss with the read since which the write is missing, if that is before the last read.
    fn narrowed(
        &self,
        shape: Shape,
        history: &PairedHistory<'h>,
        write: &KeyWrite<'h>,
        loss: &Loss<'h>,
        is_at_all_nodes: bool,
    ) -> Option<Loss<'h>> {
        let of_key = |read: &Operation<'h>| found_by(shape, read).into_iter().filter(|found| found.key == *self.key);
        let content = |read: &Operation<'h>| of_key(read).next_back().map(|found| Content::from_iter(found.values));
        let lacks = |read: &Operation<'h>| content(read).is_some_and(|content| self.lacks(&content, write));

        let is_compared = |read: &&Operation<'h>| is_at_all_nodes || read.node() == loss.read.node();
        let reads = history.operations().iter().filter(is_compared).filter(|read| of_key(read).next().is_some());

        // A transaction that writes proves no loss, but it does prove that the write was still there.
        let shows = |operation: &&Operation<'h>| {
            let end = operation.success();
            let found = end.map(|end| shape.reads(operation.f(), operation.key(), &end.value)).unwrap_or_default();
            found.iter().any(|found| found.key == *self.key && found.values.contains(write.value))
        };
        let last_shown = history.operations().iter().filter(is_compared).rfind(shows);
        let reads: Vec<_> =
            reads.filter(|read| last_shown.is_none_or(|shown| shown.call < read.call)).copied().collect();

        let read = missed_since(history.events(), &reads, write.acknowledged()?, lacks)?;
        if read.call >= loss.read.call {
            return None;
        }

        let mut words = self.sentence(write, &format!("the {}", read_at_node(&read)), &content(&read)?);
        words += if is_at_all_nodes { "; no later read has it" } else { "; no later read there has it" };
        words.extend(loss.others.iter().map(|other| format!(", unlike {}", last_read(other))));
        Some(Loss { write: write.operation, read, words, others: loss.others.clone() })
    }

    /// Says that the read with these words has found a content without the write.
    fn sentence(&self, write: &KeyWrite<'h>, read: &str, content: &Content<'h>) -> String {
        let found = match (write.update, content.iter().next()) {
            (_, None) => "found nothing".to_owned(),
            (Update::Adds, _) => "lacks it".to_owned(),
            (_, Some(value)) => format!("found the older {value}"),
        };
        let key = Some(self.key.to_string()).filter(|key| !key.is_empty()).map(|key| format!(" to key {key}"));
        format!(
            "{} was written{} ({}), and {read} {found}",
            write.value,
            key.unwrap_or_default(),
            write.operation.events()
        )
    }
}
