//! Each seeded bug is found with suitable faults, and the correct replica passes with the same ones.

use std::ops::Range;
use std::time::Duration;

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::runtime::sim::{
    Chaos, DurationRange, SimOptions, Violation, World, expect_violation, for_each_seed,
};

use super::cluster::{Clients, Setup, Workload, elect, world};
use super::failpoint_scripts::{Fault, Nemesis, Script};
use super::lease_clients::LeaseClients;
use crate::kv::{Compaction, KvReplica};

/// A scenario: the clients and the faults.
#[derive(Clone, Copy, Debug)]
struct Case {
    nodes: u64,
    workload: WorkloadKind,
    faults: Faults,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WorkloadKind {
    Registers,
    Leases,
}

#[derive(Clone, Copy, Debug)]
enum Faults {
    Chaos(fn(Duration) -> Chaos),
    AtFailpoints(&'static [Script]),
}

/// Restarts the voters right after an election: they forget their votes, and the former leader asks for them.
const VOTE_LOST: Case = at_failpoints(3, &[&[(Failpoint::RaftElected, Fault::RestartOthers)]]);
/// Figure 8 of the Raft paper: the second leader is isolated with its first entry; the first one returns, commits an
/// entry of its old term, and is killed.
const COMMIT_OLD_TERM: Case =
    at_failpoints(3, &[&[(Failpoint::RaftElected, Fault::Isolate), (Failpoint::RaftEstablished, Fault::Kill)]]);
const READID_REUSE: Case = Case { nodes: 3, workload: WorkloadKind::Registers, faults: Faults::Chaos(leader_pauses) };
const INDEX_EARLY: Case = at_failpoints(3, &[&[(Failpoint::RaftSnapshotTaken, Fault::Kill)]]);
const OLD_LEADER: Case = Case { nodes: 3, workload: WorkloadKind::Leases, faults: Faults::Chaos(leader_pauses) };
const NO_EXTEND: Case = Case { nodes: 3, workload: WorkloadKind::Leases, faults: Faults::Chaos(leader_kills) };
/// All faults at all failpoints, for correct replicas.
const ALL_FAILPOINTS: &[Script] = &[
    &[(Failpoint::RaftVoted, Fault::Pause), (Failpoint::RaftElected, Fault::Kill)],
    &[(Failpoint::RaftVoted, Fault::Kill), (Failpoint::RaftVoted, Fault::Isolate)],
    &[(Failpoint::RaftElected, Fault::Pause), (Failpoint::RaftElected, Fault::RestartOthers)],
    &[(Failpoint::RaftElected, Fault::Isolate), (Failpoint::RaftEstablished, Fault::Pause)],
    &[(Failpoint::RaftEstablished, Fault::RestartOthers), (Failpoint::RaftSnapshotTaken, Fault::Kill)],
    &[(Failpoint::RaftSnapshotTaken, Fault::Isolate), (Failpoint::RaftSnapshotInstalled, Fault::Kill)],
    &[(Failpoint::RaftSnapshotInstalled, Fault::Pause), (Failpoint::RaftElected, Fault::Kill)],
];

const fn at_failpoints(nodes: u64, scripts: &'static [Script]) -> Case {
    Case { nodes, workload: WorkloadKind::Registers, faults: Faults::AtFailpoints(scripts) }
}

/// Pauses leaders, mostly for longer than the shortest lease.
fn leader_pauses(until: Duration) -> Chaos {
    let only = Chaos { power_loss: 0, blackout: 0, kill: 0, partition: 0, slow_disk: 0, ..Chaos::until(until) };
    Chaos { leader: 1.0, gap: DurationRange::millis(800, 2_000), hold: DurationRange::millis(300, 3_500), ..only }
}

/// Kills one leader after the other.
fn leader_kills(until: Duration) -> Chaos {
    let only = Chaos { power_loss: 0, blackout: 0, pause: 0, partition: 0, slow_disk: 0, ..Chaos::until(until) };
    Chaos { leader: 1.0, gap: DurationRange::millis(300, 1_500), hold: DurationRange::millis(10, 900), ..only }
}

/// Runs a scenario and returns the number of successful calls.
fn run(seed: u64, case: Case, bug: Option<Bug>) -> Result<usize, Violation> {
    let setup = Setup { bugs: bug.into_iter().collect(), compaction: Some(Compaction::every(50)) };
    let mut world = world(seed, SimOptions::nodes(case.nodes), setup);
    match case.workload {
        WorkloadKind::Registers => {
            let mut clients = Clients::new(seed, case.nodes, 6);
            run_with_faults(seed, case.faults, &mut world, &mut clients)?;
            for node in world.ids() {
                clients.read_all(&mut world, node)?;
            }
            result(&world, &clients)
        }
        WorkloadKind::Leases => {
            let mut clients = LeaseClients::new(seed, case.nodes, 6);
            run_with_faults(seed, case.faults, &mut world, &mut clients)?;
            result(&world, &clients)
        }
    }
}

fn result(world: &World<KvReplica>, workload: &impl Workload) -> Result<usize, Violation> {
    workload.check().map_err(|what| world.violation(what))?;
    Ok(workload.done())
}

/// Runs the clients with faults, and then for a while without.
fn run_with_faults(
    seed: u64,
    faults: Faults,
    world: &mut World<KvReplica>,
    workload: &mut impl Workload,
) -> Result<(), Violation> {
    elect(world)?;
    match faults {
        Faults::Chaos(chaos) => {
            let end = world.now() + Duration::from_secs(8);
            world.chaos(chaos(end));
            workload.run_until(world, end)?;
        }
        Faults::AtFailpoints(scripts) => {
            let mut nemesis = Nemesis::new(seed, scripts);
            for _ in 0..4 {
                nemesis.round(world, workload)?;
            }
        }
    }

    world.calm();
    elect(world)?;
    let end = world.now() + Duration::from_millis(500);
    workload.run_until(world, end)
}

/// Checks that a bug is found, and that the correct replica passes with the same faults.
fn assert_found(bug: Bug, case: Case, seeds: Range<u64>, expected: &str) {
    let violation = expect_violation(seeds.clone(), |seed| run(seed, case, Some(bug)).map(drop));
    assert!(violation.what.contains(expected), "{violation}");
    assert_survived(case, seeds);
}

fn assert_survived(case: Case, seeds: Range<u64>) {
    let seeds = grudge_testing::seeds(seeds);
    let mut done = 0;
    let count = seeds.end - seeds.start;
    for_each_seed(seeds, |seed| {
        done += run(seed, case, None)?;
        Ok(())
    });

    // A run in which the clients got nothing done would pass any check.
    assert!(done > 20 * usize::try_from(count).expect("few"), "only {done} calls of clients: nothing was tested");
}

#[test]
fn raft_vote_lost_is_found() {
    assert_found(Bug::RaftVoteLost, VOTE_LOST, 0..20, "election safety");
}

#[test]
fn raft_commit_old_term_is_found() {
    assert_found(Bug::RaftCommitOldTerm, COMMIT_OLD_TERM, 0..20, "leader completeness");
}

#[test]
fn raft_readid_reuse_is_found() {
    assert_found(Bug::RaftReadidReuse, READID_REUSE, 0..100, "linearizability");
}

#[test]
fn kv_index_early_is_found() {
    assert_found(Bug::KvIndexEarly, INDEX_EARLY, 0..20, "has a state with digest");
}

#[test]
fn lease_old_leader_is_found() {
    assert_found(Bug::LeaseOldLeader, OLD_LEADER, 0..40, "before its time");
}

#[test]
fn lease_no_extend_is_found() {
    assert_found(Bug::LeaseNoExtend, NO_EXTEND, 0..20, "before its time");
}

#[test]
fn faults_at_all_failpoints_are_survived() {
    for (nodes, seeds) in [(3, 4_000..4_040), (5, 5_000..5_020)] {
        let case = at_failpoints(nodes, ALL_FAILPOINTS);
        assert_survived(case, seeds.clone());
        assert_survived(Case { workload: WorkloadKind::Leases, ..case }, seeds);
    }
}
