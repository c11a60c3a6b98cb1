//! A column `result` beside `value`, which no mapping names.
//!
//! Either `value` has only the arguments and `result` the answers, or `value` has both and `result` is a further
//! column, such as a status. Only the rows can tell. Some sources can be read only once, so they are read in both ways
//! until they have told.
//!
//! `result` is ignored if the reads seem to have their answers in `value`, or if it has only statuses, such as `200`.
//! Then the row of a `cas` that was refused must itself say `fail`.
//!
//! A read's `value` is not its answer if it is empty, `-`, `?`, `nil`, `None`, `NULL` or `N/A`. If `result` looks like
//! answers, neither is a `value` that all reads share, provided that it is 0 or `result` varies. Files with the same
//! header are decided together.

use std::collections::BTreeMap;

use super::LogReading;
use super::file_contents::FileContents;
use super::file_reader::FileReader;
use super::mapping::Field;
use super::result_evidence::Evidence;
use super::table::{TableKind, TableRow};
use crate::history::ReadError;

/// The number of the first records whose arguments are remembered, in case that a later one has a `result`.
const EARLY_RECORDS: u64 = 1000;

/// Reads a file, and finds out whether its `result` counts.
pub(super) struct ResultReader<'r> {
    reader: FileReader<'r>,
    state: State<'r>,
    /// What the records before the first `result` have shown.
    earlier: Evidence,
    /// What the rows have shown, if there was a doubt.
    evidence: Option<Evidence>,
}

enum State<'r> {
    /// No row has had a `result`.
    NoDoubt,
    Doubt(Box<Doubt<'r>>),
    Decided,
}

/// The reading in which `result` is a further column, while it is still possible.
struct Doubt<'r> {
    without: FileReader<'r>,
    error_with: Option<ReadError>,
    error_without: Option<ReadError>,
    evidence: Evidence,
}

/// What one file has shown about its `result`.
pub(super) struct ResultVote {
    /// The sorted columns of its table.
    header: Vec<String>,
    evidence: Evidence,
}

impl<'r> ResultReader<'r> {
    /// Creates a reader. `needs_result` is the decision, if the rows of all files have been seen before.
    pub(super) fn new(reading: &'r LogReading, needs_result: Option<bool>) -> ResultReader<'r> {
        let is_named = [Field::Argument, Field::Result].iter().any(|field| reading.mapping.columns.contains_key(field));
        let state = if is_named || needs_result.is_some() { State::Decided } else { State::NoDoubt };

        let reader = FileReader::new(reading);
        let reader = if needs_result == Some(false) { reader.without_result() } else { reader };
        ResultReader { reader, state, earlier: Evidence::default(), evidence: None }
    }

    pub(super) fn push(&mut self, row: &TableRow<'_>) -> Result<(), ReadError> {
        if matches!(self.state, State::NoDoubt) && self.reader.gains_result(row) {
            let without = self.reader.without_result();
            let evidence = std::mem::take(&mut self.earlier);
            let doubt = Doubt { without, error_with: None, error_without: None, evidence };
            self.state = State::Doubt(Box::new(doubt));
        }
        let State::Doubt(doubt) = &mut self.state else { return self.push_once(row) };

        doubt.error_with = doubt.error_with.take().or_else(|| self.reader.push(row).err());
        doubt.error_without = doubt.error_without.take().or_else(|| doubt.without.push(row).err());
        doubt.evidence.add(&self.reader.mapped(row));

        let have_both_failed = doubt.error_with.is_some() && doubt.error_without.is_some();
        if have_both_failed || doubt.evidence.is_enough() { self.decide() } else { Ok(()) }
    }

    /// Reads a row in only one way.
    fn push_once(&mut self, row: &TableRow<'_>) -> Result<(), ReadError> {
        self.reader.push(row)?;
        if matches!(self.state, State::NoDoubt) && row.kind != TableKind::Csv && row.line <= EARLY_RECORDS {
            self.earlier.add_argument(&self.reader.mapped(row));
        }
        Ok(())
    }

    /// Returns what was read, and the error at which the reading has stopped, given that of the source.
    pub(super) fn finish(
        mut self,
        read: Result<(), ReadError>,
    ) -> (FileContents, Option<ReadError>, Option<ResultVote>) {
        let error = self.decide().and(read).err();
        let contents = self.reader.finish();

        // Records have no header that would tell which files one program has written, so each file decides by itself.
        let vote = self.evidence.filter(|_| contents.kind == TableKind::Csv).map(|evidence| {
            let mut header: Vec<String> = contents.columns.iter().cloned().collect();
            header.sort_unstable();
            ResultVote { header, evidence }
        });
        (contents, error, vote)
    }

    /// Keeps one reading, and returns its error.
    fn decide(&mut self) -> Result<(), ReadError> {
        let State::Doubt(doubt) = std::mem::replace(&mut self.state, State::Decided) else { return Ok(()) };
        let Doubt { without, error_with, error_without, mut evidence } = *doubt;
        evidence.has_unreadable_result = error_with.is_some() && error_without.is_none();

        let needs_result = evidence.needs_result();
        self.evidence = Some(evidence);
        if needs_result {
            return error_with.map_or(Ok(()), Err);
        }

        self.reader = without;
        error_without.map_or(Ok(()), Err)
    }
}

/// Decides once for all files with the same header, and returns for each file whether its `result` counts. Returns
/// nothing if each file has come to that decision by itself.
pub(super) fn overrule(votes: &[Option<ResultVote>]) -> Option<Vec<Option<bool>>> {
    let mut by_header: BTreeMap<&[String], Evidence> = BTreeMap::new();
    for vote in votes.iter().flatten() {
        by_header.entry(vote.header.as_slice()).or_default().merge(&vote.evidence);
    }

    let of_all = |vote: &ResultVote| by_header.get(vote.header.as_slice()).is_some_and(Evidence::needs_result);
    let is_overruled = votes.iter().flatten().any(|vote| vote.evidence.needs_result() != of_all(vote));
    is_overruled.then(|| votes.iter().map(|vote| vote.as_ref().map(of_all)).collect())
}
