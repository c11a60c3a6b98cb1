//! Judges [logs](crate::history::log), in which "happened before" is a partial order: clocks may differ, a client's
//! operations may touch, and causes may be known.
//!
//! If intervals describe that order, the checkers read it as any other history. Otherwise linearizability is decided on
//! the [graph](crate::graph). The other checkers read two histories between which the order lies, one that orders less
//! and one that orders more, and their verdict is `unknown` where these disagree.

mod certainty;
mod drawing;
mod initial;
mod skew;
mod trial;
mod wording;

use std::time::Duration;

use crate::checker::Checker;
use crate::gate::{Criterion, Judged, OrderUse, Refusal, Request};
use crate::graph::{ANY_SKEW, Bounds, OpId};
use crate::guess::Guess;
use crate::history::Event;
use crate::history::log::{OperationLog, RowPlace};
use crate::judgement::Judgement;
use crate::model::Named;
use crate::verdict::Verdict;
use crate::verify::Proof;
use trial::{Evidence, Trial};

/// The most operations of a log for which the skew that would explain a violation is searched unasked.
const MAX_UNASKED: usize = 10_000;
/// The longest time that is spent on that search unasked.
const UNASKED_TIME: Duration = Duration::from_secs(2);

/// A question about a log.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct LogRequest {
    /// What is asked of any history.
    pub request: Request,
    /// The most by which two clocks differ.
    pub clock_skew: Duration,
    /// True if the smallest skew that would explain a violation is searched however long the log is.
    pub finds_skew: bool,
    /// True if the verdict is verified with an independent implementation.
    pub verifies: bool,
}

/// A log with the answer to a question about it.
#[derive(Debug)]
#[non_exhaustive]
pub struct JudgedLog {
    /// The answer. Its sentences name the clients and lines of the files.
    pub judged: Judged,
    /// The rows of the counterexample, in the order of their calls.
    pub rows: Vec<RowPlace>,
    /// The smallest skew that would explain a violation, if one was found.
    pub explaining_skew: Option<Duration>,
    /// The result of the verification, if one was asked for.
    pub proof: Option<Result<Proof, String>>,
    log: OperationLog,
    skew: i64,
    evidence: Evidence,
}

/// Judges a log.
///
/// # Errors
/// No checker fits the log, or the request does not fit the checker.
pub fn judge(mut log: OperationLog, request: &LogRequest) -> Result<JudgedLog, Refusal> {
    let skew = i64::try_from(request.clock_skew.as_nanos()).map_or(ANY_SKEW, |skew| skew.min(ANY_SKEW));
    let criterion = criterion(&log, request)?;
    if (skew > 0 || request.finds_skew) && log.has_doubtful_unit() {
        return Err(Refusal::NoTimeUnit);
    }

    if skew == 0 {
        log.forget_false_causes();
    }

    let mut assumptions = criterion.used(&request.request.assumptions);
    assumptions.is_jepsen |= log.is_jepsen();
    let can_be_wrong = assumptions.has_unknown_initial.then(|| initial::assume(&log, &criterion, &mut assumptions));
    initial::set_writes(&mut log, &criterion, &assumptions, skew);

    let bounds = Bounds::from_now(&request.request.limits);
    let trial = Trial { log: &log, criterion: &criterion, assumptions: &assumptions, verifies: request.verifies };
    let mut outcome = trial.run(skew, bounds);
    if outcome.lacks_values && !log.unused_columns().is_empty() {
        return Err(Refusal::NoValues(log.unused_columns().to_vec()));
    }

    let verdict = &outcome.judgement.verdict;
    if let Some(reason) = can_be_wrong.and_then(|can| initial::doubt(verdict, &criterion, &assumptions, can)) {
        outcome = trial.undecided(reason);
    }

    let is_invalid = matches!(outcome.judgement.verdict, Verdict::Invalid { .. });
    let uses_clocks = !matches!(criterion.profile().order, OrderUse::Nothing | OrderUse::Clients) && log.has_times();
    let explanation =
        (is_invalid && uses_clocks && (request.finds_skew || log.operation_count() <= MAX_UNASKED)).then(|| {
            let bounds = if request.finds_skew { bounds } else { bounds.within(UNASKED_TIME) };
            let explanation = skew::explain(&mut log, &criterion, &assumptions, skew, bounds);
            initial::set_writes(&mut log, &criterion, &assumptions, skew);
            explanation
        });

    let judgement = &mut outcome.judgement;
    judgement.operations = judgement.operations.min(log.operation_count());
    let told = explanation.filter(|explanation| request.finds_skew || explanation.is_telling(skew));
    judgement.notes.extend(told.map(|explanation| explanation.to_string()));
    judgement.notes.extend(notes(&log, told.is_some() || uses_clocks && skew > 0));
    if !uses_clocks && (skew > 0 || request.finds_skew) {
        judgement.notes.push(format!("`{}` does not compare the times of different clients", criterion.name()));
    }
    judgement.notes.extend(criterion.warnings(&request.request.assumptions));

    Ok(JudgedLog {
        judged: Judged::new(criterion, outcome.judgement, outcome.name, None),
        rows: outcome.evidence.shown.iter().flat_map(|op| log.rows(*op)).collect(),
        explaining_skew: explanation.and_then(|explanation| explanation.skew()),
        proof: outcome.proof,
        evidence: outcome.evidence,
        skew,
        log,
    })
}

/// Returns what the log is judged by.
fn criterion(log: &OperationLog, LogRequest { request, clock_skew, .. }: &LogRequest) -> Result<Criterion, Refusal> {
    let criterion = match &request.criterion {
        Some(criterion) => criterion.clone(),
        None => Criterion::Checker(guess(log, !clock_skew.is_zero() || request.assumptions.has_unknown_initial)?),
    };

    if matches!(criterion.profile().order, OrderUse::Clients | OrderUse::Both) && !log.has_clients() {
        return Err(Refusal::NoClients(criterion.name()));
    }
    Ok(criterion)
}

/// Infers the checker. Texts that are never appended to are registers, for which more can be decided.
fn guess(log: &OperationLog, prefers_registers: bool) -> Result<Checker, Refusal> {
    let mut guess = Guess::default();
    let mut event = Event::empty();
    for (op, is_completion) in log.ops().flat_map(|op| [(op, false), (op, true)]) {
        log.fill(op, is_completion, &mut event);
        guess.push(&event);
    }

    let names = guess.names();
    let refusal =
        || log.damage().map_or_else(|| Refusal::NoModel(names.clone()), |it| Refusal::DamagedLog(it.to_string()));
    match guess.checker().ok_or_else(refusal)? {
        Checker::Linearizable(Named::Kv) if prefers_registers && !names.iter().any(|name| name == "append") => {
            Ok(Checker::Linearizable(Named::Register))
        }
        checker => Ok(checker),
    }
}

/// Names what has had no effect, and what was assumed.
fn notes(log: &OperationLog, has_skew: bool) -> Vec<String> {
    let mut notes = log.notes().to_vec();
    if !log.unused_columns().is_empty() {
        notes.push(format!("fields that were not used: {}", log.unused_columns().join(", ")));
    }
    if let Some(unit) = log.assumed_unit().filter(|_| has_skew) {
        notes.push(format!("the times were taken for {unit}; `--time-unit` names another unit"));
    }
    notes
}

impl Evidence {
    /// Returns the operations of the counterexample, in increasing order.
    fn sorted(&self) -> Vec<OpId> {
        let mut ops = self.shown.clone();
        ops.sort_unstable();
        ops
    }
}

fn unknown(reason: String, log: &OperationLog) -> Judgement {
    Judgement::bare(Verdict::Unknown { reason }, log.operation_count())
}
