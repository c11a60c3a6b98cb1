//! The check that Maelstrom's nodes have written only messages, with the counts of those.

use grudge_workloads::check::CheckRecord;

use super::check_outcome::CheckOutcome;
use crate::cluster::maelstrom::NetworkReport;
use crate::store::messages::MessageCount;

pub(crate) fn judge(report: NetworkReport) -> CheckRecord {
    let NetworkReport { counts, partitioned, violation, has_overflowed, notes } = report;
    let outcome = match violation {
        Some(reason) => CheckOutcome::Violation { anomaly: "not a message".to_owned(), reason },
        None if has_overflowed => {
            CheckOutcome::Overload("messages were lost, because the nodes sent far more than they read".to_owned())
        }
        None => CheckOutcome::Passed,
    };

    let describe = |whose: &str, MessageCount { sent, received, per_operation }| {
        format!("{whose}: {sent} sent, {received} received, {per_operation:.2} for each operation")
    };
    let mut lines = vec![describe("between servers", counts.servers), describe("all", counts.all)];
    lines.extend((partitioned > 0).then(|| format!("dropped by partitions: {partitioned}")));
    lines.extend(notes);
    CheckRecord { notes: lines, ..outcome.record("messages") }
}
