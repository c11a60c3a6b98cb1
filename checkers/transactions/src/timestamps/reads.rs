//! Checks reads against the versions that had been committed.

use serde_json::Value;

use super::explain;
use super::store::{VersionRef, VersionStore};
use super::value::CompactValue;
use super::versions::{Key, Time, Txn, VersionRead, ends_with};
use super::violation::TimestampViolation;
use crate::Kind;

/// Possible writer of a value.
enum PossibleWriter {
    /// Index of a version.
    Version(usize),
    /// A transaction without a timestamp.
    Unanswered(Txn),
    NoWriter,
    /// Several candidates.
    Unclear,
}

/// A version that a list contains, with the length of the list up to it.
struct ListVersion {
    at: Time,
    txn: Txn,
    length: Option<u32>,
}

impl VersionStore {
    /// Checks a read of a key: the whole list, or the register's value if it had one. Returns a reason if only later
    /// events can decide it.
    pub(super) fn read(
        &mut self,
        key: Key,
        list: &[Value],
        reading: &VersionRead,
    ) -> Result<Option<String>, TimestampViolation> {
        // Lists only grow, so of any two reads one must be a prefix of the other.
        if self.kind == Kind::ListAppend {
            let object = &self.objects[key as usize];
            let differs = object.list.iter().zip(list).any(|(known, value)| !known.is(value));
            if differs {
                let violation = explain::diverging_lists(object, list, reading);
                self.report_violation(key, violation)?;
                return Ok(None);
            }
        }

        match self.check_last_version(key, list, reading)? {
            None => self.order_appends(key, list, reading),
            undecided => Ok(undecided),
        }
    }

    /// Checks that the last version at that time is the one that was read.
    fn check_last_version(
        &mut self,
        key: Key,
        list: &[Value],
        reading: &VersionRead,
    ) -> Result<Option<String>, TimestampViolation> {
        let wanted = list.last();
        let length = (self.kind == Kind::ListAppend).then(|| u32::try_from(list.len()).unwrap_or(u32::MAX));

        // Each round either settles the read or lowers an assumed commit time, and then looks again.
        loop {
            let object = &self.objects[key as usize];
            let until = object.until(reading.at);
            if until == 0 && object.is_truncated {
                self.needs_discarded = true;
                return Ok(None);
            }

            let place = until.checked_sub(1);
            let current = place.map(|place| &object.versions[place]);
            let is_match = match (current, wanted) {
                (None, None) => true,
                (Some(version), Some(value)) => {
                    version.last().is_some_and(|last| last.is(value)) && object.may_end(version, length)
                }
                _ => false,
            };

            if is_match {
                let next = object.versions.get(until).map(|next| VersionRef { key, at: next.at, txn: next.txn });
                self.objects[key as usize].note(place, reading);

                // The next version may have committed at the same time as the reader.
                if reading.commit.is_some() {
                    self.changed.extend(next);
                    self.compare_changed()?;
                }

                return Ok(None);
            }

            // The read did not return the current version. Only moving an indeterminate transaction can explain that.
            let source =
                wanted.map_or(PossibleWriter::NoWriter, |value| self.source(key, value, reading.at, length, &[]));
            let is_lowered = match (source, current) {
                (PossibleWriter::Unclear, _) => {
                    return Ok(Some(explain::repeated_value(object, wanted.map(CompactValue::of).as_ref())));
                }

                // The value was read, so its writer had committed by then.
                (PossibleWriter::Unanswered(txn), _) => {
                    self.note_first_read(txn, key, reading);
                    self.lower_commit_time(txn, reading.at, &reading.by)?
                }

                // The version may be an earlier one; in a list its elements still have to be present.
                (PossibleWriter::Version(older), Some(version))
                    if !version.is_known
                        && (self.kind == Kind::RwRegister
                            || version.last().is_some_and(|last| list.iter().any(|value| last.is(value)))) =>
                {
                    let txn = version.txn;
                    let latest = object.versions[older].at.saturating_sub(1);
                    self.lower_commit_time(txn, latest, &reading.by)?
                }

                // The value may be that of a discarded version.
                (PossibleWriter::NoWriter, Some(version))
                    if !version.is_known && wanted.is_some() && object.is_truncated =>
                {
                    self.needs_discarded = true;
                    return Ok(None);
                }

                (source, current) => {
                    if let (PossibleWriter::NoWriter, Some(value)) = (source, wanted)
                        && self.may_be_written_later()
                        && !object.has(value)
                    {
                        return Ok(Some(explain::unknown_writer(object, list, reading)));
                    }

                    let violation = explain::unexpected_value(self, object, list, reading, current, wanted);
                    self.report_violation(key, violation)?;
                    return Ok(None);
                }
            };

            if !is_lowered {
                return Ok(None);
            }
            self.compare_changed()?;
        }
    }

    /// Tells whether the writer of a value without one may still become known. Only real-time order excludes that a
    /// transaction is invoked after its writes were read.
    fn may_be_written_later(&self) -> bool {
        self.unknown_writes > 0 || !(self.is_over || self.is_strict)
    }

    /// Stores the first read of an indeterminate transaction's writes.
    fn note_first_read(&mut self, txn: Txn, key: Key, reading: &VersionRead) {
        if let Some(known) = self.unanswered.get_mut(&txn) {
            known.seen.get_or_insert_with(|| (key, reading.clone()));
        }
    }

    /// Finds the writer that may have left a value by some time; in a list, one that gave it this length and is not
    /// among the later versions found.
    fn source(
        &self,
        key: Key,
        value: &Value,
        latest: Time,
        length: Option<u32>,
        later: &[ListVersion],
    ) -> PossibleWriter {
        let object = &self.objects[key as usize];
        let is_match = |last: Option<&CompactValue>| last.is_some_and(|last| last.is(value));
        let older = object.versions[..object.until(latest)].iter();
        let older = older.rev().position(|version| is_match(version.last()) && object.may_end(version, length));

        // A transaction without a timestamp is a candidate unless it is already placed at or before that time.
        let is_late = |txn: &Txn| {
            later.iter().all(|found| found.txn != *txn)
                && self.unanswered.get(txn).is_some_and(|known| known.latest.is_none_or(|known| known > latest))
        };

        let others = self.pending_writes(key).filter(|(txn, elements)| is_match(elements.last()) && is_late(txn));
        let mut others = others.map(|(txn, _)| txn);
        match (older, others.next(), others.next()) {
            (None, None, _) => PossibleWriter::NoWriter,
            (None, Some(txn), None) => PossibleWriter::Unanswered(txn),
            (Some(back), None, _) => PossibleWriter::Version(object.until(latest) - 1 - back),
            _ => PossibleWriter::Unclear,
        }
    }

    /// Derives the order of recent appends from a list longer than all before.
    fn order_appends(
        &mut self,
        key: Key,
        list: &[Value],
        reading: &VersionRead,
    ) -> Result<Option<String>, TimestampViolation> {
        let known = self.objects[key as usize].list.len();
        if self.kind == Kind::RwRegister || list.len() <= known {
            return Ok(None);
        }

        let mut end = list.len();
        let mut latest = reading.at;

        // Their lengths are set only when all are known: until then one may be missing among them.
        let mut found = Vec::new();

        // Walk back through the new elements, a transaction at a time. Each must have committed before the next.
        while end > known {
            let object = &self.objects[key as usize];
            let length = u32::try_from(end).ok();
            match self.source(key, &list[end - 1], latest, length, &found) {
                PossibleWriter::Version(place) => {
                    let version = &object.versions[place];

                    // A transaction's appends appear together, or not at all.
                    if !ends_with(&list[..end], &version.elements) || end - version.elements.len() < known {
                        let violation = explain::partial_append(&object.name, list, reading, version);
                        self.report_violation(key, violation)?;
                        return Ok(None);
                    }

                    found.push(ListVersion { at: version.at, txn: version.txn, length });
                    end -= version.elements.len();
                    latest = version.at.saturating_sub(1);
                }

                PossibleWriter::Unanswered(txn) => {
                    self.note_first_read(txn, key, reading);
                    if !self.lower_commit_time(txn, latest, &reading.by)? {
                        return Ok(None);
                    }
                }

                PossibleWriter::Unclear => {
                    return Ok(Some(explain::repeated_value(object, Some(&CompactValue::of(&list[end - 1])))));
                }

                PossibleWriter::NoWriter if self.may_be_written_later() && !object.has(&list[end - 1]) => {
                    return Ok(Some(explain::unknown_writer(object, &list[..end], reading)));
                }

                PossibleWriter::NoWriter => {
                    let violation = explain::out_of_order(object, list, end, reading, latest);
                    self.report_violation(key, violation)?;
                    return Ok(None);
                }
            }
        }

        // The lengths fix the order of these versions, which must now be compared with that of their commits.
        let object = &mut self.objects[key as usize];
        for ListVersion { at, txn, length } in found {
            if let Some(place) = object.place(at, txn) {
                object.versions[place].length = length;
                self.changed.push(VersionRef { key, at, txn });
            }
        }

        object.list.extend(list[known..].iter().map(CompactValue::of));
        object.longest = Some(reading.by.clone());
        self.compare_changed()?;
        Ok(None)
    }
}
