//! Decides a level of which no anomaly was found: propagates the constraints that the level puts on the unknown order
//! of writes, and searches for an order if that is not enough.

use std::time::Instant;

use super::anomaly::Scope;
use super::components::components;
use super::constraints::Constraints;
use super::cycles::ALL;
use super::facts::{Facts, INITIAL};
use super::isolation::{DataModel, Isolation};
use super::reach::Reach;
use super::schedule;
use super::solver::{self, Refutation, Solution, SolverLimits};
use super::txn_store::Txn;
use super::visibility::{self, ImpliedOrder};

/// Result of deciding a level.
pub(super) enum Decision {
    /// The level holds. For serializability, with an order of the transactions that explains the history.
    Holds(Option<Vec<Txn>>),
    /// The level is violated.
    Violated(Cause),
    /// Undecided, with the reason.
    Undecided(&'static str),
}

/// Evidence of a violation.
pub(super) enum Cause {
    /// The visible writes imply an impossible order of writes.
    Visibility(Vec<ImpliedOrder>),
    /// No order satisfies all constraints.
    NoOrder(Refutation),
}

/// Decides a level of which no anomaly was found.
pub(super) fn decide(facts: &Facts, level: Isolation, limits: SolverLimits) -> Decision {
    match level.model() {
        // These levels only require an order of writes without a cycle, which the absence of anomalies shows.
        DataModel::ReadUncommitted | DataModel::ReadCommitted => Decision::Holds(None),
        DataModel::MonotonicAtomicView | DataModel::ReadAtomic | DataModel::Causal => {
            by_visibility(facts, level, limits)
        }
        DataModel::CursorStability | DataModel::ParallelSnapshot | DataModel::Snapshot | DataModel::Serializable => {
            by_order(facts, level, limits)
        }
    }
}

/// Decides a level that constrains only visibility.
fn by_visibility(facts: &Facts, level: Isolation, limits: SolverLimits) -> Decision {
    let Some(implied) = visibility::implied_orders(facts, level, limits.deadline) else {
        return Decision::Undecided(OUT_OF_TIME);
    };

    // No write can precede the initial state.
    if implied.iter().any(|implied| implied.read == INITIAL) {
        return Decision::Violated(Cause::Visibility(implied));
    }

    // Every order that agrees with an acyclic graph is valid, so no search is needed.
    let graph = visibility::with_writes(facts, level, &implied);
    if components(&graph, ALL).cyclic.is_empty() {
        Decision::Holds(None)
    } else {
        Decision::Violated(Cause::Visibility(implied))
    }
}

/// Compares few transactions pairwise. With many, first looks for a valid order, then for evidence that there is none.
fn by_order(facts: &Facts, level: Isolation, limits: SolverLimits) -> Decision {
    if facts.txns.len() <= PAIRWISE_UP_TO {
        return by_constraints(facts, level, limits);
    }

    // An order for a stronger level also satisfies this one, and most systems mostly execute in real-time order.
    let is_serializable = level.model() == DataModel::Serializable;
    for (has_snapshots, scope) in
        [(false, Scope::RealTime), (false, Scope::Process), (true, Scope::RealTime), (true, Scope::Process)]
    {
        // An order that is found under weaker rules than the level's proves nothing.
        if scope < level.order() || (has_snapshots && is_serializable) {
            continue;
        }

        // Leaves time for the later attempts.
        if let Some(order) = schedule::run(facts, scope, has_snapshots, part_of(limits, 0.25)) {
            return Decision::Holds(is_serializable.then_some(order));
        }
    }

    // A violation of visibility is cheap to find, and refutes every level that implies the weaker one.
    let weaker = match level.order() {
        Scope::RealTime => Isolation::StrictCausal,
        Scope::Process => Isolation::Causal,
        Scope::Data => Isolation::ReadAtomic,
    };

    if level.implies(weaker)
        && let Decision::Violated(cause) = by_visibility(facts, weaker, limits)
    {
        return Decision::Violated(cause);
    }

    by_constraints_or_stronger(facts, level, limits)
}

/// Decides a level with the constraint solver. If that gives up, a stronger level may still be found to hold: it leaves
/// the search fewer choices, and serializability has none for each pair of writers.
fn by_constraints_or_stronger(facts: &Facts, level: Isolation, limits: SolverLimits) -> Decision {
    let serializable = [Scope::RealTime, Scope::Process, Scope::Data].map(Isolation::serializable_in);
    let stronger = serializable.into_iter().chain([Isolation::StrictSnapshotIsolation]);
    let stronger: Vec<_> = stronger.filter(|other| other.implies(level) && !level.implies(*other)).collect();

    let own_time = if stronger.is_empty() { limits } else { part_of(limits, 0.75) };
    let undecided = match by_constraints(facts, level, own_time) {
        undecided @ Decision::Undecided(_) => undecided,
        decided => return decided,
    };

    for (tried, other) in stronger.iter().enumerate() {
        let share = part_of(limits, 1.0 / (stronger.len() - tried) as f64);
        if let Decision::Holds(order) = by_constraints(facts, *other, share) {
            return Decision::Holds(order.filter(|_| level.model() == DataModel::Serializable));
        }
    }
    undecided
}

/// Returns limits with this part of the remaining time.
fn part_of(limits: SolverLimits, part: f64) -> SolverLimits {
    let now = Instant::now();
    SolverLimits { deadline: now + limits.deadline.saturating_duration_since(now).mul_f64(part), ..limits }
}

/// Number of transactions up to which all are compared pairwise at once.
const PAIRWISE_UP_TO: usize = 500;

/// The bytes that a constraint takes, with what the solver keeps of it.
const CONSTRAINT_BYTES: usize = 64;

/// Decides a level with the constraint solver.
fn by_constraints(facts: &Facts, level: Isolation, limits: SolverLimits) -> Decision {
    let Some(free) = limits.memory.checked_sub(Reach::bytes(facts.txns.len())) else {
        return Decision::Undecided(OUT_OF_MEMORY);
    };
    if Instant::now() > limits.deadline {
        return Decision::Undecided(OUT_OF_TIME);
    }

    let Some(constraints) = Constraints::of(facts, level, free / CONSTRAINT_BYTES) else {
        return Decision::Undecided(OUT_OF_MEMORY);
    };

    let memory = limits.memory - constraints.count() * CONSTRAINT_BYTES;
    match solver::solve(&constraints, SolverLimits { memory, ..limits }) {
        Solution::Order(order) => Decision::Holds((level.model() == DataModel::Serializable).then_some(order)),
        Solution::Contradiction(proof) => Decision::Violated(Cause::NoOrder(proof)),
        Solution::GaveUp => Decision::Undecided(OUT_OF_TIME),
    }
}

const OUT_OF_TIME: &str = "no order of the transactions was found that explains what they read, and not all were tried: the time or \
                    the memory for the search ran out";
const OUT_OF_MEMORY: &str = "no order of the transactions was found that explains what they read, and there are too many of them to \
                      try all within the memory for the search";
