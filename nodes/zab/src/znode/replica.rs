//! A server: the service and the broadcast joined.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use grudge_nodes_core::replica::audit::{Audit, StepOutputs};
use grudge_nodes_core::replica::encoding::digest;
use grudge_nodes_core::replica::{
    ClientId, Input, NodeId, Output, PersistentState, Replica, ReplicaEvent, Time, variant_name,
};
use grudge_nodes_core::storage::snapshot::{PIECE_BYTES, Snapshots, TransferEffect, TransferMessage, report_if_due};
use grudge_nodes_core::storage::wal::Recovered;
use serde::{Deserialize, Serialize};

use super::op::{ZkReply, ZkRequest};
use super::options::ZkOptions;
use super::service::{ServiceEffect, ZkService};
use super::session::negotiate;
use super::txn::ZkState;
use crate::zab::{self, Zab};

/// The configuration of a server.
#[derive(Clone, Debug)]
pub struct ZkConfig {
    /// Its number, the cluster, the limits of the broadcast, and the seeded bugs.
    pub zab: zab::ZabConfig,
    /// The unit of session timeouts, which are 2 to 20 ticks long.
    pub tick: Duration,
    /// The wall-clock time at time zero of the replica, milliseconds since 1970.
    pub wall_ms: i64,
    /// The seed for passwords and for the distance between snapshots.
    pub seed: u64,
    /// The maximal number of transactions between two snapshots; the minimum is half of it.
    pub snap_count: u32,
    /// The size of the pieces of a snapshot in bytes.
    pub piece_bytes: usize,
    /// The options of the service.
    pub options: ZkOptions,
}

impl ZkConfig {
    /// Configures the default limits: sessions of 1 to 10 seconds, and snapshots by the size of the log.
    #[must_use]
    pub fn new(zab: zab::ZabConfig, wall_ms: i64, seed: u64) -> ZkConfig {
        ZkConfig {
            zab,
            tick: Duration::from_millis(500),
            wall_ms,
            seed,
            snap_count: u32::MAX,
            piece_bytes: PIECE_BYTES,
            options: ZkOptions::default(),
        }
    }

    /// Returns the timeout in milliseconds that a session gets if it asks for this one.
    #[must_use]
    pub fn session_timeout(&self, requested_ms: i32) -> u32 {
        let millis = |limit: Duration| u32::try_from(limit.as_millis()).unwrap_or(u32::MAX);
        let min = self.options.min_session_timeout.map_or_else(|| negotiate(0, self.tick), millis);
        let max = self.options.max_session_timeout.map_or_else(|| negotiate(i32::MAX, self.tick), millis);
        u32::try_from(requested_ms).unwrap_or(0).max(min).min(max)
    }

    /// Takes a snapshot after at most this many transactions. A tenth of them stay in memory, so a peer that is further
    /// behind gets a SNAP.
    #[must_use]
    pub fn snapshot_after(mut self, transactions: u64) -> ZkConfig {
        self.snap_count = u32::try_from(transactions).unwrap_or(u32::MAX);
        self.zab.retain = usize::try_from(transactions / 10).unwrap_or(usize::MAX);
        self
    }
}

/// A message between servers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ZkMessage {
    /// A message of the broadcast.
    Zab(zab::ZabMessage),
    /// A part of the transfer of a snapshot.
    Transfer(TransferMessage),
}

/// A server of a ZooKeeper cluster.
///
/// While it fetches the pieces of a SNAP, its part of the broadcast stands still, as if paused. If that takes longer
/// than the link lasts, it installs the snapshot all the same, joins again, and gets a DIFF.
#[derive(Debug)]
pub struct ZkReplica {
    zab: Zab,
    service: ZkService,
    snapshots: Snapshots<ZkState, zab::ZabMessage>,
    /// What has come for the service while it ends a large session. The broadcast goes on meanwhile.
    held: VecDeque<Held>,
    /// The clients that may have a request there, which their later ones must not overtake.
    held_clients: BTreeSet<ClientId>,
    /// Empty between steps; kept for their capacity.
    zab_effects: Vec<zab::ZabEffect>,
    service_effects: Vec<ServiceEffect>,
}

/// An input of the service that waits.
#[derive(Debug)]
enum Held {
    Effect(zab::ZabEffect),
    Request(ClientId, ZkRequest),
}

impl ZkReplica {
    /// Returns a digest of the tree, the sessions and the last zxid. Servers that have applied the same log have the
    /// same.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.service.state().digest()
    }

    /// Returns the latest configuration that this server knows to be committed.
    #[must_use]
    pub fn configuration(&self) -> &zab::Configuration {
        self.zab.configuration()
    }

    /// Returns true if it is an established leader, or in sync with one.
    #[must_use]
    pub fn is_serving(&self) -> bool {
        self.zab.status() != zab::ZabStatus::Looking
    }

    #[cfg(test)]
    pub(super) fn zxid(&self) -> i64 {
        self.service.state().zxid
    }

    #[cfg(test)]
    pub(super) fn service(&self) -> &ZkService {
        &self.service
    }

    fn is_fetching(&self) -> bool {
        self.snapshots.wake().is_some()
    }

    /// Lets `/zookeeper/config` list the founders. In a data directory of an earlier release it stays as it was, empty.
    fn publish_founders(&mut self) {
        let zab::Configuration { version, members, .. } = &**self.zab.configuration();
        let is_published = !self.zab.is_migrated() && !self.service.config.zab.members.0.is_empty();
        self.service.founders = is_published.then(|| members.listing(*version).into());
    }

    /// Gives read-only mode something to read, if the broadcast has delivered nothing since the start.
    fn prepare_read_only(&mut self, now: Time) {
        if self.service.is_read_only(now) && !self.service.is_preview && self.zab.delivered() == zab::Zxid::ZERO {
            let snapshot = self.zab.snapshot().and_then(|(zxid, _)| self.snapshots.state_at(zxid.0));
            self.service.preview(&self.zab, snapshot);
            self.publish_founders();
        }
    }

    fn on_request(&mut self, now: Time, client: ClientId, request: ZkRequest, out: &mut Vec<ServiceEffect>) {
        if self.held.is_empty() && !self.held_clients.is_empty() {
            self.held_clients.clear();
        }

        let is_behind_held = self.service.is_ending_session() && self.held_clients.contains(&client);
        if is_behind_held || self.service.is_affected_by_ending(&request) {
            self.held_clients.insert(client);
            return self.held.push_back(Held::Request(client, request));
        }

        self.prepare_read_only(now);
        self.service.is_alone = self.zab.configuration().members.0.len() == 1;
        self.service.request(now, client, request, out);
    }

    /// Routes a message of a peer, and returns what is to be sent or passed to the broadcast.
    fn on_message(&mut self, now: Time, from: NodeId, message: ZkMessage) -> Option<TransferEffect<zab::ZabMessage>> {
        match message {
            ZkMessage::Transfer(message) => self.snapshots.receive(now, from, message),

            // The messages that follow a SNAP build on it, so none may reach the broadcast before it.
            ZkMessage::Zab(_) if self.is_fetching() => None,

            // A SNAP has only the head of the snapshot, and is held back until the pieces are here.
            ZkMessage::Zab(message) => match self.zab.snapshot_in(from, &message) {
                Some((zxid, head)) => self.snapshots.offered(now, from, (zxid.0, head), message),
                None => Some(TransferEffect::Deliver(from, message)),
            },
        }
    }

    /// Performs the effects of the service and the broadcast on each other until there are none left.
    fn perform_all(
        &mut self,
        now: Time,
        from_zab: Vec<zab::ZabEffect>,
        mut from_service: Vec<ServiceEffect>,
        out: &mut Vec<Output<Self>>,
    ) {
        // The service's reaction to one effect is performed before the next effect, so that its replies keep the order
        // of the transactions.
        let mut queue = VecDeque::from(from_zab);
        let mut further = Vec::new();
        loop {
            for effect in from_service.drain(..) {
                self.perform_service_effect(now, effect, &mut further, out);
                queue.extend(further.drain(..));
            }

            // The service must not act in a role that the broadcast has left, so the rest is then done at once.
            let is_busy = self.service.is_ending_session();
            if is_busy && matches!(queue.front(), Some(zab::ZabEffect::Status(_) | zab::ZabEffect::Restore { .. })) {
                self.service.continue_ending(now, &mut from_service);
                continue;
            }

            let held = if is_busy { None } else { self.held.pop_front() };
            match held.or_else(|| queue.pop_front().map(Held::Effect)) {
                Some(Held::Effect(effect)) if is_busy && is_for_service(&effect) => {
                    self.held.push_back(Held::Effect(effect))
                }
                Some(Held::Effect(effect)) => self.perform_zab_effect(now, effect, &mut from_service, out),
                Some(Held::Request(client, request)) => self.on_request(now, client, request, &mut from_service),
                None => break,
            }
        }

        // Only now has the service applied all that the broadcast has delivered.
        self.compact(now, &mut from_service, out);

        self.zab_effects = queue.into();
        self.service_effects = from_service;
    }

    /// Replaces the log by a snapshot, if one is due.
    fn compact(&mut self, now: Time, from_service: &mut Vec<ServiceEffect>, out: &mut Vec<Output<Self>>) {
        // A new snapshot would make a peer that is catching up begin again.
        if (self.snapshots.may_take(now) || self.zab.leads_all())
            && !self.service.is_ending_session()
            && let Some(state) = self.service.snapshot()
            && self.zab.log_len() > 0
        {
            let head = self.snapshots.take(self.zab.delivered().0, state);
            let mut effects = Vec::new();
            self.zab.compact(head, &mut effects);

            for effect in effects {
                self.perform_zab_effect(now, effect, from_service, out);
            }
        }
    }

    /// Performs an effect of the service.
    fn perform_service_effect(
        &mut self,
        now: Time,
        effect: ServiceEffect,
        from_zab: &mut Vec<zab::ZabEffect>,
        out: &mut Vec<Output<Self>>,
    ) {
        // A refused request belongs to a former leadership or link: its clients learn of it by a change of status, or
        // have disconnected.
        let refused = match effect {
            ServiceEffect::Reply { client, reply } => return out.push(Output::Reply { client, reply }),
            ServiceEffect::Propose(payload) => self.zab.propose(now, payload, from_zab).err(),
            ServiceEffect::Reconfigure(writer, request) => {
                match self.service.plan_change(now, &self.zab, *writer, &request) {
                    Ok(change) => self.zab.reconfigure(now, change, from_zab).err(),
                    Err(refusal) => self.zab.propose(now, refusal, from_zab).err(),
                }
            }
            ServiceEffect::ReportStatus(client) => {
                let reply = ZkReply::Status(Box::new(self.service.status(now, &self.zab)));
                return out.push(Output::Reply { client, reply });
            }
            ServiceEffect::Barrier(token) => self.zab.barrier(token, from_zab).err(),
            ServiceEffect::SendToLeader(app) => self.zab.tell_leader(now, app, from_zab).err(),
            ServiceEffect::SendToFollower(link, app) => self.zab.tell_follower(now, link, app, from_zab).err(),
        };

        if let Some(refused) = refused {
            tracing::debug!(%refused, "the atomic broadcast refused a request");
        }
    }

    /// Performs an effect of the broadcast.
    fn perform_zab_effect(
        &mut self,
        now: Time,
        effect: zab::ZabEffect,
        from_service: &mut Vec<ServiceEffect>,
        out: &mut Vec<Output<Self>>,
    ) {
        match effect {
            zab::ZabEffect::Send { to, message } => out.push(Output::Send { to, message: ZkMessage::Zab(message) }),
            zab::ZabEffect::Persist(records) => out.push(Output::Persist(records)),

            zab::ZabEffect::Rewrite(records) => {
                out.extend(self.snapshots.report().map(Output::Event));
                out.push(Output::Rewrite(self.snapshots.checkpoint(records)));
            }

            zab::ZabEffect::Deliver { zxid, payload, replayed } => {
                out.push(Output::Event(ReplicaEvent::Applied { position: zxid.0, digest: digest(&payload) }));
                self.service.deliver(now, zxid.0 as i64, &payload, replayed, from_service);
                if !self.service.is_ending_session() {
                    out.extend(report_if_due(zxid.0, self.service.state()).map(Output::Event));
                }
            }

            zab::ZabEffect::Restore { zxid, .. } => {
                out.push(Output::Event(ReplicaEvent::Restored { position: zxid.0 }));
                out.extend(self.snapshots.report().map(Output::Event));
                self.service.restore(zxid.0 as i64, self.snapshots.state_at(zxid.0));
            }

            zab::ZabEffect::FromFollower { link, app } => {
                self.service.receive_from_follower(now, link, &app, from_service)
            }
            zab::ZabEffect::FromLeader { app } => self.service.receive_from_leader(now, &app, from_service),
            zab::ZabEffect::Confirmed { token } => self.service.barrier_confirmed(now, token, from_service),
            zab::ZabEffect::Reached(point) => out.push(Output::Event(ReplicaEvent::Reached(point))),

            zab::ZabEffect::Status(status) => {
                out.push(Output::Event(status.into()));
                self.publish_founders();
                self.service.change_role(now, status, from_service);
            }
        }
    }
}

fn is_for_service(effect: &zab::ZabEffect) -> bool {
    use zab::ZabEffect::{Confirmed, Deliver, FromFollower, FromLeader};
    matches!(effect, Deliver { .. } | FromFollower { .. } | FromLeader { .. } | Confirmed { .. })
}

/// Returns the peer that has delivered most.
fn foremost<'a>(cluster: &[&'a ZkReplica]) -> Option<&'a Zab> {
    cluster.iter().map(|replica| &replica.zab).max_by_key(|zab| zab.delivered())
}

impl Replica for ZkReplica {
    type Config = ZkConfig;
    type Record = zab::ZabRecord;
    type Message = ZkMessage;
    type Request = ZkRequest;
    type Reply = ZkReply;

    const HAS_CHANGING_MEMBERS: bool = true;
    const CAN_REJOIN: bool = true;

    fn rejoin(&mut self) {
        self.zab.rejoin();
    }

    fn check_identity(config: &ZkConfig, records: &[zab::ZabRecord]) -> Result<(), String> {
        zab::check_identity(&config.zab, records)
    }

    fn take_addresses(&mut self) -> Vec<(NodeId, Vec<String>)> {
        // A peer without a host is one whose address only the driver was told.
        let news = self.zab.take_addresses().into_iter().filter(|(_, all)| all.iter().all(|it| !it.host.is_empty()));
        news.map(|(peer, addresses)| (peer, addresses.iter().map(ToString::to_string).collect())).collect()
    }

    fn read_wall_clock(&mut self, now: Time, wall: Time) {
        self.service.read_wall_clock(now, wall);
    }

    fn hang_up() -> Option<ZkMessage> {
        Some(ZkMessage::Zab(zab::ZabMessage::HungUp))
    }

    fn keep_alive(&self) -> Vec<(NodeId, ZkMessage)> {
        let mut effects = Vec::new();
        self.zab.keep_alive(&mut effects);

        let message = |effect| match effect {
            zab::ZabEffect::Send { to, message } => Some((to, ZkMessage::Zab(message))),
            _ => None,
        };
        effects.into_iter().filter_map(message).collect()
    }

    fn message_name(&self, message: &ZkMessage) -> String {
        match message {
            ZkMessage::Zab(message) => message.name(),
            other => variant_name(other),
        }
    }

    fn recover(config: ZkConfig, now: Time, Recovered { records, pieces, .. }: Recovered<zab::ZabRecord>) -> ZkReplica {
        let zab = Zab::recover(config.zab.clone(), now, records);
        let stored = zab.snapshot().map(|(zxid, head)| (zxid.0, head));
        let snapshots = Snapshots::recover(config.piece_bytes, stored, pieces);
        ZkReplica {
            zab,
            service: ZkService::new(config, now),
            snapshots,
            held: VecDeque::new(),
            held_clients: BTreeSet::new(),
            zab_effects: Vec::new(),
            service_effects: Vec::new(),
        }
    }

    /// Lets every reply overtake pending writes: the service sees only transactions that are durable at a quorum.
    fn may_overtake(_: &ZkReply) -> bool {
        true
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Vec<Output<Self>>) {
        let mut from_zab = std::mem::take(&mut self.zab_effects);
        let mut from_service = std::mem::take(&mut self.service_effects);
        let mut transfer = None;

        match input {
            // The timers of the broadcast stand still during a download, since it hears no messages meanwhile.
            Input::Tick if self.is_fetching() => transfer = self.snapshots.tick(now),
            Input::Tick => {
                self.zab.step(now, zab::ZabInput::Tick, &mut from_zab);
                self.service.tick(now, &mut from_service);
            }
            Input::Message { from, message } => transfer = self.on_message(now, from, message),
            Input::Request { client, request } => self.on_request(now, client, request, &mut from_service),
            Input::Persisted(n) => self.zab.step(now, zab::ZabInput::Persisted(n), &mut from_zab),
        }

        match transfer {
            Some(TransferEffect::Send(to, message)) => {
                out.push(Output::Send { to, message: ZkMessage::Transfer(message) })
            }
            Some(TransferEffect::Deliver(from, message)) => {
                self.zab.step(now, zab::ZabInput::Message { from, message }, &mut from_zab);
                self.snapshots.follow(self.zab.snapshot().map(|(zxid, head)| (zxid.0, head)), self.zab.delivered().0);
            }
            None => {}
        }

        self.perform_all(now, from_zab, from_service, out);
    }

    fn wake(&self) -> Time {
        self.snapshots.wake().unwrap_or_else(|| self.zab.wake().min(self.service.wake()))
    }

    fn persistent_state(&self) -> PersistentState {
        self.zab.persistent_state()
    }

    fn audit(cluster: &[&ZkReplica]) -> Audit {
        let Some(foremost) = foremost(cluster) else { return Ok(()) };
        for replica in cluster {
            replica.zab.audit(foremost)?;
            replica.zab.audit_candidacy(foremost, cluster.iter().map(|peer| &peer.zab))?;
            replica.service.audit()?;
        }
        Ok(())
    }

    fn audit_step(&self, outputs: &[Output<Self>], cluster: &[&ZkReplica]) -> Audit {
        let step = StepOutputs::of(outputs, |message| if let ZkMessage::Zab(it) = message { Some(it) } else { None });
        let peers: Vec<&Zab> = cluster.iter().map(|peer| &peer.zab).collect();

        self.zab.audit_step(&step, &peers)?;
        self.service.audit_step()
    }

    fn audit_at_rest(cluster: &[&ZkReplica]) -> Audit {
        let Some(foremost) = foremost(cluster) else { return Ok(()) };
        cluster.iter().try_for_each(|it| it.zab.audit_at_rest(foremost).and_then(|()| it.service.audit_at_rest()))
    }

    fn check(&self) -> Result<(), String> {
        self.zab.check()?;
        self.service.check()
    }
}
