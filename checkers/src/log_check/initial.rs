//! Registers that had values before the history began.
//!
//! For linearizability, each value that a register may have held gets a write before all operations. These writes are
//! concurrent, so that any one of the values may be the one that was left.
//!
//! The weaker levels ignore real time, and could put such a write anywhere. For them, a value that was read and never
//! written is taken for the initial one, and a violation stands only on keys that have such a value.
//! Before that, they try the values that were read before they were written. Any initial values that fit prove `valid`.

use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_core::judgement::Judgement;
use grudge_checkers_core::profile::OrderUse;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::log::OperationLog;
use grudge_checkers_history::order::OpId;
use grudge_checkers_history::shared_sort::SharedSort;
use grudge_checkers_history::{Event, History, Kind, Operation};
use grudge_checkers_linearizability::graph::Bounds;
use grudge_checkers_linearizability::model::{CasRegister, Data, Datum, Meaning, Model};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::Decision;
use crate::gate::{Canonical, Criterion};

/// What the operations on one key show about its first value.
#[derive(Default)]
struct KeyValues {
    operations: usize,
    /// The values that were written, each with the earliest start of such a write.
    written: FxHashMap<Datum, i64>,
    /// The values that were found, each with the earliest start of an operation that found it.
    found: FxHashMap<Datum, i64>,
    /// Those of them that an operation has found for certain, each with the earliest end of such an operation.
    proven: FxHashMap<Datum, i64>,
    /// The earliest end of a write that has succeeded.
    overwritten: Option<i64>,
    /// True if a compare-and-set has found another value than it expected, which may be one that no operation names.
    has_refusal: bool,
}

impl KeyValues {
    /// Returns the values that were found for certain, and that nobody has written.
    fn unwritten(&self) -> impl Iterator<Item = Datum> {
        self.proven.keys().copied().filter(|value| !self.written.contains_key(value))
    }

    /// Returns the value that was found first, among those that were found before any write of them began.
    fn found_too_early(&self) -> Option<Datum> {
        let early = self.proven.iter().filter(|(value, end)| self.written.get(value).is_some_and(|start| *end < start));
        early.min_by_key(|(value, end)| (**end, **value)).map(|(value, _)| *value)
    }
}

/// The first value of any key, where no operation names it or the level is a weaker one.
const INITIAL: &str = "what the key held at first";

/// What a log can show whose initial values are unknown.
pub(super) struct Visibility {
    /// False if no read could contradict any initial values.
    pub(super) can_be_wrong: bool,
    /// Names the keys that were read and never written. They may be other spellings of keys that were.
    pub(super) note: Option<String>,
    /// The number of values that were read and never written, not counting one for each key.
    pub(super) unexplained_values: usize,
    /// For a weaker level, the assumptions with further initial values that the times suggest, if they suggest any.
    pub(super) guess: Option<Assumptions>,
}

/// Sets the initial values that the log proves.
pub(super) fn assume(log: &OperationLog, criterion: &Criterion, assumptions: &mut Assumptions) -> Visibility {
    assumptions.initial = Some(Value::Null);
    let mut data = Data::default();
    let keys = collect(log, criterion, assumptions, &mut data);
    let can_be_wrong = keys.values().any(|values| values.operations > 1 && !values.proven.is_empty());

    let unwritten =
        keys.iter().filter(|(key, values)| values.written.is_empty() && !key.is_empty()).map(|(key, _)| key);
    let example = unwritten.clone().max_by_key(|key| (key.contains('?'), *key));
    let note =
        example.map(|key| format!("keys that were read and never written: {}, such as `{key}`", unwritten.count()));

    let unexplained = |values: &KeyValues| values.unwritten().count().saturating_sub(1);
    let unexplained_values = keys.values().map(unexplained).sum();

    let mut guessed = Vec::new();
    if criterion.profile().order != OrderUse::RealTime {
        assumptions.initial = Some(INITIAL.into());
        let as_json = |value: Datum| serde_json::from_str(&data.text(value)).ok();

        for (key, values) in keys {
            match values.unwritten().min_by_key(|value| (values.found[value], *value)) {
                Some(first) => assumptions.first_values.extend(as_json(first).map(|first| (key, first))),
                None => guessed.extend(values.found_too_early().and_then(as_json).map(|first| (key, first))),
            }
        }
    }

    let guess = (!guessed.is_empty()).then(|| {
        let mut guess = assumptions.clone();
        guess.first_values.extend(guessed);
        guess
    });
    Visibility { can_be_wrong, note, unexplained_values, guess }
}

/// Decides with the guessed initial values first, if there are any. A wrong guess proves nothing against a log.
pub(super) fn decide_with_guess(
    guess: Option<&Assumptions>,
    certain: &Assumptions,
    criterion: &Criterion,
    bounds: Bounds,
    mut decide: impl FnMut(&Assumptions, Bounds) -> Decision,
) -> Decision {
    let Some(guess) = guess else { return decide(certain, bounds) };
    let with_guess = decide(guess, bounds.half());
    if with_guess.outcome.is_valid() {
        return with_guess;
    }

    // Of two doubtful violations, the one that the likely initial values do not explain tells more.
    let without_guess = decide(certain, bounds);
    let is_doubtful = may_be_explained(&without_guess.outcome.judgement.verdict, criterion, certain);
    if is_doubtful && with_guess.outcome.is_invalid() { with_guess } else { without_guess }
}

/// Returns the reason why a verdict does not stand with unknown initial values.
pub(super) fn doubt(
    verdict: &Verdict,
    criterion: &Criterion,
    assumptions: &Assumptions,
    can_be_wrong: bool,
) -> Option<String> {
    match verdict {
        Verdict::Valid if !can_be_wrong => {
            Some("each read may have found the initial value of its key, so there was nothing to check".to_owned())
        }
        Verdict::Invalid { witness } if may_be_explained(verdict, criterion, assumptions) => Some(format!(
            "whether this is a violation depends on initial values that the log does not prove: {}",
            witness.reason
        )),
        _ => None,
    }
}

/// Returns true for a violation of a weaker level that concerns a key whose initial value is not certain.
fn may_be_explained(verdict: &Verdict, criterion: &Criterion, assumptions: &Assumptions) -> bool {
    let Verdict::Invalid { witness } = verdict else { return false };
    let is_known = |event: &Event| assumptions.first_values.contains_key(event.key.as_deref().unwrap_or_default());
    criterion.profile().order != OrderUse::RealTime && !witness.events.iter().all(is_known)
}

/// Takes the quotes off the stand-in for a first value, which would make it look like a value of the log.
pub(super) fn reword(Judgement { verdict, notes, .. }: &mut Judgement) {
    let reason = match verdict {
        Verdict::Valid => None,
        Verdict::Invalid { witness } => Some(&mut witness.reason),
        Verdict::Unknown { reason } => Some(reason),
    };

    for sentence in notes.iter_mut().chain(reason) {
        *sentence = sentence.replace(&format!("\"{INITIAL}\""), "the initial value");
    }
}

/// Warns if a log that is not valid has several values that nobody has written. One alone may well have been invented.
pub(super) fn warning_of_missing_writes(verdict: &Verdict, unexplained_values: usize) -> Option<String> {
    (*verdict != Verdict::Valid && unexplained_values > 1).then(|| {
        format!(
            "warning: the logs seem to be incomplete: beside one initial value for each key, {unexplained_values} values \
             were read that no row has written; add the files of all hosts and times before you believe this verdict"
        )
    })
}

/// Explains the writes of a counterexample that no row has, if there are any.
pub(super) fn note_on_writes(log: &OperationLog, shown: &[OpId]) -> Option<String> {
    let has_earlier_write = shown.iter().any(|op| log.is_earlier_write(*op));
    has_earlier_write.then(|| {
        "a write without a row stands for the value that the key had at first, and it had only one; if a file with \
         writes is missing, add that"
            .to_owned()
    })
}

/// Gives a log the writes that it needs with this skew, if its initial values are unknown.
pub(super) fn set_writes(log: &mut OperationLog, criterion: &Criterion, assumptions: &Assumptions, skew: i64) {
    if !assumptions.has_unknown_initial || criterion.profile().order != OrderUse::RealTime {
        return;
    }
    log.remove_earlier_writes();

    let mut data = Data::default();
    let null = data.intern(&Value::Null);
    let unnamed = data.intern(&INITIAL.into());

    let mut keys: Vec<(String, KeyValues)> = collect(log, criterion, assumptions, &mut data).into_iter().collect();
    keys.shared_sort_by(|(one, _), (other, _)| one.cmp(other));

    for (key, of_key) in keys {
        let KeyValues { found, overwritten, has_refusal, .. } = &of_key;

        // A value that nobody wrote can only be the first. Otherwise it is any that was found before it was overwritten.
        let mut values: Vec<Datum> = of_key.unwritten().collect();
        if values.is_empty() {
            let is_early = |start: i64| overwritten.is_none_or(|end| start <= end.saturating_add(skew));
            values = found.iter().filter(|(_, start)| is_early(**start)).map(|(value, _)| *value).collect();
            values.extend(has_refusal.then_some(unnamed));
        }

        // Registers are empty at first, so that needs no write by itself.
        values.sort_unstable();
        if values != [null] {
            values.into_iter().for_each(|value| log.add_earlier_write(&key, &data.text(value)));
        }
    }
}

fn collect(
    log: &OperationLog,
    criterion: &Criterion,
    assumptions: &Assumptions,
    data: &mut Data,
) -> FxHashMap<String, KeyValues> {
    let no_events = History::default();
    let canonical = Canonical::new(&no_events, criterion, assumptions);
    let model = CasRegister { rules: assumptions.parameters().registers };

    let mut keys: FxHashMap<String, KeyValues> = FxHashMap::default();
    let mut events = [Event::empty(), Event::empty()];
    for op in log.ops() {
        for (is_completion, event) in [false, true].into_iter().zip(&mut events) {
            log.fill(op, is_completion, event);
            canonical.rename_for_register(event);
        }

        // An operation that the model cannot read is reported by the check.
        let [invoke, completion] = &events;
        let operation = Operation { invoke, completion: Some(completion), call: 0, ret: Some(1) };
        let Ok(Meaning::Must(step) | Meaning::May(step)) = model.read(&operation, data) else { continue };

        let has_succeeded = completion.kind == Kind::Ok;
        let values = keys.entry(operation.key().unwrap_or_default().to_owned()).or_default();
        values.operations += 1;
        values.has_refusal |= model.excludes(&step).is_some();
        if let Some(value) = model.produces(&step) {
            keep_earliest(&mut values.written, value, log.op(op).start);
            if has_succeeded {
                let end = log.op(op).end;
                values.overwritten = Some(values.overwritten.map_or(end, |earlier| earlier.min(end)));
            }
        }

        // A compare-and-set of unknown outcome may have found its value, but does not prove that it was there.
        if let Some(value) = model.observes(&step) {
            if has_succeeded {
                keep_earliest(&mut values.proven, value, log.op(op).end);
            }
            keep_earliest(&mut values.found, value, log.op(op).start);
        }
    }
    keys
}

fn keep_earliest(times: &mut FxHashMap<Datum, i64>, value: Datum, time: i64) {
    let earliest = times.entry(value).or_insert(time);
    *earliest = time.min(*earliest);
}
