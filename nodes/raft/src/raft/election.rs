//! Elections: pre-vote, vote, and the leader's quorum check.
//!
//! A vote is durable before it is sent, because the reply waits for the write. A candidate counts its own vote at once,
//! but requests votes only when its own is durable.

use std::collections::BTreeSet;

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::replicated_log::{Position, ReplicatedLog, Term};
use grudge_nodes_core::replica::roster::MemberId;
use grudge_nodes_core::replica::{NodeId, Time};

use super::Raft;
use super::joining::Standing;
use super::message::MessageBody;
use super::role::RoleState;

impl Raft {
    /// Returns true for a leader, and for a member that heard from a leader within the minimum election timeout
    /// (dissertation §4.2.3, §9.6).
    pub(super) fn hears_leader(&self) -> bool {
        match self.state {
            RoleState::Leader(_) => true,
            _ => self.leader.is_some() && self.now < self.leader_heard + self.timeouts.election_min,
        }
    }

    /// Returns the time since it has last heard a leader, or else since its start; zero while it leads.
    pub fn since_leader(&self, now: Time) -> Time {
        if matches!(self.state, RoleState::Leader(_)) { Time::ZERO } else { now.saturating_sub(self.leader_heard) }
    }

    /// Returns true for a voter, and for a member that was one before a change that may not be committed. The others
    /// may lack that change, and then only this member can be elected (dissertation §4.2.2).
    pub(super) fn may_campaign(&self) -> bool {
        let Standing::Member(own) = self.standing else { return false };
        let latest = self.log.rosters.latest();
        latest.is_voter(own) || (latest.version > self.commit && self.log.rosters.at(latest.version - 1).is_voter(own))
    }

    /// Starts a pre-vote, which finds out if this member could win an election.
    pub(super) fn start_pre_vote(&mut self) {
        assert!(!self.is_leader(), "a leader asks for no pre-votes");

        self.set_leader(None);
        self.reset_election_deadline();

        let granted = BTreeSet::from_iter(self.member());
        if self.log.rosters.latest().is_majority(&granted) {
            return self.start_election(false);
        }
        self.state = RoleState::PreCandidate(granted);

        // The request names the next term, but this member stays in its own. If it is cut off, its term does not grow,
        // and it disturbs no leader when it returns (dissertation §9.6).
        self.ask_voters(self.term + 1, &MessageBody::PreVote { last: self.log.last() });
    }

    fn ask_voters(&mut self, term: Term, body: &MessageBody) {
        let voters: Vec<NodeId> = self.log.rosters.latest().voters().map(|(_, node)| node).collect();
        for to in voters {
            self.send_in(term, to, body.clone());
        }
    }

    /// Grants a pre-vote if [`Raft::on_vote`] would grant the vote and no leader is known.
    pub(super) fn on_pre_vote(&mut self, from: NodeId, term: Term, last: Position) {
        let can_vote = term > self.term || (term == self.term && self.vote.is_none());
        let granted = can_vote && last.is_as_up_to_date_as(self.log.last()) && !self.hears_leader();

        // Nothing is recorded, so several members can get a pre-vote for the same term. An approval names that term; a
        // refusal names this member's, from which a sender that is behind catches up.
        let reply_term = if granted { term } else { self.term };
        self.send_in(reply_term, from, MessageBody::PreVoteReply { granted });
    }

    /// Counts a pre-vote, and starts the election once a majority would vote for this member.
    pub(super) fn on_pre_vote_granted(&mut self, voter: MemberId, term: Term) {
        let RoleState::PreCandidate(granted) = &mut self.state else { return };

        // The approval answers a pre-vote for another term.
        if term != self.term + 1 {
            return;
        }

        granted.insert(voter);
        if self.log.rosters.latest().is_majority(granted) {
            self.start_election(false);
        }
    }

    /// Begins a new term and becomes a candidate in it (§5.2).
    pub(super) fn start_election(&mut self, is_transfer: bool) {
        assert!(!self.is_leader(), "a leader starts no election");

        // A candidate votes for itself. The requests wait until that is durable, so it cannot vote again in this term
        // after a crash.
        self.term += 1;
        self.vote = Some(self.id);
        self.record_hard_state();

        // If the votes split, this timeout starts another attempt.
        self.reset_election_deadline();

        let votes = BTreeSet::from_iter(self.member());
        if self.log.rosters.latest().is_majority(&votes) {
            return self.become_leader();
        }

        self.state = RoleState::Candidate(votes);
        self.ask_voters(self.term, &MessageBody::Vote { last: self.log.last(), is_transfer });
    }

    /// Handles RequestVote of the current term.
    pub(super) fn on_vote(&mut self, from: NodeId, last: Position) {
        // A member has one vote in a term, for the first candidate that asks, so at most one can win (§5.2). The same
        // candidate may ask again.
        let can_vote = self.vote.is_none_or(|vote| vote == from);

        // The election restriction (§5.4.1): the candidate's log must be at least as up to date as the voter's. A
        // committed entry is in the log of some member of every majority, so every winner has it.
        let granted = can_vote && last.is_as_up_to_date_as(self.log.last());

        if granted {
            assert!(!self.is_leader(), "a leader has given the vote of its term to itself");
            self.state = RoleState::Follower;

            // The vote must be durable before the reply, or a restart would allow a second one (Fig. 2).
            if self.vote.is_none() {
                self.vote = Some(from);
                self.record_hard_state();
                self.reached(Failpoint::RaftVoted);
            }

            // Only a granted vote postpones this member's own campaign, so a candidate that cannot win does not hold
            // back one that can.
            self.reset_election_deadline();
        }

        self.send(from, MessageBody::VoteReply { granted });
    }

    /// Counts a vote of the current term.
    pub(super) fn on_vote_reply(&mut self, voter: MemberId, granted: bool) {
        let RoleState::Candidate(votes) = &mut self.state else { return };

        if granted {
            votes.insert(voter);
        }

        // A majority elects the leader (§5.2). The votes are a set, so a repeated reply counts once.
        if self.log.rosters.latest().is_majority(votes) {
            self.become_leader();
        }
    }

    /// Moves to a later term as a follower that knows no leader yet.
    pub(super) fn adopt_term(&mut self, term: Term) {
        assert!(term > self.term, "a member adopts only a later term");

        self.term = term;

        // The vote belonged to the old term.
        self.vote = None;
        self.record_hard_state();
        self.step_down();
    }

    /// Becomes a follower without a leader.
    pub(super) fn step_down(&mut self) {
        // A follower keeps its deadline: a new term alone is no sign of a leader.
        if !matches!(self.state, RoleState::Follower) {
            self.state = RoleState::Follower;
            self.reset_election_deadline();
        }

        self.set_leader(None);
    }

    /// Follows the leader of this term, from which a message arrived.
    pub(super) fn follow(&mut self, leader: NodeId) {
        assert!(!self.is_leader(), "a leader follows nobody in its own term");

        // A candidate that hears the leader of its own term has lost the election (§5.2).
        self.state = RoleState::Follower;
        self.leader_heard = self.now;
        self.reset_election_deadline();
        self.set_leader(Some(leader));
    }

    /// Postpones the timeout for this peer. It confirms no read, and makes no leader known.
    pub(super) fn on_keep_alive(&mut self, from: NodeId) {
        if let RoleState::Leader(leadership) = &mut self.state {
            leadership.followers.entry(from).and_modify(|progress| progress.last_heard = self.now);
        } else if self.leader == Some(from) {
            self.follow(from);
        }
    }

    /// Handles the news that a large message is arriving. The sender learns that this member lives, since the answers to
    /// its heartbeats will be late.
    pub(super) fn on_arriving(&mut self, from: NodeId) {
        self.on_keep_alive(from);

        // The message may be the first of a new leader.
        if self.leader.is_none_or(|leader| leader == from) && matches!(self.state, RoleState::Follower) {
            self.reset_election_deadline();
            self.send(from, MessageBody::KeepAlive);
        }
    }

    /// Steps down if no majority was heard for the maximum election timeout. Another member may lead by now, and
    /// clients should ask there (dissertation §6.2).
    pub(super) fn check_quorum(&mut self) {
        // Planted bugs raft-stale-read and raft-readid-reuse: the leader never steps down by itself.
        if self.has_bug(Bug::RaftStaleRead) || self.has_bug(Bug::RaftReadidReuse) {
            return;
        }

        let heard = self.reached_by_quorum(self.now, |progress| progress.last_heard);
        if self.now > heard + self.timeouts.election_max {
            self.step_down();
        }
    }
}
