//! Joins calls and completions that have rows of their own. They may come in any order, and from different files.

use super::details::Detail;
use super::mapping::name_if_absent;
use super::store::{LoggedOp, NONE, Part};
use super::{LogError, OperationLog};
use crate::order::OpId;
use crate::{Kind, ReadError};

/// What the call and the completion of an operation share.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Bond<'l> {
    Id(&'l str),
    Client(u32),
    /// One of the processes of a client. Those without a client are told apart by their files.
    Process {
        client: u32,
        file: Option<usize>,
        number: &'l str,
    },
}

impl OperationLog {
    /// Joins all halves, and returns the new number of each row's operation.
    pub(super) fn join_halves(&mut self) -> Result<Vec<OpId>, LogError> {
        // Files that were converted one by one each have whole operations, and those of one client may seem to overlap.
        let completions = self.completions(false).or_else(|error| self.completions(true).map_err(|_| error))?;
        let rows = self.store.take_ops();
        let mut numbers = vec![NONE; rows.ops.len()];

        for (row, completion) in (0..).zip(completions.iter().copied()) {
            let mut op = rows.ops[row as usize];
            let mut details = rows.details(row).to_vec();
            match op.part {
                Part::Completion | Part::Absence => continue,
                Part::Call if completion != NONE => {
                    let end = rows.ops[completion as usize];
                    op = self.completed(op, end).map_err(|problem| self.error_at(completion, end.line, problem))?;
                    details.extend(rows.details(completion));
                    if self.file_of(row) == self.file_of(completion) {
                        super::details::pack(&mut details, Detail::EndLine, &end.line.to_string());
                    } else {
                        self.has_ops_across_files = true;
                    }
                }
                Part::Call | Part::Whole => {}
            }
            numbers[row as usize] = self.store.push(LoggedOp { part: Part::Whole, ..op }, &details);
        }

        self.renumber_files(&numbers);
        for (call, completion) in completions.into_iter().enumerate().filter(|(_, completion)| *completion != NONE) {
            numbers[completion as usize] = numbers[call];
        }
        Ok(numbers)
    }

    /// Gives the files their new ranges, given the new number of each operation, or [`NONE`] if it is gone.
    pub(super) fn renumber_files(&mut self, numbers: &[OpId]) {
        let mut first = 0;
        for file in &mut self.files {
            let count = file.ops.clone().filter(|row| numbers[*row as usize] != NONE).count() as OpId;
            file.ops = first..first + count;
            first += count;
        }
    }

    fn bond(&self, row: OpId) -> Bond<'_> {
        let client = self.op(row).client;
        let bond = super::details::unpack(self.store.details(row)).find_map(|(detail, text)| match detail {
            Detail::Bond => Some(Bond::Id(text)),
            Detail::Process => {
                Some(Bond::Process { client, file: (client == NONE).then(|| self.file_of(row)), number: text })
            }
            _ => None,
        });
        bond.unwrap_or(Bond::Client(client))
    }

    /// Returns the completion of each call, in any file or only in its own; [`NONE`] if it has none.
    fn completions(&self, is_by_file: bool) -> Result<Vec<OpId>, LogError> {
        let halves = self.ops().filter(|row| self.op(*row).part != Part::Whole);
        let bond = |row: OpId| (self.bond(row), is_by_file.then(|| self.file_of(row)));
        let mut halves = Vec::from_iter(halves.map(|row| (bond(row), row)));
        halves.sort_by_key(|(bond, row)| (*bond, self.op(*row).start));

        let mut completions = vec![NONE; self.ops().len()];
        for of_bond in halves.chunk_by(|one, other| one.0 == other.0) {
            let mut pending = None;
            for at_once in of_bond.chunk_by(|one, other| self.op(one.1).start == self.op(other.1).start) {
                let rows = at_once.iter().map(|(_, row)| *row);
                let mut calls = rows.clone().filter(|row| self.op(*row).part == Part::Call);

                // The rows of one moment are taken in the order in which they fit.
                for end in rows.filter(|row| self.op(*row).part != Part::Call) {
                    let problem = "this completes an operation whose call is in none of the files";
                    let call = pending.take().or_else(|| calls.next());
                    completions[call.ok_or_else(|| self.error_at(end, self.op(end).line, problem))? as usize] = end;
                }

                for call in calls {
                    if let Some(open) = pending.replace(call) {
                        let problem = format!(
                            "its client calls again while the call in {} is pending; a column that is mapped to `id` \
                             tells such calls apart",
                            self.place(open)
                        );
                        return Err(self.error_at(call, self.op(call).line, problem));
                    }
                }
            }
        }
        Ok(completions)
    }

    /// Returns a call with the outcome of its completion, which need not repeat its name and key.
    fn completed(&mut self, call: LoggedOp, end: LoggedOp) -> Result<LoggedOp, String> {
        let name = self.store.names.name(call.f).to_owned();
        let agree = |one: u32, other: u32| one == other || one.max(other) == NONE;

        // Only the call of a conditional write need have the value that it expects.
        let is_conditional = name == "cas" && self.store.names.name(end.f) == "write" && self.has_conditional_writes;
        if !(agree(call.f, end.f) || is_conditional) || !agree(call.key, end.key) {
            return Err(format!("this does not complete the `{name}` that its client has called"));
        }

        let op =
            LoggedOp { end: end.end, key: call.key.min(end.key), outcome: end.outcome, widening: end.widening, ..call };
        match end.part {
            Part::Absence => {
                Ok(LoggedOp { f: self.store.names.number(name_if_absent(&name)?), outcome: Kind::Ok, ..op })
            }
            _ => Ok(op),
        }
    }

    fn error_at(&self, row: OpId, line: u32, problem: impl Into<String>) -> LogError {
        let file = self.file_of(row);
        LogError::Row { file, name: self.files[file].name.clone(), error: ReadError::new(line.into(), None, problem) }
    }
}
