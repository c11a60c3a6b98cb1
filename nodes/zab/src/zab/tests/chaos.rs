//! Tests with random faults: loss, reordering, repetition, one-way cuts, pauses, power losses and kills.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::{ClientId, NodeId};
use grudge_nodes_core::runtime::sim::{Chaos, DurationRange, SimOptions, Violation, World, for_each_seed};
use grudge_testing::seeds;

use super::counter_app::{Config, CounterApp, Reply, Request};
use super::failpoint_faults::FailpointFaults;
use crate::zab::{self, Zxid};

/// Time between two requests.
const STEP: Duration = Duration::from_millis(20);
pub(super) const CHAOS: Duration = Duration::from_secs(10);

pub(super) fn world(seed: u64, options: SimOptions, bugs: &[Bug], compact_above: usize) -> World<CounterApp> {
    let peers: Vec<NodeId> = (1..=options.nodes).map(NodeId).collect();
    let bugs = bugs.to_vec();
    let configure = move |id, life| {
        let zab = zab::ZabConfig { bugs: bugs.clone(), retain: 20, ..zab::ZabConfig::new(id, peers.clone()) };
        Config { zab, life, compact_above }
    };

    let mut world = World::new(seed, configure, options);
    world.invariant("state agreement", |live: &[(NodeId, &CounterApp)]| {
        let mut states: BTreeMap<Zxid, (NodeId, &[u64])> = BTreeMap::new();
        for (id, app) in live {
            let (first, state) = *states.entry(app.delivered()).or_insert((*id, &app.values));
            if state != app.values {
                return Err(format!(
                    "{first} and {id} differ at {}: {state:?} against {:?}",
                    app.delivered(),
                    app.values
                ));
            }
        }

        Ok(())
    });
    world
}

/// The clients' view of the run.
#[derive(Default)]
pub(super) struct Clients {
    next: u64,
    /// The numbers whose addition was confirmed, with their zxids.
    added: BTreeMap<u64, Zxid>,
    /// The latest confirmed zxid at the start of each pending sync.
    syncing: BTreeMap<ClientId, Zxid>,
}

impl Clients {
    fn send_requests(&mut self, world: &mut World<CounterApp>) {
        let nodes = world.ids();
        self.next += 1;
        let node = nodes[(self.next % nodes.len() as u64) as usize];
        world.request(node, Request::Add(self.next));

        if self.next.is_multiple_of(3) {
            let seen = self.added.values().max().copied().unwrap_or_default();
            let node = nodes[(self.next / 3 % nodes.len() as u64) as usize];
            let client = world.request(node, Request::Sync);
            self.syncing.insert(client, seen);
        }
    }

    fn check_replies(&mut self, world: &mut World<CounterApp>) -> Result<(), Violation> {
        for replied in world.take_replies() {
            match replied.reply {
                Reply::Added { value, zxid } => {
                    if !(1..=self.next).contains(&value) {
                        return Err(world.violation(format!("integrity: nobody proposed {value}")));
                    }
                    if self.added.insert(value, zxid).is_some() {
                        return Err(world.violation(format!("integrity: {value} was delivered twice")));
                    }
                }

                Reply::Synced(zxid) => {
                    // A sync must see every addition that was confirmed before it began.
                    let node = replied.node;
                    let seen = self.syncing[&replied.client];
                    if zxid < seen {
                        let message = format!("sync: {node} answers {zxid}, but {seen} was answered before");
                        return Err(world.violation(message));
                    }
                }

                Reply::Refused => {}
            }
        }

        Ok(())
    }
}

impl Clients {
    /// Adds numbers until one of them is delivered everywhere.
    fn reach_all(&mut self, world: &mut World<CounterApp>) -> Result<(), Violation> {
        let first = self.next + 1;
        for _ in 0..20 {
            self.send_requests(world);
            world.run_for(Duration::from_millis(200))?;
            self.check_replies(world)?;

            let delivered = |value: &u64| world.live().iter().all(|(_, app)| app.values.contains(value));
            if (first..=self.next).any(|value| delivered(&value)) {
                return Ok(());
            }
        }

        world.run_until(Duration::ZERO, "a number that was asked in the calm is delivered everywhere", |_| false)
    }
}

/// The conditions of a test.
pub(super) struct Trial {
    pub(super) options: SimOptions,
    pub(super) chaos: Chaos,
    /// The probability that a failpoint is armed in each step.
    pub(super) failpoint_probability: f64,
}

impl Trial {
    /// All kinds of faults at random times.
    pub(super) fn of(nodes: u64) -> Trial {
        Trial { options: SimOptions::nodes(nodes), chaos: Chaos::until(CHAOS), failpoint_probability: 0.0 }
    }

    /// All kinds of faults, also at failpoints.
    pub(super) fn with_failpoints(nodes: u64) -> Trial {
        Trial { failpoint_probability: 0.03, ..Trial::of(nodes) }
    }

    /// Many power losses, with disks so slow that writes are always in flight.
    pub(super) fn with_power_losses(nodes: u64) -> Trial {
        let gap = DurationRange::millis(20, 400);
        let hold = DurationRange::millis(10, 1_500);
        let chaos = Chaos { gap, hold, power_loss: 10, partition: 8, slow_disk: 0, leader: 0.3, ..Chaos::until(CHAOS) };
        Trial {
            options: SimOptions { fsync: DurationRange::millis(20, 100), ..SimOptions::nodes(nodes) },
            chaos,
            failpoint_probability: 0.0,
        }
    }
}

/// Runs random faults, ends them, and expects that a further number is delivered everywhere.
pub(super) fn scenario(seed: u64, trial: &Trial, bugs: &[Bug]) -> Result<Clients, Violation> {
    // Half of the seeds take snapshots, so that followers catch up by SNAP as well as by DIFF.
    let compact_above = if seed.is_multiple_of(2) { 50 } else { usize::MAX };
    let mut world = world(seed, trial.options.clone(), bugs, compact_above);
    let mut clients = Clients::default();
    let mut failpoint_faults = FailpointFaults::new(seed, trial.failpoint_probability, CHAOS);
    world.chaos(trial.chaos.clone());

    while world.now() < CHAOS {
        failpoint_faults.act(&mut world);
        clients.send_requests(&mut world);
        world.run_for(STEP)?;
        clients.check_replies(&mut world)?;
    }

    world.calm();
    clients.reach_all(&mut world)?;
    world.run_for(Duration::from_secs(1))?;
    clients.check_replies(&mut world)?;

    for (id, app) in world.live() {
        let delivered: BTreeSet<u64> = app.values.iter().copied().collect();
        if delivered.len() < app.values.len() {
            return Err(world.violation(format!("integrity: {id} delivered a number twice")));
        }
        if let Some((value, zxid)) = clients.added.iter().find(|(value, _)| !delivered.contains(value)) {
            return Err(world.violation(format!("durability: {id} lost {value}, which was answered with {zxid}")));
        }
        if delivered.last() > Some(&clients.next) {
            return Err(world.violation(format!("integrity: {id} delivered what nobody proposed")));
        }
    }

    Ok(clients)
}

#[test]
fn three_peers_survive_all_faults() {
    for_each_seed(seeds(0..150), |seed| scenario(seed, &Trial::of(3), &[]).map(drop));
}

#[test]
fn five_peers_survive_all_faults() {
    for_each_seed(seeds(1_000..1_100), |seed| scenario(seed, &Trial::of(5), &[]).map(drop));
}

#[test]
fn five_peers_survive_network_faults() {
    let trial = Trial { chaos: Chaos::network(CHAOS), ..Trial::of(5) };
    for_each_seed(seeds(2_000..2_050), |seed| scenario(seed, &trial, &[]).map(drop));
}

#[test]
fn slow_disks_and_frequent_power_losses_are_survived() {
    for_each_seed(seeds(3_000..3_050), |seed| scenario(seed, &Trial::with_power_losses(3), &[]).map(drop));
}

#[test]
fn faults_at_failpoints_are_survived() {
    for_each_seed(seeds(4_000..4_100), |seed| scenario(seed, &Trial::with_failpoints(3), &[]).map(drop));
    for_each_seed(seeds(5_000..5_050), |seed| scenario(seed, &Trial::with_failpoints(5), &[]).map(drop));
}

#[test]
fn chaos_leaves_enough_time_for_work() {
    let answered = scenario(1, &Trial::of(3), &[]).map(|clients| clients.added.len());
    assert!(answered.as_ref().is_ok_and(|answered| *answered > 100), "{answered:?} numbers of 500 were answered");
}
