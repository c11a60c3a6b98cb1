//! Tests of the simulator with a toy protocol: the node with the lowest number sequences values for all nodes, with
//! optional defects.

mod clients;
mod failpoints;
mod faults;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::*;
use crate::replica::agreement::ReplicaInvariants;
use crate::replica::audit::{Audit, ensure};
use crate::replica::failpoint::Failpoint;
use crate::replica::{ClientId, Input, NodeId, Output, PersistentState, Replica, ReplicaEvent, Time};
use crate::storage::wal::Recovered;

/// On a request for this value the toy writes it, reaches a failpoint, writes the next value and replies.
const POINTED: u64 = 9_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    None,
    /// Followers apply all values that arrive, even with gaps.
    Holes,
    /// The reply is pushed before the write.
    AnswersBeforeWrite,
    /// Every node reports that it leads.
    AllLead,
    /// The replica panics at the third value.
    Panics,
    /// A restart drops the last value.
    Forgets,
    /// The leader reports its role only once. Otherwise it does at every tick, by which tests count these.
    ReportsOnce,
}

#[derive(Clone, Debug)]
struct Config {
    id: NodeId,
    peers: Vec<NodeId>,
    flaw: Flaw,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Message {
    Value { position: u64, value: u64 },
    Want { from: u64 },
}

/// Node 1 appends values; the others repeatedly request those that they lack.
#[derive(Debug)]
struct Toy {
    config: Config,
    log: Vec<u64>,
    reported: usize,
    has_led: bool,
    wake: Time,
    early: BTreeMap<u64, u64>,
}

impl Toy {
    fn leads(&self) -> bool {
        self.config.id == NodeId(1)
    }

    fn apply_at_once(&mut self, position: u64, digest: u64, out: &mut Vec<Output<Self>>) {
        if position > self.reported as u64 {
            self.reported = position as usize;
            out.push(Output::Event(ReplicaEvent::Applied { position, digest }));
        }
    }

    fn apply(&mut self, out: &mut Vec<Output<Self>>) {
        while self.reported < self.log.len() {
            let digest = self.log[self.reported];
            self.reported += 1;
            out.push(Output::Event(ReplicaEvent::Applied { position: self.reported as u64, digest }));
        }
    }
}

impl Replica for Toy {
    type Config = Config;
    type Record = u64;
    type Message = Message;
    type Request = u64;
    type Reply = u64;

    fn recover(config: Config, now: Time, Recovered { mut records, .. }: Recovered<u64>) -> Self {
        records.pop_if(|_| config.flaw == Flaw::Forgets);
        Toy { config, log: records, reported: 0, has_led: false, wake: now, early: BTreeMap::new() }
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Vec<Output<Self>>) {
        self.apply(out);
        match input {
            Input::Tick if now >= self.wake => {
                self.wake = now + Duration::from_millis(20);
                if self.leads() || self.config.flaw == Flaw::AllLead {
                    if !self.has_led || self.config.flaw != Flaw::ReportsOnce {
                        out.push(Output::Event(ReplicaEvent::Leading { epoch: 1 }));
                    }
                    self.has_led = true;
                } else {
                    let from = self.log.len() as u64;
                    out.push(Output::Send { to: NodeId(1), message: Message::Want { from } });
                }
            }
            Input::Request { client, request: POINTED } if self.leads() => {
                self.log.extend([POINTED, POINTED + 1]);
                out.push(Output::Persist(vec![POINTED]));
                out.push(Output::Event(ReplicaEvent::Reached(Failpoint::RaftElected)));
                out.push(Output::Persist(vec![POINTED + 1]));
                out.push(Output::Reply { client, reply: self.log.len() as u64 });
            }
            Input::Request { client, request } if self.leads() => {
                assert!(self.config.flaw != Flaw::Panics || self.log.len() < 2, "the third value is one too many");
                self.log.push(request);
                let position = self.log.len() as u64;
                if self.config.flaw == Flaw::AnswersBeforeWrite {
                    out.push(Output::Reply { client, reply: position });
                    self.apply(out);
                }

                out.push(Output::Persist(vec![request]));
                out.push(Output::Reply { client, reply: position });
                self.apply(out);

                for &to in &self.config.peers {
                    out.push(Output::Send { to, message: Message::Value { position, value: request } });
                }
            }
            Input::Message { from, message: Message::Want { from: position } } => {
                for (value, position) in self.log.iter().skip(position as usize).zip(position + 1..) {
                    out.push(Output::Send { to: from, message: Message::Value { position, value: *value } });
                }
            }
            Input::Message { message: Message::Value { position, value }, .. } if self.config.flaw == Flaw::Holes => {
                self.apply_at_once(position, value, out);
            }
            Input::Message { message: Message::Value { position, value }, .. } => {
                self.early.insert(position, value);
                while let Some(value) = self.early.remove(&(self.log.len() as u64 + 1)) {
                    self.log.push(value);
                    out.push(Output::Persist(vec![value]));
                    self.apply(out);
                }
            }
            _ => {}
        }
    }

    fn wake(&self) -> Time {
        self.wake
    }

    fn audit(cluster: &[&Toy]) -> Audit {
        let holds = cluster.iter().all(|toy| toy.log.last() != Some(&(POINTED + 1)));
        ensure(NodeId(1), holds, "no log ends just after the failpoint")
    }

    fn persistent_state(&self) -> PersistentState {
        PersistentState::default().with("last value", self.log.last())
    }
}

fn world(seed: u64, flaw: Flaw, options: SimOptions) -> World<Toy> {
    let nodes = options.nodes;
    let configure =
        move |id, _life| Config { id, peers: (1..=nodes).map(NodeId).filter(|&peer| peer != id).collect(), flaw };
    World::new(seed, configure, options)
}

/// Adds values during random faults, and expects that all nodes converge afterwards.
fn scenario(seed: u64, flaw: Flaw) -> Result<World<Toy>, Violation> {
    let mut world = world(seed, flaw, SimOptions { trace_lines: 100_000, ..SimOptions::nodes(3) });
    world.chaos(Chaos::until(Duration::from_secs(8)));

    for value in 1..=200 {
        world.request(NodeId(1), value * 1_000 + seed);
        world.run_for(Duration::from_millis(40))?;
    }

    world.calm();
    world.run_until(Duration::from_secs(5), "all nodes have the first node's log", |world| {
        let longest = world.agreement().highest();
        world.ids().into_iter().all(|node| world.agreement().position(node) == longest)
    })?;
    Ok(world)
}

#[test]
fn a_replica_without_flaw_survives_all_faults() {
    for_each_seed(0..20, |seed| scenario(seed, Flaw::None).map(drop));
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    let first = scenario(7, Flaw::None).expect("the toy is right").trace();
    let again = scenario(7, Flaw::None).expect("the toy is right").trace();
    assert!(first == again, "two runs of one seed differ");
    let other = scenario(8, Flaw::None).expect("the toy is right").trace();
    assert!(first != other, "two seeds give one run");
}

#[test]
fn chaos_draws_every_kind_of_fault() {
    let traces: Vec<String> =
        (0..10).map(|seed| scenario(seed, Flaw::None).expect("the toy is right").trace()).collect();
    for fault in ["PowerLoss", "Kill", "cut", "healed", "paused", "resumed", "lost", "slower: 49", "slower: 0"] {
        assert!(traces.iter().any(|trace| trace.contains(fault)), "no {fault} in ten runs");
    }
}

#[test]
fn a_position_left_out_is_seen() {
    let violation = expect_violation(0..20, |seed| scenario(seed, Flaw::Holes).map(drop));
    assert!(violation.what.starts_with("prefix:"), "{violation}");
    assert!(violation.to_string().contains(&format!("GRUDGE_SEED={} cargo test", violation.seed)), "{violation}");
    let test = std::thread::current().name().filter(|name| *name != "main").map(str::to_owned).unwrap_or_default();
    assert!(violation.to_string().contains(&test), "{violation}");
}

#[test]
fn an_answer_before_its_write_is_seen_when_the_power_fails() {
    let violation = expect_violation(0..20, |seed| scenario(seed, Flaw::AnswersBeforeWrite).map(drop));
    assert!(violation.what.starts_with("agreement:"), "{violation}");
}

#[test]
fn two_leaders_of_one_epoch_are_seen() {
    let violation = expect_violation(0..1, |seed| scenario(seed, Flaw::AllLead).map(drop));
    assert!(violation.what.starts_with("leader uniqueness:"), "{violation}");
}

#[test]
fn a_panic_is_a_violation_with_its_message() {
    let violation = expect_violation(0..1, |seed| scenario(seed, Flaw::Panics).map(drop));
    assert!(violation.what.contains("the third value is one too many"), "{violation}");
}

#[test]
fn a_barrier_holds_the_answer_until_the_write_is_durable() {
    let mut world = world(1, Flaw::None, SimOptions { fsync: DurationRange::millis(30, 30), ..SimOptions::calm(2) });
    let client = world.request(NodeId(1), 5);
    world.run_for(Duration::from_millis(29)).expect("the toy is right");
    assert!(world.replies().is_empty());
    assert!(world.durable(NodeId(1)).is_empty());

    world.run_for(Duration::from_millis(2)).expect("the toy is right");
    let replies = world.take_replies();
    assert_eq!((replies.len(), replies[0].client, replies[0].at), (1, client, Duration::from_millis(30)));
    assert_eq!(world.durable(NodeId(1)), [5]);
}

#[test]
fn one_fsync_covers_what_was_queued_before_it() {
    let mut world = world(1, Flaw::None, SimOptions { fsync: DurationRange::millis(30, 30), ..SimOptions::calm(1) });
    for value in 1..=10 {
        world.request(NodeId(1), value);
    }

    world.run_for(Duration::from_millis(61)).expect("the toy is right");
    let times: Vec<u128> = world.take_replies().iter().map(|reply| reply.at.as_millis()).collect();
    assert_eq!(times, [30, 60, 60, 60, 60, 60, 60, 60, 60, 60], "the first alone, the other nine together");
}

#[test]
fn a_power_loss_takes_the_volatile_tail_and_its_answers() {
    for_each_seed(0..50, |seed| {
        let mut world =
            world(seed, Flaw::None, SimOptions { fsync: DurationRange::millis(30, 30), ..SimOptions::calm(1) });
        world.request(NodeId(1), 1);
        world.run_for(Duration::from_millis(31))?;
        world.take_replies();
        world.request(NodeId(1), 2);
        world.request(NodeId(1), 3);
        world.crash(NodeId(1), Crash::PowerLoss);
        world.run_for(Duration::from_secs(1))?;
        assert!(world.replies().is_empty(), "an answer left a dead node");

        let left = world.durable(NodeId(1));
        assert!([1, 2, 3].starts_with(&left) && !left.is_empty(), "not a prefix with all that was fsynced: {left:?}");
        Ok(())
    });
}

#[test]
fn a_killed_process_leaves_records_that_a_power_loss_still_takes() {
    let mut left = Vec::from_iter((0..50).map(|seed| {
        let mut world = world(seed, Flaw::None, SimOptions::calm(1));
        world.request(NodeId(1), 1);
        [Crash::Kill, Crash::PowerLoss].map(|how| {
            world.crash(NodeId(1), how);
            world.durable(NodeId(1)).len()
        })
    }));

    left.sort_unstable();
    left.dedup();
    assert_eq!(left, [[0, 0], [1, 0], [1, 1]]);
}

#[test]
fn a_cut_is_one_way_and_a_pause_delays() {
    let mut world = world(3, Flaw::None, SimOptions::calm(2));
    world.cut([DirectedLink { from: NodeId(1), to: NodeId(2) }]);
    world.request(NodeId(1), 9);
    world.run_for(Duration::from_secs(1)).expect("the toy is right");
    assert_eq!(world.agreement().position(NodeId(2)), 0, "a message came through a cut");

    world.heal();
    world.pause(NodeId(2));
    world.run_for(Duration::from_secs(1)).expect("the toy is right");
    assert_eq!(world.agreement().position(NodeId(2)), 0, "a paused process works");

    world.resume(NodeId(2));
    let arrived = |world: &World<Toy>| world.agreement().position(NodeId(2)) == 1;
    world.run_until(Duration::from_secs(1), "the value arrives", arrived).expect("it arrives after the pause");
    let stuck = world.run_until(Duration::from_millis(100), "a value nobody wrote", |_| false).unwrap_err();
    assert!(stuck.what.contains("liveness: not within 100ms: a value nobody wrote"), "{stuck}");
}

#[test]
fn a_paused_process_answers_when_it_goes_on() {
    let mut world = world(3, Flaw::None, SimOptions::calm(1));
    world.pause(NodeId(1));
    world.request(NodeId(1), 1);
    world.run_for(Duration::from_secs(1)).expect("the toy is right");
    assert!(world.replies().is_empty());

    world.resume(NodeId(1));
    world.run_for(Duration::from_secs(1)).expect("the toy is right");
    assert!(world.take_replies().iter().all(|reply| reply.at > Duration::from_secs(1)));
    assert_eq!(world.durable(NodeId(1)), [1]);
}

#[test]
fn a_conversation_ends_with_its_node() {
    let mut world = world(3, Flaw::None, SimOptions::calm(1));
    let client = world.request(NodeId(1), 1);
    world.run_for(Duration::from_secs(1)).expect("the toy is right");
    world.request_as(client, 2);
    world.crash(NodeId(1), Crash::Kill);
    world.restart(NodeId(1));
    world.request_as(client, 3);
    world.run_for(Duration::from_secs(1)).expect("the toy is right");
    assert_eq!(world.take_replies().len(), 1);
    assert_eq!(world.replica(NodeId(1)).map(|toy| toy.log.contains(&3)), Some(false), "a dead node's client was heard");
}

#[test]
fn replicas_apply_the_same_entries() {
    let applied = |position| ReplicaEvent::Applied { position, digest: position };
    let first = NodeId(1);
    let second = NodeId(2);
    let third = NodeId(3);
    let mut agreement = ReplicaInvariants::default();

    for position in 1..=4 {
        agreement.observe(first, &applied(position)).expect("in order");
    }

    agreement.observe(second, &ReplicaEvent::Restored { position: 4 }).expect("a snapshot");
    agreement.observe(second, &applied(5)).expect("after its snapshot");
    agreement.observe(first, &applied(6)).expect_err("5 is missing");
    agreement.observe(second, &applied(8)).expect("zxids have gaps");

    let inserted = agreement
        .observe(third, &ReplicaEvent::Restored { position: 5 })
        .and_then(|()| agreement.observe(third, &applied(7)));
    assert!(inserted.expect_err("7 was left out by n2").contains("had been applied directly after"));

    agreement.new_incarnation(second);
    agreement.observe(second, &applied(1)).expect("a new life begins again");
    agreement.observe(second, &applied(1)).expect_err("not twice");
    agreement.observe(third, &ReplicaEvent::Applied { position: 6, digest: 0 }).expect_err("left out by n2");
}

/// Restarts a single node so long after it was given a value.
fn restart_after(wait: Duration, flaw: Flaw) -> Result<(), Violation> {
    let mut world = world(1, flaw, SimOptions::calm(1));
    world.request(NodeId(1), 7);
    world.run_for(wait)?;

    world.crash(NodeId(1), Crash::PowerLoss);
    world.restart(NodeId(1));
    world.run_for(Duration::ZERO)
}

#[test]
fn a_restart_that_loses_a_durable_value_is_a_violation() {
    let violation = restart_after(Duration::from_secs(1), Flaw::Forgets).expect_err("the value was durable");
    assert_eq!(violation.kind, ViolationKind::ForgottenState);
    assert!(violation.what.ends_with("its last value was Some(7), and is now None"), "{}", violation.what);
}

#[test]
fn a_restart_during_a_write_may_lose_its_value() {
    restart_after(Duration::ZERO, Flaw::Forgets).expect("the value was not durable");
}

#[test]
fn an_invariant_of_the_caller_is_asserted_after_each_step() {
    let mut world = world(1, Flaw::None, SimOptions::calm(1));
    world.invariant("short log", |live| match live.iter().find(|(_, toy)| toy.log.len() > 3) {
        Some((node, toy)) => Err(format!("{node} has {} values", toy.log.len())),
        None => Ok(()),
    });

    for value in 0..3 {
        world.request(NodeId(1), value);
    }

    world.run_for(Duration::from_secs(1)).expect("three are allowed");
    world.request(NodeId(1), 3);
    let violation = world.run_for(Duration::ZERO).expect_err("four are not");
    assert_eq!(violation.what, "short log: n1 has 4 values");
    assert_eq!(world.request(NodeId(1), 4), ClientId(5));
    assert_eq!(world.run_for(Duration::from_secs(1)).expect_err("it stays broken"), violation);
}

fn await_stable_roles(flaw: Flaw) -> Result<(), Violation> {
    let mut world = world(1, flaw, SimOptions::calm(3));
    world.await_stable_roles(Duration::from_secs(10))?;
    world.run_for(Duration::ZERO)
}

#[test]
fn an_idle_cluster_that_keeps_electing_is_a_violation() {
    let violation = await_stable_roles(Flaw::None).expect_err("it takes the lead at every tick");
    assert_eq!(violation.kind, ViolationKind::Unfinished);
}

#[test]
fn an_idle_cluster_may_elect_once() {
    await_stable_roles(Flaw::ReportsOnce).expect("the leader stays");
}

#[test]
fn a_wrong_state_at_a_failpoint_is_seen_although_the_next_step_ends_it() {
    let mut world = world(1, Flaw::None, SimOptions::calm(1));
    world.begin_audits(Scrutiny::States);
    for value in [1, POINTED, 2] {
        world.request(NodeId(1), value);
    }

    let violation = world.run_for(Duration::from_secs(1)).expect_err("the toy's invariant forbids that value");
    assert_eq!(violation.kind, ViolationKind::Audit);
}
