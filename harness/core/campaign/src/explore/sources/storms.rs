//! Tests of the smallest cluster in a [storm](Palette::storm).

use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::FaultSelector;
use grudge_testbed::nemesis::episodes::{Palette, Tempo};
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::episodes::{detects_failures, records_files, swarm};
use super::{Claim, Source, SourceName, TestId};
use crate::explore::Mechanism;
use crate::explore::chance::draw_seed;
use crate::explore::knowledge::Knowledge;

/// Where single messages can be held back, storms reach far more than where whole connections have to wait.
const SHARE_WITH_MESSAGES: u32 = 12;
const SHARE_WITH_CONNECTIONS: u32 = 3;

pub(super) struct Storms;

impl Source for Storms {
    fn name(&self) -> SourceName {
        SourceName::Storms
    }

    fn claim(&self, Knowledge { space, .. }: &Knowledge) -> Option<Claim> {
        // Faults with given targets leave a storm no choice.
        let is_free = |selector: &FaultSelector| matches!(selector, FaultSelector::Any(_));
        if space.fewest_nodes() == 1 || !space.faults.iter().any(is_free) {
            return None;
        }

        // The services of an application stand in for no other, so it would serve nobody during a storm.
        let share = if space.sees_messages() { SHARE_WITH_MESSAGES } else { SHARE_WITH_CONNECTIONS };
        Some(Claim::Share(if space.is_application() { 1 } else { share }))
    }

    fn next(&mut self, _: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        let space = &known.space;
        let mut spec = space.plain_test_of(space.fewest_nodes());
        if known.uses(Mechanism::Settings) {
            let workload = space.main_workloads().choose(rng)?.clone();
            spec = space.draw_settings(workload, spec.nodes, known.scale(), rng);
        }
        if detects_failures(&spec) {
            return None;
        }

        // The faults of the network are what makes a storm, so they are in each.
        let mut faults = swarm(known, rng);
        for selector in [FaultKind::Partition, FaultKind::Packets].map(FaultSelector::Any) {
            if space.faults.contains(&selector) && !faults.contains(&selector) {
                faults.push(selector);
            }
        }

        let length = known.length(&spec);
        let palette = Palette { faults: &faults, tempo: Tempo::Fast, ..known.palette(&spec) };
        let script = palette.storm(length, rng);

        let time = SignedDuration::try_from(length).unwrap_or(spec.time);
        Some(TestSpec { script, time, seed: draw_seed(rng), record_files: records_files(known), ..spec })
    }
}
