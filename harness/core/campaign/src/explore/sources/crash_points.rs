//! Tests that crash a node at each file operation in turn.
//!
//! Half of them use the workload `set` if the search has it, since no later write hides a loss there. The others do not,
//! since that workload makes no garbage, and so no calls that remove any.

use std::time::Duration;

use grudge_testbed::fault::{PartitionFault, PartitionShape};
use grudge_testbed::spec::TestSpec;
use grudge_workloads::workload::MaxLoss;
use rand_chacha::ChaCha8Rng;

use super::checklist::{Checklist, CrashPointReport, PointFaults, PointTests};
use super::episodes::records_files;
use super::{Claim, Source, SourceName, SourceReports, TestId};
use crate::explore::corpus::Corpus;
use crate::explore::drawn_test::DrawnTest;
use crate::explore::knowledge::Knowledge;
use crate::explore::occasions::{Sighting, has_short_episodes};
use crate::explore::recording::Essence;
use crate::explore::space::{LeftOut, SearchSpace};
use crate::suite::shard::Shard;

/// Its share until each point has had its turn, and afterwards.
const SHARE_AT_FIRST: u32 = 12;
const SHARE_LATER: u32 = 2;

/// A crash can lose only what was done just before it, and the next write of a key hides that. At this rate, some twenty
/// operations fall into the time for which a call is held.
const MIN_RATE: f64 = 70.0;

/// A lull outlasts the time within which writes may be lost by so much.
const LULL_MARGIN: Duration = Duration::from_millis(500);

pub(super) struct CrashPoints {
    points: PointTests,
    /// The number of its tests so far, without siblings.
    drawn: u64,
}

impl CrashPoints {
    pub(super) fn new(Knowledge { space, corpus, .. }: &Knowledge, shard: Shard) -> CrashPoints {
        let crashes = space.crashes_at_calls();
        let errors = if crashes.is_empty() { Vec::new() } else { space.errors_at_calls() };

        let nodes = space.fewest_nodes();
        let has_quorums = space.system.roles.are_nodes_equal() && nodes >= 3 && nodes % 2 == 1;

        let can_cut_clients = space.may_inject(&PartitionFault(PartitionShape::AllFromClients).into());
        let lull = match space.base().max_loss {
            Some(MaxLoss::Within(time)) if can_cut_clients => Some(time + LULL_MARGIN),
            _ => None,
        };

        let faults = PointFaults { crashes, errors, has_quorums, lull, effects: Vec::new() };
        CrashPoints { points: PointTests::new(Checklist::new(faults, shard, corpus.attempts.clone())), drawn: 0 }
    }
}

impl Source for CrashPoints {
    fn name(&self) -> SourceName {
        SourceName::CrashPoints
    }

    fn claim(&self, known: &Knowledge) -> Option<Claim> {
        let checklist = &self.points.checklist;
        if checklist.is_empty() {
            return None;
        }

        // The files of an application are mostly those of a database that others have tested.
        let is_urgent = checklist.has_open_points() && !known.space.is_application();
        Some(Claim::Share(if is_urgent { SHARE_AT_FIRST } else { SHARE_LATER }))
    }

    fn next(&mut self, id: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        self.drawn += u64::from(!self.has_siblings());
        let shows_each_loss = self.drawn.is_multiple_of(2);

        self.points.next(id, known, rng, |spec| {
            let spec = TestSpec { record_files: records_files(known), ..with_full_load(spec, &known.space) };
            if shows_each_loss { known.space.showing_each_loss(spec) } else { spec }
        })
    }

    fn has_siblings(&self) -> bool {
        self.points.has_siblings()
    }

    fn conclude(&mut self, id: TestId, run: Option<&Essence>) {
        self.points.conclude(id, run);
    }

    fn learn(&mut self, run: &mut Essence, Knowledge { space, .. }: &Knowledge) {
        // One node decides a quorum soonest in the smallest cluster.
        let is_smallest = run.spec.nodes == space.fewest_nodes();
        let smallest = TestSpec { nodes: space.fewest_nodes(), ..run.spec.clone() };
        let settings = DrawnTest::settings_of(&with_full_load(smallest, space));

        // Other tests cannot repeat such faults, but they can restart a node.
        let is_reachable =
            has_short_episodes(&run.spec) || run.spec.script.iter().all(|step| step.fault.kind().is_crash());

        for mut seen in run.sightings.extract_if(.., |seen: &mut Sighting| seen.place.is_call() && is_reachable) {
            // Its steps may name nodes that the smallest cluster lacks.
            if !is_smallest {
                seen.approach = None;
            }

            // The earlier steps lead to the same state again only if their run repeats.
            if seen.approach.is_none() || !space.world.repeats_exactly() {
                seen.earlier_run = None;
            }
            self.points.checklist.learn(seen, &settings);
        }
    }

    fn save(&self, corpus: &mut Corpus) {
        corpus.attempts.extend(self.points.checklist.attempts());
    }

    fn report(&self, Knowledge { space, .. }: &Knowledge, reports: &mut SourceReports) {
        let checklist = &self.points.checklist;
        if !checklist.is_empty() {
            reports.crash_points = Some(CrashPointReport { calls: checklist.places(), points: checklist.report() });
        } else if space.world.can_record_files() {
            let why = match space.crashes_at_calls().is_empty() {
                true => "they need the fault `kill` or `power` without a target",
                false => "no file operation was seen twice; on real processes, seeing them needs FUSE",
            };
            reports.left_out.push(LeftOut { what: vec!["crash points".to_owned()], why: why.to_owned() });
        }
    }
}

/// Gives a test at least the usual workers and [`MIN_RATE`], unless the user has chosen them.
fn with_full_load(spec: TestSpec, space: &SearchSpace) -> TestSpec {
    if space.is_fixed() {
        return spec;
    }

    let concurrency = spec.concurrency.max(space.plain_test_of(spec.nodes).concurrency);
    space.with_rate_of_at_least(MIN_RATE, space.with_overrides(TestSpec { concurrency, ..spec }))
}
