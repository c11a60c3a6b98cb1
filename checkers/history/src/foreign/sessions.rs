//! Transactions on registers without times: only the order within each session is known.

use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashSet};
use serde_json::{Value, json};

use crate::{Event, Kind, Process, rules};

/// The transactions of such a history.
#[derive(Debug, Default)]
pub(super) struct SessionHistory {
    keys: IndexSet<Value, FxBuildHasher>,
    /// The transactions; those of one session are in their order.
    transactions: Vec<SessionTransaction>,
}

#[derive(Debug)]
pub(super) struct SessionTransaction {
    pub(super) session: u64,
    pub(super) committed: bool,
    pub(super) steps: Vec<ForeignStep>,
}

/// A read or a write of a register.
#[derive(Clone, Copy, Debug)]
pub(super) struct ForeignStep {
    key: u32,
    is_write: bool,
    /// None stands for the initial value.
    value: Option<u64>,
}

impl SessionHistory {
    pub(super) fn step(&mut self, is_write: bool, key: Value, value: Option<u64>) -> ForeignStep {
        let key = u32::try_from(self.keys.insert_full(key).0).expect("there are fewer than 2^32 keys");
        ForeignStep { key, is_write, value }
    }

    /// Appends a transaction and returns its place.
    pub(super) fn push(&mut self, transaction: SessionTransaction) -> usize {
        self.transactions.push(transaction);
        self.transactions.len() - 1
    }

    pub(super) fn at(&mut self, place: usize) -> &mut SessionTransaction {
        &mut self.transactions[place]
    }

    /// Takes 0 for the initial value of each register to which no transaction wrote it.
    pub(super) fn infer_initial_0(&mut self) {
        let steps = self.transactions.iter().flat_map(|transaction| &transaction.steps);
        let written: FxHashSet<u32> =
            steps.filter(|step| step.is_write && step.value == Some(0)).map(|step| step.key).collect();
        for step in self.transactions.iter_mut().flat_map(|transaction| &mut transaction.steps) {
            step.value = step.value.filter(|value| *value != 0 || written.contains(&step.key));
        }
    }

    /// Converts the history to events. Sessions mostly stand one after another in a file, so that a damaged one lacks
    /// the writes of whole sessions. Reads of values that no transaction in it wrote are left out then.
    pub(super) fn events(mut self, is_damaged: bool) -> SessionEvents {
        if is_damaged {
            let steps = self.transactions.iter().flat_map(|transaction| &transaction.steps);
            let written: FxHashSet<(u32, Option<u64>)> =
                steps.filter(|step| step.is_write).map(|step| (step.key, step.value)).collect();
            for transaction in &mut self.transactions {
                transaction.steps.retain(|step| step.value.is_none() || written.contains(&(step.key, step.value)));
            }
        }

        self.transactions.retain(|transaction| !transaction.steps.is_empty());
        SessionEvents(self)
    }
}

/// The events of the transactions, which run one after another: a call and a completion for each.
#[derive(Debug)]
pub(super) struct SessionEvents(SessionHistory);

impl SessionEvents {
    /// Writes the event at this position into the memory of another; false if there is none. `spare` keeps
    /// the memory of micro-operations between calls.
    pub(super) fn fill(&self, position: usize, event: &mut Event, spare: &mut Vec<Value>) -> bool {
        let Some(SessionTransaction { session, committed, steps }) = self.0.transactions.get(position / 2) else {
            return false;
        };
        let kind = if position.is_multiple_of(2) {
            Kind::Invoke
        } else if *committed {
            Kind::Ok
        } else {
            Kind::Fail
        };

        // Reuse the arrays of the previous event, which saves an allocation for each step.
        let mut micros = if let Value::Array(micros) = event.value.take() { micros } else { Vec::new() };
        spare.extend(micros.drain(steps.len().min(micros.len())..));
        micros.resize_with(steps.len(), || spare.pop().unwrap_or_default());

        for (micro, step) in micros.iter_mut().zip(steps) {
            let name = if step.is_write { "w" } else { "r" };
            let key = self.0.keys[step.key as usize].clone();

            // The result of a read is known only in a successful completion.
            let value = Value::from(step.value.filter(|_| step.is_write || kind == Kind::Ok));
            match micro.as_array_mut().map(Vec::as_mut_slice) {
                Some([Value::String(old_name), old_key, old_value]) => {
                    name.clone_into(old_name);
                    *old_key = key;
                    *old_value = value;
                }
                _ => *micro = json!([name, key, value]),
            }
        }

        let mut f = std::mem::take(&mut event.f);
        "txn".clone_into(&mut f);
        let value = if kind == Kind::Fail { Value::Null } else { Value::Array(micros) };
        *event = Event { index: position as u64, process: Process::Client(*session), kind, f, value, ..Event::empty() };

        if position == 0 {
            rules::declare(rules::SESSIONS, event);
        }
        true
    }
}
