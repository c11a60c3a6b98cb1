//! Drills: scripts of plain situations that every cluster meets sooner or later. There are few of them, but a search of
//! slow programs may end before it has drawn them by chance.
//!
//! - Outages of the leader: it restarts before it is missed. Then it is cut off, its followers are paused, it is
//!   paused, and its disk stalls, each for longer than an election and the `ttl`. The default timeout is up to a third
//!   of `--recovery` here, so that clients see what a node answers when it is back. This drill runs once; those
//!   below recur.
//! - Outages of services: each node of an application without a leader is paused for longer than the `ttl`. Then its
//!   answers are lost for a second, and its connections break.
//! - Idle crashes: the clients are cut off for 2 s more than the `ttl`, and then all nodes crash.
//! - Succession: among five nodes, the leader is replaced twice while another node is down.
//! - Hard start: a node restarts while its reads fail, and another while its disk is full. Later all nodes restart.
//! - Depositions: the leader is cut off until another leads. Every second time, it comes back when that one is cut off.
//! - Busy crashes: all nodes crash five times while their clients write.

mod busy_crashes;
mod depositions;
mod hard_start;
mod idle_crashes;
mod leader_outages;
mod rehearsals;
mod service_outages;
mod succession;

use super::sketch::Sketch;

/// A kind of script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drill {
    /// A node restarts, and an operator performs each action.
    Maintenance,
    /// A node catches up with others that have restarted.
    CatchUp,
    /// The leader meets each plain outage.
    LeaderOutages,
    /// All nodes crash when their clients have been away for a while.
    IdleCrashes,
    /// A node catches up with a leader that has had to catch up itself.
    Succession,
    /// A node starts while its disk fails.
    HardStart,
    /// Each node of an application meets each plain outage.
    ServiceOutages,
    /// The leader is replaced while its clients go on using it.
    Depositions,
    /// All nodes crash while their clients write.
    BusyCrashes,
}

/// What a drill is meant to show. That decides which clients suit it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DrillAim {
    /// The work that nodes seldom do, such as the removal of garbage.
    RareWork,
    /// The answers that a node gives after an outage to the requests that have waited for it.
    LateAnswers,
    /// What a leader does with the requests that it gets after it was replaced.
    TwoLeaders,
    /// Writes that are lost.
    Losses,
}

impl Drill {
    pub fn aim(self) -> DrillAim {
        match self {
            Drill::Maintenance | Drill::CatchUp => DrillAim::RareWork,
            Drill::LeaderOutages | Drill::ServiceOutages => DrillAim::LateAnswers,
            Drill::Depositions => DrillAim::TwoLeaders,
            Drill::IdleCrashes | Drill::BusyCrashes | Drill::Succession | Drill::HardStart => DrillAim::Losses,
        }
    }

    /// Returns the size of the smallest cluster in which it makes sense.
    pub fn min_nodes(self) -> usize {
        match self {
            Drill::Maintenance | Drill::IdleCrashes | Drill::BusyCrashes | Drill::HardStart => 1,
            Drill::LeaderOutages | Drill::ServiceOutages => 2,
            Drill::CatchUp | Drill::Depositions => 3,
            // A majority goes on while two nodes are away.
            Drill::Succession => 5,
        }
    }

    /// Adds no step if the palette lacks its faults or its nodes.
    pub(super) fn draw(self, sketch: &mut Sketch<'_>) {
        match self {
            _ if sketch.palette.nodes < self.min_nodes() => {}
            Drill::Maintenance => rehearsals::maintenance(sketch),
            Drill::CatchUp => rehearsals::catch_up(sketch),
            Drill::LeaderOutages => leader_outages::draw(sketch),
            Drill::IdleCrashes => idle_crashes::draw(sketch),
            Drill::Succession => succession::draw(sketch),
            Drill::HardStart => hard_start::draw(sketch),
            Drill::ServiceOutages => service_outages::draw(sketch),
            Drill::Depositions => depositions::draw(sketch),
            Drill::BusyCrashes => busy_crashes::draw(sketch),
        }
    }
}
