//! Faults at failpoints: a node that reaches an armed failpoint stops there, and a fault hits it or the others.

use std::ops::RangeInclusive;
use std::time::Duration;

use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::{NodeId, ReplicaEvent};
use grudge_nodes_core::runtime::sim::{Crash, Violation, World};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::cluster::Workload;
use crate::kv::KvReplica;

/// The fault when a node has stopped at a failpoint. It ends the partition of an earlier step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// The node stays stopped.
    Pause,
    /// The node is killed.
    Kill,
    /// The node continues, but is cut off from all others.
    Isolate,
    /// All other nodes are killed and restarted at once; this one stays stopped.
    RestartOthers,
}

/// Failpoints and their faults, in order.
pub(super) type Script = &'static [(Failpoint, Fault)];

/// Plays random scripts.
#[derive(Debug)]
pub(super) struct Nemesis {
    rng: ChaCha8Rng,
    scripts: &'static [Script],
}

impl Nemesis {
    pub(super) fn new(seed: u64, scripts: &'static [Script]) -> Self {
        Nemesis { rng: ChaCha8Rng::seed_from_u64(seed ^ 0x6e65_6d65), scripts }
    }

    /// Isolates the leader, plays a script, and then runs for a while without faults. Each step waits until a node
    /// reaches its failpoint.
    pub(super) fn round(
        &mut self,
        world: &mut World<KvReplica>,
        workload: &mut impl Workload,
    ) -> Result<(), Violation> {
        let script = *self.scripts.choose(&mut self.rng).expect("there are scripts");
        if let Some(leader) = world.leader() {
            world.isolate(leader);
        }

        let mut hit = Vec::new();
        for &(point, fault) in script {
            let Some(node) = self.wait_at(world, workload, point)? else { break };
            world.heal();
            self.inject(world, fault, node);
            hit.push(node);
        }

        self.run_for(world, workload, 30..=900)?;
        world.heal();

        for node in hit {
            world.resume(node);
            world.restart(node);
        }
        self.run_for(world, workload, 100..=1_000)
    }

    /// Arms a failpoint, and runs the workload until a node stops there. Returns `None` if none does in time.
    fn wait_at(
        &mut self,
        world: &mut World<KvReplica>,
        workload: &mut impl Workload,
        point: Failpoint,
    ) -> Result<Option<NodeId>, Violation> {
        world.take_notices();
        world.arm(point, None, 1);
        let limit = world.now() + Duration::from_millis(1_500);
        while world.now() < limit {
            self.run_for(world, workload, 5..=5)?;
            let halted = world.take_notices().into_iter().find(|(.., event)| matches!(event, ReplicaEvent::Reached(_)));
            if let Some((_, node, _)) = halted {
                return Ok(Some(node));
            }
        }

        world.disarm(point, None);
        Ok(None)
    }

    fn inject(&mut self, world: &mut World<KvReplica>, fault: Fault, node: NodeId) {
        match fault {
            Fault::Pause => {}
            Fault::Kill => world.crash(node, Crash::Kill),
            Fault::Isolate => {
                world.isolate(node);
                world.resume(node);
            }
            Fault::RestartOthers => {
                for other in world.ids().into_iter().filter(|&other| other != node) {
                    world.crash(other, Crash::Kill);
                    world.restart(other);
                }
            }
        }
    }

    fn run_for(
        &mut self,
        world: &mut World<KvReplica>,
        workload: &mut impl Workload,
        milliseconds: RangeInclusive<u64>,
    ) -> Result<(), Violation> {
        let end = world.now() + Duration::from_millis(self.rng.random_range(milliseconds));
        workload.run_until(world, end)
    }
}
