//! Judges [logs](grudge_checkers_history::log), in which "happened before" is a partial order: clocks may differ, a client's
//! operations may touch, and causes may be known.
//!
//! If intervals describe that order, the checkers read it as any other history. Otherwise the [strategies](strategy) are
//! tried in turn. A history that orders more than is known can only prove `valid`, and one that orders less only `invalid`.

mod beliefs;
mod certainty;
mod clocks;
mod coarse;
mod cycles;
mod drawing;
mod expiries;
mod initial;
mod inquiry;
mod linearized;
mod on_graph;
mod outcome;
mod skew;
mod spans;
mod strategy;
mod trial;
mod unlogged;
mod views;
mod wording;

use std::time::Duration;

pub use clocks::ClockOffset;
use clocks::ClockQuestion;
use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_core::judgement::Judgement;
use grudge_checkers_core::profile::OrderUse;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::Event;
use grudge_checkers_history::log::{ClientTrust, OperationLog, RowPlace};
use grudge_checkers_history::order::ANY_SKEW;
use grudge_checkers_linearizability::graph::Bounds;
use grudge_checkers_linearizability::model::Named;
use grudge_checkers_linearizability::verify::Proof;
use outcome::{Evidence, Outcome};
pub use strategy::StrategyName;
use trial::Trial;

use crate::checker::Checker;
use crate::gate::{Criterion, Judged, LogGate, Refusal, Request, judge_each_level, lost_tokens};
use crate::guess::Guess;

/// The most operations of a log for which its offsets, or the skew that would explain it, are searched unasked.
const MAX_UNASKED: usize = 10_000;
/// The longest time that is spent on that search unasked.
const UNASKED_TIME: Duration = Duration::from_secs(2);
/// The most rows of a counterexample that only pass an order on.
const MAX_RELAYS: usize = 12;

/// A question about a log.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct LogRequest {
    /// What is asked of any history.
    pub request: Request,
    /// The most by which two clocks differ.
    pub clock_skew: Duration,
    /// The most that a clock gains or loses in a unit of time, below 1. Without it, clocks may jump within the skew.
    pub clock_drift: Option<f64>,
    /// True if the smallest skew that would explain a violation is searched however long the log is.
    pub finds_skew: bool,
    /// True if no time is spent on the skew that would explain a violation.
    #[doc(hidden)]
    pub is_verdict_enough: bool,
    /// True if the verdict is verified with an independent implementation.
    pub verifies: bool,
    /// The only strategy that is tried, so that a test can compare it with another implementation.
    #[doc(hidden)]
    pub only_strategy: Option<StrategyName>,
}

/// A log with the answer to a question about it.
#[derive(Debug)]
#[non_exhaustive]
pub struct JudgedLog {
    /// The answer. Its sentences name the clients and lines of the files.
    pub judged: Judged,
    /// The strategy that has proven the verdict, unless that is `unknown`.
    pub strategy: Option<StrategyName>,
    /// The rows of the counterexample, in the order of their calls.
    pub rows: Vec<RowPlace>,
    /// The smallest skew that would explain a violation, if one was found.
    pub explaining_skew: Option<Duration>,
    /// Offsets of the clocks under which it is valid, if such were found.
    pub clock_offsets: Vec<ClockOffset>,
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
    let skew = log.in_ticks(skew);
    let criterion = criterion(&log, request)?;
    if (skew > 0 || request.finds_skew) && log.has_doubtful_unit() {
        return Err(Refusal::NoTimeUnit);
    }

    let stated = &request.request.assumptions;
    let depends_on_level = stated.has_unknown_initial || (log.has_versions() && !stated.has_one_version_counter);
    if criterion.checker() == Some(Checker::Ladder) && depends_on_level {
        let judge_level = |of_level| judge(log.clone(), &LogRequest { request: of_level, ..request.clone() });
        return judge_each_level(&request.request, judge_level, |answer| &mut answer.judged);
    }

    let gate = LogGate::prepare(&mut log, &criterion, request);
    let request = &gate.request;

    if skew == 0 {
        log.forget_false_causes();
    }

    let lost_token = lost_tokens::leave_out(&mut log, &criterion, skew);

    let mut assumptions = criterion.used(&request.request.assumptions);
    assumptions.is_jepsen |= log.is_jepsen();
    let visibility = assumptions.has_unknown_initial.then(|| initial::assume(&log, &criterion, &mut assumptions));
    initial::set_writes(&mut log, &criterion, &assumptions, skew);

    let bounds = Bounds::from_now(&request.request.limits);
    let guess = visibility.as_ref().and_then(|visibility| visibility.guess.as_ref());
    let Decision { mut outcome, clock_offsets } =
        initial::decide_with_guess(guess, &assumptions, &criterion, bounds, |assumptions, bounds| {
            decide(&mut log, &criterion, assumptions, request, skew, bounds)
        });
    if outcome.lacks_values && !log.unused_columns().is_empty() {
        return Err(Refusal::NoValues(log.unused_columns().to_vec()));
    }

    let decide_again = |log: &mut OperationLog| decide(log, &criterion, &assumptions, request, skew, bounds).outcome;
    let reconsidered = unlogged::reconsider(&outcome, &mut log, &criterion.profile(), skew, decide_again);
    let is_of_whole_log = reconsidered.is_none();
    outcome = reconsidered.unwrap_or(outcome);

    if let Some(reason) = lost_token.filter(|_| !outcome.is_invalid()) {
        let rest = if outcome.is_valid() { "; the operations without such a token are valid" } else { "" };
        outcome = Outcome::of(unknown(reason + rest, &log));
    }

    if let Some(initial::Visibility { can_be_wrong, note, unexplained_values, .. }) = visibility {
        if let Some(reason) = initial::doubt(&outcome.judgement.verdict, &criterion, &assumptions, can_be_wrong) {
            outcome = Outcome::of(unknown(reason, &log));
        }
        initial::reword(&mut outcome.judgement);

        let warning = initial::warning_of_missing_writes(&outcome.judgement.verdict, unexplained_values);
        outcome.judgement.notes.extend(warning);
        outcome.judgement.notes.extend(note);
        outcome.judgement.notes.extend(initial::note_on_writes(&log, &outcome.evidence.shown));
    }

    let is_invalid = outcome.is_invalid() && outcome.strategy != Some(StrategyName::PinnedClocks);
    let orders_clients_by_clocks = || criterion.profile().order == OrderUse::Clients && log.has_roaming_client();
    let uses_clocks = (criterion.profile().uses_real_time() || orders_clients_by_clocks()) && log.has_times();
    let wants_skew = request.finds_skew || log.operation_count() <= MAX_UNASKED && !request.is_verdict_enough;
    let explanation = (is_invalid && is_of_whole_log && uses_clocks && wants_skew).then(|| {
        let bounds = if request.finds_skew { bounds } else { bounds.within(UNASKED_TIME) };
        let explanation = skew::explain(&mut log, &criterion, &assumptions, skew, bounds);
        initial::set_writes(&mut log, &criterion, &assumptions, skew);
        explanation
    });

    let late_file = (outcome.is_invalid() && log.has_times()).then(|| log.note_on_late_file()).flatten();
    let expiries = outcome.is_invalid().then(|| expiries::note(&log, &criterion, &outcome.evidence.shown)).flatten();
    let judgement = &mut outcome.judgement;
    judgement.notes.extend(late_file);
    judgement.notes.extend(expiries);
    judgement.operations = judgement.operations.min(log.operation_count());
    let told = explanation.filter(|explanation| request.finds_skew || explanation.is_telling(skew));
    judgement.notes.extend(told.map(|explanation| explanation.to_string()));
    if is_invalid && skew > 0 && log.has_assumed_clocks() {
        judgement
            .notes
            .push("each file was taken for one clock; `--clocks client` gives one to each client".to_owned());
    }
    judgement.notes.extend(notes(&log, told.is_some() || uses_clocks && skew > 0));
    if !uses_clocks && (skew > 0 || request.finds_skew) {
        judgement.notes.push(format!("`{}` does not compare the times of different clients", criterion.name()));
    }
    if let Some(name) = log.namesake().filter(|_| criterion.profile().order == OrderUse::Clients) {
        judgement.notes.push(format!(
            "warning: `{name}` was taken for another client in each file, so its calls were not compared across files; \
             if it is the same, add `shared-clients = true` to the mapping"
        ));
    }
    judgement.notes.extend(criterion.warnings(&request.request.assumptions));

    Ok(JudgedLog {
        judged: gate.admit(Judged::new(criterion, outcome.judgement, outcome.name, None)),
        strategy: outcome.strategy,
        clock_offsets,
        rows: outcome
            .evidence
            .shown
            .iter()
            .chain(outcome.evidence.relays.iter().filter(|node| log.is_relay(**node)).take(MAX_RELAYS))
            .flat_map(|op| log.rows(*op))
            .collect(),
        explaining_skew: explanation.and_then(|explanation| explanation.skew()),
        proof: outcome.proof,
        evidence: outcome.evidence,
        skew,
        log,
    })
}

/// A verdict, with the offsets of the clocks that fit it.
struct Decision {
    outcome: Outcome,
    clock_offsets: Vec<ClockOffset>,
}

/// Returns the verdict as far as the times prove it.
fn decide(
    log: &mut OperationLog,
    criterion: &Criterion,
    assumptions: &Assumptions,
    request: &LogRequest,
    skew: i64,
    bounds: Bounds,
) -> Decision {
    // A model that goes by clients is one of clients that wait for their answers.
    let goes_by_times = criterion.profile().order == OrderUse::RealTime;
    let trust = if goes_by_times { ClientTrust::Proven } else { ClientTrust::Unrefuted };
    log.trust_clients(trust);

    let max_drift = request.clock_drift;
    let only = request.only_strategy;
    let trial = Trial { log, criterion, assumptions, verifies: request.verifies, max_drift, only };
    let mut outcome = trial.run(skew, if max_drift.is_some() { bounds.half() } else { bounds });

    let mut offsets = Vec::new();
    if skew > 0 && criterion.profile().uses_real_time() {
        let unasked = (log.operation_count() <= MAX_UNASKED).then(|| bounds.half().within(UNASKED_TIME));
        let bounds = if request.finds_skew || max_drift.is_some() { Some(bounds) } else { unasked };
        offsets = clocks::account_for(&trial, &mut outcome, &ClockQuestion { skew, bounds });
    }
    if !outcome.is_valid() || criterion.profile().order == OrderUse::Nothing {
        return Decision { outcome, clock_offsets: offsets };
    }

    let mut doubt = goes_by_times.then(|| coarse::all_overlap(log)).flatten();
    if doubt.is_none() && log.has_doubtful_client_order() {
        log.trust_clients(ClientTrust::Suspected);
        let trial = Trial { log, criterion, assumptions, verifies: false, max_drift, only: None };
        doubt = coarse::unless_clients_overlap(&trial.run(skew, bounds));
        log.trust_clients(trust);
    }

    outcome.judgement.notes.extend(coarse::note(log).filter(|_| goes_by_times));
    match doubt {
        Some(reason) => Decision { outcome: Outcome::of(unknown(reason, log)), clock_offsets: Vec::new() },
        None => Decision { outcome, clock_offsets: offsets },
    }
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
    notes.extend(log.note_on_client_that_overlaps());
    notes.extend(log.unit_note(has_skew));
    notes
}

fn unknown(reason: String, log: &OperationLog) -> Judgement {
    Judgement::bare(Verdict::Unknown { reason }, log.operation_count())
}
