//! One run for each feature of a system, such as leases or watches, under the plainest faults.
//!
//! The other sources mostly use the workloads that test replication. A search of slow programs would end before chance
//! has drawn each of the others.

use grudge_testbed::spec::TestSpec;
use rand_chacha::ChaCha8Rng;

use super::drills::Drill;
use super::{Claim, DrillFile, Source, SourceName, TestId};
use crate::explore::knowledge::Knowledge;

const SCRIPT: &str = include_str!("drills/scripts/each-workload.toml");
const SHARE: u32 = 6;

pub(super) struct Workloads {
    /// The drills that have not had their run, the next one last.
    untried: Vec<Drill>,
}

impl Workloads {
    pub(super) fn new(known: &Knowledge) -> Workloads {
        let file = DrillFile::parse("each-workload", SCRIPT).expect("a built-in drill is valid");

        let mut untried = Drill::all_of(&file, known).unwrap_or_default();
        untried.reverse();
        Workloads { untried }
    }
}

impl Source for Workloads {
    fn name(&self) -> SourceName {
        SourceName::Workloads
    }

    fn claim(&self, _: &Knowledge) -> Option<Claim> {
        (!self.untried.is_empty()).then_some(Claim::Share(SHARE))
    }

    fn next(&mut self, _: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        self.untried.pop()?.draw(0, known, rng)
    }
}
