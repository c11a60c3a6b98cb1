//! Tests that the planted bugs are found: by random faults, or by a script where the window is narrow. With the same
//! seeds and faults, peers without a bug violate nothing.

use std::time::Duration;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::runtime::sim::{Crash, SimOptions, Violation, World, expect_violation, for_each_seed};

use super::chaos::{Trial, scenario, world};
use super::counter_app::{CounterApp, Reply, Request};

/// Time limit for every expectation after the faults have ended.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Expects that random faults find the bug within these seeds, and that peers without it violate nothing.
fn chaos_finds(bug: Bug, trial: &Trial, seeds: std::ops::Range<u64>) {
    let violation = expect_violation(seeds, |seed| scenario(seed, trial, &[bug]).map(drop));
    assert!(!violation.what.starts_with("liveness"), "{violation}");
    for_each_seed(0..violation.seed + 1, |seed| scenario(seed, trial, &[]).map(drop));
}

#[test]
fn a_skipped_truncation_is_found() {
    chaos_finds(Bug::ZabSkipTrunc, &Trial::of(3), 0..40);
}

#[test]
fn an_acknowledgement_before_the_fsync_is_found() {
    chaos_finds(Bug::ZabAckBeforeFsync, &Trial::with_power_losses(3), 0..400);
}

#[test]
fn a_snapshot_that_is_not_written_is_found() {
    chaos_finds(Bug::ZabSnapMemory, &Trial::of(3), 0..100);
}

#[test]
fn a_forgotten_promise_is_found() {
    chaos_finds(Bug::ZabForgetAccepted, &Trial::with_failpoints(3), 0..100);
}

#[test]
fn a_gap_in_the_history_sent_to_followers_is_found() {
    chaos_finds(Bug::ZabLogHole, &Trial::of(5), 0..100);
}

#[test]
fn faults_at_failpoints_find_bugs_with_narrow_windows() {
    for bug in [Bug::ZabEpochBeforeLog, Bug::ZabNewleaderAckEarly] {
        chaos_finds(bug, &Trial::with_failpoints(3), 0..200);
    }
}

/// Three peers in sync, with their roles.
struct Trio {
    world: World<CounterApp>,
    leader: NodeId,
    one: NodeId,
    other: NodeId,
    next: u64,
}

impl Trio {
    fn start(seed: u64, bugs: &[Bug]) -> Result<Trio, Violation> {
        let mut world = world(seed, SimOptions::calm(3), bugs, usize::MAX);
        world.run_until(TIMEOUT, "a leader", |world| world.leader().is_some())?;
        let leader = world.leader().expect("the world ran until there was one");
        let mut others = world.ids().into_iter().filter(|id| *id != leader);
        let one = others.next().expect("three peers");
        let other = others.next().expect("three peers");
        let mut trio = Trio { world, leader, one, other, next: 0 };

        trio.add()?;
        trio.all_have(trio.next)?;
        Ok(trio)
    }

    /// Adds a number at the leader and waits for the reply.
    fn add(&mut self) -> Result<(), Violation> {
        let value = self.submit();
        self.world.run_until(TIMEOUT, "an answer", |world| {
            world.replies().iter().any(|replied| matches!(replied.reply, Reply::Added { value: it, .. } if it == value))
        })
    }

    /// Adds a number at the leader without waiting.
    fn submit(&mut self) -> u64 {
        self.next += 1;
        self.world.request(self.leader, Request::Add(self.next));
        self.next
    }

    fn all_have(&mut self, value: u64) -> Result<(), Violation> {
        self.world.run_until(TIMEOUT, "all deliver it", |world| {
            world.live().iter().all(|(_, app)| app.values.contains(&value))
        })
    }

    /// Ends all faults, adds a number, and expects that all peers have all confirmed numbers.
    fn end(mut self) -> Result<(), Violation> {
        self.world.calm();
        self.world.run_until(TIMEOUT, "a leader in the calm", |world| {
            world.leader().is_some_and(|leader| world.live().iter().all(|(_, app)| app.follows(leader)))
        })?;
        self.leader = self.world.leader().expect("the world ran until there was one");
        self.add()?;
        self.all_have(self.next)?;

        for replied in self.world.take_replies() {
            let Reply::Added { value, zxid } = replied.reply else { continue };
            let lost = |(_, app): &&(NodeId, &CounterApp)| !app.values.contains(&value);
            if let Some((id, _)) = self.world.live().iter().find(lost) {
                let message = format!("durability: {id} lost {value}, which was answered with {zxid}");
                return Err(self.world.violation(message));
            }
        }

        Ok(())
    }
}

/// Expects that the script finds the bug within a few seeds, and that peers without it violate nothing.
fn script_finds(bug: Bug, script: fn(Trio) -> Result<(), Violation>) {
    let seeds = 0..10;
    let run = |seed, bugs: &[Bug]| script(Trio::start(seed, bugs)?);
    let violation = expect_violation(seeds.clone(), |seed| run(seed, &[bug]));
    assert!(!violation.what.starts_with("liveness"), "{violation}");
    for_each_seed(seeds, |seed| run(seed, &[]));
}

/// A follower that lacks transactions is killed during synchronisation, and then elects a leader with the other
/// follower, which has them.
fn a_stale_follower_dies_in_synchronisation(mut trio: Trio) -> Result<(), Violation> {
    let stale = trio.one;
    let complete = trio.other;
    trio.world.crash(stale, Crash::Kill);

    // These transactions are committed without the stale follower.
    for _ in 0..3 {
        trio.add()?;
    }

    trio.world.crash(complete, Crash::Kill);
    let leader = trio.leader;
    trio.world.run_until(TIMEOUT, "the leader gives up", |world| world.leader() != Some(leader))?;

    // With the bug, the stale follower has the new epoch at this failpoint, but not the history.
    trio.world.arm(Failpoint::ZabEpochCurrent, Some(stale), 1);
    trio.world.restart(stale);
    trio.world.run_until(TIMEOUT, "the leader's epoch is durable", |world| world.is_paused(stale))?;

    // Its later epoch then wins the election against the follower that has the transactions.
    trio.world.crash(stale, Crash::Kill);
    trio.world.crash(leader, Crash::Kill);
    trio.world.restart(stale);
    trio.world.restart(complete);
    trio.world.run_until(TIMEOUT, "the two find a leader", |world| world.leader().is_some())?;
    trio.end()
}

#[test]
fn an_epoch_that_is_durable_before_the_log_is_found() {
    script_finds(Bug::ZabEpochBeforeLog, a_stale_follower_dies_in_synchronisation);
}

/// Only the leader has a transaction. Its followers are killed as soon as they have acknowledged it.
fn the_followers_die_when_a_leader_is_established(mut trio: Trio) -> Result<(), Violation> {
    let leader = trio.leader;
    let followers = [trio.one, trio.other];
    for id in followers {
        trio.world.crash(id, Crash::Kill);
    }

    trio.submit();
    trio.world.run_until(TIMEOUT, "the leader gives up", |world| world.leader().is_none())?;

    for id in followers {
        trio.world.arm(Failpoint::ZabNewleaderAcked, Some(id), 1);
        trio.world.restart(id);
    }

    trio.world.run_until(TIMEOUT, "it leads again", |world| {
        world.leader() == Some(leader) && followers.iter().all(|id| world.is_paused(*id))
    })?;

    // The leader has committed the transaction on the followers' word. With the bug, neither has written it.
    for id in trio.world.ids() {
        trio.world.crash(id, Crash::Kill);
    }

    followers.into_iter().for_each(|id| trio.world.restart(id));
    trio.world.run_until(TIMEOUT, "the others find a leader", |world| world.leader().is_some())?;
    trio.end()
}

#[test]
fn a_history_that_is_acknowledged_too_early_is_found() {
    script_finds(Bug::ZabNewleaderAckEarly, the_followers_die_when_a_leader_is_established);
}
