//! One row of the atlas, from the history of a run on real processes.

use std::time::Duration;

use grudge_checkers::history::{History, Operation};
use grudge_reports::{FaultSpan, Results};
use grudge_testbed::console::names::{distinct, value_name};
use serde::{Serialize, Serializer};

use super::levels::{Finding, Findings};

/// The operations that count as reads, and as writes.
const OPERATIONS: ReadsAndWrites<&[&str]> =
    ReadsAndWrites { reads: &["read", "members"], writes: &["write", "cas", "transfer"] };

/// One value for the reads of a run, and one for its writes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct ReadsAndWrites<T> {
    pub(super) reads: T,
    pub(super) writes: T,
}

impl<T> ReadsAndWrites<T> {
    fn map<U>(&self, f: impl Fn(&T) -> U) -> ReadsAndWrites<U> {
        ReadsAndWrites { reads: f(&self.reads), writes: f(&self.writes) }
    }
}

/// `suite.json` has the two as a list.
impl<T: Serialize> Serialize for ReadsAndWrites<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (&self.reads, &self.writes).serialize(serializer)
    }
}

/// The number of nodes that served during a fault; `None` for a kind of operation that the workload does not have.
pub(super) type ServingNodes = ReadsAndWrites<Option<usize>>;

/// The measurements of one system.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct AtlasRow {
    pub system: String,
    pub workload: String,
    pub nodes: usize,
    /// The number of runs, real and simulated, whose levels were checked.
    pub runs: usize,
    /// The promise and the evidence for each level; none if the history is not one of registers.
    pub findings: Option<Findings>,
    /// The verdict of each of those findings.
    pub levels: Option<[&'static str; 5]>,
    /// The availability during each fault; none if the fault was not proven.
    pub serving: Vec<Option<ServingNodes>>,
    /// The number of nodes that were alive during each fault.
    #[serde(skip)]
    pub living: Vec<usize>,
    /// The median latency before the first fault.
    pub latency_ms: ReadsAndWrites<Option<f64>>,
}

impl AtlasRow {
    /// Measures the run that a command has made. Returns `None` if the events of its history do not pair.
    pub fn of(results: &Results, history: &History, command: &str) -> Option<AtlasRow> {
        let operations = history.operations().ok()?;
        let calls = OPERATIONS.map(|names| Vec::from_iter(operations.iter().filter(|call| names.contains(&call.f()))));

        // The script injects one fault with each of its steps, in order.
        let faults = results.faults.iter().zip(&results.spec.script);
        let serving = faults.map(|(fault, step)| {
            let window = Interval::second_half(fault, step.hold?)?;
            let dead = step.fault.silenced().map(|(nodes, _)| nodes).unwrap_or_default();
            Some(calls.map(|calls| serving_nodes(calls, window, &dead)))
        });

        let dead = results.spec.script.iter().map(|step| step.fault.silenced().map_or(0, |(nodes, _)| nodes.len()));
        let living = dead.map(|dead| results.spec.nodes.saturating_sub(dead)).collect();

        let healthy_until = results.faults.first().map_or(results.seconds, |first| first.start);
        // A replica with a planted bug is another system.
        let bugs: String = results.spec.bugs.iter().map(|bug| format!(" with {}", value_name(bug))).collect();

        let mut row = AtlasRow {
            system: format!("{}{bugs}", results.spec.system.name()),
            workload: results.spec.workload.clone(),
            nodes: results.spec.nodes,
            runs: 0,
            levels: None,
            findings: None,
            serving: serving.collect(),
            living,
            latency_ms: calls.map(|calls| median_ms(calls, healthy_until)),
        };

        if results.operations.contains_key("write") {
            let system = results.spec.system.known()?;
            row.findings = Some(Findings::promised(&system, &row.workload));
        }
        row.add_run(row.findings.as_ref().map(|_| Findings::of_run(history.clone(), &results.spec.workload, command)));
        Some(row)
    }

    /// Counts a run, with its findings if it has registers.
    pub fn add_run(&mut self, other: Option<Findings>) {
        self.runs += 1;

        if let Some((own, other)) = self.findings.as_mut().zip(other) {
            own.add(other);
            self.levels = Some(own.0.each_ref().map(Finding::verdict));
        }
    }
}

/// A span of time, in seconds since the run began.
#[derive(Clone, Copy)]
struct Interval {
    start: f64,
    end: f64,
}

impl Interval {
    /// Returns the time that an operation took, if it succeeded.
    fn of_success(call: &Operation<'_>) -> Option<Interval> {
        let completion = call.success()?;
        Some(Interval { start: call.invoke.time as f64 / 1e9, end: completion.time as f64 / 1e9 })
    }

    /// Returns the second half of a fault, if it was proven. The first half is left for elections.
    fn second_half(fault: &FaultSpan, hold: Duration) -> Option<Interval> {
        let healed = fault.end.filter(|_| fault.error.is_none())?;

        // Healing takes time, during which the fault is only partly in force. So it ends when the script says.
        let end = healed.min(fault.start + hold.as_secs_f64());
        Some(Interval { start: fault.start.midpoint(end), end })
    }

    fn contains(self, other: Interval) -> bool {
        self.start <= other.start && other.end <= self.end
    }
}

/// Counts the living nodes whose clients began and completed one of these calls within the window; `None` if there are
/// no calls.
fn serving_nodes(calls: &[&Operation<'_>], window: Interval, dead: &[&str]) -> Option<usize> {
    if calls.is_empty() {
        return None;
    }

    // The clients of a dead node may be served by another.
    let served = calls.iter().filter(|call| Interval::of_success(call).is_some_and(|call| window.contains(call)));
    let nodes = served.filter_map(|call| call.invoke.node.as_deref()).filter(|node| !dead.contains(node)).collect();
    Some(distinct(nodes).len())
}

/// Returns the median latency of the calls that succeeded until that second.
fn median_ms(calls: &[&Operation<'_>], until: f64) -> Option<f64> {
    let before = calls.iter().filter_map(|call| Interval::of_success(call)).filter(|call| call.end <= until);
    let mut latencies: Vec<f64> = before.map(|call| (call.end - call.start) * 1e3).collect();

    latencies.sort_by(f64::total_cmp);
    latencies.get(latencies.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use grudge_testbed::store::bundled::{BundledFile, BundledKind};

    use super::*;

    /// Measures the row of a system under the atlas's own script, in simulation.
    fn row(system: &str) -> AtlasRow {
        let script = BundledFile::find(BundledKind::Script, Path::new("cap")).expect("it is bundled");
        let mut spec = script.test().expect("it is valid").with_system(system.into());
        spec.workload = spec.system.usual_workload();

        let run = grudge_run::sim::run(&spec).expect("it can be simulated");
        let results = Results::new(spec, jiff::Timestamp::UNIX_EPOCH, &run.history, run.judgements).expect("it pairs");
        AtlasRow::of(&results, &run.history, "grudge sim cap").expect("it pairs")
    }

    #[test]
    fn a_quorum_is_consistent_and_needs_a_majority() {
        let row = row("quorum");
        assert_eq!(row.levels, Some(["valid"; 5]));
        assert_eq!(
            row.serving,
            [3, 0, 3, 4].map(|nodes| Some(ServingNodes { reads: Some(nodes), writes: Some(nodes) }))
        );
    }

    #[test]
    #[ignore = "runs in `make test-long`"]
    fn peers_are_available_and_only_converge() {
        let row = row("eureka-like");
        assert!(matches!(row.levels, Some(["invalid", .., "valid"])), "{row:?}");
        assert_eq!(
            row.serving,
            [5, 5, 5, 4].map(|nodes| Some(ServingNodes { reads: Some(nodes), writes: Some(nodes) }))
        );
    }
}
