//! Changes of the members, one server at a time (dissertation §4.1).
//!
//! If two sets of voters differ by one member, each majority of the one overlaps each majority of the other. So it is
//! enough that at most two such sets are in use. Two rules keep it so:
//!
//! - A leader appends a change only when its last one is committed.
//! - It appends its first one only when an entry of its own term is committed. Otherwise an earlier leader's change
//!   could come back (Ongaro, "bug in single-server membership changes", raft-dev, July 2015).
//!
//! A new member begins without a vote, so that the cluster does not wait for it while it catches up (§4.2.1).

use std::collections::{BTreeSet, VecDeque};

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::address::HostPort;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::replicated_log::{Index, WINDOW_BYTES};
use grudge_nodes_core::replica::request_id::{AppliedRequests, RequestId};
use grudge_nodes_core::replica::roster::{
    ChangeRefusal, Holder, MAX_ADDRESSES, MAX_MEMBERS, MemberChange, MemberId, Roster, Seat, Suffrage,
};

use super::Raft;
use super::joining::vacancy;
use super::message::{MessageBody, RaftEffect};
use super::role::RoleState;
use super::rosters::Rosters;

/// The most changes that wait for their turn.
const MAX_WAITING: usize = 32;

/// The reason for a change.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// A client has asked for it.
    Client(RequestId, MemberChange),
    /// A node has asked to be this member, which was added for its address.
    Admit(Holder, HostPort, MemberId),
    /// A new member has caught up.
    GiveVote(MemberId),
}

/// The changes at a leader.
#[derive(Debug)]
pub(crate) struct Changes {
    waiting: VecDeque<Request>,
    /// The requests that have arrived, since the network may repeat one.
    seen: AppliedRequests,
    current: Option<Plan>,
    /// The entry that has to be committed before the next change is appended.
    barrier: Index,
}

/// A request that is being carried out.
#[derive(Debug)]
struct Plan {
    request: Request,
    /// The members after each of its remaining entries.
    steps: VecDeque<Roster>,
}

impl Changes {
    /// Allows the first change once the entry at `barrier` is committed.
    pub(super) fn after(barrier: Index) -> Changes {
        Changes { waiting: VecDeque::new(), seen: AppliedRequests::default(), current: None, barrier }
    }
}

impl Raft {
    /// Handles a client's change at the leader.
    pub(super) fn on_change_members(&mut self, id: RequestId, change: MemberChange) {
        let RoleState::Leader(leadership) = &mut self.state else { return };
        if leadership.changes.seen.first_time(id) {
            self.queue_change(Request::Client(id, change));
        }
    }

    pub(super) fn queue_change(&mut self, request: Request) {
        let RoleState::Leader(leadership) = &mut self.state else { return };
        let waiting = &mut leadership.changes.waiting;

        if waiting.len() >= MAX_WAITING {
            self.answer_change(&request, Err(ChangeRefusal::TooManyRequests));
        } else if !waiting.contains(&request) {
            waiting.push_back(request);
        }
    }

    /// Answers the change that is committed, and appends the next entry that changes the members.
    pub(super) fn advance_changes(&mut self) {
        // Planted bug raft-member-overlap: the entries of a plan do not wait for each other.
        let overlaps = self.has_bug(Bug::RaftMemberOverlap);

        while let RoleState::Leader(leadership) = &mut self.state {
            let changes = &mut leadership.changes;
            let has_steps = changes.current.as_ref().is_some_and(|plan| !plan.steps.is_empty());
            if self.commit < changes.barrier && !(overlaps && has_steps) {
                return;
            }

            if let Some(done) = changes.current.take_if(|_| !has_steps) {
                self.answer_change(&done.request, Ok(self.log.rosters.latest().clone()));
            } else if leadership.handover.is_some() {
                return;
            } else if let Some(roster) = changes.current.as_mut().and_then(|plan| plan.steps.pop_front()) {
                changes.barrier = self.log.last().index + 1;
                self.append(Rosters::entry_for(&roster));
                self.track_members();
            } else if let Some(request) = changes.waiting.pop_front().or_else(|| self.caught_up_member()) {
                self.begin_change(request);
            } else {
                return;
            }
        }
    }

    /// Finds a new member that is due for its vote.
    fn caught_up_member(&self) -> Option<Request> {
        // Each step asks, and the founders all vote.
        let roster = self.log.rosters.latest();
        if roster.version == 0 {
            return None;
        }

        let is_due = |id: &MemberId| roster.seats[id].suffrage == Suffrage::Staging && self.has_caught_up(*id);

        roster.seats.keys().copied().find(is_due).map(Request::GiveVote)
    }

    fn begin_change(&mut self, request: Request) {
        let steps = match self.plan(&request) {
            Ok(steps) => steps.into(),
            Err(refusal) => return self.answer_change(&request, Err(refusal)),
        };

        if let RoleState::Leader(leadership) = &mut self.state {
            leadership.changes.current = Some(Plan { request, steps });
        }
    }

    /// Returns the members after each entry of a change.
    fn plan(&self, request: &Request) -> Result<Vec<Roster>, ChangeRefusal> {
        let mut roster = self.log.rosters.latest().clone();

        match request {
            Request::Client(_, MemberChange::Add { addresses, is_learner }) => {
                let id = MemberId::added_at(self.log.last().index + 1);
                check_addresses(&roster, id, addresses)?;
                if roster.seats.len() >= MAX_MEMBERS {
                    return Err(ChangeRefusal::TooManyMembers);
                }

                let suffrage = if *is_learner { Suffrage::Learner } else { Suffrage::Staging };
                roster.seats.insert(id, Seat { suffrage, addresses: addresses.clone(), holder: None });
            }

            Request::Client(_, MemberChange::Remove(id)) => {
                roster.seats.remove(id).ok_or(ChangeRefusal::NotFound)?;
                if !self.hears_majority_of(&roster) {
                    return Err(ChangeRefusal::NoMajority);
                }
            }

            Request::Client(_, MemberChange::Move(id, addresses)) => {
                check_addresses(&roster, *id, addresses)?;
                seat(&mut roster, *id)?.addresses.clone_from(addresses);
            }

            Request::Client(_, MemberChange::Promote(id)) | Request::GiveVote(id) => self.promote(&mut roster, *id)?,

            Request::Client(_, MemberChange::SetVoters { nodes, version }) => {
                if version.is_some_and(|version| version != roster.version) {
                    return Err(ChangeRefusal::OtherVersion);
                }
                return self.plan_voters(roster, nodes);
            }

            Request::Admit(holder, address, id) => {
                if vacancy(&roster, *holder, address) != Ok(*id) {
                    return Err(ChangeRefusal::NotFound);
                }
                seat(&mut roster, *id)?.holder = Some(*holder);
            }
        }

        Ok(vec![roster])
    }

    fn promote(&self, roster: &mut Roster, id: MemberId) -> Result<(), ChangeRefusal> {
        let seat = seat(roster, id)?;
        if seat.suffrage == Suffrage::Voter {
            return Err(ChangeRefusal::NotLearner);
        }
        if !self.has_caught_up(id) {
            return Err(ChangeRefusal::LearnerNotReady);
        }

        seat.suffrage = Suffrage::Voter;
        Ok(())
    }

    /// Plans the way to other voters: the promotions come first, and the leader's own vote goes last.
    fn plan_voters(&self, mut roster: Roster, nodes: &BTreeSet<NodeId>) -> Result<Vec<Roster>, ChangeRefusal> {
        let mut steps = Vec::new();
        for node in nodes {
            let id = roster.member_at(*node).ok_or(ChangeRefusal::NotFound)?;
            if !roster.is_voter(id) {
                self.promote(&mut roster, id)?;
                steps.push(roster.clone());
            }
        }

        let mut leaving: Vec<_> = roster.voters().filter(|(_, node)| !nodes.contains(node)).collect();
        leaving.sort_by_key(|(_, node)| (*node == self.id, self.is_heard(*node)));
        for (id, _) in leaving {
            seat(&mut roster, id)?.suffrage = Suffrage::Learner;
            steps.push(roster.clone());
        }

        // Even a change to the same voters has an entry, so that no two replace the same version.
        if steps.is_empty() {
            steps.push(roster);
        }

        match steps.iter().all(|roster| self.hears_majority_of(roster)) {
            true => Ok(steps),
            false => Err(ChangeRefusal::NoMajority),
        }
    }

    fn hears_majority_of(&self, roster: &Roster) -> bool {
        roster.reached_by_majority(|_, node| self.is_heard(node))
    }

    /// Returns true for this leader, and for a follower that it has heard within the maximum election timeout.
    fn is_heard(&self, node: NodeId) -> bool {
        let is_recent = |heard| self.now <= heard + self.timeouts.election_max;
        node == self.id || self.progress_of(node).is_some_and(|progress| is_recent(progress.last_heard))
    }

    /// Returns true if a member answers, and lacks no more entries than may be in flight.
    fn has_caught_up(&self, id: MemberId) -> bool {
        let roster = self.log.rosters.latest();
        let Some(holder) = roster.seats.get(&id).and_then(|seat| seat.holder) else { return false };
        let Some(progress) = self.progress_of(holder.node) else { return false };

        let has_log = progress.matched >= self.log.base().index.max(id.since()).max(1);
        let lacks = self.log.bytes_between(progress.matched, self.commit);
        self.is_heard(holder.node) && has_log && lacks < WINDOW_BYTES
    }

    fn answer_change(&mut self, request: &Request, result: Result<Roster, ChangeRefusal>) {
        match (request, result) {
            (&Request::Client(id, _), result) if id.node == self.id => self.on_change_members_reply(id, result),
            (&Request::Client(id, _), result) => self.send(id.node, MessageBody::ChangeMembersReply { id, result }),

            (Request::Admit(holder, ..), Ok(roster)) => {
                roster.member_at(holder.node).into_iter().for_each(|id| self.answer_join(*holder, Ok(id)));
            }

            // A node asks again until it has joined.
            (Request::Admit(..), Err(_)) | (Request::GiveVote(_), _) => {}
        }
    }

    pub(super) fn on_change_members_reply(&mut self, id: RequestId, result: Result<Roster, ChangeRefusal>) {
        self.output.push_after_write(RaftEffect::MembersChanged { id, result });
    }
}

fn seat(roster: &mut Roster, id: MemberId) -> Result<&mut Seat, ChangeRefusal> {
    roster.seats.get_mut(&id).ok_or(ChangeRefusal::NotFound)
}

/// Checks that a member may have these addresses.
fn check_addresses(roster: &Roster, id: MemberId, addresses: &[HostPort]) -> Result<(), ChangeRefusal> {
    if !(1..=MAX_ADDRESSES).contains(&addresses.len()) {
        return Err(ChangeRefusal::InvalidAddresses);
    }

    let others = roster.seats.iter().filter(|(other, _)| **other != id);
    match others.flat_map(|(_, seat)| &seat.addresses).any(|taken| addresses.contains(taken)) {
        true => Err(ChangeRefusal::AddressInUse),
        false => Ok(()),
    }
}
