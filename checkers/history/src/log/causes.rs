//! Rows that name other rows as their causes: a message, a parent span.
//!
//! A column `after` that no mapping names may mean something else. It is ignored if it names an id that several rows
//! have; or if it has only numbers, and contradicts the times or names its own row. It is never ignored with `--merge`,
//! `--clock-skew` or `--find-skew`. If it has ids other than numbers, a row that names itself loses only that cause.

use rustc_hash::FxHashSet;

use super::store::{NONE, Names, renumbered};
use crate::order::{Edge, OpId, Relation};

/// A row with an id or with causes.
#[derive(Clone, Copy, Debug)]
struct LinkedRow {
    id: u32,
    /// Its operation or [relay](super::relays).
    op: OpId,
}

/// A row that names a cause.
#[derive(Clone, Copy, Debug)]
struct Reference {
    row: u32,
    cause: u32,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Causes {
    ids: Names,
    rows: Vec<LinkedRow>,
    references: Vec<Reference>,
}

/// The edges that the causes of a log give.
#[derive(Clone, Debug, Default)]
pub(super) struct ResolvedCauses {
    pub(super) edges: Vec<Edge>,
    /// The number of references to an id that no row has.
    pub(super) dangling: usize,
}

impl Causes {
    /// Adds a row, and returns its number. `after` is one id, or several as a list or with spaces between them.
    pub(super) fn add(&mut self, id: &str, after: &str) -> u32 {
        let row = self.rows.len() as u32;
        self.rows.push(LinkedRow { id: self.ids.number(id), op: NONE });

        let causes = after.split([' ', ',', ';', '[', ']', '"']).filter(|cause| !cause.is_empty());
        self.references.extend(causes.map(|cause| Reference { row, cause: self.ids.number(cause) }));
        row
    }

    /// Records the operation of a row.
    pub(super) fn assign(&mut self, row: Option<u32>, op: OpId) {
        if let Some(row) = row {
            self.rows[row as usize].op = op;
        }
    }

    /// Appends the rows of another file, whose operations are numbered from `first_op` on.
    pub(super) fn append(&mut self, other: Causes, first_op: OpId) {
        let ids = self.ids.absorb(&other.ids);
        let first_row = self.rows.len() as u32;

        let rows = other
            .rows
            .iter()
            .map(|row| LinkedRow { id: renumbered(row.id, &ids), op: row.op.saturating_add(first_op) });
        self.rows.extend(rows);
        let references =
            other.references.iter().map(|it| Reference { row: first_row + it.row, cause: renumbered(it.cause, &ids) });
        self.references.extend(references);
    }

    /// Gives the operations their new numbers.
    pub(super) fn renumber(&mut self, new: &[OpId]) {
        self.rows.iter_mut().for_each(|row| row.op = renumbered(row.op, new));
    }

    /// Returns true if all causes that are the id of a row are numbers, which a column of anything else may have, too.
    pub(super) fn may_be_chance(&self) -> bool {
        let causes = self.references.iter().map(|reference| reference.cause);
        let texts: FxHashSet<u32> = causes.filter(|cause| self.ids.name(*cause).parse::<f64>().is_err()).collect();
        !self.rows.iter().any(|row| texts.contains(&row.id))
    }

    /// Returns the id of the first row that names itself as a cause.
    pub(super) fn own_cause(&self) -> Option<&str> {
        let own = self.references.iter().find(|reference| self.rows[reference.row as usize].id == reference.cause)?;
        Some(self.ids.name(own.cause))
    }

    /// Removes the references of rows to themselves.
    pub(super) fn remove_own_causes(&mut self) {
        self.references.retain(|reference| self.rows[reference.row as usize].id != reference.cause);
    }

    /// Returns the operations that name a cause or are named as one.
    pub(super) fn linked(&self) -> FxHashSet<OpId> {
        let named: FxHashSet<u32> = self.references.iter().map(|reference| reference.cause).collect();
        let causes = self.rows.iter().filter(|row| named.contains(&row.id));
        let effects = self.references.iter().map(|reference| &self.rows[reference.row as usize]);
        causes.chain(effects).map(|row| row.op).collect()
    }

    /// Returns the edges.
    ///
    /// # Errors
    /// An id that is named as a cause, and that several operations have.
    pub(super) fn resolve(&self) -> Result<ResolvedCauses, String> {
        let mut ops_by_id = vec![Vec::new(); if self.references.is_empty() { 0 } else { self.ids.len() }];
        for LinkedRow { id, op } in &self.rows {
            // A call and its completion may both have the id.
            if let Some(ops) = ops_by_id.get_mut(*id as usize).filter(|ops| ops.last() != Some(op)) {
                ops.push(*op);
            }
        }

        let mut edges = Vec::new();
        let mut dangling = FxHashSet::default();
        for Reference { row, cause } in &self.references {
            let LinkedRow { id, op: to } = self.rows[*row as usize];
            match ops_by_id[*cause as usize][..] {
                [] => _ = dangling.insert((to, *cause)),
                // A completion may name its own call.
                [from] if from == to && id != *cause => {}
                [from] => edges.push(Edge { to, from, relation: Relation::Cause }),
                _ => {
                    return Err(format!(
                        "several rows have the id `{}`, which is named as a cause",
                        self.ids.name(*cause)
                    ));
                }
            }
        }
        Ok(ResolvedCauses { edges, dangling: dangling.len() })
    }
}
