//! What each checker declares about itself. The gate holds the checker to it.

use super::Assumption;
use crate::checker::Checker;
use crate::history::{Action, Event};
use crate::holders;
use crate::integrity::Shape;
use crate::ladder::Level;
use crate::model::Named;
use crate::transactions::{Inference, Kind, Promise, Scope};

/// The operations, assumptions and order that a checker uses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Profile {
    /// The operations that it checks. It is empty if their names make no difference.
    pub(crate) operations: &'static [&'static str],
    /// The other operations that may occur.
    pub(crate) others: Others,
    /// The operations whose answer can be wrong, so that one of them has to succeed. It is empty if that is any.
    pub(crate) observers: &'static [&'static str],
    /// The updates whose `true` or `false` tells what they have found, so that `false` is no refusal.
    pub(crate) flag_answers: &'static [&'static str],
    pub(crate) assumptions: &'static [Assumption],
    pub(crate) order: OrderUse,
    /// True if it keeps the order of a [session](crate::history::Event::session), and assumes none among its calls that
    /// overlap. Other checkers that use the order of clients take those in the order in which they began.
    pub(crate) allows_overlaps: bool,
    /// Set if a violation is an overlap of the spans of two clients, each of which begins when one of the `observers`
    /// returns. It tells where a span ends, given the completion of the last operation that is shown of its client.
    pub(crate) span_end: Option<fn(&Event) -> SpanEnd>,
    /// True if a history without any value cannot be wrong.
    pub(crate) needs_values: bool,
    /// False if it takes all operations for those of one object, whatever their keys.
    pub(crate) uses_keys: bool,
    /// True if a counterexample has all operations on whose order it rests.
    pub(crate) shows_all: bool,
    pub(crate) objects: ObjectKind,
    /// True if its verdict may depend on which of two overlapping operations was called first.
    pub(crate) compares_calls: bool,
    /// True if it only compares what is read after the last write.
    pub(crate) is_of_last_reads: bool,
    /// True if its rules are those of snapshot isolation with recent reads.
    pub(crate) needs_snapshots: bool,
}

/// What the operations act on, which tells how values pass between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectKind {
    Registers,
    /// Whatever the steps of transactions name.
    Transactional,
    GrowingSets,
    Logs,
    /// Values are put in, and taken out one at a time.
    Containers,
    Counters,
    Accounts {
        may_be_overdrawn: bool,
    },
    /// Data of any [`Shape`], which only the history shows.
    AnyShape,
    Other,
}

/// The event of an operation at which a span of its client ends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SpanEnd {
    AtCall,
    AtReturn,
    Never,
}

/// Operations that a checker does not check.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Others {
    /// These change nothing that it checks. Any other one might, so that it leaves the verdict unknown.
    Harmless(&'static [&'static str]),
    /// None can explain or hide a violation, or the checker looks for those itself.
    AllHarmless,
}

/// The part of the order of operations on which a verdict rests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OrderUse {
    /// None.
    Nothing,
    /// The order within each client.
    Clients,
    /// Real time, whichever client has made a call.
    RealTime,
    /// Real time, and who has made a call.
    Both,
    /// As [`OrderUse::Both`], and how much time has passed.
    Durations,
}

const REGISTER_ASSUMPTIONS: &[Assumption] =
    &[Assumption::Initial, Assumption::UnknownInitial, Assumption::NullReads, Assumption::FailedCas];
const LEVEL_ASSUMPTIONS: &[Assumption] = &[
    Assumption::Initial,
    Assumption::UnknownInitial,
    Assumption::NullReads,
    Assumption::FailedCas,
    Assumption::OneVersionCounter,
];

impl Profile {
    /// The profile of a model that the user has written.
    pub(crate) const OF_PROGRAM: Profile = Profile::of(&[]).assuming(&[Assumption::Initial]).without_values();
    /// The profile of grow-only sets.
    pub(crate) const OF_SETS: Profile = Profile::of(&["add", "broadcast", "read", "read-local"])
        .on(ObjectKind::GrowingSets)
        .observed_by(&["read", "read-local"])
        .showing_all();
    /// The profile of counters.
    pub(crate) const OF_COUNTERS: Profile = Profile::of(&["add", "increment", "decrement", "read"])
        .on(ObjectKind::Counters)
        .observed_by(&["read"])
        .assuming(&[Assumption::Initial]);

    pub(crate) const fn of(operations: &'static [&'static str]) -> Profile {
        Profile {
            operations,
            others: Others::Harmless(&[]),
            observers: &[],
            flag_answers: &[],
            assumptions: &[],
            order: OrderUse::RealTime,
            allows_overlaps: false,
            span_end: None,
            needs_values: true,
            uses_keys: true,
            shows_all: false,
            objects: ObjectKind::Other,
            compares_calls: false,
            is_of_last_reads: false,
            needs_snapshots: false,
        }
    }

    pub(crate) const fn on(self, objects: ObjectKind) -> Profile {
        Profile { objects, ..self }
    }

    pub(crate) const fn passing_over(self, operations: &'static [&'static str]) -> Profile {
        Profile { others: Others::Harmless(operations), ..self }
    }

    pub(crate) const fn observed_by(self, observers: &'static [&'static str]) -> Profile {
        Profile { observers, ..self }
    }

    pub(crate) const fn assuming(self, assumptions: &'static [Assumption]) -> Profile {
        Profile { assumptions, ..self }
    }

    pub(crate) const fn using(self, order: OrderUse) -> Profile {
        Profile { order, ..self }
    }

    pub(crate) const fn allowing_overlaps(self) -> Profile {
        Profile { allows_overlaps: true, ..self }
    }

    pub(crate) const fn without_values(self) -> Profile {
        Profile { needs_values: false, ..self }
    }

    pub(crate) const fn without_keys(self) -> Profile {
        Profile { uses_keys: false, ..self }
    }

    pub(crate) const fn showing_all(self) -> Profile {
        Profile { shows_all: true, ..self }
    }

    pub(crate) const fn needing_snapshots(self) -> Profile {
        Profile { needs_snapshots: true, ..self }
    }

    /// Returns the profile of the checks of [`integrity`](crate::integrity).
    pub(crate) fn of_data(shape: Shape) -> Profile {
        let operations: &[&str] = match shape {
            Shape::Registers | Shape::EventualRegisters => &["read", "write", "cas"],
            Shape::Sets => &["add", "insert", "read", "read-local"],
            Shape::Pairs => &["write", "read"],
            Shape::Transactions => &[],
            Shape::Logs => &["send", "poll", "assign"],
            Shape::Counters => &["increment", "read"],
            Shape::Balances(_) => &["transfer", "read"],
        };
        Profile::of(operations).without_values()
    }

    const fn of_registers(operations: &'static [&'static str]) -> Profile {
        Profile::of(operations).on(ObjectKind::Registers).observed_by(&["read", "cas"]).assuming(REGISTER_ASSUMPTIONS)
    }

    /// Returns true if the values are the steps of transactions.
    pub(crate) fn has_steps(&self) -> bool {
        self.objects == ObjectKind::Transactional
    }

    /// Returns true if the objects may be registers, whose operations also have the names of a key-value store.
    pub(crate) fn has_registers(&self) -> bool {
        matches!(self.objects, ObjectKind::Registers | ObjectKind::AnyShape)
    }

    /// Returns true if a violation is an overlap of [spans](Profile::span_end).
    pub(crate) fn has_spans(&self) -> bool {
        self.span_end.is_some()
    }

    /// Returns true if it compares the times of different clients.
    pub(crate) fn uses_real_time(&self) -> bool {
        !matches!(self.order, OrderUse::Nothing | OrderUse::Clients)
    }

    /// Returns true if it may matter who has made a call.
    pub(crate) fn uses_clients(&self) -> bool {
        !matches!(self.order, OrderUse::Nothing | OrderUse::RealTime)
    }

    /// Returns what an operation of this name does.
    pub(crate) fn action(&self, name: &str) -> Option<Action> {
        if self.has_steps() { Some(Action::Transact) } else { Action::of(name) }
    }

    /// Returns true if `false` is a true answer of an update with this name.
    pub(super) fn answers_with_flag(&self, name: &str) -> bool {
        self.flag_answers.iter().any(|known| known.eq_ignore_ascii_case(name))
    }

    /// Returns true if an operation of this name is checked.
    pub(crate) fn checks(&self, name: &str) -> bool {
        self.operations.is_empty() || self.operations.contains(&name)
    }

    /// Returns true if an operation of this name can be left out without a doubt.
    pub(super) fn is_harmless(&self, name: &str) -> bool {
        match self.others {
            Others::Harmless(names) => names.contains(&name),
            Others::AllHarmless => true,
        }
    }
}

impl Checker {
    /// Returns true if its rules hold only from snapshot isolation on, and only for reads that are recent.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_snapshots(self) -> bool {
        self.profile().needs_snapshots
    }

    /// Returns true if it can check nothing in a history without versions.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_versions(self) -> bool {
        matches!(self, Checker::Session | Checker::Transactions(Promise { inference: Inference::Timestamps, .. }))
    }

    pub(crate) fn profile(self) -> Profile {
        match self {
            Checker::Linearizable(model) => of_model(model),
            Checker::Set => Profile::OF_SETS,
            Checker::Lease => {
                Profile::of(&["grant", "renew", "check", "revoke"]).using(OrderUse::Durations).allowing_overlaps()
            }
            Checker::Holders => {
                let profile = Profile::of(&["acquire", "prove", "work", "release"]).observed_by(&["acquire"]);
                Profile {
                    span_end: Some(holders::end_by),
                    ..profile.using(OrderUse::Both).without_values().showing_all()
                }
            }
            Checker::Session => Profile {
                others: Others::AllHarmless,
                ..Profile::of(&["read", "write"]).using(OrderUse::Clients).allowing_overlaps().showing_all()
            },
            Checker::Pairs => Profile::of(&["write", "read"]).observed_by(&["read"]).using(OrderUse::Nothing),
            Checker::Counter => Profile::OF_COUNTERS,
            Checker::Ids => Profile::of(&["generate"]).using(OrderUse::Nothing),
            Checker::Workload(workload) => workload.profile(),
            Checker::Ladder => of_level(OrderUse::Both),
            // Which reads are the last ones depends on all other operations.
            Checker::Level(Level::Convergent) => {
                Profile { shows_all: false, is_of_last_reads: true, ..of_level(OrderUse::Both) }
            }
            Checker::Level(Level::Linearizable) => of_level(OrderUse::RealTime),
            Checker::Level(Level::MonotonicPerUser) => of_level(OrderUse::Both),
            Checker::Level(_) => of_level(OrderUse::Clients),
            Checker::Transactions(promise) => of_transactions(promise),
            Checker::Recipe(recipe) => recipe.profile(),
            Checker::Durability => {
                let names = &[
                    "read",
                    "read-local",
                    "write",
                    "cas",
                    "add",
                    "insert",
                    "txn",
                    "increment",
                    "send",
                    "poll",
                    "assign",
                ];
                Profile {
                    others: Others::AllHarmless,
                    ..Profile::of(names).on(ObjectKind::AnyShape).using(OrderUse::Both)
                }
            }
        }
    }
}

fn of_model(model: Named) -> Profile {
    let lock = Profile::of(&["acquire", "release"]).without_values();
    match model {
        Named::Register => Profile::of_registers(&["read", "write"]),
        Named::CasRegister => Profile::of_registers(&["read", "write", "cas"]),
        Named::Kv => Profile::of(&["get", "put", "append"]).observed_by(&["get"]),
        // The verdict does not depend on clients, but a counterexample pairs each release with its acquisition.
        Named::Mutex => Profile { allows_overlaps: true, ..lock },
        Named::FencedMutex => Profile::of(&["acquire", "prove", "release"]),
        Named::OwnedMutex | Named::ReentrantMutex => lock.using(OrderUse::Both),
        Named::Semaphore => lock.using(OrderUse::Both).assuming(&[Assumption::Permits]),
        Named::ReadWriteLock => Profile {
            operations: &["acquire-read", "release-read", "acquire-write", "release-write"],
            ..lock.using(OrderUse::Both)
        },
        Named::Queue => Profile::of(&["enqueue", "dequeue"]).on(ObjectKind::Containers).observed_by(&["dequeue"]),
        Named::Stack => Profile::of(&["push", "pop"]).on(ObjectKind::Containers).observed_by(&["pop"]),
        Named::PriorityQueue => Profile::of(&["insert", "poll"]).on(ObjectKind::Containers).observed_by(&["poll"]),
        Named::Set => Profile { flag_answers: &["add", "remove"], ..Profile::of(&["add", "remove", "contains"]) },
    }
}

fn of_level(order: OrderUse) -> Profile {
    let registers = Profile::of_registers(&["read", "write", "cas"]);
    let levels = registers.passing_over(crate::ladder::PASSED_OVER).assuming(LEVEL_ASSUMPTIONS);
    let profile = levels.using(order).showing_all();
    Profile { allows_overlaps: profile.uses_clients(), ..profile }
}

fn of_transactions(promise: Promise) -> Profile {
    let order = match (promise.level.order(), promise.inference) {
        (Scope::RealTime, _) => OrderUse::RealTime,
        (_, Inference::Linearizable) => OrderUse::Both,
        (Scope::Process, _) | (_, Inference::Sequential) => OrderUse::Clients,
        (Scope::Data, _) => OrderUse::Nothing,
    };

    let assumptions: &[Assumption] = if promise.kind == Kind::RwRegister { &[Assumption::Initial] } else { &[] };
    let profile = Profile::of(&[]).on(ObjectKind::Transactional).using(order).assuming(assumptions).showing_all();

    // The inference from sequential keys goes by sessions at any level.
    Profile { allows_overlaps: profile.uses_clients() || promise.inference == Inference::Sequential, ..profile }
}
