//! Leases at a replica: grants through the log, and the leader's renewals, answers and revocations.

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::replicated_log::{ReplicatedLog, Term, mix};
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::{ClientId, ReplicaEvent, Time};

use super::{KvOutput, KvReplica};
use crate::kv::api::{Error, KvResponse, MAX_LEASE_TTL};
use crate::kv::command::Operation;
use crate::kv::lease::Countdown;
use crate::kv::message::{KvMessage, LeaseRequest, LeaseResponse};
use crate::kv::pending::{ForwardedRequest, ReadRequest, Requester};
use crate::kv::state::Query;

/// The most leases whose revocation one step proposes, so that heartbeats do not wait behind a flood of entries.
const MAX_REVOCATIONS: usize = 100;

impl<L: ReplicatedLog> KvReplica<L> {
    /// Builds the command that grants a lease. It contains the chosen number and time to live, so that all replicas use
    /// the same.
    pub(super) fn grant(&self, id: i64, ttl: i64) -> Result<Operation, Error> {
        if ttl > MAX_LEASE_TTL {
            return Err(Error::LeaseTtlTooLarge);
        }

        let min_ttl = i64::try_from(self.config.timeouts.lease_min.as_secs()).unwrap_or(MAX_LEASE_TTL);
        let id = if id == 0 { self.choose_lease_id() } else { id };
        Ok(Operation::LeaseGrant { id, ttl: ttl.max(min_ttl) })
    }

    /// Returns a unique number, made of the node, its incarnation and its next request.
    fn choose_lease_id(&self) -> i64 {
        let node = self.config.id.0 & 0x7f;

        // A member that has joined counts its lives from a high number, whose upper bits have to count here, too.
        let life = self.log.life();
        let incarnation = life.wrapping_add(if life > 0xffff { mix(0, life >> 16) } else { 0 }) & 0xffff;

        // A restored or new cluster counts its lives anew, while clients may still renew the leases of the old one.
        let entropy = if self.has_bug(Bug::LeaseIdReuse) { 0 } else { self.config.entropy };
        let serial = (incarnation << 40 | (self.requests + 1)).wrapping_add(entropy);
        let id = node << 56 | serial & (u64::MAX >> 8);
        i64::try_from(id).expect("the highest bit is clear")
    }

    /// Answers a request about the time of a lease, or forwards it to the leader.
    pub(super) fn ask_leader(
        &mut self,
        now: Time,
        client: ClientId,
        request: LeaseRequest,
        out: &mut Vec<KvOutput<L>>,
    ) -> Result<(), Error> {
        if self.is_leader() {
            return self.start_read(now, Requester::Client(client), ReadRequest::Lease(request));
        }

        let to = self.log.leader().ok_or(Error::NoLeader)?;
        let id = self.next_request();
        let deadline = now + self.config.timeouts.request;

        // A lease can have any number of keys, so they are read here and do not travel.
        let (request, wants_keys) = match request {
            LeaseRequest::TimeToLive { id, keys } => (LeaseRequest::TimeToLive { id, keys: false }, keys),
            renewal => (renewal, false),
        };

        self.forwarded.insert(id.seq, ForwardedRequest { client, wants_keys, deadline });
        out.push(KvOutput::Send { to, message: KvMessage::LeaseRequest { id, request } });
        Ok(())
    }

    /// Passes the leader's answer on to the client that has asked.
    pub(super) fn on_lease_response(
        &mut self,
        now: Time,
        id: RequestId,
        response: LeaseResponse,
        out: &mut Vec<KvOutput<L>>,
    ) {
        if !self.is_own(id) {
            return;
        }
        let Some(forwarded) = self.forwarded.remove(&id.seq) else { return };
        let client = forwarded.client;

        if !forwarded.wants_keys {
            self.reply(client, Ok(response.into()), out);
        } else if let Err(error) =
            self.start_read(now, Requester::Client(client), ReadRequest::Query(Query::LeaseKeys(response)))
        {
            self.reply(client, Err(error), out);
        }
    }

    /// Starts the countdown, with the full time for all leases, when a leader has applied an entry of its own term.
    pub(super) fn begin_countdown(&mut self, now: Time, term: Term) {
        // Lease-no-extend: every member counts down from the grant that it applied, and a new leader continues that.
        let due = (self.is_leader() && term == self.log.term()) || self.has_bug(Bug::LeaseNoExtend);
        if self.countdown.is_none() && due {
            self.countdown = Some(Countdown::start(now, self.state.leases(), self.config.batches().few_keys()));
        }
    }

    /// Adds a granted lease to the countdown, or removes a revoked one.
    pub(super) fn update_countdown(&mut self, now: Time, result: &Result<KvResponse, Error>, operation: &Operation) {
        let Some(countdown) = &mut self.countdown else { return };
        match (result, operation) {
            (Ok(KvResponse::LeaseGrant { id, ttl }), _) => countdown.set(now, *id, *ttl),
            (Ok(KvResponse::LeaseRevoke), Operation::LeaseRevoke { id }) => countdown.remove(*id),

            // An alarm has refused the end of a lease, which is tried again.
            (Err(Error::Corrupt), Operation::LeaseRevoke { id }) if countdown.remaining(now, *id).is_none() => {
                self.state.leases().ttl(*id).into_iter().for_each(|ttl| countdown.set(now, *id, ttl));
            }
            _ => {}
        }
    }

    /// Stops the countdown after a change of leader.
    pub(super) fn stop_countdown(&mut self, now: Time) {
        if self.has_bug(Bug::LeaseNoExtend) {
            return;
        }

        // Lease-old-leader (etcd issues 12528, 15247): a deposed leader revokes, through the next one, the leases that
        // expired before it learned of the new term.
        if self.has_bug(Bug::LeaseOldLeader)
            && let Some(countdown) = &mut self.countdown
        {
            countdown.retain_expired(now);
            if self.log.leader().is_none() {
                return;
            }
            self.propose_revocations(now);
        }

        if let Some(countdown) = self.countdown.take() {
            self.garbage.push(Box::new(countdown));
        }
    }

    /// Answers a request about the time of a lease, whose read index has been applied.
    pub(super) fn serve_lease(
        &mut self,
        now: Time,
        requester: Requester,
        request: LeaseRequest,
        out: &mut Vec<KvOutput<L>>,
    ) {
        let wants_keys = matches!(request, LeaseRequest::TimeToLive { keys: true, .. });

        match (requester, self.answer_lease(now, request)) {
            (Requester::Client(client), Some(response)) if wants_keys => {
                self.query(now, client, Query::LeaseKeys(response), out);
            }
            (Requester::Client(client), response) => {
                self.reply(client, response.map(Into::into).ok_or(Error::LeaderChanged), out);
            }
            (Requester::Peer(to, id), Some(response)) => {
                out.push(KvOutput::Send { to, message: KvMessage::LeaseResponse { id, response } });
            }
            // A peer is not told of a failure: its own deadline ends the request.
            (Requester::Peer(..), None) => {}
        }
    }

    /// Renews a lease or reads its remaining time; none if this replica does not lead any more.
    fn answer_lease(&mut self, now: Time, request: LeaseRequest) -> Option<LeaseResponse> {
        let countdown = self.countdown.as_mut()?;
        let (LeaseRequest::KeepAlive { id } | LeaseRequest::TimeToLive { id, .. }) = request;

        // A lease whose revocation is proposed has left the countdown, and must not be renewed.
        let remaining = countdown.remaining(now, id);
        let granted = self.state.leases().ttl(id).filter(|_| remaining.is_some() || countdown.is_taking_over());

        Some(match (request, granted) {
            (LeaseRequest::KeepAlive { .. }, Some(ttl)) => {
                countdown.set(now, id, ttl);
                LeaseResponse::KeptAlive { id, ttl }
            }
            (LeaseRequest::TimeToLive { .. }, Some(granted_ttl)) => {
                let ttl = remaining.and_then(|time| i64::try_from(time.as_secs()).ok()).unwrap_or(granted_ttl);
                LeaseResponse::TimeToLive { id, ttl, granted_ttl, keys: Vec::new() }
            }

            // As in etcd, a missing lease is no error.
            (LeaseRequest::KeepAlive { .. }, None) => LeaseResponse::KeptAlive { id, ttl: 0 },
            (LeaseRequest::TimeToLive { .. }, None) => {
                LeaseResponse::TimeToLive { id, ttl: -1, granted_ttl: 0, keys: Vec::new() }
            }
        })
    }

    /// Proposes to revoke the expired leases.
    pub(super) fn expire_leases(&mut self, now: Time, out: &mut Vec<KvOutput<L>>) {
        let Some(countdown) = &mut self.countdown else { return };
        countdown.take_over(now, self.state.leases(), self.config.batches().few_keys());

        let expired = countdown.next().is_some_and(|end| end <= now);
        if expired && self.is_leader() {
            out.push(KvOutput::Event(ReplicaEvent::Reached(Failpoint::LeaseOver)));
            self.propose_revocations(now);
        }
    }

    /// Takes expired leases out of the countdown, and proposes to revoke them.
    fn propose_revocations(&mut self, now: Time) {
        for _ in 0..MAX_REVOCATIONS {
            let Some(id) = self.countdown.as_mut().and_then(|countdown| countdown.take_expired(now)) else { break };
            self.propose_own(Operation::LeaseRevoke { id });
        }
    }
}
