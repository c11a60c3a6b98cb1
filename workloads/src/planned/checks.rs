//! Checks whose code runs in the planner.

use std::sync::Arc;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::gate::Scope;
use grudge_checkers::history::{Kind, Operation, Outcome, Process};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::model::{CallContext, Question, Told, ToldRules};
use grudge_checkers::verdict::{Verdict, Witness};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Session, step};
use crate::check::Check;

/// The number of operations in one request `history`.
const OPERATIONS_PER_LINE: usize = 1_000;

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) enum CheckDescription {
    /// A check of `grudge check --model`.
    Named(String),
    Invariant(String),
    Model {
        name: String,
        #[serde(default)]
        initial: Value,
        #[serde(default)]
        reads: Vec<String>,
    },
}

/// The answer to the request `check`.
#[derive(Deserialize)]
#[serde(tag = "verdict", rename_all = "kebab-case")]
enum Answer {
    Valid,
    Unknown {
        reason: String,
    },
    Invalid {
        reason: String,
        /// The positions of the counterexample's operations in the history that was sent.
        #[serde(default)]
        operations: Vec<usize>,
    },
}

impl CheckDescription {
    /// Returns the operations of which it says that they change nothing.
    pub(super) fn reads(&self) -> &[String] {
        match self {
            CheckDescription::Model { reads, .. } => reads,
            CheckDescription::Named(_) | CheckDescription::Invariant(_) => &[],
        }
    }

    /// Creates the check that has this number in its plan.
    pub(super) fn build(self, number: usize, session: &Arc<Session>) -> Result<Check, String> {
        let session = Arc::clone(session);
        Ok(match self {
            CheckDescription::Named(name) => Check::of(name.parse()?),

            CheckDescription::Invariant(name) => Check::scoped(&name, Scope::Any, move |history| {
                if session.failure.get().is_some() {
                    return None;
                }
                Some(match invariant(&session, number, history.operations()) {
                    Ok(verdict) => Diagnosis::unnamed(verdict),
                    Err(why) => Diagnosis::unknown(format!("your invariant has failed: {why}")),
                })
            }),

            CheckDescription::Model { name, initial, reads } => {
                let mut rules = ToldRules::default();
                rules.reads = reads;

                let steps =
                    move |question: &Question, context: &CallContext| next_states(&session, number, question, context);
                let model = Told::with_rules(initial, rules, Arc::new(steps));
                Check::scoped(&format!("linearizable {name}"), Scope::Any, move |history| {
                    Some(Diagnosis::unnamed(model.judge(history.history(), &Limits::default()).verdict))
                })
            }
        })
    }
}

fn next_states(
    session: &Session,
    check: usize,
    question: &Question,
    context: &CallContext,
) -> Result<Vec<Value>, String> {
    let mut request = step::question(question, context, false);
    request["type"] = "step".into();
    request["check"] = check.into();

    let answer = session.planner.ask(&request);
    answer.and_then(|answer| step::states(&answer)).map_err(|why| format!("your model has failed: {why}"))
}

/// Sends the operations of the clients, and asks for the verdict on them.
fn invariant(session: &Session, check: usize, operations: &[Operation<'_>]) -> Result<Verdict, String> {
    let sent: Vec<&Operation<'_>> = operations.iter().filter(|it| it.process() != Process::Nemesis).collect();
    for part in sent.chunks(OPERATIONS_PER_LINE) {
        let part: Value = part.iter().copied().map(describe).collect();
        session.planner.ask(&json!({ "type": "history", "operations": part }))?;
    }

    Ok(match session.ask(&json!({ "type": "check", "check": check }))? {
        Answer::Valid => Verdict::Valid,
        Answer::Unknown { reason } => Verdict::Unknown { reason },
        Answer::Invalid { reason, operations } => {
            let shown: Option<Vec<_>> = operations.iter().map(|position| sent.get(*position).map(|it| **it)).collect();
            let shown = shown.ok_or("its counterexample has an operation that is not in the history")?;
            Verdict::Invalid { witness: Witness::of(None, reason, shown) }
        }
    })
}

fn describe(operation: &Operation<'_>) -> Value {
    // An operation with an unknown outcome has no end, since it may yet take effect.
    let end = operation.completion.filter(|_| operation.outcome() != Outcome::Info);
    json!({
        "process": operation.process(),
        "node": operation.node(),
        "f": operation.f(),
        "key": operation.key(),
        "value": operation.invoke.value,
        "type": end.map_or(Kind::Info, |event| event.kind),
        "result": end.filter(|event| event.kind == Kind::Ok).map(|event| &event.value),
        "error": operation.completion.and_then(|event| event.error.as_ref()),
        "start": operation.invoke.index,
        "end": end.map(|event| event.index),
    })
}
