//! Relays: steps that are no operations, and only pass an order on, as a message does.
//!
//! They are nodes of the graph behind the operations, so that a chain of them takes no more edges than it has rows.

use rustc_hash::FxHashMap;

use super::causes::Causes;
use super::mapping::IGNORE;
use super::store::{LoggedOp, NONE};
use super::times::LATEST;
use super::{OperationLog, RowPlace};
use crate::Kind;
use crate::order::{Edge, OpId};

/// The number that the first relay has among the causes. Those below are left for operations that are added later.
const FIRST_RELAY: OpId = OpId::MAX / 2;

#[derive(Clone, Debug)]
pub(super) struct Relay {
    pub(super) step: LoggedOp,
    pub(super) row: RowPlace,
    /// The packed fields of a row that the mapping leaves out. Those of another relay are empty.
    pub(super) details: Vec<u8>,
}

impl OperationLog {
    /// Removes the rows that the mapping leaves out from its operations, and keeps those that have a part in the causes.
    pub(super) fn separate_relays(&mut self, causes: &mut Causes) {
        let Some(ignored) = self.store.names.find(IGNORE) else { return };
        let linked = causes.linked();
        let rows = self.store.take_ops();

        let keep =
            |(row, op): (OpId, &LoggedOp)| if op.f == ignored { NONE } else { self.store.push(*op, rows.details(row)) };
        let mut numbers: Vec<OpId> = (0..).zip(&rows.ops).map(keep).collect();
        let relays: Vec<OpId> =
            (0..numbers.len() as OpId).filter(|row| numbers[*row as usize] == NONE && linked.contains(row)).collect();

        for row in &relays {
            let step = LoggedOp { outcome: Kind::Ok, ..rows.ops[*row as usize] };
            let place = RowPlace { file: self.file_of(*row), line: step.line.into() };
            self.relays.push(Relay { step, row: place, details: rows.details(*row).to_vec() });
        }

        self.renumber_files(&numbers);
        (FIRST_RELAY..).zip(relays).for_each(|(number, row)| numbers[row as usize] = number);
        causes.renumber(&numbers);
    }

    /// Gives each cause of unknown outcome a relay, which passes on the order of its own causes.
    pub(super) fn relay_unknown_outcomes(&mut self) {
        let mut edges = std::mem::take(&mut self.causes.edges);
        let mut relays: FxHashMap<OpId, OpId> = FxHashMap::default();

        for edge in &mut edges {
            let Some(op) = self.store.ops.get(edge.from as usize).filter(|op| op.outcome == Kind::Info) else {
                continue;
            };
            let row = RowPlace { file: self.file_of(edge.from), line: op.line.into() };

            edge.from = *relays.entry(edge.from).or_insert_with(|| {
                self.relays.push(Relay { step: LoggedOp::between(0, LATEST), row, details: Vec::new() });
                FIRST_RELAY + self.relays.len() as OpId - 1
            });
        }

        let into_relays: Vec<Edge> =
            edges.iter().filter_map(|edge| Some(Edge { to: *relays.get(&edge.to)?, ..*edge })).collect();
        self.causes.edges = [edges, into_relays].concat();
    }

    /// Returns the edges of its causes, between the nodes of its graph.
    pub(super) fn cause_edges(&self) -> Vec<Edge> {
        let node = |number: OpId| number.checked_sub(FIRST_RELAY).map_or(number, |relay| self.ops().end + relay);
        self.causes.edges.iter().map(|edge| Edge { to: node(edge.to), from: node(edge.from), ..*edge }).collect()
    }

    pub(super) fn relay(&self, node: OpId) -> Option<&Relay> {
        self.relays.get(node.checked_sub(self.ops().end)? as usize)
    }

    /// Returns its operations and then its relays.
    pub(super) fn nodes(&self) -> impl Iterator<Item = &LoggedOp> {
        self.store.ops.iter().chain(self.relays.iter().map(|relay| &relay.step))
    }

    pub(super) fn node(&self, node: OpId) -> &LoggedOp {
        self.relay(node).map_or_else(|| self.op(node), |relay| &relay.step)
    }
}
