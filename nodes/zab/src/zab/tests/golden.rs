//! Scenarios whose transcripts are compared with snapshots.

use bytes::Bytes;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::{NodeId, Time};
use insta::assert_snapshot;

use super::ensemble::{Ensemble, Show};
use crate::zab::message::{Nonce, Notification, PeerState, Vote};
use crate::zab::{ZabError, ZabInput, ZabMessage, ZabRole, ZabStatus, Zxid};

/// Starts three peers, and lets their leader n3 commit one transaction. The transcript is still empty.
fn three_in_sync(show: Show) -> Ensemble {
    let mut ensemble = Ensemble::new(3, show);
    ensemble.start(1..=3);
    ensemble.run(300);
    ensemble.propose(3, "a");
    ensemble.run(10);
    ensemble.take();
    ensemble
}

#[test]
fn fresh_election_of_three() {
    let mut ensemble = Ensemble::new(3, Show::Votes);
    ensemble.start(1..=3);
    ensemble.run(100);

    assert_snapshot!(ensemble.take());
}

#[test]
fn fresh_election_of_five_while_two_are_down() {
    let mut ensemble = Ensemble::new(5, Show::Links);
    ensemble.start([1, 2, 3]);
    ensemble.run(400);

    assert_snapshot!(ensemble.take());
}

#[test]
fn a_better_vote_in_time_changes_the_outcome() {
    let mut ensemble = Ensemble::new(3, Show::States);
    ensemble.start([1, 2]);
    ensemble.run(150);
    ensemble.start([3]);
    ensemble.run(400);

    assert_snapshot!(ensemble.take());
}

#[test]
fn a_late_joiner_follows_the_leader_that_is_there() {
    let mut ensemble = Ensemble::new(3, Show::Votes);
    ensemble.show = Show::States;
    ensemble.start([1, 2]);
    ensemble.run(400);
    ensemble.propose(2, "a");
    ensemble.run(100);
    ensemble.take();

    ensemble.show = Show::Votes;
    ensemble.start([3]);
    ensemble.run(100);

    assert_snapshot!(ensemble.take());
}

#[test]
fn broadcast_of_one_transaction() {
    let mut ensemble = three_in_sync(Show::Links);
    ensemble.propose(3, "b");
    ensemble.run(20);

    assert_snapshot!(ensemble.take());
}

#[test]
fn transactions_that_come_during_a_write_are_broadcast_together() {
    let mut ensemble = three_in_sync(Show::Links);
    ensemble.propose_all(3, &["b", "c", "d"]);
    ensemble.run(20);

    assert_snapshot!(ensemble.take());
}

#[test]
fn a_leader_that_is_cut_off_has_a_successor() {
    let mut ensemble = three_in_sync(Show::States);
    ensemble.isolate(3);
    ensemble.run(1_500);

    assert_snapshot!(ensemble.take());
}

#[test]
fn a_proposal_of_a_leader_that_was_cut_off_is_truncated() {
    let mut ensemble = three_in_sync(Show::States);
    ensemble.isolate(3);
    ensemble.propose(3, "lost");
    ensemble.run(1_500);
    ensemble.propose(2, "b");
    ensemble.run(10);
    ensemble.take();

    ensemble.show = Show::Links;
    ensemble.heal();
    ensemble.run(500);

    assert_snapshot!(ensemble.take());
    assert_eq!(ensemble.log(3), [Zxid::new(1, 1), Zxid::new(2, 1)]);
}

#[test]
fn with_skip_trunc_the_lost_proposal_comes_back() {
    let mut ensemble = Ensemble::new(3, Show::States).plant(Bug::ZabSkipTrunc);
    ensemble.start(1..=3);
    ensemble.run(300);
    ensemble.isolate(3);
    ensemble.propose(3, "lost");
    ensemble.run(1_500);
    ensemble.propose(2, "b");
    ensemble.run(10);
    ensemble.take();

    ensemble.heal();
    ensemble.run(500);

    assert_snapshot!(ensemble.take());
}

#[test]
fn a_proposal_that_a_quorum_logged_survives_its_leader() {
    let mut ensemble = three_in_sync(Show::States);
    ensemble.propose(3, "b");

    // The proposal is in flight to both followers, and the leader crashes before they acknowledge it.
    ensemble.run(1);
    ensemble.stop(3);
    ensemble.run(1_500);

    assert_snapshot!(ensemble.take());
}

#[test]
fn a_follower_that_is_behind_gets_a_diff() {
    let mut ensemble = three_in_sync(Show::States);
    ensemble.stop(1);
    ensemble.propose(3, "b");
    ensemble.propose(3, "c");
    ensemble.run(10);
    ensemble.take();

    ensemble.show = Show::Links;
    ensemble.start([1]);
    ensemble.run(300);

    assert_snapshot!(ensemble.take());
}

#[test]
fn a_follower_that_is_far_behind_gets_a_snapshot() {
    let mut ensemble = three_in_sync(Show::States);
    ensemble.stop(1);
    ensemble.propose(3, "b");
    ensemble.run(10);
    ensemble.compact(3);
    ensemble.propose(3, "c");
    ensemble.run(10);
    ensemble.take();

    ensemble.show = Show::Links;
    ensemble.start([1]);
    ensemble.run(300);

    assert_snapshot!(ensemble.take());
}

#[test]
fn all_restart_and_replay_their_logs() {
    let mut ensemble = three_in_sync(Show::States);
    ensemble.propose(3, "b");
    ensemble.run(10);
    ensemble.compact(2);

    for id in 1..=3 {
        ensemble.stop(id);
    }

    ensemble.start(1..=3);
    ensemble.run(300);

    assert_snapshot!(ensemble.take());
}

#[test]
fn a_leader_without_a_quorum_gives_up() {
    let mut ensemble = three_in_sync(Show::States);
    ensemble.stop(1);
    ensemble.stop(2);
    ensemble.run(800);

    assert_snapshot!(ensemble.take());
}

#[test]
fn an_exhausted_counter_forces_an_election() {
    let mut ensemble = three_in_sync(Show::States);
    let ZabRole::Leading(leader) = &mut ensemble.peer(3).role else { panic!("n3 leads") };
    leader.counter = u32::MAX;
    ensemble.propose(3, "one too many");
    ensemble.run(500);

    assert_snapshot!(ensemble.take());
}

#[test]
fn an_observer_is_informed_of_what_is_committed() {
    let mut ensemble = Ensemble::new(3, Show::Links).with_voters(2);
    ensemble.start(1..=3);
    ensemble.run(300);
    ensemble.take();

    ensemble.propose(2, "a");
    ensemble.run(10);
    assert_snapshot!(ensemble.take());
}

#[test]
fn a_change_of_voters_takes_two_transactions_and_may_retire_the_leader() {
    let mut ensemble = three_in_sync(Show::States);
    ensemble.reconfigure(3, &[1, 2]);
    ensemble.reconfigure(3, &[1]);
    ensemble.run(300);

    assert_snapshot!(ensemble.take());
}

#[test]
fn a_leader_that_is_cut_off_cannot_make_itself_the_only_voter() {
    let mut ensemble = three_in_sync(Show::States);
    ensemble.isolate(3);
    ensemble.reconfigure(3, &[3]);
    ensemble.run(1500);

    let transcript = ensemble.take();
    assert!(!transcript.contains("delivers") && transcript.contains("n3 is LOOKING"), "{transcript}");
}

#[test]
fn a_leader_steps_down_when_too_much_waits_for_its_disk() {
    let mut ensemble = three_in_sync(Show::States);
    let now = ensemble.now();
    let leader = ensemble.peer(3);
    let megabyte = Bytes::from(vec![0; 1 << 20]);

    // The effects are dropped, so no write ever ends.
    let refusal = (0..300).find_map(|_| leader.propose(now, megabyte.clone(), &mut Vec::new()).err());
    assert_eq!((refusal, leader.status()), (Some(ZabError::DiskStalled), ZabStatus::Looking));
}

#[test]
fn a_peer_alone_is_a_quorum() {
    let mut ensemble = Ensemble::new(1, Show::Votes);
    ensemble.start([1]);
    ensemble.run(10);
    ensemble.propose(1, "a");
    ensemble.peer(1).barrier(7, &mut Vec::new()).expect("it leads");

    assert_snapshot!(ensemble.take());
}

fn notification(count: u64, round: u64, leader: u64) -> ZabMessage {
    let vote = Vote { epoch: 0, zxid: Zxid::ZERO, is_voter: true, leader: NodeId(leader) };
    let nonce = Nonce { life: 1, count };

    let members = crate::zab::ZabConfig::new(NodeId(2), (1..=3).map(NodeId).collect()).founders();
    let address = members.0[&NodeId(2)].peer.clone();
    let configuration = crate::zab::Configuration { members, ..Default::default() }.into();
    ZabMessage::Notification(Notification { nonce, round, standing: PeerState::Looking, vote, configuration, address })
}

/// Starts only n1 of three peers, and returns its replies to notifications of n2, each given as its number, its round
/// and the leader that it votes for.
fn answers(notifications: &[(u64, u64, u64)]) -> Vec<String> {
    let mut ensemble = Ensemble::new(3, Show::Votes);
    ensemble.start([1]);
    let now = Time::ZERO;
    let mut replies = Vec::new();

    for (count, round, leader) in notifications {
        let mut effects = Vec::new();
        let message = notification(*count, *round, *leader);
        ensemble.peer(1).step(now, ZabInput::Message { from: NodeId(2), message }, &mut effects);
        replies.extend(effects.iter().filter_map(|effect| match effect {
            crate::zab::ZabEffect::Send { to, message: ZabMessage::Notification(n) } => {
                Some(format!("to {to}: round {} for {}", n.round, n.vote.leader))
            }
            _ => None,
        }));
    }

    replies
}

#[test]
fn a_better_vote_is_adopted_and_broadcast() {
    assert_eq!(answers(&[(1, 1, 2)]), ["to n2: round 1 for n2", "to n3: round 1 for n2"]);
}

#[test]
fn a_repeated_or_overtaken_notification_is_ignored() {
    assert_eq!(answers(&[(5, 1, 2), (5, 1, 2), (4, 1, 3)]).len(), 2);
}

#[test]
fn an_older_round_is_answered_and_not_counted() {
    let replies = answers(&[(1, 7, 1), (2, 6, 3)]);
    assert_eq!(replies.last().map(String::as_str), Some("to n2: round 7 for n1"), "{replies:?}");
}

#[test]
fn a_later_round_starts_the_election_over() {
    let replies = answers(&[(1, 1, 2), (2, 4, 1)]);
    assert_eq!(
        replies[2..],
        ["to n2: round 4 for n1", "to n3: round 4 for n1"],
        "its own vote is the better one again"
    );
}

#[test]
fn only_an_established_leader_proposes() {
    let mut ensemble = three_in_sync(Show::States);
    let now = Time::from_millis(310);
    let out = &mut Vec::new();
    let link = ensemble.peer(3).followers()[0];
    assert_eq!(ensemble.peer(1).propose(now, Bytes::new(), out), Err(ZabError::NotLeading));
    assert_eq!(ensemble.peer(1).barrier(1, out), Err(ZabError::NotLeading));
    assert_eq!(ensemble.peer(1).tell_follower(now, link, Bytes::new(), out), Err(ZabError::NotLeading));
    assert_eq!(ensemble.peer(3).tell_leader(now, Bytes::new(), out), Err(ZabError::NotFollowing));
    assert_eq!(*out, []);

    ensemble.stop(link.follower.0);
    ensemble.run(1_000);
    let out = &mut Vec::new();
    assert_eq!(ensemble.peer(3).tell_follower(now, link, Bytes::new(), out), Err(ZabError::LinkClosed));
    assert!(matches!(ensemble.peer(3).status(), ZabStatus::Leading { .. }));
}
