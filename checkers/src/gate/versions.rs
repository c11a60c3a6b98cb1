//! Versions are compared within each key, unless the user has said that all keys share one counter.
//!
//! Most stores count the versions of each key by itself, and many begin again after a deletion. A violation that rests on
//! more than that is only one reading of the history, so it does not stand.

use std::time::Instant;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::profile::Profile;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Action, Event, History, Operation, Outcome, ReadError, Tape, by_key};
use grudge_checkers_invariants::session;
use grudge_checkers_linearizability::model::argument;

use super::{Assumption, Assumptions};
use crate::checker::Checker;
use crate::ladder::{Ladder, Level};

/// The advice that follows a doubt about a file.
const WITHOUT_VERSIONS: &str = ", and `--without version` goes by the values alone";

/// Returns the reason of a verdict that depends on where the versions come from. `setting` is the way to say that.
pub(super) fn doubt(by_values: &Verdict, setting: &str) -> String {
    let of_values = describe_values(by_values);
    format!(
        "{of_values}, and the versions show one only if all keys share one counter of versions; \
         {setting} says that they do"
    )
}

/// Describes the result of a check by the values alone that has found no violation.
fn describe_values(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Unknown { reason } => format!("the values alone do not decide it ({reason})"),
        Verdict::Valid | Verdict::Invalid { .. } => "the values show no violation".to_owned(),
    }
}

/// Returns true if a counterexample compares the versions of several keys, and nobody has said that it may.
pub(super) fn is_in_doubt(verdict: &Verdict, profile: &Profile, assumptions: &Assumptions) -> bool {
    versioned_witness(verdict, profile, assumptions).is_some_and(spans_keys)
}

/// Returns a counterexample that has versions, if nobody has said where those come from.
fn versioned_witness<'v>(verdict: &'v Verdict, profile: &Profile, assumptions: &Assumptions) -> Option<&'v Witness> {
    let Verdict::Invalid { witness } = verdict else { return None };
    let is_open = !assumptions.has_one_version_counter && profile.assumptions.contains(&Assumption::OneVersionCounter);
    (is_open && witness.events.iter().any(|event| event.version.is_some())).then_some(witness)
}

fn spans_keys(witness: &Witness) -> bool {
    let mut keys = witness.events.iter().filter(|event| event.version.is_some()).map(|event| &event.key);
    keys.next().is_some_and(|first| keys.any(|key| key != first))
}

/// The keys of a history, each as a history of its own.
pub(super) struct VersionedKeys {
    /// Those whose versions order their writes.
    counted: Vec<History>,
    /// The reason why that is not certain for another key.
    flaw: Option<&'static str>,
}

impl VersionedKeys {
    /// Splits a history if its counterexample rests on versions that may not be comparable.
    pub(super) fn if_in_doubt(
        verdict: &Verdict,
        profile: &Profile,
        assumptions: &Assumptions,
        tape: &dyn Tape,
    ) -> Option<VersionedKeys> {
        let witness = versioned_witness(verdict, profile, assumptions)?;

        // The check that found the counterexample has met any damage, too, and reports it.
        let mut history = History::default();
        let _ = tape.play(&mut |event| history.events.push(event.clone()));

        let mut keys = VersionedKeys { counted: Vec::new(), flaw: None };
        let mut is_in_doubt = spans_keys(witness);
        for (key, operations) in by_key(history.operations().ok()?) {
            match flaw(&operations) {
                Some(flaw) => {
                    keys.flaw = Some(flaw);
                    is_in_doubt |= witness.events.iter().any(|event| event.key.as_deref() == key);
                }
                None => keys.counted.push(events_of(&operations, &history)),
            }
        }
        is_in_doubt.then_some(keys)
    }

    /// Judges a history whose values alone show no violation.
    pub(super) fn diagnose(
        &self,
        checker: Checker,
        assumptions: &Assumptions,
        limits: &Limits,
        by_values: &Verdict,
    ) -> Diagnosis {
        let began = Instant::now();
        let diagnose = |checker: Checker, history: &History| {
            let limits = limits.remaining(began);
            Diagnosis::of(history, |history: &PairedHistory<'_>| {
                checker.diagnose_assuming(history, assumptions, &limits)
            })
        };

        // The notes on one key would read like notes on all.
        let mut of_keys = self.counted.iter().map(|history| diagnose(checker, history));
        if let Some(violation) = of_keys.find(|it| matches!(it.verdict, Verdict::Invalid { .. })) {
            return violation.with_notes(Vec::new());
        }

        if let Some(flaw) = self.flaw {
            let of_values = describe_values(by_values);
            return Diagnosis::unknown(format!(
                "{of_values}, and {flaw}; `--one-version-counter` says that every write gets a higher \
                 version{WITHOUT_VERSIONS}"
            ));
        }

        // A history is linearizable if each of its keys is (Herlihy and Wing, 1990), and then satisfies every level.
        let is_linearizable =
            |history| diagnose(Checker::Level(Level::Linearizable), history).verdict == Verdict::Valid;
        match checker {
            Checker::Ladder if self.counted.iter().all(is_linearizable) => {
                Diagnosis::valid().with_notes(Ladder::uniform(&Verdict::Valid).lines())
            }
            Checker::Level(_) if self.counted.iter().all(is_linearizable) => Diagnosis::valid(),
            _ => Diagnosis::unknown(doubt(by_values, "`--one-version-counter`") + WITHOUT_VERSIONS),
        }
    }
}

/// Returns the reason why the versions of one key may not order its writes.
fn flaw(operations: &[Operation<'_>]) -> Option<&'static str> {
    let deletes = |operation: &&Operation<'_>| session::deletes(operation.f(), argument(operation));
    let mut may_have_happened = operations.iter().filter(|operation| operation.outcome() != Outcome::Fail);
    match may_have_happened.find(deletes).map(Operation::f) {
        Some("delete") => return Some("the versions of a key may begin again after its deletion"),
        Some(_) => return Some("a write without a value may be a deletion, after which the versions may begin again"),
        None => {}
    }

    let version = |operation: &Operation<'_>| operation.success()?.version;
    let is_write = |operation: &&Operation<'_>| Action::of(operation.f()).is_some_and(Action::gets_version);
    let first = operations.iter().find_map(version)?;

    let is_constant = operations.iter().filter_map(version).all(|version| version == first);
    let has_several_writes = operations.iter().filter(is_write).filter_map(version).count() > 1;
    (is_constant && has_several_writes).then_some("a version that never changes may be that of a program")
}

fn events_of(operations: &[Operation<'_>], history: &History) -> History {
    let mut positions = Vec::from_iter(operations.iter().flat_map(|it| [Some(it.call), it.ret]).flatten());
    positions.sort_unstable();
    positions.into_iter().map(|position| history.events[position].clone()).collect()
}

/// A history without its versions.
pub(super) struct Unversioned<'t>(pub(super) &'t dyn Tape);

impl Tape for Unversioned<'_> {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        self.0.play(&mut |event| each(&Event { version: None, ..event.clone() }))
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        self.0.pick(positions)
    }
}
