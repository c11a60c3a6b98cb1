//! Reads the files of a log, and joins their operations.

use std::io::Read;
use std::ops::ControlFlow;
use std::sync::Arc;

use rayon::prelude::*;

use super::binding::place;
use super::causes::Causes;
use super::file_contents::FileContents;
use super::file_reader::FileReader;
use super::lines::StrayLines;
use super::mapping::{Field, IGNORE, Mapping, Rule};
use super::store::{NONE, Part};
use super::table::{self, Extent, LogFile};
use super::totals::Totals;
use super::units::UnitGuess;
use super::{Client, EventTimes, FileInfo, LogReading, OperationLog, RowPlace, Timeline, WithSessions, bodies};
use crate::assumed::Assumed;
use crate::csv::Rows;
use crate::independent::Independent;
use crate::{Event, ReadError, Tape, rules, text};

/// The reason why a log, or a part of it, cannot be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LogError {
    /// A row of one file cannot be read.
    #[error("{name}: {error}")]
    Row {
        /// The number of the file among those that were read.
        file: usize,
        /// Its name.
        name: String,
        /// The error with its place.
        error: ReadError,
    },
    /// The files do not fit each other or the mapping.
    #[error("{0}")]
    Whole(String),
}

/// What was read of a file, and the error at which that has stopped.
struct ReadFile {
    name: String,
    contents: FileContents,
    error: Option<ReadError>,
}

impl OperationLog {
    /// Reads files as one log. If one is damaged after its first operation, the log has that as its
    /// [damage](OperationLog::damage).
    ///
    /// # Errors
    /// A file is no log, or does not fit the mapping or the other files.
    pub fn read(files: &[&dyn LogFile], reading: &LogReading) -> Result<OperationLog, LogError> {
        let is_idle = |rule: &Rule| rule.operation.is_none() && rule.outcome.is_none();
        if let Some(at) = reading.mapping.rules.iter().position(is_idle) {
            return Err(LogError::Whole(format!(
                "rule {} of the mapping needs an `operation` or an `outcome`",
                at + 1
            )));
        }

        let mut suggested_unit = None;

        // Files are joined as they are read, so that the next ones use their memory again.
        let batches = files.chunks(rayon::current_num_threads());
        let read = batches.flat_map(|batch| batch.par_iter().map(|file| read_file(*file, reading)).collect::<Vec<_>>());
        let read = read.take_while(|file| {
            suggested_unit = file.contents.times.suggested_unit;
            suggested_unit.is_none()
        });
        let joined = OperationLog::join(read, files.len(), reading);

        // A time with a fraction shows that the times before it were no nanoseconds either.
        if let Some(unit) = suggested_unit {
            drop(joined);
            let mapping = Mapping { time_unit: Some(unit), ..reading.mapping.clone() };
            let log = OperationLog::read(files, &LogReading { mapping, ..reading.clone() })?;
            return Ok(OperationLog { unit_guess: Some(UnitGuess::by_fraction(unit)), ..log });
        }
        joined
    }

    /// Reads the rest of a table with a row for each operation, and returns its events up to the first error.
    pub(crate) fn events_of_table<R: Read>(rows: &mut Rows<R>) -> (Vec<Event>, Option<ReadError>) {
        let reading = LogReading { keyed: Some(false), keeps_all_columns: true, ..LogReading::default() };
        let mut reader = FileReader::new(&reading);
        let error = table::read_csv(rows, &mut |row| reader.push(row).map(ControlFlow::Continue)).err();

        let file = ReadFile { name: String::new(), contents: reader.finish(), error: None };
        match OperationLog::join([file].into_iter(), 1, &reading) {
            Ok(mut log) => {
                log.forget_false_causes();
                (log.events(), error)
            }
            Err(problem) => (Vec::new(), error.or(Some(ReadError::new(1, None, problem.to_string())))),
        }
    }

    /// Returns its events in an order that keeps what happened before what.
    fn events(&self) -> Vec<Event> {
        let timeline = Timeline::tight(self, &self.happened_before(0));
        let timeline = timeline.unwrap_or_else(|_| Timeline::loose(self, self.ops(), 0));
        let with_sessions = WithSessions { timeline: &timeline, times: EventTimes::OfTimeline };
        with_sessions.pick(&Vec::from_iter(0..timeline.len())).unwrap_or_default()
    }

    fn join(
        files: impl Iterator<Item = ReadFile>,
        count: usize,
        reading: &LogReading,
    ) -> Result<OperationLog, LogError> {
        let mut log = OperationLog::default();
        let mut totals = Totals::default();
        let mapping = &reading.mapping;

        for (number, ReadFile { name, contents, error }) in files.enumerate() {
            // Files are mostly of similar lengths, and memory that is reserved and not used costs nothing.
            if number == 0 && count > 1 {
                let _ = log.store.ops.try_reserve_exact(2 * count * contents.store.ops.len());
            }

            match error.map(|error| LogError::Row { file: number, name: name.clone(), error }) {
                Some(error) if contents.store.ops.is_empty() => return Err(error),
                damage => log.damage = log.damage.or(damage.map(Arc::new)),
            }
            log.append(name, contents, mapping, &mut totals);
        }

        if log.damage.is_none() {
            totals.check(&log, mapping).map_err(LogError::Whole)?;
        }
        log.widen(&totals.resolutions, mapping);

        if log.damage.is_none() && log.store.ops.iter().any(|op| op.part != Part::Whole) {
            match log.join_halves() {
                Ok(numbers) => totals.causes.renumber(&numbers),
                Err(error) => log.damage = Some(Arc::new(error)),
            }
        }

        log.name_clocks(mapping.clocks);
        log.separate_relays(&mut totals.causes);

        log.settle_columns(&mut totals, reading);
        log.number_clients();
        log.is_keyed = !totals.has_keys && reading.keyed.unwrap_or_else(|| log.settle_pairs());
        log.unit_guess = UnitGuess::of(&totals, mapping);
        log.sequential_clients = mapping.sequential_clients.or_else(|| log.declared_clients());
        log.damage = log.damage.or(bodies::flaw(&totals.bodies).map(LogError::Whole).map(Arc::new));
        log.unused_columns = totals.unused_columns.iter().cloned().collect();

        log.link_causes(&mut totals.causes, reading).map_err(LogError::Whole)?;
        log.relay_unknown_outcomes();
        log.notes = [totals.notes(mapping, log.causes.dangling), std::mem::take(&mut log.notes)].concat();
        Ok(log)
    }

    /// Decides on the columns that only their names give a meaning.
    fn settle_columns(&mut self, totals: &mut Totals, reading: &LogReading) {
        if let Some(column) = totals.result_columns.first()
            && !self.settle_result(column, totals.has_values, reading.keeps_all_columns)
        {
            totals.unused_columns.append(&mut totals.result_columns);
        }

        if let Some(column) = totals.expected_columns.first()
            && !self.settle_expected(column, totals.needs_expected)
        {
            totals.unused_columns.append(&mut totals.expected_columns);
        }
    }

    /// Takes the causes of its rows, or warns that `after` seems to have none.
    fn link_causes(&mut self, causes: &mut Causes, reading: &LogReading) -> Result<(), String> {
        let is_named = [Field::Id, Field::After].iter().any(|field| reading.mapping.columns.contains_key(field));
        let may_be_chance = causes.may_be_chance();
        let is_guessed = !is_named && !reading.orders_by_time;
        self.has_doubtful_causes = may_be_chance && is_guessed;

        // Where `after` surely has ids, a row that names itself is one mistake, and says nothing against the others.
        if !may_be_chance && let Some(id) = causes.own_cause() {
            self.notes.push(format!(
                "warning: rows that name themselves, such as `{id}`, were not taken for their own causes"
            ));
            causes.remove_own_causes();
        }

        match (causes.resolve(), causes.own_cause()) {
            (Err(problem), _) if is_guessed => self.forget_causes(&problem),
            (Err(problem), _) => return Err(problem),
            (Ok(_), Some(id)) if self.has_doubtful_causes => {
                self.forget_causes(&format!("the row `{id}` names itself"))
            }
            (Ok(resolved), _) => self.causes = resolved,
        }
        Ok(())
    }

    fn append(&mut self, name: String, contents: FileContents, mapping: &Mapping, totals: &mut Totals) {
        let file = self.files.len();
        let mut clients = Vec::new();
        for name in contents.clients.iter() {
            let next = self.clients.len() as u32;
            let (first, first_file) = *totals.clients.entry(name.to_owned()).or_insert((next, file));
            let is_namesake = first != next && !mapping.shared_clients;
            if is_namesake {
                self.clients[first as usize].file = Some(first_file);
            }
            if is_namesake || first == next {
                self.clients.push(Client { name: name.to_owned(), file: is_namesake.then_some(file), number: 0 });
            }
            clients.push(if is_namesake { next } else { first });
        }

        // Records may leave out what they do not have, but a whole file without a member is suspicious.
        let lacking = mapping.field_columns().filter(|column| place(&contents.columns, column).is_none());
        let ignored = contents.store.names.find(IGNORE);
        if contents.store.ops.iter().any(|op| matches!(op.part, Part::Whole | Part::Call) && Some(op.f) != ignored) {
            totals.file_notes.extend(lacking.map(|column| format!("no row of {name} has the member `{column}`")));
            let has_keys = contents.store.ops.iter().any(|op| op.key != NONE);
            if has_keys { &mut totals.keyed_file } else { &mut totals.keyless_file }.get_or_insert(name.clone());
        }

        totals.file_notes.extend(contents.strays.note(&name));
        totals.file_notes.extend(contents.unlogged.note(&name));
        totals.bodies.push((name.clone(), contents.bodies));

        self.time_jump = self.time_jump.or(contents.time_watch.jump().map(|jump| RowPlace { file, line: jump.index }));
        self.has_conditional_writes |= contents.conditional_writes > 0;
        self.has_unlogged_writes |= contents.has_unlogged_writes();

        let first_op = self.ops().end;
        self.store.append(contents.store, &clients);
        self.files.push(FileInfo { name, kind: contents.kind, ops: first_op..self.ops().end });
        self.is_in_order_of_rows |= contents.is_in_order_of_rows;
        self.nemesis.extend(contents.nemesis);
        self.declarations.extend(contents.declarations);

        totals.causes.append(contents.causes, first_op);
        totals.times.merge(contents.times);
        totals.resolutions.push(contents.resolutions);
        totals.namesakes.extend(contents.namesakes);
        totals.conditional_writes += contents.conditional_writes;
        totals.has_keys |= contents.has_keys;
        totals.has_values |= contents.has_values;
        totals.result_columns.extend(contents.result_column);
        totals.needs_expected |= contents.needs_expected;
        totals.expected_columns.extend(contents.expected_column);
        totals.columns.extend(contents.columns);
        totals.unused_columns.extend(contents.unused_columns);
        totals.used_operations.extend(contents.used_operations);
        contents.ignored.into_iter().for_each(|(name, count)| *totals.ignored.entry(name).or_default() += count);
    }

    /// Gives the clients the numbers of their processes: their names if those are distinct numbers.
    fn number_clients(&mut self) {
        let own = |client: &Client| {
            text::natural(&client.name).filter(|it| client.file.is_none() && it.to_string() == client.name)
        };
        let have_numbers = self.clients.iter().all(|client| own(client).is_some());
        for (next, client) in (0..).zip(&mut self.clients) {
            client.number = own(client).filter(|_| have_numbers).unwrap_or(next);
        }
    }

    /// Returns whether its clients wait for their answers, if the mapping of the log that it was converted from said so.
    fn declared_clients(&self) -> Option<bool> {
        let is_declared = |rules| rules::are_among(rules, &self.declarations);
        is_declared(rules::CONCURRENT_CLIENTS)
            .then_some(false)
            .or(is_declared(rules::SEQUENTIAL_CLIENTS).then_some(true))
    }

    /// Returns true if its values are pairs of key and value.
    fn settle_pairs(&mut self) -> bool {
        let mut independent = Independent::default();
        let mut event = Event::empty();
        for (op, is_completion) in self.ops().flat_map(|op| [(op, false), (op, true)]) {
            self.fill(op, is_completion, &mut event);
            independent.push(&event);
            if independent.is_refuted() {
                break;
            }
        }

        if !independent.is_certain() && !independent.is_refuted() && !self.ops().is_empty() {
            self.assumed.push(Assumed::unless("each pair is one value, and has no key", "--independent"));
        }
        independent.is_certain()
    }
}

fn read_file(file: &dyn LogFile, reading: &LogReading) -> ReadFile {
    let mut reader = FileReader::new(reading);
    let extent = Extent::Whole { keyed: reading.keyed };
    let mut strays = StrayLines::default();

    let read = table::read_counting(file, &reading.mapping, extent, &mut strays, &mut |row| {
        reader.push(row).map(ControlFlow::Continue)
    });
    ReadFile { name: file.name().to_owned(), contents: FileContents { strays, ..reader.finish() }, error: read.err() }
}
