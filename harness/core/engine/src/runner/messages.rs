//! The check that Maelstrom's nodes have written only messages, and have kept to the limits of their test.

use grudge_checkers::paired::PairedHistory;
use grudge_checkers::set;
use grudge_testbed::cluster::maelstrom::{NetworkReport, Router};
use grudge_testbed::store::messages::{MessageCount, MessageCounts, StableLatency};
use grudge_testbed::system::{Limit, Limits};
use grudge_workloads::check::CheckRecord;
use grudge_workloads::maelstrom::has_stable_latency;

use super::check_outcome::CheckOutcome;

/// Returns what the router has seen of a run, with the time that elements took to spread if the workload has any.
pub fn report(router: &Router, workload: &str, history: &PairedHistory<'_>) -> NetworkReport {
    let mut report = router.report(history.operations().len());
    if has_stable_latency(workload) {
        report.counts.stable_latency = StableLatency::of(&set::stable_latencies(history));
    }
    report
}

pub fn judge(report: NetworkReport) -> CheckRecord {
    let NetworkReport { counts, limits, partitioned, violation, has_overflowed, notes } = report;
    let outcome = match violation {
        Some(reason) => CheckOutcome::Violation { anomaly: "not a message".to_owned(), reason },
        None if has_overflowed => {
            CheckOutcome::Overload("messages were lost, because the nodes sent far more than they read".to_owned())
        }
        None => within(limits, &counts),
    };

    let describe = |whose: &str, MessageCount { sent, received, per_operation }| {
        format!("{whose}: {sent} sent, {received} received, {per_operation:.2} for each operation")
    };
    let mut lines = vec![describe("between servers", counts.servers), describe("all", counts.all)];
    lines.extend(counts.stable_latency.map(|StableLatency { elements, median, max, .. }| {
        format!("stable latency of all {elements} elements: {median:.1} ms at the median, {max:.1} ms at most")
    }));
    if partitioned > 0 {
        lines.push(format!("dropped by partitions: {partitioned}"));
    }
    lines.extend(notes);
    CheckRecord { notes: lines, ..outcome.record("messages") }
}

/// A figure of a run, and the limit that its test may set.
struct Demand {
    anomaly: &'static str,
    figure: &'static str,
    unit: &'static str,
    measured: Option<f64>,
    limit: Option<Limit>,
}

fn within(limits: Limits, counts: &MessageCounts) -> CheckOutcome {
    let latency = |figure, measured, limit| Demand { anomaly: "too slow", figure, unit: " ms", measured, limit };
    let demands = [
        Demand {
            anomaly: "too many messages",
            figure: "the number of messages between servers for each operation",
            unit: "",
            measured: Some(counts.servers.per_operation),
            limit: limits.msgs_per_op,
        },
        latency("the median stable latency", counts.stable_latency.map(|it| it.median), limits.median_latency),
        latency("the longest stable latency", counts.stable_latency.map(|it| it.max), limits.latency),
    ];

    let mut exceeded = Vec::new();
    let mut first_anomaly = None;
    let mut unmeasured = None;
    for Demand { anomaly, figure, unit, measured, limit } in demands {
        match (measured, limit.map(f64::from)) {
            (Some(measured), Some(limit)) if measured > limit => {
                first_anomaly.get_or_insert(anomaly);
                exceeded.push(format!("{figure} is {measured:.2}{unit}, and the test allows {limit}{unit}"));
            }
            (None, Some(_)) => unmeasured = Some(figure),
            _ => {}
        }
    }

    match (first_anomaly, unmeasured) {
        (Some(anomaly), _) => CheckOutcome::Violation { anomaly: anomaly.to_owned(), reason: exceeded.join("; ") },
        (None, Some(figure)) => CheckOutcome::Inconclusive(format!("{figure} is unknown, since no element has lasted")),
        (None, None) => CheckOutcome::Passed,
    }
}
