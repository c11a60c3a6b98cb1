//! The end of a clock fault.
//!
//! Clocks are corrected in rounds, each under the cluster's lock. The first makes the wall clocks right and slows down
//! the monotonic clocks that are ahead. Later ones remove the hooks of clocks that have caught up, and correct
//! processes that have inherited a wrong clock meanwhile.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use grudge_linux::clock::{ClockCommand, ClockReadOptions, ClockSettings, MAX_COARSE_LAG, WholeNode};
use tokio::time::{Instant, sleep, sleep_until};

use super::changed::ChangedClocks;
use super::nodes::HeldNodes;
use super::programs::{ClockCheck, Programs, RunningProgram, programs};
use super::waits::WrongWallClock;
use crate::cluster::{ClusterState, SharedState};
use crate::fault::recovery::Recovery;
use crate::fault::{ClockReading, Evidence, FaultError, Receipt};

/// Number of rounds, apart from those that wait for a clock: a server may start new processes all the time.
const MAX_ROUNDS: usize = 10;

/// Returns a wait until the monotonic clocks of these nodes are right; none if they are.
pub(super) fn until_caught_up(state: &ClusterState, nodes: &[usize]) -> Option<BoxFuture<'static, ()>> {
    let longest = nodes.iter().filter_map(|node| state.processes[*node].launcher.clock.catching_up()).max()?;
    Some(sleep(longest).boxed())
}

/// Clocks that are being corrected.
pub(super) struct Healing {
    nodes: Vec<usize>,
    check: ClockCheck,
    wall_clock: WrongWallClock,
    cluster: SharedState,
    /// The programs that have no hook any more.
    healed: Programs,
    /// The latest reading of each program.
    readings: BTreeMap<RunningProgram, ClockReading>,
    /// When the clocks that the last round has left slowed down are right.
    caught_up: Option<Instant>,
}

impl Healing {
    /// Makes the first round, and leaves the others pending. The clock of a node that is down is corrected, too.
    pub(super) async fn begin(
        nodes: Vec<usize>,
        wall_clock: WrongWallClock,
        cluster: SharedState,
        state: &ClusterState,
    ) -> Result<Recovery, FaultError> {
        let awake: Vec<usize> = nodes.iter().copied().filter(|node| state.processes[*node].ended().is_none()).collect();
        let fault = format!("end of clock of {}", state.joined_names(&nodes));
        let check = ClockCheck { fault, names: state.names(), settings: ClockSettings::RIGHT };

        let healed = Programs::new();
        let readings = BTreeMap::new();
        let mut healing = Healing { nodes, check, wall_clock, cluster, healed, readings, caught_up: None };

        let mut held = HeldNodes::hold(state, &healing.nodes).await;
        let left = healing.left(state);
        let corrected = healing.correct(&left, &mut held.whole).await;
        held.release_changed();

        corrected?;
        Ok(Recovery::pending(healing.finish(state.names_of(&awake))))
    }

    async fn finish(mut self, names: Vec<String>) -> Result<Receipt, FaultError> {
        let mut rounds = 1;
        while rounds < MAX_ROUNDS || self.caught_up.is_some() {
            match self.caught_up {
                Some(moment) => sleep_until(moment).await,
                None => rounds += 1,
            }

            let state = self.cluster.lock().await?;
            let left = self.left(&state);
            if left.is_empty() {
                break;
            }

            let _held = HeldNodes::hold(&state, &self.nodes).await;
            self.correct(&left, &mut Vec::new()).await?;
        }

        Ok(Receipt::new(names, Evidence::Clocks(self.readings.into_values().collect())))
    }

    /// Returns the programs that may still have a hook. Those that a newer clock fault has hit are left to its end.
    fn left(&self, state: &ClusterState) -> Programs {
        let is_hit_again = |node| state.faults().all::<ChangedClocks>().any(|newer| newer.nodes.contains(node));
        let nodes: Vec<usize> = self.nodes.iter().filter(|node| !is_hit_again(*node)).copied().collect();
        &programs(state, &nodes) - &self.healed
    }

    /// Makes one round.
    async fn correct(&mut self, programs: &Programs, nodes: &mut Vec<WholeNode>) -> Result<(), FaultError> {
        let look = ClockReadOptions::default();
        let outcome = self.check.send_with_nodes(programs, ClockCommand::TowardsRight, look, nodes).await?;
        self.wall_clock.time_out_old_waits(&outcome, &self.cluster);

        let now = Instant::now();
        self.caught_up = None;

        for (program, clocks) in &outcome.agreeing {
            self.readings.insert(*program, clocks.reading.clone());
            let Some(left) = clocks.seen.parameters.catching_up else {
                self.healed.insert(*program);
                continue;
            };

            let right = now + Duration::from_nanos((left + MAX_COARSE_LAG).unsigned_abs());
            self.caught_up = self.caught_up.max(Some(right));
        }

        outcome.check()
    }
}
