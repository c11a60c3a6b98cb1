//! The checks of a workload: required ones, which decide the verdict, and informational ones.
//!
//! A check gets the run's history without a copy and already paired, and returns a [`Diagnosis`], which names the
//! anomaly. That passes the [gate](grudge_checkers::gate), as in `grudge check`: an operation that the check does not
//! know, or a history in which no answer could have been wrong, makes the verdict `unknown`.

mod passed_over;
mod record;

use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use grudge_checkers::checker::Checker;
use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::gate::{Assumptions, RunGate, Scope};
use grudge_checkers::history::{History, Operation, Process};
use grudge_checkers::judgement::Checking;
use grudge_checkers::linearizability::{self, Limits};
use grudge_checkers::model::{Model, Named};
use grudge_checkers::online::Watch;
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::transactions::Isolation;
use grudge_checkers::verdict::{Verdict, Witness};
pub use grudge_clients::FailedAssertion;
use serde_json::Value;

use self::passed_over::RemainingEvents;
pub use self::record::{CheckRecord, Doubt, FailedNode, FailureClass, Warning, overall};
use crate::plan::{self, Searched};

/// The reason why a check of final reads has no verdict.
const NO_FINAL_READS: &str = "the run ended before every client had made its final reads";

/// Limits of an informational check, which may not take as long as a required one.
pub(crate) const INFORMATIONAL: Limits = Limits { time: Duration::from_secs(10), memory: 100 << 20 };

/// One check of a run's history.
pub struct Check {
    name: String,
    informational: bool,
    /// Set if a loss of writes that the test allows may explain a violation.
    is_excused_by_faults: bool,
    /// Set if a user has written its sentences, which then stay as they are.
    has_own_words: bool,
    method: CheckMethod,
    /// Each returns a reason if the history, though without a violation, proves nothing.
    doubts: Vec<fn(&History) -> Option<String>>,
    /// If it compares final reads: set once every worker has made them.
    has_final_reads: Option<Arc<AtomicBool>>,
    watch: Option<Watch>,
    /// The names of operations that change nothing that it checks.
    passed_over: Vec<&'static str>,
    /// What one of the library's checkers knows of the system beside its history.
    assumptions: Assumptions,
    property: Property,
}

/// What a check tests, as far as the options of a test depend on it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Property {
    /// A level of isolation, which `consistency` chooses.
    Isolation(Isolation),
    /// Rules that hold under snapshot isolation with recent reads.
    SnapshotRules,
    /// That acknowledged writes are kept, as far as `max-loss` demands it.
    Durability,
    /// Atomic commit, whose replicas have no levels of isolation to choose from.
    AtomicCommit,
    /// Something that no option concerns.
    Other,
}

impl Property {
    fn of(checker: Checker) -> Property {
        match checker {
            Checker::Transactions(promise) => Property::Isolation(promise.level),
            _ if checker.needs_snapshots() => Property::SnapshotRules,
            _ => Property::declared_by(&checker.title()),
        }
    }

    /// Returns the property that a name begins with. A user's check has no other way to say what it tests.
    fn declared_by(name: &str) -> Property {
        let mut beginnings = vec![
            ("atomic commit", Property::AtomicCommit),
            ("bank", Property::SnapshotRules),
            ("durability", Property::Durability),
            ("monotonic", Property::SnapshotRules),
        ];
        beginnings.extend(Isolation::ALL.map(|level| (level.name(), Property::Isolation(level))));

        let declared = beginnings.into_iter().find(|(beginning, _)| name.starts_with(beginning));
        declared.map_or(Property::Other, |(_, property)| property)
    }
}

enum CheckMethod {
    /// One of the library's checkers.
    Checker(Checker),
    /// A search for a linearization by the model with this name.
    Model { name: &'static str, scope: Scope, checking: Box<dyn Checking> },
    /// A function. It has no scope if it looks for one kind of violation that no other operation can explain.
    Whole { scope: Option<Scope>, check: WholeCheck },
}

type WholeCheck = Box<dyn FnOnce(&PairedHistory<'_>) -> Option<Diagnosis> + Send>;

impl Check {
    /// Creates a required check of the whole history that has no names for its anomalies.
    pub fn whole(name: &str, check: impl FnOnce(&History) -> Verdict + Send + 'static) -> Check {
        Check::paired(name, |history| Diagnosis::unnamed(check(history.history())))
    }

    /// Creates a required check of the operations, which are paired once for all checks.
    pub fn paired(name: &str, check: impl FnOnce(&PairedHistory<'_>) -> Diagnosis + Send + 'static) -> Check {
        Check::optional(name, |history| Some(check(history)))
    }

    /// Creates a required check that returns none, and is not reported, if the run had nothing of its kind.
    pub(crate) fn optional(
        name: &str,
        check: impl FnOnce(&PairedHistory<'_>) -> Option<Diagnosis> + Send + 'static,
    ) -> Check {
        Check::new(name.to_owned(), CheckMethod::Whole { scope: None, check: Box::new(check) })
    }

    /// Does the same for a check that knows only some operations.
    pub(crate) fn scoped(
        name: &str,
        scope: Scope,
        check: impl FnOnce(&PairedHistory<'_>) -> Option<Diagnosis> + Send + 'static,
    ) -> Check {
        Check::new(name.to_owned(), CheckMethod::Whole { scope: Some(scope), check: Box::new(check) })
    }

    /// Creates a required check that differs from one of the library's checkers, but has the same operations.
    pub(crate) fn variant(
        name: &str,
        checker: Checker,
        check: impl FnOnce(&PairedHistory<'_>) -> Diagnosis + Send + 'static,
    ) -> Check {
        Check::scoped(name, Scope::Checker(checker), |history| Some(check(history))).testing(Property::of(checker))
    }

    /// Creates the check that `grudge check --model` has under that name, such as `cas-register`, `set` or
    /// `list-append:serializable`. With an unknown name, its verdict is `unknown`.
    #[must_use]
    pub fn named(name: &str) -> Check {
        name.parse().map_or_else(|why: String| Check::paired(name, |_| Diagnosis::unknown(why)), Check::of)
    }

    /// Creates the check that the operations on each key are linearizable by a model.
    #[must_use]
    pub fn model<M: plan::Model>() -> Check {
        Check::linearizable(Searched::<M>(PhantomData), Limits::default())
    }

    /// Creates a check from a function, which gets all operations in the order of their invocations, and returns a
    /// counterexample as its error.
    pub fn custom(name: &str, check: impl FnOnce(&[Operation<'_>]) -> Result<(), Witness> + Send + 'static) -> Check {
        let verdict = |result: Result<(), Witness>| {
            result.map_or_else(|witness| Verdict::Invalid { witness }, |()| Verdict::Valid)
        };
        let diagnose = move |history: &PairedHistory<'_>| {
            Some(Diagnosis::unnamed(verdict(crate::users_code::run("check", || check(history.operations())))))
        };
        Check { has_own_words: true, ..Check::scoped(name, Scope::Any, diagnose).testing(Property::declared_by(name)) }
    }

    /// Creates the check of a workload that has none, so that its runs are not called valid.
    pub(crate) fn missing() -> Check {
        Check::paired("workload", |_| Diagnosis::unknown("the workload has no check: add one to its plan"))
    }

    /// Creates a required check by one of the library's checkers.
    pub(crate) fn of(checker: Checker) -> Check {
        Check::new(checker.title(), CheckMethod::Checker(checker)).testing(Property::of(checker))
    }

    /// Gives it another name in reports.
    pub(crate) fn renamed(self, name: &str) -> Check {
        Check { name: name.to_owned(), ..self }
    }

    /// Returns its name in reports.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Says what it tests.
    pub(crate) fn testing(self, property: Property) -> Check {
        Check { property, ..self }
    }

    pub(crate) fn property(&self) -> Property {
        self.property
    }

    /// Returns what its checker knows of the system beside the history.
    pub(crate) fn assumptions_mut(&mut self) -> &mut Assumptions {
        &mut self.assumptions
    }

    /// Creates a required check of linearizability.
    pub fn linearizable<M: Model + Send + 'static>(model: M, limits: Limits) -> Check {
        Check::of_linearizability(model.name(), Scope::Any, linearizability::begin(model, &limits))
    }

    /// Does the same for one of the library's models, whose search is then not compiled a second time here.
    pub(crate) fn linearizable_as(model: Named, limits: Limits) -> Check {
        Check::of_linearizability(model.name(), Scope::Checker(Checker::Linearizable(model)), model.begin(&limits))
    }

    pub(crate) fn of_linearizability(name: &'static str, scope: Scope, checking: Box<dyn Checking>) -> Check {
        Check::new(format!("linearizable {name}"), CheckMethod::Model { name, scope, checking })
    }

    fn new(name: String, method: CheckMethod) -> Check {
        Check {
            name,
            informational: false,
            is_excused_by_faults: false,
            has_own_words: false,
            method,
            doubts: Vec::new(),
            has_final_reads: None,
            watch: None,
            passed_over: Vec::new(),
            assumptions: Assumptions::default(),
            property: Property::Other,
        }
    }

    /// Reports its verdict beside that of the run.
    #[must_use]
    pub fn informational(self) -> Check {
        Check { informational: true, watch: None, ..self }
    }

    /// Makes a violation informational if it follows a fault, which may have taken writes away.
    pub(crate) fn excused_by_faults(self) -> Check {
        Check { is_excused_by_faults: true, watch: None, ..self }
    }

    /// Declares that the operations of that name change nothing that it checks. A model or a named check does not get
    /// them; a function gets all operations.
    #[must_use]
    pub fn passing_over(mut self, name: &'static str) -> Check {
        self.passed_over.push(name);
        self
    }

    /// Leaves its verdict unknown unless the flag is set.
    pub(crate) fn after_final_reads(self, has_final_reads: Arc<AtomicBool>) -> Check {
        Check { has_final_reads: Some(has_final_reads), ..self }
    }

    /// Prepares it for the history of an earlier run, whose results show whether that made its final reads.
    #[doc(hidden)]
    #[must_use]
    pub fn repeating(self, earlier: &[CheckRecord]) -> Check {
        let had_them = earlier.iter().any(|it| it.checker == self.name && it.verdict.reason() != Some(NO_FINAL_READS));
        Check { has_final_reads: self.has_final_reads.filter(|_| !had_them), ..self }
    }

    /// Turns `valid` into `unknown` if the function gives a reason.
    #[must_use]
    pub fn unknown_if(mut self, doubt: fn(&History) -> Option<String>) -> Check {
        self.doubts.push(doubt);
        self
    }

    /// Adds the form of the check that runs beside the system, for `--fail-fast`.
    #[doc(hidden)]
    #[must_use]
    pub fn watched_by(self, watch: Watch) -> Check {
        Check { watch: Some(watch), ..self }
    }

    /// Takes that form, with the name of the check.
    #[doc(hidden)]
    pub fn take_watch(&mut self) -> Option<(String, Watch)> {
        Some((self.name.clone(), self.watch.take()?))
    }

    fn finish(self, gate: &RunGate<'_, '_>) -> Option<CheckRecord> {
        let history = gate.history();
        let passed_over = self.passed_over.as_slice();
        let lacks_final_reads = self.has_final_reads.is_some_and(|flag| !flag.load(Ordering::Relaxed));

        // The scope is that of a diagnosis which has not passed the gate yet.
        let (mut diagnosis, scope) = match self.method {
            _ if lacks_final_reads => (Diagnosis::unknown(NO_FINAL_READS), None),
            CheckMethod::Checker(checker) => (gate.diagnose(checker, &self.assumptions, passed_over), None),
            CheckMethod::Model { name, scope, checking } => {
                let events = RemainingEvents { history: history.history(), passed_over };
                (linearize(name, checking, &events), Some(scope))
            }
            CheckMethod::Whole { scope, check } => (check(history)?, scope),
        };

        // A doubt weakens only a valid verdict. It comes before the gate, since it knows more of the cause.
        if diagnosis.verdict == Verdict::Valid
            && let Some(reason) = self.doubts.iter().find_map(|doubt| doubt(history.history()))
        {
            diagnosis = Diagnosis::unknown(reason).with_notes(diagnosis.notes);
        }

        if let Some(scope) = scope {
            diagnosis = gate.admit(diagnosis, scope, passed_over);
        }

        if !self.has_own_words {
            diagnosis.speak_of_clients();
        }

        let finding = self.informational || (self.is_excused_by_faults && follows_fault(&diagnosis.verdict, history));
        Some(CheckRecord { finding, ..CheckRecord::new(&self.name, diagnosis) })
    }
}

/// Searches for a linearization by the model with that name, and names a violation.
fn linearize(model: &str, mut checking: Box<dyn Checking>, events: &RemainingEvents<'_>) -> Diagnosis {
    // A counterexample is fetched by its positions, so the check must be fed from the same tape.
    for event in events.iter() {
        checking.push(event);
    }

    let mut diagnosis = Diagnosis::unnamed(checking.finish(events).verdict);
    if let Verdict::Invalid { witness } = &diagnosis.verdict {
        diagnosis.detail = linearizability::anomaly_name(model, &Value::Null, witness, events).map(str::to_owned);
    }
    diagnosis
}

/// Returns true unless a verdict is valid, or a violation that was complete before the first fault began.
fn follows_fault(verdict: &Verdict, history: &PairedHistory<'_>) -> bool {
    let Some(fault) = history.events().iter().find(|event| event.process == Process::Nemesis) else { return false };
    match verdict {
        Verdict::Valid => false,
        Verdict::Unknown { .. } => true,
        Verdict::Invalid { witness } => witness.events.last().is_none_or(|last| last.index > fault.index),
    }
}

/// Pairs a history and runs checks on it. All verdicts are `unknown` if its events do not pair.
#[must_use]
pub fn check_all(checks: Vec<Check>, history: &History) -> Vec<CheckRecord> {
    match PairedHistory::new(history) {
        Ok(history) => check_paired(checks, &history),
        Err(error) => {
            let undecided = |check: &Check| CheckRecord {
                finding: check.informational,
                ..CheckRecord::new(&check.name, Diagnosis::unknown(error.to_string()))
            };
            checks.iter().map(undecided).collect()
        }
    }
}

/// Runs checks on a history.
#[must_use]
pub fn check_paired(checks: Vec<Check>, history: &PairedHistory<'_>) -> Vec<CheckRecord> {
    let gate = RunGate::new(history);
    checks.into_iter().filter_map(|check| check.finish(&gate)).collect()
}

#[cfg(test)]
mod tests;
