//! The violations that the check has found, and their sentences.

use std::collections::BTreeMap;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::by_number;
use serde_json::Value;

use super::call::{Call, Ending, Position};
use crate::etcd::Revision;
use crate::recipes::RecipeResult;

/// The most bytes of a message that a sentence shows.
const MAX_SHOWN_BYTES: usize = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Anomaly {
    DuplicateRevision,
    StaleRevision,
    UnexplainedRevision,
    WrongAnswer,
    WrongRefusal,
    UndoneCompaction,
    EarlyExpiry,
    LateExpiry,
    PhantomLease,
    OrphanedKey,
    OutOfTurn,
    WrongEvent,
    MissingEvent,
    CompactedDeletion,
    RepeatedEvent,
    EarlyProgress,
    WrongNotice,
    Silent,
    WrongMembers,
    DifferentHashes,
}

impl Anomaly {
    fn name(self) -> &'static str {
        match self {
            Anomaly::DuplicateRevision => "duplicate revision",
            Anomaly::StaleRevision => "stale revision",
            Anomaly::UnexplainedRevision => "unexplained revision",
            Anomaly::WrongAnswer => "wrong answer",
            Anomaly::WrongRefusal => "wrong refusal",
            Anomaly::UndoneCompaction => "undone compaction",
            Anomaly::EarlyExpiry => "early expiry",
            Anomaly::LateExpiry => "late expiry",
            Anomaly::PhantomLease => "phantom lease",
            Anomaly::OrphanedKey => "orphaned key",
            Anomaly::OutOfTurn => "out of turn",
            Anomaly::WrongEvent => "wrong event",
            Anomaly::MissingEvent => "missing event",
            Anomaly::CompactedDeletion => "compacted deletion",
            Anomaly::RepeatedEvent => "repeated event",
            Anomaly::EarlyProgress => "early progress",
            Anomaly::WrongNotice => "wrong notice",
            Anomaly::Silent => "silent",
            Anomaly::WrongMembers => "wrong members",
            Anomaly::DifferentHashes => "different hashes",
        }
    }
}

/// An answer that contradicts the model.
pub(super) struct Finding<'c> {
    anomaly: Anomaly,
    call: &'c Call<'c>,
    /// The part of the answer that is wrong; none for all of it.
    got: Option<String>,
    /// The clause that says what the model expected.
    expected: String,
    /// The other operations that the clause rests on.
    others: Vec<&'c Call<'c>>,
}

impl<'c> Finding<'c> {
    pub(super) fn new(anomaly: Anomaly, call: &'c Call<'c>, expected: impl Into<String>) -> Finding<'c> {
        Finding { anomaly, call, got: None, expected: expected.into(), others: Vec::new() }
    }

    pub(super) fn got(self, part: impl Into<String>) -> Finding<'c> {
        Finding { got: Some(part.into()), ..self }
    }

    pub(super) fn beside(mut self, others: impl IntoIterator<Item = &'c Call<'c>>) -> Finding<'c> {
        self.others.extend(others);
        self
    }

    fn witness(self) -> Witness {
        let Finding { call, got, expected, others, .. } = self;
        let operation = call.operation;
        let node = operation.node().map(|node| format!(" to {node}")).unwrap_or_default();

        let reason = format!(
            "process {} sent {}{node} ({}) and got {}, but {expected}",
            operation.process(),
            request(call),
            operation.events(),
            got.unwrap_or_else(|| answer(call))
        );
        Witness::of(None, reason, others.iter().map(|other| other.operation).chain([operation]))
    }
}

/// The earliest violation of each kind, and the answers that could not be judged.
#[derive(Default)]
pub(super) struct Findings {
    earliest: BTreeMap<Anomaly, Reported>,
    unjudged: usize,
    first_unknown: Option<Revision>,
}

struct Reported {
    at: Position,
    witness: Witness,
}

impl Findings {
    pub(super) fn add(&mut self, finding: Finding<'_>) {
        let at = finding.call.returned();
        if self.earliest.get(&finding.anomaly).is_none_or(|earliest| at < earliest.at) {
            self.earliest.insert(finding.anomaly, Reported { at, witness: finding.witness() });
        }
    }

    /// Notes an answer that rests on a revision which the model lacks.
    pub(super) fn cannot_judge(&mut self, revision: Revision) {
        self.unjudged += 1;
        self.first_unknown = Some(self.first_unknown.map_or(revision, |first| first.min(revision)));
    }

    pub(super) fn into_result(self, checked: usize) -> Result<RecipeResult, String> {
        let mut found: Vec<(Anomaly, Reported)> = self.earliest.into_iter().collect();
        by_number::sort(&mut found, |(_, reported)| reported.at);

        if !found.is_empty() {
            let diagnoses = found.into_iter().map(|(anomaly, it)| Diagnosis::invalid(Some(anomaly.name()), it.witness));
            return Ok(RecipeResult { checked, violation: Some(Diagnosis::of_all(diagnoses)), notes: Vec::new() });
        }

        match self.first_unknown {
            None => Ok(RecipeResult { checked, ..RecipeResult::default() }),
            Some(revision) => Err(format!(
                "{} answers from revision {revision} on could not be judged, since no answer and no watch has shown \
                 what had changed by then: the system has compacted it by itself, or the run has ended early",
                self.unjudged
            )),
        }
    }
}

/// Names another operation in a sentence.
pub(super) fn named(call: &Call<'_>) -> String {
    format!("the `{}` of {}", call.request.name(), call.operation.events())
}

/// Formats a message for a sentence. A long one is cut between two fields.
pub(super) fn shown(message: &Value) -> String {
    let text = message.to_string();
    if text.len() <= MAX_SHOWN_BYTES {
        return text;
    }

    let commas = text.match_indices(',').map(|(index, _)| index);
    let end = commas.take_while(|index| *index <= MAX_SHOWN_BYTES).last().unwrap_or(0);
    format!("{}…", &text[..end])
}

fn request(call: &Call<'_>) -> String {
    match &call.operation.invoke.value {
        Value::Null => format!("`{}`", call.request.name()),
        value => format!("`{}` {}", call.request.name(), shown(value)),
    }
}

fn answer(call: &Call<'_>) -> String {
    match &call.ending {
        Ending::Answered(answer) => shown(&answer.to_value()),
        Ending::Refused(refusal) => format!("the error `{}`", refusal.token()),
        Ending::Failed | Ending::Indeterminate => "no answer".to_owned(),
    }
}
