//! Tests with random settings, and random [episodes] one after another.

use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::episodes::cues::Cue;
use grudge_testbed::nemesis::episodes::{self, Palette, Tempo};
use grudge_testbed::nemesis::{FaultSelector, FaultSet, Step, TimeRange};
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::workload_choice::draw_workload;
use super::{Claim, Source, SourceName, TestId};
use crate::explore::Mechanism;
use crate::explore::chance::{Chance, draw_seed};
use crate::explore::knowledge::Knowledge;
use crate::suite::shard::Shard;

const SHARE: u32 = 3;

/// A script is longer than its run by one in so many parts, since cues may come sooner than estimated.
const SPARE_SCRIPT_PART: u32 = 4;
/// No episode is added to a script of so many steps, however long its run is and however short they are.
const MAX_STEPS: usize = 1_000;

/// Tests that have the faults of `grudge test`, so that the search misses nothing that those find soon.
const USUAL_FAULTS: Chance = Chance::new(1, 12);

/// Runs that have a fault of which the patterns of episodes are made. Few episodes can do without these.
const BASIC_FAULT: Chance = Chance::new(3, 4);
/// Runs that have one of the other faults, or one that is known to be fatal. Leaving most of them out lets the rest meet
/// more often.
const FURTHER_FAULT: Chance = Chance::new(1, 4);

/// Runs of a main workload whose faults follow each other fast. They test replication, and so its recoveries.
const FAST_WITH_MAIN_WORKLOAD: Chance = Chance::new(5, 6);
/// The same for the other workloads. They mostly test what is built on replication, such as sessions and leases.
const FAST_WITH_OTHER_WORKLOAD: Chance = Chance::new(1, 6);
/// The same for the only workload of a search, which has to serve both purposes.
const FAST_WITH_ONLY_WORKLOAD: Chance = Chance::new(1, 2);

pub(super) struct Episodes {
    shard: Shard,
}

impl Episodes {
    pub(super) fn new(shard: Shard) -> Episodes {
        Episodes { shard }
    }
}

impl Source for Episodes {
    fn name(&self) -> SourceName {
        SourceName::Episodes
    }

    fn claim(&self, known: &Knowledge) -> Option<Claim> {
        Some(Claim::Share(SHARE * known.space.effort.weight_of_chance))
    }

    fn next(&mut self, _: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        // Half of the tests with the usual faults have the usual settings, too.
        let is_usual = USUAL_FAULTS.draw(rng);
        let is_plain = !known.uses(Mechanism::Settings) || (is_usual && rng.random());

        let mut spec = known.space.plain_test();
        if !is_plain {
            let workload = draw_workload(&known.space, self.shard, &mut known.corpus.turns, rng);
            let nodes = known.space.draw_nodes(&workload, rng);
            spec = known.space.draw_settings(workload, nodes, known.scale(), rng);
        }

        if is_usual || detects_failures(&spec) || !known.uses(Mechanism::Episodes) {
            let longest = SignedDuration::try_from(known.longest(&spec)).unwrap_or(spec.time);
            return Some(with_usual_faults(
                TestSpec { time: spec.time.min(longest), seed: draw_seed(rng), ..spec },
                known,
            ));
        }
        Some(filled(spec, known, rng, |palette, rng| palette.episode(rng)))
    }
}

/// Returns true for a test of a failure detector. That is judged by long kills that come alone, which only the usual
/// faults provide.
pub(super) fn detects_failures(spec: &TestSpec) -> bool {
    spec.workload_info().is_some_and(|info| info.detection_time(spec.nodes).is_some())
}

/// Gives a test the random faults of `grudge test`.
fn with_usual_faults(spec: TestSpec, known: &Knowledge) -> TestSpec {
    let space = &known.space;
    let all = space.world.faults(&FaultSet::All, &space.base().system).into_iter();
    let at_moments = all.filter(|selector| match selector {
        FaultSelector::AtFailpoint(kind, _) => {
            known.uses(Mechanism::Failpoints) && space.faults.contains(&FaultSelector::Any(*kind))
        }
        _ => false,
    });
    let faults = space.faults.iter().cloned().chain(at_moments).collect();

    // The usual faults have episodes, too, unless their duration is given.
    let mut fault_hold = spec.fault_hold;
    if !known.uses(Mechanism::Episodes) {
        fault_hold.get_or_insert(TimeRange::USUAL_HOLD);
    }
    TestSpec { faults, fault_hold, ..spec }
}

/// Gives a test a new seed, the usual length, and episodes until they outlast that.
pub(super) fn filled(
    spec: TestSpec,
    known: &Knowledge,
    rng: &mut ChaCha8Rng,
    draw: impl Fn(Palette<'_>, &mut ChaCha8Rng) -> Vec<Step>,
) -> TestSpec {
    let length = known.length(&spec);
    let script = with_drawn_palette(&spec, known, rng, |palette, rng| {
        let mut script = Vec::new();
        while palette.length(&script) < length + length / SPARE_SCRIPT_PART && script.len() < MAX_STEPS {
            script.extend(draw(palette, rng));
        }
        script
    });

    let time = SignedDuration::try_from(length).unwrap_or(spec.time);
    TestSpec { script, time, ..renewed(spec, known, rng) }
}

/// Draws the faults and the tempo of one run, and then its steps.
pub(super) fn with_drawn_palette(
    spec: &TestSpec,
    known: &Knowledge,
    rng: &mut ChaCha8Rng,
    draw: impl FnOnce(Palette<'_>, &mut ChaCha8Rng) -> Vec<Step>,
) -> Vec<Step> {
    let faults = swarm(known, rng);
    let palette = Palette { faults: &faults, tempo: tempo(spec, known, rng), ..known.palette(spec) };
    draw(palette, rng)
}

/// Makes a test a new one, which has only the settings of an earlier one.
pub(super) fn renewed(spec: TestSpec, known: &Knowledge, rng: &mut ChaCha8Rng) -> TestSpec {
    let start_seed = known.space.base().start_seed;
    TestSpec { seed: draw_seed(rng), start_seed, record_files: records_files(known), ..spec }
}

/// Returns true if tests should show the calls of their nodes on files. On real processes, that costs time and needs FUSE.
pub(super) fn records_files(Knowledge { space, cues, .. }: &Knowledge) -> bool {
    let has_disks = space.has(FaultKind::Disk) || space.has(FaultKind::Power);
    let has_seen_calls = cues.all().any(|cue| matches!(cue, Cue::File(..)));
    space.base().record_files || space.world.can_record_files() && (has_disks || has_seen_calls)
}

/// Draws the faults of one run. Leaving some out lets the others meet more often: Groce et al., "Swarm Testing", 2012.
pub(super) fn swarm(known: &Knowledge, rng: &mut ChaCha8Rng) -> Vec<FaultSelector> {
    let mut faults = Vec::new();
    for selector in &known.space.faults {
        let is_basic = episodes::is_basic(selector.kind()) && !known.fatal_kinds.contains(&selector.kind());
        let chance = if is_basic { BASIC_FAULT } else { FURTHER_FAULT };
        if chance.draw(rng) {
            faults.push(selector.clone());
        }
    }

    if faults.is_empty() { known.space.faults.clone() } else { faults }
}

/// Draws the tempo of one run.
fn tempo(spec: &TestSpec, Knowledge { space, .. }: &Knowledge, rng: &mut ChaCha8Rng) -> Tempo {
    let fast = if space.workloads.len() == 1 {
        FAST_WITH_ONLY_WORKLOAD
    } else if space.main_workloads().contains(&spec.workload) {
        FAST_WITH_MAIN_WORKLOAD
    } else {
        FAST_WITH_OTHER_WORKLOAD
    };
    if fast.draw(rng) { Tempo::Fast } else { Tempo::Slow }
}
