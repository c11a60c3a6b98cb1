//! Shrinks and explains a finding in simulation.

use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use super::Reduction;
use crate::campaign::explain;
use crate::campaign::explore::finding::Finding;
use crate::campaign::shrink::{self, FailureKind, ShrinkSearch, SimulationRunner};
use crate::campaign::symptom::Symptom;
use crate::campaign::trials::{self, Budget};
use crate::console::exit::Failure;
use crate::report::explanation::Tries;
use crate::run::sim;
use crate::spec::TestSpec;

/// The seeds with which a smaller test is tried, beside its own.
const SHRINKING_SEEDS: u64 = 12;
/// The seeds with which it is measured how reliably a test fails. They are others than those that it was chosen by.
const MEASURING_SEEDS: Range<u64> = 100..120;

/// Returns the smallest test that shows the symptom of a finding, with its run below `store`.
pub(super) fn reduce(
    finding: &Finding,
    jobs: usize,
    time: Duration,
    store: &Path,
) -> Result<Option<Reduction>, Failure> {
    let symptom = finding.symptom();
    let budget = Budget::of(time);
    let kind = FailureKind::from_iter([&symptom.check]);
    let mut runner = SimulationRunner::new(kind, SHRINKING_SEEDS, time / 3 * 2).on_threads(jobs);

    // The drawn test fails with its seed, even if no script of its recorded faults does.
    let mut search = ShrinkSearch::new(&mut runner, &|_| {});
    let failing = search.reproduce(&finding.spec, &finding.schedule)?.unwrap_or_else(|| finding.spec.clone());
    let spec = search.shrink(failing);

    Ok(Some(Reduction {
        folder: sim::run(&spec)?.save(&spec, Timestamp::now(), store)?.folder,
        tries: tries(&spec, symptom, jobs)?,
        explanation: explain::in_simulation(&spec, symptom, jobs, budget)?,
        spec,
    }))
}

/// Returns true if the faults of a small test cause the symptom of a finding, under the finding's load.
pub(super) fn is_caused_by(finding: &Finding, small: &TestSpec, jobs: usize) -> Result<bool, Failure> {
    let TestSpec { nodes, script, parameters, time, .. } = small.clone();
    let spec = TestSpec { nodes, script, parameters, time, faults: Vec::new(), ..finding.spec.clone() };
    Ok(tries(&spec, finding.symptom(), jobs)?.failed > 0)
}

fn tries(spec: &TestSpec, symptom: &Symptom, jobs: usize) -> Result<Tries, Failure> {
    let failures = trials::run(MEASURING_SEEDS, jobs, Budget::UNLIMITED, |seed| {
        let judgements = shrink::simulate(&TestSpec { seed, ..spec.clone() })?;
        Ok(ControlFlow::Continue(symptom.is_among(&Symptom::all(&judgements, 0.0))))
    })?;
    Ok(failures.into_iter().collect())
}
