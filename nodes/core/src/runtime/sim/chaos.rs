//! Random faults, drawn from the seed.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::network::{DirectedLink, between};
use super::options::DurationRange;
use crate::replica::{NodeId, Time};

/// The ways in which a replica crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// The machine loses power. Any of the sectors that were not fsynced survive, mostly none.
    PowerLoss,
    /// The process is killed. Its writes stay in the page cache, whether they were reported durable or not.
    Kill,
}

/// A random schedule of faults: the weight of each kind (0 for never), and their duration.
#[derive(Clone, Debug)]
pub struct Chaos {
    /// The time at which all faults end and dead nodes are restarted.
    pub until: Time,
    /// The time between the starts of two faults.
    pub gap: DurationRange,
    /// The duration of a fault.
    pub hold: DurationRange,
    /// One node loses power.
    pub power_loss: u32,
    /// All nodes lose power at once.
    pub blackout: u32,
    /// One process is killed.
    pub kill: u32,
    /// Links are cut: two halves, one isolated node, one direction, or a ring in which neighbours cannot communicate.
    pub partition: u32,
    /// One process is paused and resumed.
    pub pause: u32,
    /// One disk takes fifty times as long for an fsync.
    pub slow_disk: u32,
    /// The probability that a fault of one node hits the current leader.
    pub leader: f64,
}

impl Chaos {
    /// Creates a schedule of all kinds of faults until a time.
    #[must_use]
    pub fn until(until: Time) -> Self {
        Chaos {
            until,
            gap: DurationRange::millis(50, 1_500),
            hold: DurationRange::millis(10, 2_500),
            power_loss: 3,
            blackout: 1,
            kill: 2,
            partition: 5,
            pause: 2,
            slow_disk: 1,
            leader: 0.5,
        }
    }

    /// Creates a schedule of network faults until a time.
    #[must_use]
    pub fn network(until: Time) -> Self {
        Chaos { power_loss: 0, blackout: 0, kill: 0, pause: 0, slow_disk: 0, ..Chaos::until(until) }
    }

    /// Draws the next fault.
    pub(super) fn draw(&self, rng: &mut ChaCha8Rng, nodes: &[NodeId], leader: Option<NodeId>) -> Option<Fault> {
        let node = match leader {
            Some(leader) if rng.random_bool(self.leader) => leader,
            _ => nodes[rng.random_range(0..nodes.len())],
        };

        let kinds = [self.power_loss, self.blackout, self.kill, self.partition, self.pause, self.slow_disk];
        let total: u32 = kinds.iter().sum();
        if total == 0 {
            return None;
        }

        // Each kind owns a part of the range that is as long as its weight.
        let mut drawn = rng.random_range(0..total);
        let kind = kinds.iter().position(|&weight| {
            let hit = drawn < weight;
            drawn = drawn.saturating_sub(weight);
            hit
        })?;

        Some(match kind {
            0 => Fault::Crash(node, Crash::PowerLoss),
            1 => Fault::Blackout,
            2 => Fault::Crash(node, Crash::Kill),
            3 => Fault::Partition(partition(rng, nodes, node)),
            4 => Fault::Pause(node),
            _ => Fault::SlowDisk(node),
        })
    }
}

#[derive(Clone, Debug)]
pub(super) enum Fault {
    Crash(NodeId, Crash),
    Blackout,
    Partition(Vec<DirectedLink>),
    Pause(NodeId),
    SlowDisk(NodeId),
}

/// The action that ends a fault.
#[derive(Clone, Debug)]
pub(super) enum Undo {
    Restart(NodeId),
    RestartAll,
    /// Heals the network, unless a later partition has replaced this one.
    Heal {
        partition: u64,
    },
    Resume(NodeId),
    HealDisk(NodeId),
}

fn partition(rng: &mut ChaCha8Rng, nodes: &[NodeId], alone: NodeId) -> Vec<DirectedLink> {
    let others: Vec<NodeId> = nodes.iter().copied().filter(|&node| node != alone).collect();
    match rng.random_range(0..5) {
        // One node is cut off: in both directions, only as a sender, or only as a receiver.
        0 => between(&[alone], &others),
        1 => others.iter().map(|&to| DirectedLink { from: alone, to }).collect(),
        2 => others.iter().map(|&from| DirectedLink { from, to: alone }).collect(),
        3 => {
            // A Fisher-Yates shuffle chooses the two halves.
            let mut shuffled = nodes.to_vec();
            for at in (1..shuffled.len()).rev() {
                shuffled.swap(at, rng.random_range(0..=at));
            }
            let (left, right) = shuffled.split_at(nodes.len() / 2);
            between(left, right)
        }

        // Each node is cut off from its neighbours in a ring.
        _ => (0..nodes.len()).flat_map(|at| between(&[nodes[at]], &[nodes[(at + 1) % nodes.len()]])).collect(),
    }
}
