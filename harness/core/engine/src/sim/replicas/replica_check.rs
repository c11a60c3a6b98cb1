//! The check of the replicas' invariants, which the simulator observes directly.

use grudge_nodes::runtime::sim::{Violation, ViolationKind};
use grudge_testbed::finding::CheckId;
use grudge_workloads::check::CheckRecord;

use crate::runner::check_outcome::CheckOutcome;
use crate::runner::log_signature;

/// The kinds of violations that are told apart by their words. The others name an invariant, which says enough.
const WORDED: [ViolationKind; 4] =
    [ViolationKind::Panic, ViolationKind::OwnInvariant, ViolationKind::Audit, ViolationKind::Unfinished];

/// The result for the invariants over all replicas, and each replica's own.
pub(super) fn replicas(violations: &[Violation]) -> CheckRecord {
    let outcome = match violations {
        [] => CheckOutcome::Passed,
        [first, others @ ..] => {
            let reason = format!("at {:.6} s of simulated time: {}", first.at.as_secs_f64(), first.what);
            CheckOutcome::first_violation(first.kind.name(), reason, others.len())
        }
    };

    let worded = violations.first().filter(|first| WORDED.contains(&first.kind));
    let record = outcome.record_with(CheckId::Replicas, worded.and_then(|first| log_signature::of(&first.what)));
    CheckRecord { moment: violations.first().map(|first| first.at.as_secs_f64()), ..record }
}
