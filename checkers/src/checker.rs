//! The checkers of this crate, by name.

use std::str::FromStr;

use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_core::diagnosis::{AnomalyName, Diagnosis};
use grudge_checkers_core::judgement::{Checking, Judgement};
use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Event, History, Tape};
use grudge_checkers_invariants::integrity::{Shape, any_shape, unless_invented};
use grudge_checkers_invariants::jepsen::Workload;
use grudge_checkers_invariants::recipes::Recipe;
use grudge_checkers_invariants::{counter, holders, ids, lease, pairs, session, set};
use grudge_checkers_linearizability::model::{Named, Parameters};
use grudge_checkers_linearizability::verify::Proof;

use crate::gate::{Canonical, Criterion, Pass};
use crate::ladder::{self, Level};
use crate::online::{Reads, Watch};
use crate::transactions::{self, Promise};

/// A check of histories, by its name on a command line. The [`gate`](crate::gate) applies it to a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Checker {
    /// Linearizability by a model.
    Linearizable(Named),
    /// Lost and stale elements of a set that only grows: [`set`].
    Set,
    /// Leases that end too early: [`lease`].
    Lease,
    /// Mutual exclusion of the clients that acquire a lock: [`holders`].
    Holders,
    /// Session guarantees: [`session`].
    Session,
    /// Read atomicity of transactions that write two objects: [`pairs`].
    Pairs,
    /// Reads of a counter that cannot have been the sum: [`counter`](mod@counter).
    Counter,
    /// Uniqueness of generated ids: [`ids`].
    Ids,
    /// A workload of Jepsen's library: [`jepsen`](grudge_checkers_invariants::jepsen).
    Workload(Workload),
    /// All levels of consistency that registers may have: [`ladder`](mod@ladder).
    Ladder,
    /// One of these levels.
    Level(Level),
    /// An isolation level of transactions: [`transactions`].
    Transactions(Promise),
    /// A recipe on a coordinator: [`recipes`](grudge_checkers_invariants::recipes).
    Recipe(Recipe),
    /// Acknowledged writes that the last reads lack: [`integrity`](grudge_checkers_invariants::integrity).
    Durability,
}

impl Checker {
    /// Returns all checkers; those with a parameter have its default.
    pub fn all() -> impl Iterator<Item = Checker> {
        let others = [
            Checker::Set,
            Checker::Lease,
            Checker::Holders,
            Checker::Session,
            Checker::Pairs,
            Checker::Counter,
            Checker::Ids,
            Checker::Ladder,
        ];

        let workloads = Workload::all().map(Checker::Workload);
        let levels = Level::ALL.into_iter().map(Checker::Level);
        let transactions = [Promise::LIST_APPEND, Promise::RW_REGISTER].map(Checker::Transactions);
        Named::ALL
            .into_iter()
            .map(Checker::Linearizable)
            .chain(others)
            .chain(workloads)
            .chain(levels)
            .chain(transactions)
            .chain(Recipe::all().map(Checker::Recipe))
            .chain([Checker::Durability])
    }

    /// Returns its name on a command line; for linearizability, that of the model.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Checker::Linearizable(model) => model.name(),
            Checker::Set => "set",
            Checker::Lease => "lease",
            Checker::Holders => "holders",
            Checker::Session => "session",
            Checker::Pairs => "pairs",
            Checker::Counter => "counter",
            Checker::Ids => "ids",
            Checker::Workload(workload) => workload.name(),
            Checker::Ladder => "ladder",
            Checker::Level(level) => level.name(),
            Checker::Transactions(promise) => promise.name(),
            Checker::Recipe(recipe) => recipe.name(),
            Checker::Durability => "durability",
        }
    }

    /// Returns its title in reports.
    #[must_use]
    pub fn title(self) -> String {
        match self {
            Checker::Linearizable(model) => format!("linearizable {}", model.name()),
            Checker::Set => "set-full".to_owned(),
            Checker::Lease => "lease".to_owned(),
            Checker::Holders => "holders".to_owned(),
            Checker::Session => "session guarantees".to_owned(),
            Checker::Pairs => "read-atomic pairs".to_owned(),
            Checker::Counter => "counter".to_owned(),
            Checker::Ids => "unique ids".to_owned(),
            Checker::Workload(workload) => workload.title().to_owned(),
            Checker::Ladder => "ladder".to_owned(),
            Checker::Level(level) => level.words().to_owned(),
            Checker::Transactions(promise) => format!("{} transactions", promise.level),
            Checker::Recipe(recipe) => recipe.title().to_owned(),
            Checker::Durability => "durability".to_owned(),
        }
    }

    /// Checks a history. The limits are those of a search for a linearization.
    #[doc(hidden)]
    #[must_use]
    pub fn check(self, history: &History, limits: &Limits) -> Verdict {
        self.check_with_notes(history, limits).0
    }

    /// The same, with the measurements that the checker makes beside its verdict.
    #[doc(hidden)]
    #[must_use]
    pub fn check_with_notes(self, history: &History, limits: &Limits) -> (Verdict, Vec<String>) {
        let Judgement { verdict, notes, .. } = self.judge(history, limits);
        (verdict, notes)
    }

    /// Checks a history that is already paired, and names the anomaly. The notes on transactions are those of
    /// [`transactions::check_with_strongest`].
    #[doc(hidden)]
    #[must_use]
    pub fn diagnose(self, history: &PairedHistory<'_>, limits: &Limits) -> Diagnosis {
        self.diagnose_assuming(history, &Assumptions::default(), limits)
    }

    pub(crate) fn diagnose_assuming(
        self,
        history: &PairedHistory<'_>,
        assumptions: &Assumptions,
        limits: &Limits,
    ) -> Diagnosis {
        match self.method(assumptions) {
            Method::Whole(check) => check(history, limits),
            Method::Model(model) => {
                Diagnosis::unnamed(model.check_with(&assumptions.parameters(), history.history(), limits))
            }
            Method::Transactions(promise) => transactions::diagnose(history.history(), promise, limits),
        }
    }

    /// Checks a history while it is read. A damaged one is checked up to the damage; if that part is valid, the verdict is
    /// `unknown`.
    #[doc(hidden)]
    pub fn judge(self, tape: &dyn Tape, limits: &Limits) -> Judgement {
        self.judge_with(&Parameters::default(), tape, limits)
    }

    /// The same with other parameters than the defaults.
    ///
    /// Reads that the parameters exempt are counted in a note, and the history may be `valid` without any other read.
    /// [`gate::judge`](crate::gate::judge) calls such a history `unknown`.
    #[doc(hidden)]
    pub fn judge_with(self, parameters: &Parameters, tape: &dyn Tape, limits: &Limits) -> Judgement {
        Pass::whole(Criterion::Checker(self), tape, &parameters.into(), limits).in_order_of_time().judgement
    }

    /// Verifies a judgement of this checker with an independent implementation, if the judgement has a proof.
    ///
    /// # Errors
    /// A sentence with the mistake in the proof.
    pub fn verify(self, parameters: &Parameters, tape: &dyn Tape, judgement: &Judgement) -> Result<Proof, String> {
        self.verify_assuming(&parameters.into(), tape, judgement)
    }

    pub(crate) fn verify_assuming(
        self,
        assumptions: &Assumptions,
        tape: &dyn Tape,
        judgement: &Judgement,
    ) -> Result<Proof, String> {
        let tape = Canonical::new(tape, &Criterion::Checker(self), assumptions);
        match self.method(assumptions) {
            Method::Model(model) => model.verify(&assumptions.parameters(), &tape, judgement),
            Method::Whole(_) | Method::Transactions(_) => Ok(Proof::Nothing),
        }
    }

    /// Begins a check that is fed event by event.
    #[doc(hidden)]
    #[must_use]
    pub fn begin(self, limits: &Limits) -> Box<dyn Checking> {
        self.begin_with(&Parameters::default(), limits)
    }

    /// The same with other parameters than the defaults.
    #[doc(hidden)]
    #[must_use]
    pub fn begin_with(self, parameters: &Parameters, limits: &Limits) -> Box<dyn Checking> {
        self.begin_assuming(&parameters.into(), limits)
    }

    pub(crate) fn begin_assuming(self, assumptions: &Assumptions, limits: &Limits) -> Box<dyn Checking> {
        match self.method(assumptions) {
            Method::Whole(check) => Box::new(WholeHistory { history: History::default(), check, limits: *limits }),
            Method::Model(model) => model.begin_with(&assumptions.parameters(), limits),
            Method::Transactions(promise) => transactions::begin_within(promise, limits),
        }
    }

    /// Begins a check that runs beside the system and reports a violation as soon as it happens. None if this checker has
    /// no such form; see [`online`](crate::online).
    #[must_use]
    pub fn watch(self) -> Option<Box<dyn Checking>> {
        Some(Box::new(match self {
            Checker::Transactions(promise) => Watch::transactions(promise)?,
            Checker::Linearizable(Named::Register | Named::CasRegister) => Watch::registers(Reads::Judged),
            Checker::Linearizable(Named::FencedMutex) => Watch::fenced_mutexes(),
            Checker::Session => Watch::sessions(),
            _ => return None,
        }))
    }

    fn method(self, assumptions: &Assumptions) -> Method {
        let assumptions = assumptions.clone();
        match self {
            Checker::Linearizable(model) => Method::Model(model),
            Checker::Set => without_limits(set::diagnose_strictly),
            Checker::Lease => without_limits(lease::diagnose),
            Checker::Holders => Method::Whole(Box::new(|history, limits| holders::diagnose(history, limits.time))),
            Checker::Session => without_limits(session::diagnose),
            Checker::Pairs => {
                without_limits(|history| unless_invented(pairs::diagnose(history), Shape::Pairs, history))
            }
            Checker::Counter => without_limits(move |history| counter::diagnose_assuming(history, &assumptions)),
            Checker::Ids => without_limits(ids::diagnose),
            Checker::Workload(workload) => {
                without_limits(move |history| workload.diagnose_assuming(history, &assumptions))
            }
            Checker::Ladder => {
                Method::Whole(Box::new(move |history, limits| ladder::diagnose(&assumptions, history, limits)))
            }
            Checker::Level(level) => Method::Whole(Box::new(move |history, limits| {
                ladder::diagnose_level(&assumptions, history, level, limits)
            })),
            Checker::Transactions(promise) => Method::Transactions(promise),
            Checker::Recipe(recipe) => without_limits(move |history| recipe.diagnose(history)),
            Checker::Durability => without_limits(any_shape::diagnose),
        }
    }
}

/// Names that other tools have for these checkers.
const ALIASES: [(&str, &str); 5] = [
    ("append-kv", "kv"),
    ("unique-ids", "ids"),
    ("set-full+linearizable", "set"),
    ("broadcast", "eventual-set"),
    ("multi-register", "rw-register"),
];

/// The way in which a checker runs.
enum Method {
    Model(Named),
    Whole(WholeCheck),
    Transactions(Promise),
}

/// Wraps a check of a whole history that needs no limits.
fn without_limits(check: impl Fn(&PairedHistory<'_>) -> Diagnosis + Send + 'static) -> Method {
    Method::Whole(Box::new(move |history, _| check(history)))
}

/// A function that checks a whole history.
type WholeCheck = Box<dyn Fn(&PairedHistory<'_>, &Limits) -> Diagnosis + Send>;

/// Collects the whole history and checks it at the end.
struct WholeHistory {
    history: History,
    check: WholeCheck,
    limits: Limits,
}

impl Checking for WholeHistory {
    fn push(&mut self, event: &Event) -> Option<Witness> {
        self.history.events.push(event.clone());
        None
    }

    fn finish(self: Box<Self>, tape: &dyn Tape) -> Judgement {
        self.finish_with_name(tape).0
    }

    fn finish_with_name(self: Box<Self>, _: &dyn Tape) -> (Judgement, Option<AnomalyName>) {
        let history = match PairedHistory::new(&self.history) {
            Ok(history) => history,
            Err(error) => return (Judgement::bare(Verdict::Unknown { reason: error.to_string() }, 0), None),
        };

        let operations = history.operations().len();
        let diagnosis = (self.check)(&history, &self.limits);
        let name = diagnosis.name();
        (Judgement { notes: diagnosis.notes, ..Judgement::bare(diagnosis.verdict, operations) }, name)
    }
}

impl FromStr for Checker {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.starts_with("list-append") || text.starts_with("rw-register") {
            return text.parse().map(Checker::Transactions);
        }

        let name = ALIASES.iter().find(|(alias, _)| *alias == text).map_or(text, |(_, name)| name);
        Checker::all().find(|checker| checker.name() == name).ok_or_else(|| {
            let names = Checker::all().map(Checker::name).collect::<Vec<_>>().join(", ");
            format!("unknown model or checker `{text}`; there are {names}")
        })
    }
}
