//! ZooKeeper's atomic broadcast (ZAB 1.0) with opaque payloads.
//!
//! # Guarantees
//!
//! A leader broadcasts transactions, and every peer delivers the same ones in the same order.
//! - *Integrity*: every delivered transaction was proposed, and is delivered once per incarnation.
//! - *Total order*: of the sequences that two peers deliver, one is a prefix of the other (a snapshot stands for the
//!   transactions that it includes).
//! - *Primary order*: the transactions of one leader are delivered in the order of its proposals, and none of an
//!   earlier epoch after one of a later epoch. A leader proposes only after it has delivered everything that earlier
//!   epochs committed.
//! - *Durability*: a transaction that was delivered anywhere survives while a majority of the peers keep their disks.
//! - *Liveness*: while a majority can communicate fast enough, it elects a leader and delivers its proposals.
//!
//! A transaction is delivered only when it is known to be committed. After a start nothing is delivered before a leader
//! is established, so the state machine never sees a transaction that a TRUNC removes. [`Zab::check`] reports a
//! violation of this.
//!
//! # Design
//!
//! The protocol follows Junqueira, Reed, Serafini: *Zab: High-performance broadcast for primary-backup systems* (DSN
//! 2011) and the ZAB 1.0 of Apache ZooKeeper. A peer has one of three roles and passes through these phases:
//!
//! | phase | module | packets | what it guards |
//! |---|---|---|---|
//! | election | [`election`] | notifications | nothing; it finds the peer with the best history |
//! | discovery | [`discovery`] | FOLLOWERINFO, LEADERINFO, ACKEPOCH | at most one leader an epoch; its history is a quorum's latest |
//! | synchronisation | [`synchronisation`] | TRUNC, DIFF, SNAP, NEWLEADER, ACK, UPTODATE | a quorum holds that history before anything is served |
//! | broadcast | [`broadcast`] | PROPOSAL, ACK, COMMIT, PING | durable before acknowledged, a quorum before committed, in order |
//!
//! Each [`ZabEffect::Persist`] comes before the effects that must wait for it. Only a leader's proposals are sent
//! before they are on its own disk, and the leader acknowledges them itself only after [`ZabInput::Persisted`].
//!
//! The network may lose, repeat, delay and reorder messages. Notifications are numbered, and only the latest one of
//! each peer counts. A [`link`] of numbered packets connects a follower and its leader. If the order cannot be kept, or
//! the other end is silent for `sync_limit` ticks, or a packet does not fit the phase, the link is closed and the
//! follower joins again. A leader that has not heard a quorum for that long steps down.
//!
//! Messages between the state machines ([`Zab::tell_leader`], [`Zab::tell_follower`]) travel on the same links, in
//! order with proposals and commits. [`Zab::barrier`] goes beyond Apache's SYNC: a quorum confirms that the leader
//! still leads.
//!
//! A majority is one of the voters. Observers, and peers that are no members yet or any more, follow the leader as well,
//! but learn only what is committed (INFORM). [`Zab::reconfigure`] changes the members by joint consensus
//! ([`configuration`]) instead of the protocol of Shraer, Reed, Malkhi and Junqueira (ATC 2012): that way no election
//! depends on knowing whether a change is committed.
//!
//! # Not supported
//!
//! Weighted and hierarchical quorums, and observers that follow a follower.

mod address_book;
mod api;
mod audit;
pub mod backup;
mod broadcast;
mod configuration;
mod core;
mod discovery;
mod election;
mod follower;
mod fragments;
mod freshness;
mod identity;
mod leader;
mod link;
mod log;
mod member;
mod message;
mod reconfiguration;
mod synchronisation;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

pub use api::{FollowerLink, ZabConfig, ZabEffect, ZabError, ZabInput, ZabRecord, ZabStatus, Zxid};
pub use configuration::{Change, Configuration, Members};
pub use identity::{Identity, Origin, check_identity};
pub use member::{HostPort, Member, MemberRole};
pub use message::ZabMessage;

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::{NodeId, PersistentState, Time};

use self::core::{PeerCore, StepDown, step_down};
use self::election::Election;
use self::follower::Follower;
use self::leader::Leader;
use self::log::ZabLog;
use self::message::{Direction, Frame, FrameBody, Notification, Packet, PeerState, Vote};

/// The broadcast protocol of one peer.
#[derive(Debug)]
pub struct Zab {
    core: PeerCore,
    role: ZabRole,
    next_half_tick: Time,
}

#[derive(Debug)]
enum ZabRole {
    /// Nothing has been sent in this incarnation.
    Silent,
    Looking(Election),
    Following(Box<Follower>),
    Leading(Box<Leader>),
}

impl Zab {
    /// Starts a peer from the durable records of its earlier incarnations. Nothing is delivered before a leader is
    /// established.
    ///
    /// # Panics
    /// If the records cannot be a log of this peer.
    #[must_use]
    pub fn recover(config: ZabConfig, now: Time, records: Vec<ZabRecord>) -> Self {
        let founding = Configuration { members: config.founders(), ..Configuration::default() };
        let mut log = ZabLog::recover(founding, records);

        // Planted bug zab-forget-accepted: the promise does not survive a restart.
        if config.has(Bug::ZabForgetAccepted) {
            log.accepted_epoch = log.last().epoch();
        }

        Zab { core: PeerCore::new(config, log), role: ZabRole::Silent, next_half_tick: now }
    }

    /// Handles one input and appends the resulting effects to `out`.
    pub fn step(&mut self, now: Time, input: ZabInput, out: &mut Vec<ZabEffect>) {
        // The first step records the new incarnation before it sends anything, so that no nonce is used twice.
        if let ZabRole::Silent = self.role {
            self.record_start(out);
            self.role = ZabRole::Looking(Election::start(&mut self.core, now, out));
            self.next_half_tick = now + self.core.config.tick / 2;
        }

        let result = match input {
            ZabInput::Tick => Ok(()),
            ZabInput::Message { from, message } => self.on_message(now, from, message, out),

            ZabInput::Persisted(n) => {
                self.core.durable = self.core.durable.max(n);
                if let ZabRole::Leading(leader) = &mut self.role {
                    leader.on_durable(&mut self.core, now, out);
                }
                Ok(())
            }
        };

        // A role has one answer to any failure: the peer leaves it, and recovers by way of a new election.
        let result = result.and_then(|()| self.on_time_passed(now, out));
        if let Err(StepDown(reason)) = result {
            self.start_election(now, &reason, out);
        }
    }

    /// Lets a peer that has no leader abstain until it is in sync with one, whatever its log has.
    pub fn rejoin(&mut self) {
        // It serves no clients, so the next step can begin a new election.
        if self.status() == ZabStatus::Looking && !std::mem::replace(&mut self.core.is_rejoining, true) {
            self.role = ZabRole::Silent;
        }
    }

    fn record_start(&mut self, out: &mut Vec<ZabEffect>) {
        let mut records = vec![ZabRecord::Life(self.core.log.incarnation)];
        if self.core.log.identity.is_none() {
            let identity = Identity::of(&self.core.config, self.is_migrated());
            self.core.log.identity = Some(identity.clone());

            // It comes first, since a torn write may keep only one record, and a life alone marks an earlier release.
            records.insert(0, ZabRecord::Identity(identity));
        }
        self.core.persist(records, out);
    }

    /// Returns true if the log was begun by a release that knew no changes of members.
    #[must_use]
    pub fn is_migrated(&self) -> bool {
        let log = &self.core.log;
        log.identity.as_ref().map_or(log.incarnation > 1, |identity| identity.is_migrated)
    }

    /// Returns the latest time for the next [`ZabInput::Tick`].
    #[must_use]
    pub fn wake(&self) -> Time {
        match &self.role {
            ZabRole::Looking(election) => election.wake().map_or(self.next_half_tick, |at| at.min(self.next_half_tick)),
            _ => self.next_half_tick,
        }
    }

    /// Does the periodic work of the role, and ends an election that has an outcome.
    fn on_time_passed(&mut self, now: Time, out: &mut Vec<ZabEffect>) -> Result<(), StepDown> {
        if now >= self.next_half_tick {
            self.next_half_tick = now + self.core.config.tick / 2;
            match &mut self.role {
                ZabRole::Silent => {}
                ZabRole::Looking(election) => election.broadcast(&mut self.core, out),
                ZabRole::Following(follower) => follower.on_half_tick(&mut self.core, now, out)?,
                ZabRole::Leading(leader) => leader.on_half_tick(&mut self.core, now, out)?,
            }
        }

        if let ZabRole::Leading(leader) = &mut self.role {
            leader.finish_change(&mut self.core, now, out).map_err(|error| StepDown(error.to_string()))?;
            if leader.is_retired(&self.core) {
                return step_down("it is no voter any more");
            }
        }

        if let ZabRole::Looking(election) = &self.role
            && let Some(vote) = election.outcome(&self.core, now)
        {
            self.take_role(now, vote, out)?;
        }

        Ok(())
    }

    /// Becomes the prospective leader or its follower. Neither serves clients before the synchronisation has ended.
    fn take_role(&mut self, now: Time, vote: Vote, out: &mut Vec<ZabEffect>) -> Result<(), StepDown> {
        tracing::debug!("{} votes for {} ({})", self.core.config.id, vote.leader, vote.zxid);
        self.role = if vote.leader == self.core.config.id {
            ZabRole::Leading(Box::new(Leader::start(&mut self.core, now, vote, out)?))
        } else {
            ZabRole::Following(Box::new(Follower::start(&mut self.core, now, vote, out)))
        };
        Ok(())
    }

    /// Leaves the current role and starts an election.
    fn start_election(&mut self, now: Time, reason: &str, out: &mut Vec<ZabEffect>) {
        tracing::info!("{} looks for a leader: {reason}", self.core.config.id);
        match &self.role {
            ZabRole::Silent | ZabRole::Looking(_) => {}
            ZabRole::Following(follower) => follower.close(out),
            ZabRole::Leading(leader) => leader.close(out),
        }

        self.core.set_status(ZabStatus::Looking, out);
        self.role = ZabRole::Looking(Election::start(&mut self.core, now, out));
    }

    fn on_message(
        &mut self,
        now: Time,
        from: NodeId,
        message: ZabMessage,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        let is_known = matches!(message, ZabMessage::Notification(_)) || self.core.addresses.knows(from);
        if from == self.core.config.id || !is_known {
            tracing::debug!("{} ignores {from}, which is not a peer", self.core.config.id);
            return Ok(());
        }

        match message {
            ZabMessage::Notification(notification) => {
                // An overtaken notification would bring back a vote that its sender has given up.
                if self.core.accept(now, from, &notification) {
                    self.on_notification(now, from, notification, out);
                }
                Ok(())
            }

            ZabMessage::Frame(frame) => match frame.direction {
                Direction::ToLeader => self.on_follower_frame(now, from, frame, out),
                Direction::ToFollower => self.on_leader_frame(now, from, frame, out),
            },

            ZabMessage::HungUp => match &mut self.role {
                ZabRole::Following(follower) if follower.vote.leader == from => step_down("the leader has hung up"),
                ZabRole::Leading(leader) => {
                    leader.on_hang_up(from);
                    Ok(())
                }
                _ => Ok(()),
            },
        }
    }

    fn on_notification(&mut self, now: Time, from: NodeId, notification: Notification, out: &mut Vec<ZabEffect>) {
        let (standing, vote) = match &mut self.role {
            ZabRole::Silent => return,
            ZabRole::Looking(election) => {
                return election.on_notification(&mut self.core, now, from, notification, out);
            }
            ZabRole::Following(follower) => (PeerState::Following, follower.vote),
            ZabRole::Leading(leader) => (PeerState::Leading, leader.vote),
        };

        // A peer that has a leader names it, so that the sender can join without another election.
        if notification.standing == PeerState::Looking {
            self.core.notify(from, standing, vote, Arc::clone(self.core.log.latest()), out);
        }
    }

    fn on_follower_frame(
        &mut self,
        now: Time,
        from: NodeId,
        frame: Frame,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        match &mut self.role {
            ZabRole::Leading(leader) => leader.on_frame(&mut self.core, now, from, frame, out),
            // The sender may already know the result of this election; it will repeat its packet.
            ZabRole::Silent | ZabRole::Looking(_) if frame.leader.is_none() => Ok(()),

            _ => {
                // This peer does not lead. Closing the link spares the sender its timeout.
                link::refuse(from, &frame, out);
                Ok(())
            }
        }
    }

    fn on_leader_frame(
        &mut self,
        now: Time,
        from: NodeId,
        frame: Frame,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        match &mut self.role {
            ZabRole::Following(follower) if follower.accepts(from, &frame) => {
                follower.on_frame(&mut self.core, now, frame, out)
            }

            _ => {
                // The sender is not this peer's leader, or uses a link that is closed.
                link::refuse(from, &frame, out);
                Ok(())
            }
        }
    }

    /// Returns the peer's status.
    #[must_use]
    pub fn status(&self) -> ZabStatus {
        self.core.status()
    }

    /// Broadcasts a transaction and returns its zxid. It may be lost if the leader fails; if any peer delivers it, all
    /// do, at this zxid.
    ///
    /// # Errors
    /// If this peer is not an established leader, or has to step down.
    pub fn propose(&mut self, now: Time, payload: Bytes, out: &mut Vec<ZabEffect>) -> Result<Zxid, ZabError> {
        let ZabRole::Leading(leader) = &mut self.role else { return Err(ZabError::NotLeading) };
        leader.propose(&mut self.core, now, payload, out).inspect_err(|error| self.on_refusal(now, *error, out))
    }

    /// Changes the members. The change's payload is delivered when the new members decide alone.
    ///
    /// # Errors
    /// Those of [`Zab::check_change`] and [`Zab::propose`].
    pub fn reconfigure(&mut self, now: Time, change: Change, out: &mut Vec<ZabEffect>) -> Result<(), ZabError> {
        let ZabRole::Leading(leader) = &mut self.role else { return Err(ZabError::NotLeading) };
        leader.begin_change(&mut self.core, now, change, out).inspect_err(|error| self.on_refusal(now, *error, out))
    }

    /// Checks that a change to these members could begin now.
    ///
    /// # Errors
    /// If this peer is not an established leader, another change is in progress, or no majority of the new voters is in
    /// sync.
    pub fn check_change(&self, members: &Members) -> Result<(), ZabError> {
        let ZabRole::Leading(leader) = &self.role else { return Err(ZabError::NotLeading) };
        leader.check_change(&self.core, members)
    }

    /// Steps down if a transaction had to be left out, since later ones of its client must not be committed without it.
    fn on_refusal(&mut self, now: Time, error: ZabError, out: &mut Vec<ZabEffect>) {
        if matches!(error, ZabError::EpochExhausted | ZabError::DiskStalled) {
            self.start_election(now, &error.to_string(), out);
        }
    }

    /// Returns the latest configuration that is known to be committed.
    #[must_use]
    pub fn configuration(&self) -> &Arc<Configuration> {
        self.core.log.settled()
    }

    /// Takes the addresses of the peers that this one has learnt of, or that have moved, since the last call.
    pub fn take_addresses(&mut self) -> BTreeMap<NodeId, Vec<HostPort>> {
        self.core.addresses.take_news()
    }

    /// Sends heartbeats that may overtake writes, since they promise nothing.
    pub fn keep_alive(&self, out: &mut Vec<ZabEffect>) {
        match &self.role {
            ZabRole::Silent | ZabRole::Looking(_) => {}
            ZabRole::Following(follower) => follower.ping_leader(out),
            ZabRole::Leading(leader) => leader.ping_followers(out),
        }
    }

    /// Returns the transactions of the log after its snapshot, whether or not they are committed.
    pub fn logged(&self) -> impl Iterator<Item = (Zxid, &Bytes)> {
        let after = self.snapshot().map_or(Zxid::ZERO, |(zxid, _)| *zxid);
        self.core.log.after(after).map(|txn| (txn.zxid, &txn.payload))
    }

    /// Sends a message to the leader, in order with this follower's acknowledgements. It is lost if the link is closed.
    ///
    /// # Errors
    /// If this peer is not a follower in sync with a leader. A leader cannot send messages to itself.
    pub fn tell_leader(&mut self, now: Time, app: Bytes, out: &mut Vec<ZabEffect>) -> Result<(), ZabError> {
        match &mut self.role {
            ZabRole::Following(follower) => follower.tell_leader(now, app, out),
            _ => Err(ZabError::NotFollowing),
        }
    }

    /// Sends a message to a follower, in order with proposals and commits: transactions delivered here before the call
    /// are delivered there before the message. It is lost if the link is closed.
    ///
    /// # Errors
    /// If the link is closed, or this peer is no longer the leader.
    pub fn tell_follower(
        &mut self,
        now: Time,
        link: FollowerLink,
        app: Bytes,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), ZabError> {
        let ZabRole::Leading(leader) = &mut self.role else { return Err(ZabError::NotLeading) };
        leader.tell_follower(&self.core, now, link, app, out)
    }

    /// Returns the followers in sync with this leader; empty on other peers.
    #[must_use]
    pub fn followers(&self) -> Vec<FollowerLink> {
        match &self.role {
            ZabRole::Leading(leader) => leader.followers(),
            _ => Vec::new(),
        }
    }

    /// Returns true if this peer leads, and all others are in sync with it: none needs its snapshot or its log to catch
    /// up.
    #[must_use]
    pub fn leads_all(&self) -> bool {
        let ZabRole::Leading(leader) = &self.role else { return false };
        let in_sync = leader.followers();

        let is_in_sync = |id: NodeId| id == self.core.config.id || in_sync.iter().any(|link| link.follower == id);
        in_sync.len() == leader.links.len() && self.core.log.latest().everyone().all(|(id, _)| is_in_sync(id))
    }

    /// Asks a quorum to confirm that this peer still leads. [`ZabEffect::Confirmed`] with the token means that it led
    /// at some moment after this call, and that everything committed before the call has been delivered here.
    ///
    /// # Errors
    /// If this peer is not an established leader.
    pub fn barrier(&mut self, token: u64, out: &mut Vec<ZabEffect>) -> Result<(), ZabError> {
        let ZabRole::Leading(leader) = &mut self.role else { return Err(ZabError::NotLeading) };
        leader.barrier(&self.core, token, out)
    }

    /// Returns the snapshot of the log.
    #[must_use]
    pub fn snapshot(&self) -> Option<&(Zxid, Bytes)> {
        self.core.log.snapshot()
    }

    /// Returns the snapshot in a message, if this peer waits for its sender's history.
    #[must_use]
    pub fn snapshot_in(&self, from: NodeId, message: &ZabMessage) -> Option<(Zxid, Bytes)> {
        let ZabRole::Following(follower) = &self.role else { return None };
        let ZabMessage::Frame(frame) = message else { return None };
        let FrameBody::Packet { number, packet: Packet::Snap { zxid, state, .. } } = &frame.body else { return None };

        let is_awaited = follower.accepts(from, frame) && follower.endpoint.awaits(*number);
        if is_awaited { Some((*zxid, state.clone())) } else { None }
    }

    /// Returns the last delivered transaction.
    #[must_use]
    pub fn delivered(&self) -> Zxid {
        self.core.delivered()
    }

    /// Returns the number of delivered transactions after the snapshot. The state machine uses it to decide when to
    /// compact.
    #[must_use]
    pub fn log_len(&self) -> usize {
        self.core.log.between_snapshot_and(self.core.delivered())
    }

    /// Replaces the log up to the last delivered transaction by the state after it. Has no effect if the log's snapshot
    /// is already that new, for example on a leader whose state has not been restored from it yet.
    pub fn compact(&mut self, state: Bytes, out: &mut Vec<ZabEffect>) {
        if self.log_len() > 0 {
            if let ZabRole::Leading(leader) = &mut self.role {
                leader.inform_all(&self.core, leader.informed_at, out);
            }

            self.core.log.compact(self.core.delivered(), state, self.core.config.retain);
            self.core.rewrite(out);
            out.push(ZabEffect::Reached(Failpoint::ZabSnapshotTaken));
        }
    }

    /// Returns the epochs and the history, which a peer keeps on stable storage, and the members in that history.
    pub(crate) fn persistent_state(&self) -> PersistentState {
        let log = &self.core.log;
        PersistentState::default()
            .with("accepted epoch", log.accepted_epoch)
            .with("current epoch", log.current_epoch)
            .with("last zxid", format_args!("{}", log.last()))
            .with("configuration", format_args!("{}", log.latest().version))
            .with("committed configuration", format_args!("{}", log.settled().version))
    }

    /// Checks the invariants of a single peer.
    ///
    /// # Errors
    /// A sentence that names the broken invariant.
    pub fn check(&self) -> Result<(), String> {
        self.core.check()
    }
}

#[cfg(test)]
pub(crate) mod tests;
