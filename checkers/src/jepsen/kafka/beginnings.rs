//! Checks that a consumer which assigns a new log to itself gets its first message first.

use rustc_hash::FxHashMap;

use super::super::WorkloadViolation;
use super::log::{Batch, Logs, Message};
use crate::diagnosis::ViolationName;
use crate::history::{Outcome, Process};
use crate::lost_answers::LostAnswers;

/// The consumers that are still at the beginning of a log.
pub(super) struct Beginnings<'a, 'h> {
    logs: &'a Logs<'h>,
    /// For each log of a process, whether it has polled a message of it.
    consumers: FxHashMap<Process, FxHashMap<String, bool>>,
}

impl<'a, 'h> Beginnings<'a, 'h> {
    pub(super) fn new(logs: &'a Logs<'h>) -> Beginnings<'a, 'h> {
        Beginnings { logs, consumers: FxHashMap::default() }
    }

    /// Takes the next operation, and returns a violation if it skips the beginning of a log.
    pub(super) fn add(
        &mut self,
        batch: &'a Batch<'h>,
        lost_answers: &mut LostAnswers<&'a str>,
    ) -> Option<WorkloadViolation<'h>> {
        let operation = batch.operation;
        let is_ok = operation.outcome() == Outcome::Ok;
        let has_polled = self.consumers.entry(operation.session()).or_default();

        if let Some(keys) = batch.assigned().filter(|_| is_ok) {
            let earlier = std::mem::take(has_polled);
            has_polled.extend(keys.iter().map(|key| (key.clone(), earlier.get(key) == Some(&true))));
        }

        for Message { key, offset, value } in batch.polled.iter().filter_map(|step| step.first()) {
            let is_first = has_polled.insert(key.clone(), true) == Some(false);
            let Some((first_offset, (first, by))) = self.logs.logs.get(key).and_then(|log| log.first_key_value())
            else {
                continue;
            };

            if is_ok && is_first && *offset > Some(*first_offset) && !lost_answers.explain_gap(&operation, key) {
                let reason = format!(
                    "poll-skip: process {} polled {key} from its beginning and first got {value} ({}), although {first} \
                     lies before that ({})",
                    operation.process(),
                    operation.events(),
                    by.events()
                );
                return Some(WorkloadViolation {
                    name: ViolationName::Anomaly("poll-skip"),
                    reason,
                    shown: vec![*by, operation],
                });
            }
        }

        None
    }
}
