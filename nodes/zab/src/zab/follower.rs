//! The role of a follower or an observer: one link to one leader, through the phases in order. The leader decides
//! whether it sends proposals or informs of commits, so a change between the two needs no new link.

use std::sync::Arc;

use bytes::Bytes;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::{NodeId, Time};

use super::configuration::Configuration;
use super::core::{PeerCore, StepDown, step_down};
use super::link::LinkEndpoint;
use super::message::{Frame, FrameBody, Packet, Txn, Vote};
use super::{ZabEffect, ZabError, ZabRecord, ZabStatus, Zxid};

/// The phase of a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FollowerPhase {
    /// FOLLOWERINFO is sent.
    Discovery,
    /// The leader's epoch is accepted; its history is arriving.
    Synchronisation(u32),
    /// NEWLEADER is acknowledged; proposals are logged, nothing is delivered.
    Synchronised(u32),
    /// In sync with the leader.
    Broadcast(u32),
}

#[derive(Debug)]
pub(super) struct Follower {
    pub(super) vote: Vote,
    pub(super) endpoint: LinkEndpoint,
    phase: FollowerPhase,
    /// The time of the start, or of the last packet of the leader's history.
    last_progress: Time,
    /// The leader's history, kept in memory until NEWLEADER arrives, as in Apache's learner. Used by the planted bugs
    /// `zab-epoch-before-log` and `zab-newleader-ack-early`, otherwise empty.
    deferred: Vec<Packet>,
}

impl Follower {
    /// Opens a link to the elected leader.
    pub(super) fn start(core: &mut PeerCore, now: Time, vote: Vote, out: &mut Vec<ZabEffect>) -> Self {
        let mut endpoint = LinkEndpoint::to_leader(now, vote.leader, core.nonce());
        endpoint.send(now, Packet::FollowerInfo { accepted_epoch: core.log.accepted_epoch }, out);
        Follower { vote, endpoint, phase: FollowerPhase::Discovery, last_progress: now, deferred: Vec::new() }
    }

    pub(super) fn is_in_sync(&self) -> bool {
        matches!(self.phase, FollowerPhase::Broadcast(_))
    }

    /// Returns true if the frame belongs to this link.
    pub(super) fn accepts(&self, from: NodeId, frame: &Frame) -> bool {
        from == self.vote.leader && self.endpoint.accepts(frame)
    }

    /// Handles a frame on this link.
    pub(super) fn on_frame(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        frame: Frame,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        match frame.body {
            FrameBody::Close => return step_down("the leader closed the link"),

            // The answer shows that this peer still follows, and so has promised no later epoch.
            FrameBody::Ping { beat } => self.endpoint.ping(beat, out),
            FrameBody::Packet { .. } => {}
        }

        let is_fragment = frame.is_fragment();
        self.endpoint.receive(now, frame);
        self.endpoint.retransmit(now, &core.config, out);

        while let Some(packet) = self.endpoint.next() {
            self.on_packet(core, now, packet, out)?;
        }

        // Only a frame of this end moves the leader's window.
        if is_fragment {
            self.last_progress = now;
            self.endpoint.ping(0, out);
        }
        Ok(())
    }

    /// Handles the leader's next packet. Each phase expects certain packets, and any other ends the link.
    fn on_packet(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        packet: Packet,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        match (self.phase, packet) {
            (FollowerPhase::Discovery, Packet::LeaderInfo { epoch }) => self.accept_epoch(core, now, epoch, out),

            (
                FollowerPhase::Synchronisation(_),
                packet @ (Packet::Settled(_) | Packet::Trunc { .. } | Packet::Snap { .. } | Packet::Diff { .. }),
            ) => self.on_history(core, now, packet, out),

            (FollowerPhase::Synchronisation(_), Packet::Origin(origin)) => core.adopt_origin(origin),

            // A follower adopts only the history of the epoch that it has promised.
            (FollowerPhase::Synchronisation(accepted), Packet::NewLeader { epoch }) if epoch == accepted => {
                self.on_new_leader(core, now, epoch, out)
            }

            (FollowerPhase::Synchronised(epoch), Packet::UpToDate { committed }) => {
                self.on_up_to_date(core, epoch, committed, out)
            }

            // An established leader goes on proposing while this follower joins, so proposals may come before UPTODATE.
            (FollowerPhase::Synchronised(epoch) | FollowerPhase::Broadcast(epoch), Packet::Proposal(txns)) => {
                self.log_proposal(core, now, epoch, txns, out)
            }

            // UPTODATE will deliver these.
            (FollowerPhase::Synchronised(_), Packet::Inform(txns)) => append(core, txns, out),

            // A quorum has them on disk, so they are delivered without a wait for the own disk.
            (FollowerPhase::Broadcast(_), Packet::Inform(txns)) => {
                append(core, txns, out)?;
                core.deliver(core.log.last(), out);
                Ok(())
            }

            (FollowerPhase::Broadcast(_), Packet::Commit { zxid }) => {
                // The link keeps the order, so a COMMIT comes once, and after its proposal.
                if zxid <= core.delivered() || !core.log.contains(zxid) {
                    return step_down(format!("COMMIT of {zxid}, which is not among the proposals that wait"));
                }

                core.deliver(zxid, out);
                Ok(())
            }

            (FollowerPhase::Broadcast(_), Packet::App(app)) => {
                out.push(ZabEffect::FromLeader { app });
                Ok(())
            }

            (phase, packet) => step_down(format!("unexpected {packet:?} in phase {phase:?}")),
        }
    }

    /// Handles TRUNC, SNAP or DIFF.
    fn on_history(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        packet: Packet,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        self.last_progress = now;

        if core.config.has(Bug::ZabEpochBeforeLog) || core.config.has(Bug::ZabNewleaderAckEarly) {
            self.deferred.push(packet);
            return Ok(());
        }

        apply_history(core, packet, out)
    }

    /// Handles UPTODATE: the leader is established, so this peer delivers the history and begins to serve clients.
    fn on_up_to_date(
        &mut self,
        core: &mut PeerCore,
        epoch: u32,
        committed: Zxid,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        // An established leader has committed all that any peer has ever delivered.
        let delivered = core.delivered();
        if committed < delivered {
            return Err(core.violation(format!("UPTODATE at {committed}, but {delivered} is delivered")));
        }
        if !core.log.contains(committed) && !core.config.has(Bug::ZabLogHole) {
            return step_down(format!("UPTODATE at {committed}, which is not in the log"));
        }

        self.phase = FollowerPhase::Broadcast(epoch);
        core.is_rejoining = false;
        core.deliver(committed, out);
        core.set_status(ZabStatus::Following { leader: self.vote.leader, epoch }, out);
        out.push(ZabEffect::Reached(Failpoint::ZabInStep));

        Ok(())
    }

    /// Handles LEADERINFO: promises the leader's epoch, and answers with ACKEPOCH.
    fn accept_epoch(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        epoch: u32,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        // This peer has promised to follow no leader of an epoch below the accepted one.
        let accepted = core.log.accepted_epoch;
        if epoch < accepted {
            return step_down(format!("the leader's epoch {epoch} is below the accepted epoch {accepted}"));
        }

        // Only the first promise of an epoch counts, so two leaders cannot both get a quorum for it. It is durable
        // before ACKEPOCH is sent.
        let counts = epoch > accepted;
        if counts {
            core.log.accepted_epoch = epoch;
            core.persist(vec![ZabRecord::AcceptedEpoch(epoch)], out);
            out.push(ZabEffect::Reached(Failpoint::ZabEpochAccepted));
        }

        self.phase = FollowerPhase::Synchronisation(epoch);
        let ack = Packet::AckEpoch { counts, current_epoch: core.log.current_epoch, summary: core.log.summary() };
        self.endpoint.send(now, ack, out);
        Ok(())
    }

    /// Handles NEWLEADER. The leader's history is made durable first, then its epoch, then both are acknowledged.
    fn on_new_leader(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        epoch: u32,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        // Planted bug zab-newleader-ack-early (ZOOKEEPER-3911): the leader counts a history that a crash can still
        // lose.
        let early = core.config.has(Bug::ZabNewleaderAckEarly);
        if early {
            self.acknowledge(now, out);
        }

        // Planted bug zab-epoch-before-log (ZOOKEEPER-4643): the two writes are in the wrong order.
        if core.config.has(Bug::ZabEpochBeforeLog) {
            set_current_epoch(core, epoch, out);
        }

        for packet in std::mem::take(&mut self.deferred) {
            apply_history(core, packet, out)?;
        }

        // The current epoch ranks first in an election. If it were durable before the history, a crash between the two
        // would let this peer win without the committed transactions.
        if core.log.current_epoch < epoch {
            set_current_epoch(core, epoch, out);
        }

        self.phase = FollowerPhase::Synchronised(epoch);
        if !early {
            self.acknowledge(now, out);
        }
        Ok(())
    }

    fn acknowledge(&mut self, now: Time, out: &mut Vec<ZabEffect>) {
        self.endpoint.send(now, Packet::AckNewLeader, out);
        out.push(ZabEffect::Reached(Failpoint::ZabNewleaderAcked));
    }

    /// Handles PROPOSAL: logs the transactions, and acknowledges the last one.
    fn log_proposal(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        epoch: u32,
        txns: Vec<Txn>,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        let Some(zxid) = txns.last().map(|txn| txn.zxid) else { return step_down("an empty PROPOSAL") };

        // A follower accepts proposals only of its current epoch.
        if let Some(Txn { zxid, .. }) = txns.iter().find(|txn| txn.zxid.epoch() != epoch) {
            return step_down(format!("PROPOSAL {zxid} in epoch {epoch}"));
        }

        let ack = Packet::Ack { zxid };
        if core.config.has(Bug::ZabAckBeforeFsync) {
            // Planted bug zab-ack-before-fsync: the acknowledgement is sent before the write, as with forceSync=no.
            self.endpoint.send(now, ack, out);
            return append(core, txns, out);
        }

        // The ACK waits for the write: a committed transaction must survive a power loss of the whole quorum.
        append(core, txns, out)?;
        self.endpoint.send(now, ack, out);
        Ok(())
    }

    /// Checks timeouts and retransmits packets, every half tick.
    pub(super) fn on_half_tick(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        if core.poll_stall() {
            self.endpoint.excuse(now);
        }
        if self.endpoint.is_dead(now, &core.config) {
            return step_down("no message from the leader in time");
        }

        let in_sync = matches!(self.phase, FollowerPhase::Broadcast(_));
        if !in_sync && now > self.last_progress + core.config.tick * core.config.init_limit {
            return step_down("discovery and synchronisation took too long");
        }

        self.endpoint.retransmit(now, &core.config, out);
        Ok(())
    }

    pub(super) fn tell_leader(&mut self, now: Time, app: Bytes, out: &mut Vec<ZabEffect>) -> Result<(), ZabError> {
        if !matches!(self.phase, FollowerPhase::Broadcast(_)) {
            return Err(ZabError::NotFollowing);
        }
        self.endpoint.send(now, Packet::App(app), out);
        Ok(())
    }

    /// Shows the leader that this peer is alive, if it is in sync.
    pub(super) fn ping_leader(&self, out: &mut Vec<ZabEffect>) {
        if self.is_in_sync() {
            self.endpoint.ping(0, out);
        }
    }

    /// Closes the link.
    pub(super) fn close(&self, out: &mut Vec<ZabEffect>) {
        self.endpoint.close(out);
    }
}

/// Applies one packet of the leader's history.
fn apply_history(core: &mut PeerCore, packet: Packet, out: &mut Vec<ZabEffect>) -> Result<(), StepDown> {
    match packet {
        Packet::Trunc { zxid } => truncate(core, zxid, out),

        Packet::Settled(settled) => {
            adopt(core, settled, out);
            Ok(())
        }

        Packet::Snap { zxid, state, settled } => {
            adopt(core, settled, out);
            install(core, zxid, state, out)
        }

        Packet::Diff { txns } => {
            // Planted bug zab-log-hole (ZOOKEEPER-4925): this peer will leave these transactions out when it
            // synchronises others.
            if core.config.has(Bug::ZabLogHole) {
                txns.iter().for_each(|txn| core.log.mark_missing(txn.zxid));
            }
            append(core, txns, out)
        }

        packet => step_down(format!("unexpected {packet:?} during synchronisation")),
    }
}

/// Adopts the leader's committed configuration, unless this peer knows it or a later one. It may be ahead of the log:
/// a peer that goes by it can then win no election, since a voter of each quorum has the later history.
fn adopt(core: &mut PeerCore, settled: Arc<Configuration>, out: &mut Vec<ZabEffect>) {
    if settled.supersedes(core.log.settled()) {
        core.settle(settled, out);
    }
}

/// Sets the current epoch: the log now contains the leader's history of this epoch.
fn set_current_epoch(core: &mut PeerCore, epoch: u32, out: &mut Vec<ZabEffect>) {
    core.log.current_epoch = epoch;
    core.persist(vec![ZabRecord::CurrentEpoch(epoch)], out);
    out.push(ZabEffect::Reached(Failpoint::ZabEpochCurrent));
}

/// Handles SNAP: replaces the log by the leader's snapshot.
fn install(core: &mut PeerCore, zxid: Zxid, state: Bytes, out: &mut Vec<ZabEffect>) -> Result<(), StepDown> {
    if zxid < core.delivered() {
        return Err(core.violation(format!("SNAP to {zxid}, but {} is delivered", core.delivered())));
    }

    core.log.install(zxid, state);

    // The snapshot must be on disk before the transactions that follow it, or a restart finds a log with a gap. Planted
    // bug zab-snap-memory leaves it in memory.
    if !core.config.has(Bug::ZabSnapMemory) {
        core.rewrite(out);
    }

    out.push(ZabEffect::Reached(Failpoint::ZabSnapInstalled));
    Ok(())
}

/// Handles TRUNC: discards the proposals after `zxid`, which the leader's history does not have.
fn truncate(core: &mut PeerCore, zxid: Zxid, out: &mut Vec<ZabEffect>) -> Result<(), StepDown> {
    // Delivered transactions are committed, and so are in the history of every later leader.
    if zxid < core.delivered() {
        return Err(core.violation(format!("TRUNC to {zxid}, but {} is delivered", core.delivered())));
    }
    if !core.log.contains(zxid) {
        return step_down(format!("TRUNC to {zxid}, which is not in the log"));
    }

    core.log.truncate(zxid);
    core.persist(vec![ZabRecord::Truncate(zxid)], out);
    out.push(ZabEffect::Reached(Failpoint::ZabTruncated));
    Ok(())
}

/// Appends the transactions up to the first one that does not follow its predecessor, and persists them.
fn append(core: &mut PeerCore, txns: Vec<Txn>, out: &mut Vec<ZabEffect>) -> Result<(), StepDown> {
    let mut records = Vec::with_capacity(txns.len());
    let mut out_of_sequence = None;
    for txn in txns {
        // A history has no gaps: a transaction may depend on all that its leader proposed before it.
        let fits = core.log.is_next(txn.zxid) || core.config.has(Bug::ZabLogHole) && txn.zxid > core.log.last();
        if !fits || txn.configuration.as_ref().is_some_and(|configuration| configuration.version != txn.zxid) {
            out_of_sequence = Some(txn.zxid);
            break;
        }

        records.push(ZabRecord::from(&txn));
        core.append(txn);
    }

    if !records.is_empty() {
        core.persist(records, out);
    }

    match out_of_sequence {
        Some(zxid) => step_down(format!("{zxid} does not follow {}", core.log.last())),
        None => Ok(()),
    }
}
