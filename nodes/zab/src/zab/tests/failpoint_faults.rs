//! Random faults at failpoints: peers are halted at random failpoints, where a fault is injected.

use std::time::Duration;

use clap::ValueEnum;
use grudge_nodes_core::kind::ReplicaKind;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::{NodeId, Replica, ReplicaEvent, Time};
use grudge_nodes_core::runtime::sim::{Crash, World};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// No failpoint is armed in this last part of the run: with a slow disk, a peer may need that long to reach it.
const QUIET_PERIOD: Duration = Duration::from_secs(1);
/// Duration of a fault in milliseconds.
const FAULT_MILLIS: std::ops::RangeInclusive<u64> = 20..=2_500;

/// Arms failpoints and injects faults there.
pub(crate) struct FailpointFaults {
    /// The probability that a failpoint is armed in each step.
    probability: f64,
    until: Time,
    rng: ChaCha8Rng,
    points: Vec<Failpoint>,
    undo: Vec<(Time, Undo)>,
}

enum Undo {
    /// Resumes the node if it is halted, restarts it if it is down.
    Wake(NodeId),
    Heal,
}

impl FailpointFaults {
    pub(crate) fn new(seed: u64, probability: f64, until: Time) -> FailpointFaults {
        let points = Failpoint::value_variants().iter().copied().filter(|point| point.protocol() == ReplicaKind::Zab);
        FailpointFaults {
            probability,
            until,
            rng: ChaCha8Rng::seed_from_u64(seed),
            points: points.collect(),
            undo: Vec::new(),
        }
    }

    /// Ends faults that are due, injects one at each halted node, and arms another failpoint.
    pub(crate) fn act<R: Replica>(&mut self, world: &mut World<R>) {
        let now = world.now();
        for (_, undo) in self.undo.extract_if(.., |(at, _)| *at <= now) {
            match undo {
                Undo::Wake(node) => {
                    world.resume(node);
                    world.restart(node);
                }

                Undo::Heal => world.heal(),
            }
        }

        for (_, node, event) in world.take_notices() {
            if let ReplicaEvent::Reached(_) = event {
                self.inject(world, node);
            }
        }

        if now + QUIET_PERIOD > self.until {
            self.points.iter().for_each(|point| world.disarm(*point, None));
        } else if self.rng.random_bool(self.probability) {
            let point = self.points[self.rng.random_range(0..self.points.len())];
            world.arm(point, None, self.rng.random_range(1..=2));
        }
    }

    /// Injects a random fault while a node is halted at a failpoint.
    fn inject<R: Replica>(&mut self, world: &mut World<R>, halted: NodeId) {
        let leader = world.leader();
        match self.rng.random_range(0..6) {
            0 => world.crash(halted, Crash::Kill),
            1 => world.crash(halted, Crash::PowerLoss),

            2 => {
                for node in world.ids() {
                    world.crash(node, Crash::PowerLoss);
                    self.schedule(world, Undo::Wake(node));
                }
            }

            3 => {
                world.crash(halted, Crash::Kill);
                if let Some(leader) = leader {
                    world.crash(leader, Crash::Kill);
                    self.schedule(world, Undo::Wake(leader));
                }
            }

            4 => {
                world.isolate(halted);
                world.resume(halted);
                return self.schedule(world, Undo::Heal);
            }

            // The node only stays halted for a while.
            _ => {}
        }

        self.schedule(world, Undo::Wake(halted));
    }

    fn schedule<R: Replica>(&mut self, world: &World<R>, undo: Undo) {
        let hold = Duration::from_millis(self.rng.random_range(FAULT_MILLIS));
        self.undo.push((world.now() + hold, undo));
    }
}
