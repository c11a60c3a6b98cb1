//! The leader's role: its links and the progress of each follower. The phases are in [`discovery`](super::discovery),
//! [`synchronisation`](super::synchronisation) and [`broadcast`](super::broadcast).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::{NodeId, Time};

use super::core::{PeerCore, StepDown, step_down};
use super::freshness::{self, Freshness};
use super::link::{LinkEndpoint, refuse};
use super::message::{Frame, FrameBody, Packet, Summary, Txn, Vote};
use super::{FollowerLink, ZabEffect, Zxid};

/// The phase of a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeaderPhase {
    /// It waits for FOLLOWERINFO from a quorum, to choose an epoch that is new to all of them.
    Discovery,
    /// It waits for ACKEPOCH from a quorum.
    Promise(u32),
    /// It waits until a quorum has its history.
    Synchronisation(u32),
    /// Established.
    Broadcast(u32),
}

/// The progress of a follower, as its leader sees it.
#[derive(Debug)]
pub(super) enum FollowerStage {
    /// FOLLOWERINFO has arrived.
    Connected,
    /// LEADERINFO is sent.
    Invited,
    /// ACKEPOCH has arrived; the leader waits for a quorum of promises.
    Promised(Summary),
    /// The history up to this transaction has been sent, and proposals after it.
    Synchronising(Zxid),
    /// The follower has the history; the leader is not established yet.
    Synchronised(Zxid),
    /// In sync; all transactions up to this one are durable there.
    InSync(Zxid),
}

#[derive(Debug)]
pub(super) struct FollowerConnection {
    pub(super) endpoint: LinkEndpoint,
    pub(super) stage: FollowerStage,
    number: u64,
    /// The last transaction that was sent to it, once its history is.
    pub(super) sent: Zxid,
    /// The last heartbeat that the follower has answered.
    pub(super) beat: u64,
    /// The heartbeat that was sent when its peer was made a member, if the link is older than that.
    pub(super) beat_of_admission: u64,
}

impl FollowerConnection {
    /// Returns true if it has been sent the history, so that later transactions have to follow.
    pub(super) fn has_history(&self) -> bool {
        matches!(self.stage, FollowerStage::Synchronising(_) | FollowerStage::InSync(_))
    }
}

/// Returns true if the leader sends proposals to this peer. All others only learn what is committed.
pub(super) fn gets_proposals(core: &PeerCore, peer: NodeId) -> bool {
    core.log.latest().is_voter(peer) || core.config.has(Bug::ZabObserverCounts)
}

/// A write of the leader that is not durable yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct PendingWrite {
    pub(super) number: u64,
    /// The last transaction that it makes durable.
    pub(super) last: Zxid,
}

/// A request to confirm that this peer still leads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Barrier {
    /// The heartbeat that a quorum must answer.
    pub(super) beat: u64,
    /// The caller's name for it.
    pub(super) token: u64,
}

#[derive(Debug)]
pub(super) struct Leader {
    pub(super) vote: Vote,
    pub(super) phase: LeaderPhase,
    pub(super) links: BTreeMap<NodeId, FollowerConnection>,
    /// The number of each peer's latest link. Older ones are ignored.
    opened: Freshness,
    /// The accepted epochs from FOLLOWERINFO.
    pub(super) accepted_epochs: BTreeMap<NodeId, u32>,
    /// The peers that have promised to accept no older epoch.
    pub(super) promises: BTreeSet<NodeId>,
    /// The time of each peer's last frame; `None` if its process has ended since.
    last_heard: BTreeMap<NodeId, Option<Time>>,
    started: Time,
    /// The transactions that have a zxid, and wait for the end of a write to be proposed.
    pub(super) waiting: Vec<Txn>,
    pub(super) waiting_bytes: usize,
    /// The leader's own writes in flight.
    pub(super) writing: VecDeque<PendingWrite>,
    /// The last durable transaction of the leader's own log, once its current epoch is durable.
    pub(super) durable: Option<Zxid>,
    pub(super) committed: Zxid,
    /// The time at which the peers that do not vote were last sent all commits.
    pub(super) informed_at: Time,
    /// The counter of the last zxid in this epoch.
    pub(super) counter: u32,
    /// The number of the last heartbeat.
    pub(super) beat: u64,
    /// The heartbeat that was sent when the last change of members began.
    pub(super) beat_of_change: u64,
    /// The barriers that wait for a quorum, oldest first.
    pub(super) barriers: VecDeque<Barrier>,
}

impl Leader {
    /// Begins the discovery, as the peer that the election has chosen.
    pub(super) fn start(
        core: &mut PeerCore,
        now: Time,
        vote: Vote,
        out: &mut Vec<ZabEffect>,
    ) -> Result<Self, StepDown> {
        let mut leader = Leader {
            vote,
            phase: LeaderPhase::Discovery,
            links: BTreeMap::new(),
            opened: Freshness::default(),
            accepted_epochs: BTreeMap::new(),
            promises: BTreeSet::new(),
            last_heard: BTreeMap::new(),
            started: now,
            waiting: Vec::new(),
            waiting_bytes: 0,
            writing: VecDeque::new(),
            durable: None,
            committed: core.delivered(),
            informed_at: now,
            counter: 0,
            beat: 0,
            beat_of_change: 0,
            barriers: VecDeque::new(),
        };

        // The leader is a member of its own quorum.
        leader.on_follower_info(core, now, core.config.id, core.log.accepted_epoch, out)?;
        Ok(leader)
    }

    /// Handles a frame to this leader, on any link.
    pub(super) fn on_frame(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        from: NodeId,
        frame: Frame,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        if frame.leader.is_none() {
            return self.on_first_frame(core, now, from, frame, out);
        }

        let Some(peer) = self.links.get_mut(&from).filter(|peer| peer.endpoint.accepts(&frame)) else {
            refuse(from, &frame, out);
            return Ok(());
        };

        match frame.body {
            FrameBody::Close => {
                self.links.remove(&from);
                return Ok(());
            }

            FrameBody::Ping { beat } => peer.beat = peer.beat.max(beat),
            FrameBody::Packet { .. } => {}
        }

        let is_fragment = frame.is_fragment();
        peer.endpoint.receive(now, frame);
        peer.endpoint.retransmit(now, &core.config, out);

        self.last_heard.insert(from, Some(now));
        self.confirm(core, out);

        // A frame can fill a gap and release several packets. One that breaks the protocol ends only its own link.
        while let Some(packet) = self.links.get_mut(&from).and_then(|peer| peer.endpoint.next()) {
            if let Err(UnexpectedPacket(reason)) = self.on_packet(core, now, from, packet, out)? {
                tracing::warn!("link from {from} closed: {reason}");
                self.drop_link(from, out);
            }
        }

        if is_fragment && let Some(peer) = self.links.get(&from) {
            peer.endpoint.ping(self.beat, out);
        }
        Ok(())
    }

    /// Handles a frame of a follower that has no reply from this leader yet. The follower's first packet opens the
    /// link.
    fn on_first_frame(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        from: NodeId,
        frame: Frame,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        let FrameBody::Packet { number: 0, packet: Packet::FollowerInfo { accepted_epoch } } = &frame.body else {
            return Ok(());
        };
        let accepted_epoch = *accepted_epoch;

        // A late copy of a first frame must not replace the link that is open.
        let memory = if self.links.contains_key(&from) { Time::MAX } else { freshness::MEMORY };
        if !self.opened.accept(now, from, frame.follower, memory) {
            return Ok(());
        }

        let nonce = core.nonce();
        let mut endpoint = LinkEndpoint::to_follower(now, from, frame.follower, nonce);
        endpoint.receive(now, Frame { leader: Some(nonce), ..frame });
        endpoint.next();

        // LEADERINFO may have to wait for a quorum. The ping acknowledges FOLLOWERINFO, and tells the follower the
        // leader's number for the link.
        endpoint.ping(self.beat, out);

        let stage = FollowerStage::Connected;
        let connection = FollowerConnection {
            endpoint,
            stage,
            number: nonce.count,
            sent: Zxid::ZERO,
            beat: 0,
            beat_of_admission: 0,
        };
        self.links.insert(from, connection);
        self.on_follower_info(core, now, from, accepted_epoch, out)
    }

    /// Handles a follower's next packet. The inner error closes its link; the outer one ends the leadership.
    fn on_packet(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        from: NodeId,
        packet: Packet,
        out: &mut Vec<ZabEffect>,
    ) -> Result<Result<(), UnexpectedPacket>, StepDown> {
        let Some(peer) = self.links.get_mut(&from) else { return Ok(Ok(())) };

        match (&mut peer.stage, packet) {
            (FollowerStage::Invited, Packet::AckEpoch { counts, current_epoch, summary }) => {
                self.on_ack_epoch(core, now, from, counts, current_epoch, summary, out)?;
            }

            (FollowerStage::Synchronising(through), Packet::AckNewLeader) => {
                // The acknowledgement of NEWLEADER covers the whole history that was sent before it.
                peer.stage = FollowerStage::Synchronised(*through);
                self.on_synchronised(core, now, out);
            }

            // A follower that is far behind may acknowledge a transaction that a snapshot has replaced here meanwhile.
            (FollowerStage::InSync(acked), Packet::Ack { zxid }) if zxid > *acked && core.log.has_contained(zxid) => {
                *acked = zxid;
                self.advance(core, now, out);
            }

            (FollowerStage::InSync(_), Packet::App(app)) => {
                out.push(ZabEffect::FromFollower { link: FollowerLink { follower: from, number: peer.number }, app });
            }
            (stage, packet) => return Ok(Err(UnexpectedPacket(format!("unexpected {packet:?} in stage {stage:?}")))),
        }

        Ok(Ok(()))
    }

    /// Sends heartbeats and checks timeouts, every half tick.
    pub(super) fn on_half_tick(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        let timeout = core.config.tick * core.config.sync_limit;
        let answers = |peer: NodeId| {
            let last_heard = self.last_heard.get(&peer).copied().unwrap_or(Some(self.started));
            peer == core.config.id || last_heard.is_some_and(|heard| now.saturating_sub(heard) <= timeout)
        };

        // Without a quorum it can commit nothing, and the others may have a new leader.
        if !core.is_quorum(answers) {
            return step_down("no quorum of followers answers");
        }

        // A prospective leader gives up after `init_limit` ticks, so that another can try.
        let established = matches!(self.phase, LeaderPhase::Broadcast(_));
        if !established && now > self.started + core.config.tick * core.config.init_limit {
            return step_down("discovery and synchronisation took too long");
        }

        if core.poll_stall() {
            self.links.values_mut().for_each(|peer| peer.endpoint.excuse(now));
        }

        let dead: Vec<NodeId> =
            self.links.iter().filter(|(_, peer)| peer.endpoint.is_dead(now, &core.config)).map(|(id, _)| *id).collect();
        for id in dead {
            self.drop_link(id, out);
        }

        self.inform_all(core, now, out);
        self.beat += 1;
        for peer in self.links.values_mut() {
            peer.endpoint.ping(self.beat, out);
            peer.endpoint.retransmit(now, &core.config, out);
        }

        Ok(())
    }

    /// Sends heartbeats to the followers in sync.
    pub(super) fn ping_followers(&self, out: &mut Vec<ZabEffect>) {
        for peer in self.links.values().filter(|peer| matches!(peer.stage, FollowerStage::InSync(_))) {
            peer.endpoint.ping(self.beat, out);
        }
    }

    /// Gives up a peer whose process has ended.
    pub(super) fn on_hang_up(&mut self, from: NodeId) {
        self.links.remove(&from);
        self.last_heard.insert(from, None);
    }

    pub(super) fn drop_link(&mut self, id: NodeId, out: &mut Vec<ZabEffect>) {
        if let Some(peer) = self.links.remove(&id) {
            peer.endpoint.close(out);
        }
    }

    /// Closes all links.
    pub(super) fn close(&self, out: &mut Vec<ZabEffect>) {
        for peer in self.links.values() {
            peer.endpoint.close(out);
        }
    }

    /// Returns the follower's connection, if it is open and in sync.
    pub(super) fn in_sync(&mut self, link: FollowerLink) -> Option<&mut FollowerConnection> {
        self.links
            .get_mut(&link.follower)
            .filter(|peer| peer.number == link.number && matches!(peer.stage, FollowerStage::InSync(_)))
    }

    /// Returns the links of all followers in sync.
    pub(super) fn followers(&self) -> Vec<FollowerLink> {
        let in_sync = self.links.iter().filter(|(_, peer)| matches!(peer.stage, FollowerStage::InSync(_)));
        in_sync.map(|(id, peer)| FollowerLink { follower: *id, number: peer.number }).collect()
    }
}

/// A packet that does not fit the phase, or has invalid contents. The link is closed.
struct UnexpectedPacket(String);
