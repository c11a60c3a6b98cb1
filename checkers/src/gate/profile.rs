//! The profile of each checker that has a name.

use grudge_checkers_core::assumptions::Assumption;
use grudge_checkers_core::profile::{ObjectKind, OrderUse, Others, Profile};
use grudge_checkers_invariants::holders;
use grudge_checkers_linearizability::model::Named;
use grudge_checkers_transactions::{Inference, Kind, Promise, Scope};

use crate::checker::Checker;
use crate::ladder::Level;

const REGISTER_ASSUMPTIONS: &[Assumption] =
    &[Assumption::Initial, Assumption::UnknownInitial, Assumption::NullReads, Assumption::FailedCas];
const LEVEL_ASSUMPTIONS: &[Assumption] = &[
    Assumption::Initial,
    Assumption::UnknownInitial,
    Assumption::NullReads,
    Assumption::FailedCas,
    Assumption::OneVersionCounter,
];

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
                ..Profile::of(&["read", "write", "delete"]).using(OrderUse::Clients).allowing_overlaps().showing_all()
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
        Named::Register => of_registers(&["read", "write"]),
        Named::CasRegister => of_registers(&["read", "write", "cas"]),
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
    let registers = of_registers(&["read", "write", "cas", "delete"]);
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

const fn of_registers(operations: &'static [&'static str]) -> Profile {
    Profile::of(operations).on(ObjectKind::Registers).observed_by(&["read", "cas"]).assuming(REGISTER_ASSUMPTIONS)
}

#[cfg(test)]
mod tests {
    use grudge_checkers_history::Action;

    use super::*;

    #[test]
    fn every_operation_of_a_model_is_declared() {
        for checker in Checker::all().filter(|checker| !checker.name().ends_with("-api")) {
            for name in checker.profile().operations {
                assert!(Action::of(name).is_some(), "`{name}` of `{}`", checker.name());
            }
        }
    }
}
