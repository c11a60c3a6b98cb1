//! The invariants of Raft that the simulator audits.

use grudge_nodes_core::replica::audit::{Audit, StepOutputs, ensure};
use grudge_nodes_core::replica::replicated_log::{Index, ReplicatedLog};
use grudge_nodes_core::replica::roster::{Roster, Suffrage};

use super::Raft;
use super::message::{AppendOutcome, MessageBody, RaftMessage, RaftRecord};
use super::role::{RaftLeader, RoleState};

pub(super) fn of_cluster(members: &[&Raft]) -> Audit {
    let Some(foremost) = members.iter().max_by_key(|member| member.commit) else { return Ok(()) };

    for member in members {
        member.audit_alone()?;
        member.audit_beside(foremost, members)?;
        if let RoleState::Leader(leadership) = &member.state {
            member.audit_leader(leadership, members)?;
        }
    }
    audit_quorums(members)
}

/// No two members may be able to win with disjoint sets of votes (dissertation §4.1).
fn audit_quorums(members: &[&Raft]) -> Audit {
    for (index, one) in members.iter().enumerate() {
        for other in &members[..index] {
            let is_safe = majorities_overlap(one.log.rosters.latest(), other.log.rosters.latest())
                || !one.could_win(members)
                || !other.could_win(members);
            ensure(one.id, is_safe, "the quorums of all members that could win an election overlap")?;
        }
    }
    Ok(())
}

fn majorities_overlap(one: &Roster, other: &Roster) -> bool {
    let majority = |roster: &Roster| roster.voters().count() / 2 + 1;
    let all_voters = one.voters().count() + other.voters().filter(|(id, _)| !one.is_voter(*id)).count();
    majority(one) + majority(other) > all_voters
}

impl Raft {
    fn audit_alone(&self) -> Audit {
        let rule = |holds, rule| ensure(self.id, holds, rule);
        let last = self.log.last().index;

        rule(self.disk.durable() <= last, "only entries of the log count as durable")?;
        rule(self.disk.durable() == last || !self.disk.is_idle(), "the whole log is durable after the last write")?;
        rule(self.log.rosters.latest().version <= last, "the members come from an entry of the log")?;
        rule(self.is_leader() == (self.leader == Some(self.id)), "a member names itself as leader just if it leads")?;

        let has_campaigned = matches!(self.state, RoleState::Candidate(_) | RoleState::Leader(_));
        rule(!has_campaigned || self.vote == Some(self.id), "a candidate has voted for itself")
    }

    /// Compares it with the member that has committed most.
    fn audit_beside(&self, foremost: &Raft, members: &[&Raft]) -> Audit {
        let rule = |holds, rule| ensure(self.id, holds, rule);
        rule(self.shares_log_with(foremost, self.commit), "all members commit the same entries")?;

        let committed = foremost.log.rosters.at(foremost.commit);
        if (1..=self.commit).contains(&committed.version) {
            rule(is_same(self.log.rosters.at(self.commit), committed), "the same entries give the same members")?;
        }

        // Leader completeness (§5.4.3) must not depend on who happens to campaign next.
        let is_complete = self.shares_log_with(foremost, foremost.commit);
        rule(is_complete || !self.could_win(members), "a member that could win an election has all committed entries")
    }

    fn audit_leader(&self, leadership: &RaftLeader, members: &[&Raft]) -> Audit {
        let rule = |holds, rule| ensure(self.id, holds, rule);
        let roster = self.log.rosters.latest();

        let is_voter = self.member().is_some_and(|own| roster.is_voter(own));
        rule(is_voter || roster.version > self.commit, "a leader steps down once it is no voter")?;

        let mut others = roster.started().filter(|(_, node)| *node != self.id);
        rule(others.all(|(_, node)| leadership.followers.contains_key(&node)), "a leader replicates to all members")?;

        // In a later term, a follower may have replaced the entries.
        for follower in members.iter().filter(|it| it.term == self.term && it.member() == roster.member_at(it.id)) {
            let matched = leadership.followers.get(&follower.id).map_or(0, |progress| progress.matched);
            let has_them = follower.shares_log_with(self, matched);
            ensure(follower.id, has_them, "a follower has the entries that its leader counts on")?;
        }
        Ok(())
    }

    /// Checks the rules for servers (Fig. 2), and those for changes of members (dissertation §4.1).
    pub(super) fn audit_outputs(&self, step: &StepOutputs<'_, RaftMessage, RaftRecord>) -> Audit {
        let rule = |holds, rule| ensure(self.id, holds, rule);
        step.audit_order(self.id, vouches_for)?;

        if let Some(RaftRecord::HardState { term, vote }) =
            step.records.iter().rfind(|it| matches!(it, RaftRecord::HardState { .. }))
        {
            rule((*term, *vote) == (self.term, self.vote), "a member writes the term and the vote that it has")?;
        }
        let RoleState::Leader(leadership) = &self.state else { return Ok(()) };

        let is_established = self.log.term_at(self.commit) == Some(self.term);
        let has_committed = self.commit > leadership.inherited_commit;
        rule(is_established || !has_committed, "a leader commits only by an entry of its own term")?;

        let change = self.log.rosters.latest().version;
        if step.records.iter().any(|record| matches!(record, RaftRecord::Entry(entry) if entry.at.index == change)) {
            rule(is_established, "a leader has committed an entry of its term before it changes the members")?;
            rule(self.log.rosters.at(change - 1).version <= self.commit, "a change of members waits for the last one")?;
        }
        Ok(())
    }

    pub(super) fn audit_idleness(&self) -> Audit {
        let rule = |holds, rule| ensure(self.id, holds, rule);
        rule(self.commit == self.log.last().index, "each entry is committed or replaced")?;

        let mut started = self.log.rosters.latest().seats.values().filter(|seat| seat.holder.is_some());
        rule(started.all(|seat| seat.suffrage != Suffrage::Staging), "a new member gets its vote")?;

        let RoleState::Leader(leadership) = &self.state else { return Ok(()) };
        rule(leadership.handover.is_none(), "a transfer of the lead succeeds or is given up")?;
        rule(leadership.proposals.is_empty(), "a leader appends each proposal")
    }

    /// Returns true if both logs reach an index and are the same up to it, as far as their snapshots let that be seen.
    fn shares_log_with(&self, other: &Raft, index: Index) -> bool {
        let digests = self.log.chain_at(index).zip(other.log.chain_at(index));
        index <= self.log.last().index && digests.is_none_or(|(own, others)| own == others)
    }

    /// Returns true if a majority of its voters runs, and would vote for it in a new term (§5.4.1).
    fn could_win(&self, members: &[&Raft]) -> bool {
        let supporters = members.iter().filter(|voter| self.log.last().is_as_up_to_date_as(voter.log.last()));
        let votes = supporters.filter_map(|voter| voter.member()).collect();
        self.may_campaign() && self.log.rosters.latest().is_majority(&votes)
    }
}

fn vouches_for(message: &RaftMessage, record: &RaftRecord) -> bool {
    match (&message.body, record) {
        (MessageBody::AppendReply { outcome: AppendOutcome::Accepted { matched }, .. }, RaftRecord::Entry(entry)) => {
            entry.at.index <= *matched
        }
        (MessageBody::Vote { .. } | MessageBody::VoteReply { granted: true }, RaftRecord::HardState { .. }) => true,
        _ => false,
    }
}

/// Compares two lists of members without their addresses, of which each node may have been given its own.
fn is_same(one: &Roster, other: &Roster) -> bool {
    one.version == other.version && one.voters().eq(other.voters()) && one.started().eq(other.started())
}
