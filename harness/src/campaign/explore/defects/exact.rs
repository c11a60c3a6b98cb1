//! Shrinks and explains a discovery in a world that repeats exactly.

use std::path::Path;
use std::time::Duration;

use super::Reduction;
use crate::campaign::explain::odds;
use crate::campaign::explore::discovery::Discovery;
use crate::campaign::shrink::{self, ExactRunner, ShrinkSearch};
use crate::console::exit::Failure;
use crate::finding::Findings;
use crate::lab::{Budget, Lab};
use crate::spec::TestSpec;

/// The seeds with which a smaller test is tried, beside its own.
const SHRINKING_SEEDS: u64 = 12;

/// Returns the smallest test that shows the symptom of a discovery, with its run below `store`.
pub(super) fn reduce(
    discovery: &Discovery,
    lab: &mut Lab,
    time: Duration,
    store: &Path,
) -> Result<Option<Reduction>, Failure> {
    let symptom = discovery.symptom();
    let budget = Budget::of(time);
    let wanted = Findings::from_iter([symptom.finding.clone()]);
    let mut runner = ExactRunner::in_lab(lab.another(), wanted.clone(), SHRINKING_SEEDS, time / 3 * 2);

    // The drawn test fails with its seed, even if no script of its recorded faults does.
    let mut search = ShrinkSearch::new(&mut runner, &|_| {});
    let failing = search.reproduce(&discovery.spec, &discovery.schedule)?.unwrap_or_else(|| discovery.spec.clone());
    let spec = search.shrink(failing);

    Ok(Some(Reduction {
        folder: lab.run_one(spec.clone())?.keep(store)?.folder,
        tries: shrink::with_other_seeds(&spec, &wanted, lab)?,
        explanation: odds::of_test(&spec, symptom, lab, budget)?,
        spec,
    }))
}

/// Returns true if the faults of a small test cause the symptom of a discovery, under its load.
pub(super) fn is_caused_by(discovery: &Discovery, small: &TestSpec, lab: &mut Lab) -> Result<bool, Failure> {
    let TestSpec { nodes, script, parameters, time, .. } = small.clone();
    let spec = TestSpec { nodes, script, parameters, time, faults: Vec::new(), ..discovery.spec.clone() };
    let wanted = Findings::from_iter([discovery.symptom().finding.clone()]);
    Ok(shrink::with_other_seeds(&spec, &wanted, lab)?.failed > 0)
}
