//! The sources of tests. Each has one idea of how systems fail, and the [scheduler](super::scheduler) gives it a share of
//! the time. A new source is a file here, a variant of [`SourceName`], and a line in [`all`].

pub(super) mod checklist;
mod crash_points;
mod drills;
mod episodes;
mod first_starts;
mod messages;
pub(super) mod outages;
mod regressions;
mod storms;
mod variations;
mod workload_choice;

use std::fmt;

use checklist::{CrashPointReport, MessageReport, PointReport};
pub use drills::DrillFile;
use grudge_testbed::spec::TestSpec;
use outages::OutageMatrix;
use rand_chacha::ChaCha8Rng;

use super::Mechanism;
use super::corpus::Corpus;
use super::knowledge::Knowledge;
use super::recording::Essence;
use super::space::LeftOut;
use crate::suite::shard::Shard;

/// The names of the sources, in the order in which they get their first turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SourceName {
    Regressions,
    Outages,
    Drills,
    CrashPoints,
    Storms,
    FirstStarts,
    Messages,
    Episodes,
    Variations,
}

/// The number of a test in its search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TestId(pub(super) usize);

/// What a source asks of the scheduler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Claim {
    /// Its next test has to come before those of the others.
    First,
    /// It gets so many parts of the time; at least one.
    Share(u32),
}

/// What the sources add to the report of a search.
#[derive(Default)]
pub(super) struct SourceReports {
    pub(super) outages: Option<OutageMatrix>,
    pub(super) crash_points: Option<CrashPointReport>,
    pub(super) first_starts: Option<PointReport>,
    pub(super) message_faults: Option<MessageReport>,
    pub(super) left_out: Vec<LeftOut>,
}

/// A source of tests.
pub(super) trait Source {
    fn name(&self) -> SourceName;

    /// Returns its claim on the next turn; none if it has no test for now.
    fn claim(&self, known: &Knowledge) -> Option<Claim>;

    /// Draws a test, unless it turns out to have none.
    fn next(&mut self, id: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec>;

    /// Notes the end of one of its own tests. There is no run if it could not be started.
    fn conclude(&mut self, _id: TestId, _run: Option<&Essence>) {}

    /// Learns from the run of any source.
    fn learn(&mut self, _run: &mut Essence, _known: &Knowledge) {}

    /// Notes how far it has got, for the next search.
    fn save(&self, _corpus: &mut Corpus) {}

    fn report(&self, _known: &Knowledge, _reports: &mut SourceReports) {}
}

/// Returns the sources that are not switched off.
pub(super) fn all(
    known: &mut Knowledge,
    shard: Shard,
    drills: &[DrillFile],
    rng: &mut ChaCha8Rng,
) -> Vec<Box<dyn Source>> {
    let mut sources: Vec<Box<dyn Source>> = vec![
        Box::new(regressions::Regressions::new(known)),
        Box::new(outages::Outages::new(known, shard)),
        Box::new(drills::Drills::new(known, drills)),
        Box::new(crash_points::CrashPoints::new(known, shard)),
        Box::new(storms::Storms),
        Box::new(first_starts::FirstStarts::new(shard)),
        Box::new(messages::Messages::new(known, shard)),
        Box::new(episodes::Episodes::new(known, shard, rng)),
        Box::new(variations::Variations),
    ];

    sources.retain(|source| source.name().needs().iter().all(|mechanism| known.uses(*mechanism)));
    sources
}

impl SourceName {
    /// Returns the mechanisms without which it is switched off.
    fn needs(self) -> &'static [Mechanism] {
        match self {
            SourceName::Regressions => &[Mechanism::Regressions],
            SourceName::Outages => &[Mechanism::Outages, Mechanism::Episodes],
            SourceName::Drills => &[Mechanism::Drills, Mechanism::Episodes],
            SourceName::CrashPoints => &[Mechanism::CrashPoints, Mechanism::Episodes, Mechanism::Cues],
            SourceName::Storms => &[Mechanism::Storms, Mechanism::Episodes],
            SourceName::FirstStarts => {
                &[Mechanism::FirstStarts, Mechanism::CrashPoints, Mechanism::Episodes, Mechanism::Cues]
            }
            SourceName::Messages => &[Mechanism::Messages, Mechanism::Episodes, Mechanism::Cues],
            // It then draws the random faults of `grudge test`.
            SourceName::Episodes => &[],
            SourceName::Variations => &[Mechanism::Variations, Mechanism::Episodes],
        }
    }
}

impl fmt::Display for SourceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            SourceName::Regressions => "regressions",
            SourceName::Outages => "outages",
            SourceName::Drills => "drills",
            SourceName::CrashPoints => "crash-points",
            SourceName::Storms => "storms",
            SourceName::FirstStarts => "first-starts",
            SourceName::Messages => "messages",
            SourceName::Episodes => "episodes",
            SourceName::Variations => "variations",
        })
    }
}
