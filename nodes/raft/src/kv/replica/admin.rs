//! The requests of administrators, and the members as a replica sees them.

use std::collections::BTreeMap;

use grudge_nodes_core::replica::replicated_log::{ReplicatedLog, mix};
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::roster::{ChangeRefusal, MemberChange, MemberId, Roster};
use grudge_nodes_core::replica::{ClientId, NodeId, Time};
use grudge_nodes_core::storage::snapshot::SnapshotState;

use super::{KvOutput, KvReplica};
use crate::kv::api::{
    AdminRequest, AdminResponse, Alarm, AlarmKind, Consistency, Error, KvMember, KvResponse, KvStatus, MemberList,
};
use crate::kv::command::Operation;
use crate::kv::pending::{ReadRequest, Requester};
use crate::kv::state::Query;

/// The time after which a replica publishes its profile again, if the state still lacks it.
const PUBLISH_INTERVAL: Time = Time::from_secs(1);
/// The most requests of administrators that wait at once. Each step looks at all of them.
const MAX_WAITING: usize = 64;
/// The time for which a member that was removed goes on, so that its last replies reach their clients.
const FAREWELL: Time = Time::from_secs(1);

/// The part of a replica's state that concerns its administration.
#[derive(Debug)]
pub(super) struct Administration {
    founders: Roster,
    /// The requests that wait, by their number.
    waiting: BTreeMap<u64, Waiting>,
    /// The addresses that the driver was told for each peer.
    addresses: BTreeMap<NodeId, Vec<String>>,
    /// Set once the driver has the given addresses.
    has_told_given: bool,
    pub(super) next_publication: Time,
    pub(super) leaders_seen: u64,
    /// The time at which the process ends, once its member has been removed.
    retires_at: Option<Time>,
    is_retired: bool,
}

#[derive(Debug)]
struct Waiting {
    client: ClientId,
    until: Goal,
    deadline: Time,
}

/// The event for which a request waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Goal {
    /// The leader answers a change of the members.
    Answer,
    /// This node leads.
    Leader(NodeId),
    /// All compacted versions are freed.
    Purged { takes_snapshot: bool },
}

impl Administration {
    pub(super) fn new(founders: Roster) -> Administration {
        Administration {
            founders,
            waiting: BTreeMap::new(),
            addresses: BTreeMap::new(),
            has_told_given: false,
            next_publication: Time::ZERO,
            leaders_seen: 0,
            retires_at: None,
            is_retired: false,
        }
    }

    pub(super) fn waiting_calls(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the latest time for the next tick.
    pub(super) fn wake(&self) -> Option<Time> {
        let deadlines = self.waiting.values().map(|waiting| waiting.deadline);
        deadlines.chain(self.retires_at.filter(|_| !self.is_retired)).min()
    }

    /// Lets the changes of members time out by `deadline`, since the leader that could answer them is gone.
    pub(super) fn give_up_changes(&mut self, deadline: Time) {
        for waiting in self.waiting.values_mut().filter(|waiting| waiting.until == Goal::Answer) {
            waiting.deadline = waiting.deadline.min(deadline);
        }
    }
}

impl<L: ReplicatedLog> KvReplica<L> {
    /// Returns the committed members.
    #[must_use]
    pub fn roster(&self) -> &Roster {
        self.log.roster().unwrap_or(&self.admin.founders)
    }

    /// Returns the member that this replica is; none while it asks to join.
    #[must_use]
    pub fn member(&self) -> Option<MemberId> {
        match self.log.roster() {
            Some(_) => self.log.member(),
            None => Some(MemberId::founder(self.config.id)),
        }
    }

    pub(super) fn begin_admin(
        &mut self,
        now: Time,
        client: ClientId,
        request: AdminRequest,
        out: &mut Vec<KvOutput<L>>,
    ) -> Result<(), Error> {
        let response = match request {
            AdminRequest::Members(Consistency::Serializable) => self.member_list(self.roster()),
            AdminRequest::State => {
                self.query(now, client, Query::Copy, out);
                return Ok(());
            }

            AdminRequest::Members(Consistency::Linearizable) => {
                return self.start_read(now, Requester::Client(client), ReadRequest::Members);
            }
            AdminRequest::Alarms => return self.start_read(now, Requester::Client(client), ReadRequest::Alarms),
            AdminRequest::Raise(alarm) => return self.propose(now, client, Operation::Raise(alarm)),
            AdminRequest::Clear(alarm) => return self.propose(now, client, Operation::Clear(alarm)),
            AdminRequest::Change(change) => return self.change_members(now, client, change),

            AdminRequest::MoveLeader(to) => {
                let successor = self.log.transfer_lead(now, to).map_err(Error::Members)?;
                return self.wait(now, client, Goal::Leader(successor)).map(drop);
            }
            AdminRequest::Purge | AdminRequest::Defragment => {
                let takes_snapshot = request == AdminRequest::Defragment;
                return self.wait(now, client, Goal::Purged { takes_snapshot }).map(drop);
            }
        };

        self.reply(client, Ok(response), out);
        Ok(())
    }

    fn change_members(&mut self, now: Time, client: ClientId, change: MemberChange) -> Result<(), Error> {
        self.log.leader().ok_or(Error::NoLeader)?;

        let id = self.wait(now, client, Goal::Answer)?;
        self.log.change_members(id, change).map_err(|refusal| {
            self.admin.waiting.remove(&id.seq);
            Error::Members(refusal)
        })
    }

    fn wait(&mut self, now: Time, client: ClientId, until: Goal) -> Result<RequestId, Error> {
        if self.admin.waiting.len() >= MAX_WAITING {
            return Err(Error::Members(ChangeRefusal::TooManyRequests));
        }

        let id = self.next_request();
        self.admin.waiting.insert(id.seq, Waiting { client, until, deadline: now + self.config.timeouts.request });
        Ok(id)
    }

    /// Passes the leader's answer on to the client that has asked for a change.
    pub(super) fn on_members_changed(
        &mut self,
        id: RequestId,
        result: Result<Roster, ChangeRefusal>,
        out: &mut Vec<KvOutput<L>>,
    ) {
        if self.is_own(id)
            && let Some(waiting) = self.admin.waiting.remove(&id.seq)
        {
            self.reply(waiting.client, result.map(|roster| self.member_list(&roster)).map_err(Error::Members), out);
        }
    }

    pub(super) fn member_list(&self, roster: &Roster) -> KvResponse {
        let member = |(&id, seat)| KvMember { id, seat: Clone::clone(seat), profile: self.state.profile(id).cloned() };
        let members = roster.seats.iter().map(member).collect();
        KvResponse::Admin(AdminResponse::Members(MemberList { version: roster.version, members }))
    }

    /// Answers the requests whose goal is reached or whose time is over. Returns true if one asks for a snapshot.
    pub(super) fn settle_admin(&mut self, now: Time, out: &mut Vec<KvOutput<L>>) -> bool {
        if self.admin.waiting.is_empty() {
            return false;
        }

        let mut wants_snapshot = false;
        for (seq, waiting) in std::mem::take(&mut self.admin.waiting) {
            let is_reached = match waiting.until {
                Goal::Answer => false,
                Goal::Leader(node) => self.log.leader() == Some(node),
                Goal::Purged { .. } => !self.state.store().is_purging() && !self.state.store().is_deleting(),
            };

            if is_reached {
                wants_snapshot |= waiting.until == Goal::Purged { takes_snapshot: true };
                self.reply(waiting.client, Ok(KvResponse::Admin(AdminResponse::Done)), out);
            } else if waiting.deadline <= now && !matches!(waiting.until, Goal::Purged { .. }) {
                // A purge depends on no peer, and takes as long as the store is large. Only other goals time out.
                self.reply(waiting.client, Err(Error::Timeout), out);
            } else {
                self.admin.waiting.insert(seq, waiting);
            }
        }
        wants_snapshot
    }

    /// Proposes this member's profile, if the state has another one or none.
    pub(super) fn publish_profile(&mut self, now: Time) {
        // Before an entry of the present term is applied, the state may only be behind.
        if now < self.admin.next_publication || self.log.leader().is_none() || self.applied.term != self.log.term() {
            return;
        }

        // Only a leader that has applied all earlier terms proposes the id, so no two different ones are committed.
        if self.is_leader()
            && self.config.entropy != 0
            && self.config.profile.is_some()
            && let Some(founding) = self.state.founding(mix(0, self.config.entropy))
        {
            self.propose_own(founding);
        }

        self.admin.next_publication = now + PUBLISH_INTERVAL;
        if let Some((member, profile)) = self.member().zip(self.config.profile.as_ref())
            && self.state.profile(member) != Some(profile)
        {
            self.propose_own(Operation::Publish(member, profile.clone()));
        }
    }

    /// Refuses an operation that needs space beyond the quota, and raises the alarm.
    pub(super) fn check_quota(&mut self, operation: &Operation) -> Result<(), Error> {
        if self.config.quota.is_none_or(|quota| self.state.size() < quota) || !operation.takes_space() {
            return Ok(());
        }

        self.state.check_alarm(AlarmKind::NoSpace)?;
        if let Some(member) = self.member() {
            self.propose_own(Operation::Raise(Alarm { kind: AlarmKind::NoSpace, member }));
        }
        Err(Error::NoSpace)
    }

    /// Lets the process end a little after its member has been removed.
    pub(super) fn retire_if_removed(&mut self, now: Time) {
        if self.log.is_removed() {
            self.admin.is_retired = now >= *self.admin.retires_at.get_or_insert(now + FAREWELL);
        }
    }

    pub(super) fn retirement_reason(&self) -> Option<String> {
        let member = self.member().filter(|_| self.admin.is_retired)?;
        Some(format!(
            "member {member} was removed from the cluster. To come back, add a member, and start this node on an empty \
             directory with --join"
        ))
    }

    /// Returns the addresses of the peers that are new or have moved. Those of the log come before the given ones,
    /// which are needed if the whole cluster has moved.
    pub(super) fn new_addresses(&mut self) -> Vec<(NodeId, Vec<String>)> {
        let roster = self.log.take_new_roster();
        if std::mem::replace(&mut self.admin.has_told_given, true) && roster.is_none() {
            return Vec::new();
        }

        let seats = roster.into_iter().flat_map(|roster| roster.seats.values());
        let logged = seats.filter_map(|seat| Some((seat.holder?.node, &seat.addresses[..])));
        let given = self.config.addresses.iter().map(|(node, address)| (*node, std::slice::from_ref(address)));

        let mut all: BTreeMap<NodeId, Vec<String>> = BTreeMap::new();
        for (node, addresses) in logged.chain(given) {
            let known = all.entry(node).or_default();
            known.extend(addresses.iter().map(ToString::to_string));
            known.dedup();
        }

        all.retain(|node, addresses| !addresses.is_empty() && self.admin.addresses.get(node) != Some(addresses));
        self.admin.addresses.extend(all.clone());
        all.into_iter().collect()
    }

    pub(super) fn status(&self) -> KvStatus {
        let roster = self.roster();
        let leader = self.log.leader();

        KvStatus {
            is_leader: self.log.is_leader(),
            leader,
            term: self.log.term(),
            last_index: self.log.last_index(),
            commit_index: self.log.commit(),
            applied_index: self.applied.index,
            revision: self.state.revision(),
            // A member that is far behind may not know the leader's id yet.
            leader_id: leader.map(|node| roster.member_at(node).unwrap_or(MemberId::founder(node))),
            is_learner: self.member().is_none_or(|member| !roster.is_voter(member)),
            leaders_seen: self.admin.leaders_seen,
            compacted: self.state.compacted(),
            size: self.state.size(),
            keys: self.state.store().key_count(),
            watches: self.watchers.count(),
            pending: self.proposals.len(),
            alarms: self.state.alarms(),
        }
    }
}
