//! The checks that all workloads of data share, whatever level of consistency they test: acknowledged writes are there
//! in the end at every node, no value is invented, and versions are unique and ordered.

mod ledger;
mod max_loss;
mod settle;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::gate::Scope;
use grudge_checkers::integrity::{self, Durability, Shape, VersionScope};
use grudge_checkers::transactions::Isolation;
use grudge_checkers::verdict::{Verdict, Witness};

use self::ledger::Ledger;
pub use self::max_loss::MaxLoss;
use self::settle::{FinalPhase, SharedPhase};
use crate::check::{Check, Property};
use crate::client::own_writes::{OWN_DELETION_MISSING, OWN_WRITE_MISSING};
use crate::workload::{Behaviour, Setup};

/// The age that the result of a read may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// It shows all that was acknowledged before it began, or the workload's own check fails.
    Recent,
    /// It may be old, so a final read is repeated until it has caught up.
    MayBeStale,
}

impl Behaviour {
    /// Adds the checks for operations of this shape. The liveness phase has to read what was written.
    pub(crate) fn with_integrity(self, setup: &Setup<'_>, shape: Shape, reads: Freshness) -> Behaviour {
        let Behaviour { main, liveness, mut checks } = self;
        let options = setup.options;

        // These two shapes promise nothing else that a loss could break.
        if options.max_loss.is_some() && !matches!(shape, Shape::EventualRegisters | Shape::Pairs) {
            checks = checks.into_iter().map(Check::excused_by_faults).collect();
        }

        let max_loss = options.max_loss.or(setup.is_ephemeral.then_some(MaxLoss::Any));
        let read_nodes = options.nodes_with_workers();
        let unread = options.nodes() - read_nodes;
        let repeats = reads == Freshness::MayBeStale && max_loss != Some(MaxLoss::Any);
        let ledger = if repeats { Some(Ledger::new(shape, read_nodes)) } else { None };
        let (main, liveness, phase) = settle::wrap(main, liveness, ledger, options.recovery());

        // The checks of transactions would call a lost commit a cycle, so this one comes before them.
        let is_first = matches!(shape, Shape::Transactions | Shape::Counters | Shape::Balances(_));
        checks.insert(if is_first { 0 } else { checks.len() }, durability(shape, max_loss, unread, phase));

        // The checks of banks and logs find invented values themselves, unless an allowed loss excuses them.
        let is_needed = match shape {
            Shape::Balances(_) => options.max_loss.is_some() && options.level().implies(Isolation::SnapshotIsolation),
            Shape::Logs => options.max_loss.is_some(),
            _ => true,
        };
        if is_needed {
            checks.push(written_values(shape));
        }
        Behaviour { main, liveness, checks }
    }
}

fn durability(shape: Shape, max_loss: Option<MaxLoss>, unread_nodes: usize, phase: SharedPhase) -> Check {
    let check = Check::scoped("durability", Scope::Data(shape), move |history| {
        // If the run ended before its liveness phase, another check says why.
        let FinalPhase { since, was_hurried } = phase.get();
        let mut durability = Durability::of(shape);
        durability.since = since?;
        durability.max_loss = max_loss.and_then(MaxLoss::time);

        let mut diagnosis = durability.diagnose(history);
        if unread_nodes > 0 {
            diagnosis.notes.push(format!("nodes that have no client, and were not read: {unread_nodes}"));
        }
        Some(match diagnosis.verdict {
            Verdict::Invalid { witness } if was_hurried => Diagnosis::unknown(format!(
                "the run ended before the nodes had their time to catch up; a longer --recovery may decide: {}",
                witness.reason
            )),
            _ => diagnosis,
        })
    });

    let check = check.testing(Property::Durability);
    if max_loss == Some(MaxLoss::Any) { check.informational() } else { check }
}

/// Creates the check that no value is invented.
pub(crate) fn written_values(shape: Shape) -> Check {
    Check::scoped("written values", Scope::Data(shape), move |history| Some(integrity::written_values(shape, history)))
}

/// Creates the check of versions. Without a promise it is informational, and compares only the writes of one key.
pub(crate) fn versions(promise: Option<VersionScope>) -> Check {
    let scope = promise.unwrap_or(VersionScope::PerKey);
    let check = Check::optional("versions", move |history| integrity::versions(scope, history));
    if promise.is_some() { check } else { check.informational() }
}

/// Creates the check that reports what [clients](crate::client::own_writes) have noticed of their own writes.
pub(crate) fn own_writes() -> Check {
    Check::optional("own writes", |history| {
        history.operations().iter().find_map(|operation| {
            let (anomaly, words) = match operation.completion?.error.as_deref()? {
                OWN_WRITE_MISSING => ("own write missing", "missed a write or read of its session, which still lived"),
                OWN_DELETION_MISSING => ("own deletion missing", "found a node that its session had deleted"),
                _ => return None,
            };

            let reason = format!("the `{}` of {} {words}", operation.f(), operation.events());
            Some(Diagnosis::invalid(Some(anomaly), Witness::of(None, reason, [*operation])))
        })
    })
}
