//! Turns the rows of one file into operations.

use super::LogReading;
use super::binding::Binding;
use super::details::{Detail, pack, pack_extra};
use super::file_contents::FileContents;
use super::mapping::{Field, IGNORE, Status, name_if_absent};
use super::resolution::Timing;
use super::row::{MappedRow, RowInterval};
use super::store::{LoggedOp, NONE, Part};
use super::table::{TableKind, TableRow};
use super::times::LATEST;
use crate::{Action, Event, Kind, Process, ReadError};

pub(super) struct FileReader<'r> {
    reading: &'r LogReading,
    binding: Binding,
    collector: Collector,
}

/// The operations so far.
#[derive(Default)]
struct Collector {
    contents: FileContents,
    /// True if each row is an event, false if it is an operation. The first row of a client decides.
    has_events: Option<bool>,
    /// The time of the last event, if events are ordered by their rows.
    last_time: Option<i64>,
    /// The details of the current row.
    details: Vec<u8>,
}

impl<'r> FileReader<'r> {
    pub(super) fn new(reading: &'r LogReading) -> FileReader<'r> {
        FileReader { reading, binding: Binding::default(), collector: Collector::default() }
    }

    pub(super) fn push(&mut self, row: &TableRow<'_>) -> Result<(), ReadError> {
        let is_first = self.binding.width == 0;
        let has_new_columns = self.binding.width != row.columns.len();
        let is_outdated = has_new_columns && self.binding.is_outdated(row.columns, &self.reading.mapping, row.kind);
        if is_outdated {
            self.binding = Binding::new(row.columns, &self.reading.mapping, row.kind);
        }

        if has_new_columns {
            let known = &mut self.collector.contents.columns;
            known.extend((known.len()..row.columns.len()).map(|at| row.columns[at].clone()));
            self.binding.add_others(row.columns, &self.reading.mapping);
        }

        let mapped = MappedRow { row, binding: &self.binding, reading: self.reading };
        if is_outdated {
            self.collector.contents.note_columns(&mapped, is_first)?;
        }
        self.collector.push(&mapped)
    }

    pub(super) fn finish(self) -> FileContents {
        let FileReader { reading, binding, collector } = self;
        let contents = collector.contents;
        let name = |at: usize| contents.columns[at].clone();

        let unused_columns = binding.unused.iter().copied().filter(|at| !binding.uses(*at)).map(name).collect();
        let of_order = [Field::Process, Field::Clock, Field::After].into_iter();
        let unnamed = of_order.filter(|field| reading.mapping.is_of_foreign_log() && !reading.mapping.names(*field));
        let namesakes = unnamed.filter_map(|field| binding.get(field)).map(name).collect();
        FileContents { unused_columns, namesakes, ..contents }
    }
}

impl Collector {
    fn push(&mut self, mapped: &MappedRow<'_>) -> Result<(), ReadError> {
        let written = mapped.text(Field::F);
        let name = self.contents.operation(mapped, &written)?;

        // A conversion writes a row that is left out as a call and a completion.
        if name == IGNORE && !(written == IGNORE && self.contents.is_timed()) {
            self.push_relay(mapped);
            return Ok(());
        }

        let client = mapped.client();
        let status = mapped.status(&written)?;
        if client.trim_start_matches(':').eq_ignore_ascii_case("nemesis") {
            return self.push_nemesis(mapped, name, status);
        }

        let has = |field| mapped.binding.get(field).is_some();
        let has_moments = || has(Field::Time) && ![Field::Start, Field::End, Field::Duration].into_iter().any(has);
        let has_events = *self.has_events.get_or_insert_with(|| status == Status::Invoke || has_moments());

        // Only a completion may leave the name to its call.
        if name.is_empty() && (!has_events || status == Status::Invoke) {
            return Err(mapped.row.error(mapped.binding.get(Field::F), "the row names no operation"));
        }

        self.details.clear();
        match (has_events, status) {
            (true, _) => self.push_event(mapped, name, &client, status),
            (false, Status::Invoke) => {
                let problem = "expected `ok`, `fail` or `info`: with `start` and `end` a row is a whole operation";
                Err(mapped.row.error(mapped.binding.get(Field::Type), problem))
            }
            (false, _) => self.push_operation(mapped, name, &client, status),
        }
    }

    /// Keeps a row that is left out, if it may pass an order on. Its times count as far as they can be read.
    fn push_relay(&mut self, mapped: &MappedRow<'_>) {
        let Some(id) = self.contents.add_causes(mapped) else { return };
        let mut relay = LoggedOp {
            end: LATEST,
            key: NONE,
            outcome: Kind::Ok,
            ..self.contents.call(mapped, IGNORE, &mapped.client(), 0)
        };

        let forms = self.contents.times;
        if let Ok(RowInterval { start, end, timing }) = self.interval(mapped) {
            relay = LoggedOp { start, end: end.unwrap_or(LATEST), timing, ..relay };
        } else if !mapped.text(Field::Time).is_empty()
            && self.has_events != Some(false)
            && mapped.reading.orders_by_time
            && let Ok(time) = self.event_time(mapped)
        {
            let is_call = mapped.status(&mapped.text(Field::F)).is_ok_and(|status| status == Status::Invoke);
            relay =
                LoggedOp { start: time, end: if is_call { LATEST } else { time }, timing: Timing::WithEnd, ..relay };
        } else {
            self.contents.times = forms;
        }

        self.details.clear();
        for field in [Field::Id, Field::After].into_iter().filter(|_| mapped.reading.keeps_all_columns) {
            pack_extra(&mut self.details, &field.to_string(), &mapped.text(field));
        }
        self.contents.add(relay, &self.details, Some(id));
    }

    fn interval(&mut self, mapped: &MappedRow<'_>) -> Result<RowInterval, ReadError> {
        mapped.interval(&mut self.contents.times, &mut self.contents.resolutions)
    }

    fn push_operation(
        &mut self,
        mapped: &MappedRow<'_>,
        name: &str,
        client: &str,
        status: Status,
    ) -> Result<(), ReadError> {
        let RowInterval { start, end, timing } = self.interval(mapped)?;
        self.contents.bodies.add(mapped, name, status);

        if end.is_none() && status != Status::Info {
            let at = mapped.binding.get(Field::End).or(mapped.binding.get(Field::Duration));
            return Err(mapped
                .row
                .error(at, "expected the end of the operation, found nothing; only `info` may lack one"));
        }

        let without_value = self.contents.unlogged.stand_in(mapped, name, status, &mut self.details);
        let (name, status) = without_value.unwrap_or((name, status));
        let name = match status {
            _ if without_value.is_some() => name,
            Status::Absent => {
                name_if_absent(name).map_err(|why| mapped.row.error(mapped.binding.get(Field::Type), why))?
            }
            _ => mapped.pack_values(&mut self.details, name).map(|()| name)?,
        };
        mapped.pack_others(&mut self.details)?;

        // A `cas` that has failed may have been logged without its values.
        let may_have_acted = status.kind() != Kind::Fail;
        self.contents.needs_expected = self.contents.needs_expected || may_have_acted && mapped.needs_expected(name);

        let op = LoggedOp {
            end: end.unwrap_or(start),
            timing,
            outcome: status.kind(),
            ..self.contents.call(mapped, name, client, start)
        };
        let id = self.contents.add_causes(mapped);
        self.contents.add(op, &self.details, id);
        Ok(())
    }

    fn push_event(
        &mut self,
        mapped: &MappedRow<'_>,
        name: &str,
        client: &str,
        status: Status,
    ) -> Result<(), ReadError> {
        let time = self.event_time(mapped)?;
        let part = match status {
            Status::Invoke => Part::Call,
            Status::Absent => Part::Absence,
            _ => Part::Completion,
        };

        let argument = mapped.value_field(Field::Argument);
        match part {
            Part::Call if mapped.needs_expected(name) && !mapped.is_blank(argument) => {
                self.contents.needs_expected = true;
                mapped.pack_values(&mut self.details, name)?;
            }
            Part::Call => mapped.pack_value(&mut self.details, argument, Detail::Argument)?,
            Part::Completion => {
                mapped.pack_value(&mut self.details, mapped.answer_field(), Detail::Result)?;
                mapped.pack_further_answer(&mut self.details, Action::of(name));
            }
            Part::Whole | Part::Absence => {}
        }
        mapped.pack_others(&mut self.details)?;
        mapped.pack_bond(&mut self.details, client);

        // A call keeps its unknown outcome unless a completion is found.
        let mut op = LoggedOp { part, ..self.contents.call(mapped, name, client, time) };
        if part != Part::Call {
            op.outcome = status.kind();
        }

        if self.contents.is_in_order_of_rows {
            self.watch_time(mapped, &op, status)?;
        } else if part != Part::Call {
            op.timing = Timing::WithEnd;
        }

        let id = self.contents.add_causes(mapped);
        self.contents.add(op, &self.details, id);
        Ok(())
    }

    /// Compares the written time of an event with its place among the rows.
    fn watch_time(&mut self, mapped: &MappedRow<'_>, op: &LoggedOp, status: Status) -> Result<(), ReadError> {
        let Some(written) = mapped.time(&mut self.contents.times, Field::Time)? else { return Ok(()) };
        let time = written.nanoseconds.unsigned_abs();

        let process = Process::Client(op.client.into());
        self.contents
            .time_watch
            .push(&Event { index: mapped.row.line, time, process, kind: status.kind(), ..Event::empty() }, 0);

        if mapped.reading.keeps_all_columns {
            let detail = if op.part == Part::Call { Detail::WrittenStart } else { Detail::WrittenEnd };
            pack(&mut self.details, detail, &time.to_string());
        }
        Ok(())
    }

    fn push_nemesis(&mut self, mapped: &MappedRow<'_>, name: &str, status: Status) -> Result<(), ReadError> {
        let mut event = Event { process: Process::Nemesis, f: name.to_owned(), ..Event::empty() };
        event.value = mapped.parsed(Field::Value).unwrap_or_default();

        let is_span = self.has_events != Some(true) && mapped.binding.get(Field::Start).is_some();
        let (start, end) = if is_span {
            self.interval(mapped).map(|it| (it.start, it.end))?
        } else {
            (self.event_time(mapped)?, None)
        };
        if end.is_some() {
            self.contents.nemesis.push(Event { time: start as u64, ..event.clone() });
        }

        self.contents.nemesis.push(Event { time: end.unwrap_or(start) as u64, kind: status.kind(), ..event });
        Ok(())
    }

    /// Returns the time of an event. Unless the times order the events, it is adjusted so that the rows do.
    fn event_time(&mut self, mapped: &MappedRow<'_>) -> Result<i64, ReadError> {
        let written = mapped.time(&mut self.contents.times, Field::Time)?;
        let time = written.map(|time| time.nanoseconds);

        if mapped.reading.orders_by_time || self.contents.is_timed() {
            written.into_iter().for_each(|time| self.contents.resolutions.add(Field::Time, time));

            // The events of other formats have no time where it is 0.
            let is_zero = mapped.row.kind == TableKind::Events && (mapped.row.line == 0 || self.contents.is_timed());
            let time = time.or(is_zero.then_some(0));
            return time.ok_or_else(|| mapped.row.error(None, "the event has no `time` by which it could be ordered"));
        }

        let time = time.unwrap_or(0).max(self.last_time.map_or(0, |last| last + 1)).min(LATEST);
        self.contents.is_in_order_of_rows = true;
        self.last_time = Some(time);
        Ok(time)
    }
}
