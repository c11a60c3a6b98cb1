//! Counts of operations during faults: the coverage behind a suite's verdicts.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::AddAssign;

use grudge_reports::summary::Counts;
use grudge_reports::{FaultSpan, Results};
use serde::{Deserialize, Serialize};

/// Outcomes of the operations during faults, by kind of fault.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Coverage(BTreeMap<String, FaultCoverage>);

/// The faults of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCoverage {
    /// Number of injected faults.
    pub injected: u64,
    /// Outcomes of the operations that ended meanwhile, by name. An operation that ended during two faults counts for
    /// both.
    pub operations: BTreeMap<String, Counts>,
}

impl Coverage {
    /// Returns the coverage of one run.
    #[must_use]
    pub fn of(results: &Results) -> Coverage {
        let mut coverage = Coverage::default();

        // A fault without a receipt was not proven, so it adds no coverage.
        for FaultSpan { kind, during, .. } in results.faults.iter().filter(|fault| fault.was_in_force()) {
            let during = FaultCoverage { injected: 1, operations: during.clone() };
            coverage += Coverage(BTreeMap::from([(kind.clone(), during)]));
        }
        coverage
    }

    /// Returns whether no fault was injected.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Formats it as a table in Markdown.
    #[must_use]
    pub fn table(&self) -> String {
        let mut table = "| fault | times | operation | ok | fail | info |\n|---|---:|---|---:|---:|---:|\n".to_owned();
        for (kind, FaultCoverage { injected, operations }) in &self.0 {
            if operations.is_empty() {
                let _ = writeln!(table, "| {kind} | {injected} | none | | | |");
            }

            for (index, (name, Counts { ok, fail, info })) in operations.iter().enumerate() {
                let fault = if index == 0 { format!("{kind} | {injected}") } else { " |".to_owned() };
                let _ = writeln!(table, "| {fault} | {name} | {ok} | {fail} | {info} |");
            }
        }

        table
    }
}

impl AddAssign for Coverage {
    fn add_assign(&mut self, other: Coverage) {
        for (kind, during) in other.0 {
            let sum = self.0.entry(kind).or_default();
            sum.injected += during.injected;
            for (name, counts) in during.operations {
                *sum.operations.entry(name).or_default() += counts;
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Returns a fault of that kind during which so many reads succeeded.
    pub(in crate::suite) fn example(kind: &str, ok: u64) -> Coverage {
        let reads = ("read".to_owned(), Counts { ok, fail: 1, info: 0 });
        Coverage(BTreeMap::from([(
            kind.to_owned(),
            FaultCoverage { injected: 1, operations: BTreeMap::from([reads]) },
        )]))
    }

    #[test]
    fn runs_add_up_by_fault_and_operation() {
        let mut sum = example("kill", 3);
        sum += example("kill", 4);
        sum += example("pause", 0);
        sum +=
            Coverage(BTreeMap::from([("reset".to_owned(), FaultCoverage { injected: 2, ..FaultCoverage::default() })]));

        let rows: Vec<String> = sum.table().lines().skip(2).map(str::to_owned).collect();
        assert_eq!(
            rows,
            ["| kill | 2 | read | 7 | 2 | 0 |", "| pause | 1 | read | 0 | 1 | 0 |", "| reset | 2 | none | | | |"]
        );
    }
}
