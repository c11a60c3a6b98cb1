//! The parts of a search that can be switched off.

use clap::ValueEnum;
use serde::Serialize;

/// A part of the search that can be switched off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mechanism {
    /// Other workloads, nodes, rates, keys, sizes and parameters than the usual ones
    Settings,
    /// Short faults that overlap. Without them there are only the random faults of `grudge test`
    Episodes,
    /// Faults at things that nodes do
    Cues,
    /// The cues that few systems have: failpoints and messages
    Failpoints,
    /// Variations of the episodes that have led to a rare moment
    Variations,
    /// A crash at every file operation in turn, also in the first start
    CrashPoints,
    /// The loss, delay and repetition of every type of messages in turn
    Messages,
    /// More runs for the sources that reach new code, and faults at the cues that have had none
    Feedback,
    /// The runs of a built-in replica as a program, between those of its state machine
    FrontEnds,
    /// One fault in a run: each kind at each role, for 1, 10 and 60 s
    Outages,
    /// The scripts of plain situations that every cluster meets
    Drills,
    /// A bad network throughout a run, and one outage after another
    Storms,
    /// A crash at every file operation of the very first start
    FirstStarts,
    /// The tests that have failed in earlier searches
    Regressions,
    /// Each feature, such as leases or watches, once under the plainest faults
    Workloads,
    /// Runs of simulated programs that go on from a snapshot. Without them the same tests run from their beginning
    Snapshots,
}
