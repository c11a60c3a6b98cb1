//! Fast leader election: peers without a leader agree on the best vote of a quorum.
//!
//! Each peer starts a round with a vote for itself, which it sends to all others, and changes to a better vote when it
//! receives one. Votes are ordered by (current epoch, last zxid, id), so the winner has the longest history of its
//! quorum. Once a quorum has the same vote, a peer waits briefly for a better one and then takes its role; if all peers
//! have that vote, it does not wait. A notification of an older round is answered but not counted; one of a later round
//! restarts the election in that round.
//!
//! A peer that has a leader names it in its replies, so that a late joiner need not disturb the ensemble. The joiner
//! follows a leader that a quorum names and that itself says that it leads.
//!
//! An observer never votes for itself, and its vote is not counted. It passes the best vote on all the same, because a
//! change of members that it has missed may have made it a voter. For the same reason each vote is counted by its
//! candidate's configuration. A peer that joins with an empty log casts no vote at all, and only follows a leader that
//! the others have elected.
//!
//! Safety does not depend on the election: two leaders, or a wrong one, are resolved by the epochs in
//! [discovery](super::discovery). So lost, repeated and late notifications only cost time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use grudge_nodes_core::replica::{NodeId, Time};

use super::ZabEffect;
use super::configuration::Configuration;
use super::core::PeerCore;
use super::message::{Notification, PeerState, Vote};

#[derive(Debug)]
pub(super) struct Election {
    /// The best vote that this peer knows in this round.
    vote: Vote,
    /// The latest configuration of its candidate.
    configuration: Arc<Configuration>,
    /// The votes of this round.
    ballots: BTreeMap<NodeId, Vote>,
    /// The leaders that other peers have named, by peer.
    named_leaders: BTreeMap<NodeId, NodeId>,
    /// The peers that say that they lead, with their notifications.
    leaders: BTreeMap<NodeId, Notification>,
    /// The end of the wait for a better vote, while a quorum agrees with this peer's.
    finalize_at: Option<Time>,
}

impl Election {
    /// Starts a new round.
    pub(super) fn start(core: &mut PeerCore, now: Time, out: &mut Vec<ZabEffect>) -> Self {
        core.round = core.round.saturating_add(1);
        let mut election = Election {
            vote: core.own_vote(),
            configuration: Arc::clone(core.log.latest()),
            ballots: BTreeMap::new(),
            named_leaders: BTreeMap::new(),
            leaders: BTreeMap::new(),
            finalize_at: None,
        };

        election.broadcast(core, out);
        election.update_deadline(core, now);
        election
    }

    /// Sends the vote to all other peers. It is repeated because notifications may be lost.
    pub(super) fn broadcast(&mut self, core: &mut PeerCore, out: &mut Vec<ZabEffect>) {
        let members = core.log.latest().everyone().chain(self.configuration.everyone()).map(|(id, _)| id);

        // A peer that has been away for long may know none of today's members but those of its settings.
        let mut others: BTreeSet<NodeId> = members.chain(core.config.peers.iter().copied()).collect();
        others.extend(self.ballots.keys());
        others.retain(|peer| *peer != core.config.id && core.addresses.knows(*peer));

        for peer in others {
            self.notify(core, peer, out);
        }
    }

    fn notify(&self, core: &mut PeerCore, to: NodeId, out: &mut Vec<ZabEffect>) {
        core.notify(to, PeerState::Looking, self.vote, Arc::clone(&self.configuration), out);
    }

    /// Handles a notification of another peer.
    pub(super) fn on_notification(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        from: NodeId,
        notification: Notification,
        out: &mut Vec<ZabEffect>,
    ) {
        // The notification replaces whatever its sender has said about a leader before.
        self.named_leaders.remove(&from);
        self.leaders.remove(&from);

        match notification.standing {
            PeerState::Looking if core.abstains() => {}
            PeerState::Looking => self.on_vote(core, from, notification, out),

            PeerState::Following | PeerState::Leading => {
                self.named_leaders.insert(from, notification.vote.leader);

                // A peer that has finished this round early still counts in it.
                if notification.round == core.round {
                    self.ballots.insert(from, notification.vote);
                }

                if notification.standing == PeerState::Leading {
                    self.leaders.insert(from, notification);
                }
            }
        }

        self.update_deadline(core, now);
    }

    /// Handles the vote of a peer that looks for a leader, too.
    fn on_vote(&mut self, core: &mut PeerCore, from: NodeId, notification: Notification, out: &mut Vec<ZabEffect>) {
        assert!(!core.abstains(), "a peer that abstains takes up no vote");

        // A vote of an older round does not count. The reply brings its sender into this round.
        if notification.round < core.round {
            return self.notify(core, from, out);
        }

        let old = (core.round, self.vote);

        // A later round voids all votes so far, and this peer starts again from its own history.
        if notification.round > core.round {
            core.round = notification.round;
            self.ballots.clear();
            self.vote = core.own_vote();
            self.configuration = Arc::clone(core.log.latest());
        }

        // The greatest (epoch, zxid, id) wins, so the leader has the latest history of its quorum and need not fetch
        // any.
        if notification.vote > self.vote {
            self.vote = notification.vote;
            self.configuration = notification.configuration;
        }
        self.ballots.insert(from, notification.vote);

        // The support for the old vote says nothing about the new one.
        if (core.round, self.vote) != old {
            self.finalize_at = None;
            self.broadcast(core, out);
        }
    }

    /// Returns true if a peer has this peer's vote.
    fn supports(&self, core: &PeerCore, peer: NodeId) -> bool {
        !core.abstains() && (peer == core.config.id || self.ballots.get(&peer) == Some(&self.vote))
    }

    /// Begins the wait for a better vote when a quorum agrees, and cancels it when none does any more.
    fn update_deadline(&mut self, core: &PeerCore, now: Time) {
        if !self.configuration.is_quorum(|peer| self.supports(core, peer)) {
            self.finalize_at = None;
        } else if self.finalize_at.is_none() {
            self.finalize_at = Some(now + core.config.finalize_wait);
        }
    }

    /// Returns the elected vote, if the election is over.
    pub(super) fn outcome(&self, core: &PeerCore, now: Time) -> Option<Vote> {
        // A leader is joined if a quorum names it and it says itself that it leads. Without the second condition, peers
        // could keep electing one that has crashed.
        for (leader, Notification { vote, configuration, .. }) in &self.leaders {
            if configuration.is_quorum(|peer| self.named_leaders.get(&peer) == Some(leader)) {
                return Some(Vote { leader: *leader, ..*vote });
            }
        }

        // If all voters agree, no better vote can come.
        let unanimous = self.configuration.is_unanimous(|peer| self.supports(core, peer));
        let waited = self.finalize_at.is_some_and(|at| now >= at);
        (unanimous || waited).then_some(self.vote)
    }

    /// Returns the time at which the election may be over.
    pub(super) fn wake(&self) -> Option<Time> {
        self.finalize_at
    }
}
