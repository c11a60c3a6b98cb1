//! The gate for the history of a run, which is in memory and has several checks.
//!
//! Its events are counted once for all checks, and are copied only for a checker that needs them in another form. The
//! rules on the order of time and on unused fields do not apply, since a runner has one clock and one schema.

use std::cell::OnceCell;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::profile::{Others, Profile};
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Event, History};
use grudge_checkers_invariants::integrity::Shape;
use grudge_checkers_linearizability::linearizability::anomaly_name;

use super::refusals::{self, Refusals};
use super::{Assumptions, Canonical, Census, Criterion, versions};
use crate::checker::Checker;

const NOTHING_SUCCEEDED: &str = "no operation succeeded, so there was nothing to check; the errors are in the history";
const REFUSAL_AS_SUCCESS: &str = "an update has returned `false`; if it was refused, the client has to report it as \
                                  `fail`. If it has taken effect, this is a violation";

/// The operations that a check knows.
#[derive(Clone, Copy, Debug)]
pub enum Scope {
    /// Those that this checker declares.
    Checker(Checker),
    /// Those that write and read data of this shape.
    Data(Shape),
    /// All, whatever their names.
    Any,
}

/// The gate that the checks of one run pass.
pub struct RunGate<'g, 'h> {
    history: &'g PairedHistory<'h>,
    census: OnceCell<Census>,
}

impl<'g, 'h> RunGate<'g, 'h> {
    /// Creates the gate for a history.
    #[must_use]
    pub fn new(history: &'g PairedHistory<'h>) -> Self {
        RunGate { history, census: OnceCell::new() }
    }

    /// Returns the history.
    #[must_use]
    pub fn history(&self) -> &'g PairedHistory<'h> {
        self.history
    }

    /// Checks the history without the operations whose names are `passed_over`.
    #[must_use]
    pub fn diagnose(&self, checker: Checker, assumptions: &Assumptions, passed_over: &[&str]) -> Diagnosis {
        let criterion = Criterion::Checker(checker);
        let canonical = Canonical::new(self.history.history(), &criterion, assumptions);
        let census = self.census();
        let may_differ = canonical.may_rename(census) || census.may_have_refusals();
        if !may_differ && !census.names().any(|name| passed_over.contains(&name)) {
            return self.diagnose_canonical(checker, assumptions);
        }

        // Transactions stay as they are: the clients of a run share their objects, whatever the operations' keys.
        let mut renamed = History::default();
        let mut refusals = Refusals::new(&criterion, assumptions);
        for event in self.history.events() {
            if !passed_over.contains(&event.f.as_str()) {
                let mut event = event.clone();
                if refusals.push(&event) {
                    refusals::fail(&mut event);
                }
                canonical.rename(&mut event);
                renamed.events.push(event);
            }
        }

        Diagnosis::of(&renamed, |history| RunGate::new(history).diagnose_canonical(checker, assumptions))
    }

    /// Lets the diagnosis of any other check stand as far as that has looked. The operations whose names are
    /// `passed_over` change nothing that it checks.
    #[must_use]
    pub fn admit(&self, diagnosis: Diagnosis, scope: Scope, passed_over: &[&str]) -> Diagnosis {
        let profile = match scope {
            Scope::Checker(checker) => checker.profile(),
            Scope::Data(shape) => shape.profile(),
            Scope::Any => Profile::OF_PROGRAM,
        };

        // This check has read the history as it is, and has taken a refusal for a success.
        if let (Scope::Checker(_) | Scope::Data(_), Verdict::Invalid { witness }) = (scope, &diagnosis.verdict) {
            let mut refusals = Refusals::by_profile(profile, None);
            if witness.events.iter().any(|event| refusals.push(event)) {
                let violation = &witness.reason;
                return Diagnosis::unknown(format!("{REFUSAL_AS_SUCCESS}: {violation}"));
            }
        }
        admit(diagnosis, &self.census().without(passed_over), &profile, &Assumptions::default())
    }

    fn census(&self) -> &Census {
        self.census.get_or_init(|| {
            let mut census = Census::default();
            for event in self.history.events() {
                census.push(event);
            }
            census
        })
    }

    /// Checks a history that has the form which the checker knows.
    fn diagnose_canonical(&self, checker: Checker, assumptions: &Assumptions) -> Diagnosis {
        let mut profile = checker.profile();

        // A plan may do anything while it holds a lock, and beside its pairs.
        if matches!(checker, Checker::Holders | Checker::Pairs) {
            profile.others = Others::AllHarmless;
        }

        let mut diagnosis = checker.diagnose_assuming(self.history, assumptions, &Limits::default());
        if versions::is_in_doubt(&diagnosis.verdict, &profile, assumptions) {
            diagnosis = self.diagnose_values(checker, assumptions);
        }

        if let (Checker::Linearizable(model), Verdict::Invalid { witness }) = (checker, &diagnosis.verdict) {
            let initial = assumptions.initial.clone().unwrap_or_default();
            let name = anomaly_name(model.name(), &initial, witness, self.history.history());
            diagnosis.detail = name.map(str::to_owned).or(diagnosis.detail);
        }
        admit(diagnosis, self.census(), &profile, assumptions)
    }

    /// Looks for a violation that the values show without the versions.
    fn diagnose_values(&self, checker: Checker, assumptions: &Assumptions) -> Diagnosis {
        let mut unversioned = History::default();
        for event in self.history.events() {
            unversioned.events.push(Event { version: None, ..event.clone() });
        }

        let limits = Limits::default();
        let diagnosis = Diagnosis::of(&unversioned, |history| checker.diagnose_assuming(history, assumptions, &limits));
        match diagnosis.verdict {
            Verdict::Invalid { .. } => diagnosis,
            _ => Diagnosis::unknown(versions::doubt(&diagnosis.verdict, "`versions = \"global\"` in the system file")),
        }
    }
}

fn admit(diagnosis: Diagnosis, census: &Census, profile: &Profile, assumptions: &Assumptions) -> Diagnosis {
    if let Some(reason) = census.foreign_operations(profile) {
        return Diagnosis::unknown(format!(
            "{reason}; if they make no difference, the plan can say so by `passing_over`"
        ));
    }

    // A violation stands however little else the history proves.
    if diagnosis.verdict != Verdict::Valid {
        return diagnosis;
    }

    if !census.has_successes() {
        return Diagnosis::unknown(NOTHING_SUCCEEDED).with_notes(diagnosis.notes);
    }

    match census.why_nothing_was_checked(profile, assumptions) {
        Some(reason) => Diagnosis::unknown(reason).with_notes(diagnosis.notes),
        None => diagnosis,
    }
}
