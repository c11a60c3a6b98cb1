//! The arrival and the departure of a node.
//!
//! A new member is added by its address. A node with an empty log then asks to be that member, and takes part only
//! when a committed entry says so. Each member is given to one data directory, once. So a node that has lost its disk
//! cannot break the promises that were on it: it comes back as another member.
//!
//! A node is first told which member it can be, and then asks for that one. Otherwise a late request of a directory
//! that is lost could take the place of its successor.

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::address::HostPort;
use grudge_nodes_core::replica::roster::{Holder, MemberId, Roster};

use super::Raft;
use super::membership::Request;
use super::message::{JoinRefusal, MessageBody, RaftRecord};
use super::role::RoleState;

/// A member counts its lives from its index in the log, shifted by so many bits. They are then higher than those of any
/// earlier member with the same node number, so the ids of requests stay unique.
const LIFE_BITS: u32 = 20;

/// The relation of a node to its cluster.
#[derive(Debug)]
pub(super) enum Standing {
    Member(MemberId),
    Joining(Application),
    /// A committed entry has removed it. It no longer campaigns.
    Removed(MemberId),
}

/// The request of a node to join.
#[derive(Debug)]
pub(super) struct Application {
    token: u64,
    /// The last answer, so that each is logged once.
    refusal: Option<JoinRefusal>,
}

impl Standing {
    pub(super) fn joining(token: u64) -> Standing {
        Standing::Joining(Application { token, refusal: None })
    }

    /// Returns the record from which it is restored; none for a founder.
    pub(super) fn record(&self) -> Option<RaftRecord> {
        match self {
            Standing::Member(id) | Standing::Removed(id) => (id.since() > 0).then_some(RaftRecord::Joined(*id)),
            Standing::Joining(application) => Some(RaftRecord::Joining(application.token)),
        }
    }
}

/// Returns the member that a node can become.
pub(super) fn vacancy(roster: &Roster, holder: Holder, address: &HostPort) -> Result<MemberId, JoinRefusal> {
    let seat = roster.seats.iter().find(|(_, seat)| seat.addresses.contains(address));
    let (&id, seat) = seat.ok_or(JoinRefusal::NotAdded)?;
    if seat.holder.is_some() {
        return Err(JoinRefusal::AddressTaken(id));
    }

    roster.member_at(holder.node).map_or(Ok(id), |other| Err(JoinRefusal::NumberTaken(other)))
}

/// Returns the member that a node has become.
fn held_by(roster: &Roster, holder: Holder) -> Option<MemberId> {
    roster.seats.iter().find(|(id, seat)| seat.holder == Some(holder) && id.since() > 0).map(|(id, _)| *id)
}

impl Raft {
    /// Asks all given nodes to let this one join, or whether it is still a member.
    pub(super) fn ask_for_standing(&mut self) {
        self.set_leader(None);
        self.reset_election_deadline();

        let request = match self.standing {
            Standing::Member(_) => Some(MessageBody::Inquiry),
            Standing::Joining(_) | Standing::Removed(_) => self.request_to_join(None),
        };
        let Some(body) = request else { return };

        let mut nodes = self.contacts.clone();
        nodes.extend(self.log.rosters.latest().started().map(|(_, node)| node));
        for node in nodes {
            self.send(node, body.clone());
        }
    }

    /// Returns this node's request to join, unless it has joined or has no address.
    fn request_to_join(&self, offered: Option<MemberId>) -> Option<MessageBody> {
        let Standing::Joining(Application { token, .. }) = self.standing else { return None };
        Some(MessageBody::Join { holder: Holder { node: self.id, token }, address: self.address.clone()?, offered })
    }

    /// Asks for the member that this node has been offered.
    pub(super) fn on_vacancy(&mut self, from: NodeId, token: u64, member: MemberId) {
        if matches!(&self.standing, Standing::Joining(application) if application.token == token)
            && let Some(request) = self.request_to_join(Some(member))
        {
            self.send(from, request);
        }
    }

    /// Handles the request of a node to join, which it repeats until it is a member.
    pub(super) fn on_join(&mut self, from: NodeId, holder: Holder, address: HostPort, offered: Option<MemberId>) {
        if let Some(id) = held_by(self.log.rosters.at(self.commit), holder) {
            return self.answer_join(holder, Ok(id));
        }

        // Any member makes the offer, since the leader may have no connection to the node yet.
        let roster = self.log.rosters.latest();
        let vacant = vacancy(roster, holder, &address);
        if let (Ok(member), None) = (vacant, offered) {
            return self.send(holder.node, MessageBody::Vacancy { token: holder.token, member });
        }

        if !matches!(self.state, RoleState::Leader(_)) {
            if let Some(leader) = self.leader.filter(|_| from == holder.node) {
                self.send(leader, MessageBody::Join { holder, address, offered });
            }
            return;
        }

        // The entry that admits it is not committed yet.
        if held_by(roster, holder).is_some() {
            return;
        }

        match vacant {
            Ok(id) if offered == Some(id) => self.queue_change(Request::Admit(holder, address, id)),

            // The offer was for an earlier member. If the node is alive, it asks again.
            Ok(_) => {}

            Err(refusal) => {
                // The answer goes to the node with that number, which is not the one that has asked.
                if let JoinRefusal::NumberTaken(_) = refusal {
                    tracing::warn!(%address, "a node cannot join as {}, since {refusal}", holder.node);
                }
                self.answer_join(holder, Err(refusal));
            }
        }
    }

    pub(super) fn answer_join(&mut self, holder: Holder, result: Result<MemberId, JoinRefusal>) {
        self.send(holder.node, MessageBody::JoinReply { token: holder.token, result });
    }

    pub(super) fn on_join_reply(&mut self, token: u64, result: Result<MemberId, JoinRefusal>) {
        let Standing::Joining(application) = &mut self.standing else { return };
        if application.token != token {
            return;
        }

        match result {
            Ok(id) if id.since() > 0 => {
                tracing::info!(node = %self.id, member = %id, "joined");
                self.standing = Standing::Member(id);
                self.incarnation = self.incarnation.wrapping_add(id.since() << LIFE_BITS);
                self.output.record(RaftRecord::Life(self.incarnation));
                self.output.record(RaftRecord::Joined(id));
            }

            // The refusal may come from a deposed leader, so the node goes on asking.
            Err(refusal) if application.refusal.replace(refusal) != Some(refusal) => {
                tracing::warn!(node = %self.id, "this node cannot join yet, since {refusal}");
            }
            Ok(_) | Err(_) => {}
        }
    }

    /// Returns true if a committed entry has removed this member. Ids are not reused, so that holds for good.
    pub(super) fn was_removed(&self, id: MemberId) -> bool {
        let committed = self.log.rosters.at(self.commit);
        id.since() < committed.version && !committed.seats.contains_key(&id)
    }

    /// Notes that a member was removed, which may be this one.
    pub(super) fn on_removed(&mut self, id: MemberId) {
        if matches!(self.standing, Standing::Member(own) if own == id) {
            self.standing = Standing::Removed(id);
            self.step_down();
        }
    }
}
