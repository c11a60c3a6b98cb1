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
mod siblings;
mod storms;
mod variations;
mod workload_choice;
mod workloads;

use std::fmt;

use checklist::{CrashPointReport, MessageReport, PointReport};
use clap::ValueEnum;
pub use drills::DrillFile;
use grudge_testbed::console::names::value_name;
use grudge_testbed::spec::TestSpec;
use outages::OutageMatrix;
use rand_chacha::ChaCha8Rng;

use super::corpus::Corpus;
use super::knowledge::Knowledge;
use super::recording::Essence;
use super::space::LeftOut;
use super::{Exploration, Mechanism};

/// The names of the sources, in the order in which they get their first turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum SourceName {
    /// The tests that have failed in earlier searches
    Regressions,
    /// One fault in a run: each kind at each role, for 1, 10 and 60 s
    Outages,
    /// The scripts of plain situations that every cluster meets, and those of --drill
    Drills,
    /// A crash at every file operation in turn
    CrashPoints,
    /// Each feature, such as leases or watches, once under the plainest faults
    Workloads,
    /// A bad network throughout a run, and one outage after another
    Storms,
    /// A crash at every file operation of the very first start
    FirstStarts,
    /// The loss, delay and repetition of every type of messages in turn
    Messages,
    /// Random groups of overlapping faults, with random settings
    Episodes,
    /// Variations of the episodes that have led to a rare moment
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
    /// The ways in which they have tested less than the user has asked for.
    pub(super) warnings: Vec<String>,
}

/// A source of tests.
pub(super) trait Source {
    fn name(&self) -> SourceName;

    /// Returns its claim on the next turn; none if it has no test for now.
    fn claim(&self, known: &Knowledge) -> Option<Claim>;

    /// Draws a test, unless it turns out to have none.
    fn next(&mut self, id: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec>;

    /// Returns true if its next test is a [sibling](siblings) of its last, and so should follow at once.
    fn has_siblings(&self) -> bool {
        false
    }

    /// Notes the end of one of its own tests. There is no run if it could not be started.
    fn conclude(&mut self, _id: TestId, _run: Option<&Essence>) {}

    /// Learns from the run of any source.
    fn learn(&mut self, _run: &mut Essence, _known: &Knowledge) {}

    /// Notes how far it has got, for the next search.
    fn save(&self, _corpus: &mut Corpus) {}

    fn report(&self, _known: &Knowledge, _reports: &mut SourceReports) {}
}

/// Returns the sources that are chosen, and not switched off.
pub(super) fn all(known: &mut Knowledge, settings: &Exploration<'_>) -> Vec<Box<dyn Source>> {
    let shard = settings.own_shard();
    let mut sources: Vec<Box<dyn Source>> = vec![
        Box::new(regressions::Regressions::new(known)),
        Box::new(outages::Outages::new(known, shard)),
        Box::new(drills::Drills::new(known, settings.drills)),
        Box::new(crash_points::CrashPoints::new(known, shard)),
        Box::new(workloads::Workloads::new(known)),
        Box::new(storms::Storms),
        Box::new(first_starts::FirstStarts::new(shard)),
        Box::new(messages::Messages::new(known, shard)),
        Box::new(episodes::Episodes::new(shard)),
        Box::<variations::Variations>::default(),
    ];

    sources.retain(|source| settings.uses(source.name(), &known.space));
    sources
}

impl SourceName {
    /// Returns the mechanisms without which it is switched off.
    pub(super) fn needs(self) -> &'static [Mechanism] {
        match self {
            SourceName::Regressions => &[Mechanism::Regressions],
            SourceName::Outages => &[Mechanism::Outages, Mechanism::Episodes],
            SourceName::Drills => &[Mechanism::Drills, Mechanism::Episodes],
            SourceName::CrashPoints => &[Mechanism::CrashPoints, Mechanism::Episodes, Mechanism::Cues],
            SourceName::Workloads => &[Mechanism::Workloads, Mechanism::Settings, Mechanism::Episodes],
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
        f.write_str(&value_name(self))
    }
}
