//! Episodes: a few faults that overlap, and so disturb a recovery that is under way.
//!
//! An episode begins in a healthy cluster. Its faults last from a fraction of an election to many, and begin after
//! short delays or at [cues], which are things that nodes do. Each [pattern](patterns) is a way in which real
//! clusters get into trouble; none is made for a particular defect.

mod approach;
mod crash_points;
pub mod cues;
mod forms;
mod message_faults;
mod patterns;
mod relay;
mod sketch;
mod storm;
mod unmeasured;

use std::time::Duration;

pub use approach::{Approach, episode_at};
pub use crash_points::{Accident, CrashPoint, ErrorForm, Manner, Route, WayToCall};
use cues::{Cue, Cues, Occasion};
use grudge_cluster::cluster::maelstrom::MessageEffect;
use grudge_cluster::fault::targets::KnownRoles;
use grudge_cluster::fault::{BackendKind, FaultKind};
pub use message_faults::MessagePoint;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use sketch::Sketch;
pub use unmeasured::Outline;
pub(crate) use unmeasured::UnmeasuredEpisodes;

use super::{FaultSelector, Step, Trigger};

/// A cluster that has served no client for so long is idle. Systems that sync their files by the clock mostly do so
/// every second.
pub const IDLE_AFTER: Duration = Duration::from_secs(2);

/// The times by which a system lives. Faults are drawn in these units.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeScale {
    /// From the loss of a leader until another node leads.
    pub election: Duration,
    /// From the start of a node's process until it serves clients.
    pub restart: Duration,
    /// The time to live of sessions and leases.
    pub ttl: Duration,
    /// The number of successful operations from one snapshot to the next, if any was seen.
    pub snapshot_every: Option<u64>,
}

impl TimeScale {
    /// Returns the time that a cluster needs to get over the loss and the return of a node.
    pub fn recovery(self) -> Duration {
        self.election + self.restart
    }

    /// Returns it in times that people can read.
    #[must_use]
    pub fn rounded(self) -> TimeScale {
        TimeScale { election: rounded(self.election), restart: rounded(self.restart), ..self }
    }
}

/// Rounds a measured time up to tenths of a second, since it may end up in a small test, which people read.
fn rounded(time: Duration) -> Duration {
    const UNIT: Duration = Duration::from_millis(100);
    UNIT * time.div_duration_f64(UNIT).ceil() as u32
}

/// The pace of the episodes in one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tempo {
    /// Most faults follow each other within an election. This strains the replication protocol.
    Fast,
    /// Many faults outlast timeouts, sessions and snapshots. This strains what is built on that protocol.
    Slow,
}

/// A weight at each tempo.
#[derive(Clone, Copy)]
struct Weight {
    fast: u32,
    slow: u32,
}

impl Weight {
    fn at(self, tempo: Tempo) -> u32 {
        match tempo {
            Tempo::Fast => self.fast,
            Tempo::Slow => self.slow,
        }
    }
}

/// All that episodes are drawn from.
#[derive(Clone, Copy)]
pub struct Palette<'a> {
    /// The faults; at least one.
    pub faults: &'a [FaultSelector],
    /// Set if a partition may cut off the clients. That needs no second node, unlike the partitions among `faults`.
    pub may_cut_clients: bool,
    /// What may happen to single messages; none if the world does not see them. They may then take time in any case.
    pub message_effects: Option<&'a [MessageEffect]>,
    pub nodes: usize,
    pub roles: KnownRoles,
    pub backend: BackendKind,
    pub scale: TimeScale,
    pub tempo: Tempo,
    pub cues: &'a Cues,
    /// The cues that the clients of the test's workload give.
    pub operations: &'a [Cue],
}

impl Palette<'_> {
    /// Draws an episode of any pattern.
    pub fn episode(self, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let mut sketch = Sketch::new(self, rng);
        patterns::draw(&mut sketch);
        sketch.into_steps()
    }

    /// Returns the steps that lead up to a moment, and new ones that break in there.
    pub fn sequel(self, approach: &Approach, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let mut sketch = Sketch::new(self, rng);
        relay::break_in(&mut sketch, approach);
        sketch.into_steps()
    }

    /// Draws the script of a storm of this length.
    pub fn storm(self, length: Duration, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let mut sketch = Sketch::new(self, rng);
        storm::draw(&mut sketch, length);
        sketch.into_steps()
    }

    /// Draws the episode of a crash point.
    pub fn crash_at(self, point: &CrashPoint, way: WayToCall<'_>, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let mut sketch = Sketch::new(self, rng);
        crash_points::draw(&mut sketch, point, way);
        sketch.into_steps()
    }

    /// Draws an episode whose first step mistreats messages that nodes send on this occasion.
    pub fn mistreat(self, point: &MessagePoint, occasion: Occasion, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let mut sketch = Sketch::new(self, rng);
        message_faults::draw(&mut sketch, point, occasion);
        sketch.into_steps()
    }

    /// Estimates the time from the end of the faults before these steps to the end of theirs.
    pub fn length(self, steps: &[Step]) -> Duration {
        let mut begin = Duration::ZERO;
        let mut end = Duration::ZERO;
        for step in steps {
            begin = match step.when {
                Trigger::At(time) => time,
                Trigger::Calm(wait) => end + wait,
                Trigger::Previous(wait) => begin + wait,
                _ => step.gap.map_or(begin, |gap| end + gap) + step.patience() / 5,
            };

            let hold = step.hold.unwrap_or_default();
            end = end.max(begin + if step.until.is_some() { hold / 3 } else { hold });
        }
        end
    }
}

/// Returns true for the kinds of faults that an operator performs on purpose, and that only some systems declare.
fn is_procedure(kind: FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::Action | FaultKind::Upgrade | FaultKind::Downgrade | FaultKind::Member | FaultKind::Restore
    )
}

/// Returns true for the kinds of faults of which the patterns are made.
pub fn is_basic(kind: FaultKind) -> bool {
    sketch::is_outage(kind) || is_procedure(kind) || kind == FaultKind::Preempt
}

/// Splits a script into its episodes.
pub fn split(script: &[Step]) -> impl Iterator<Item = &[Step]> {
    script.chunk_by(|_, next| next.calm().is_none())
}

/// Draws a number of which each order of magnitude between the limits is as likely as any other.
pub fn log_uniform(rng: &mut ChaCha8Rng, low: u64, high: u64) -> u64 {
    // Without floating point, whose functions differ between machines: a number is kept with the chance `floor / n`.
    let low = low.max(1);
    let high = high.max(low);
    loop {
        let floor = 1_u64 << rng.random_range(low.ilog2()..=high.ilog2());
        let number = floor + rng.random_range(0..floor);
        if (low..=high).contains(&number) && rng.random_range(0..number) < floor {
            return number;
        }
    }
}

#[cfg(test)]
mod tests;
