//! Peers on a network with a delay of one millisecond, with disks that are durable at once. The golden tests compare
//! their messages with snapshots.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::{NodeId, Time};

use crate::zab::message::{Frame, FrameBody, Notification, Packet, Txn};
use crate::zab::{
    Change, MemberRole, Members, Zab, ZabConfig, ZabEffect, ZabInput, ZabMessage, ZabRecord, ZabStatus, Zxid,
};

const LATENCY: Duration = Duration::from_millis(1);

/// The level of detail of the transcript.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Show {
    /// The effects on the state machines.
    States,
    /// Also the packets on the links.
    Links,
    /// Also the votes of the election.
    Votes,
}

/// A message in flight.
struct Envelope {
    arrival: Time,
    from: u64,
    to: u64,
    message: ZabMessage,
}

pub(super) struct Ensemble {
    pub(super) show: Show,
    configs: BTreeMap<u64, ZabConfig>,
    peers: BTreeMap<u64, Zab>,
    disks: BTreeMap<u64, Vec<ZabRecord>>,
    writes: BTreeMap<u64, u64>,
    wire: VecDeque<Envelope>,
    cuts: BTreeSet<(u64, u64)>,
    frames: BTreeMap<(u64, u64), Frame>,
    now: Time,
    transcript: String,
}

impl Ensemble {
    /// Creates an ensemble of peers that have not started yet.
    pub(super) fn new(size: u64, show: Show) -> Self {
        let ids: Vec<NodeId> = (1..=size).map(NodeId).collect();
        let config = |id: &NodeId| (id.0, ZabConfig { retain: 0, ..ZabConfig::new(*id, ids.clone()) });
        Ensemble {
            show,
            configs: ids.iter().map(config).collect(),
            peers: BTreeMap::new(),
            disks: BTreeMap::new(),
            writes: BTreeMap::new(),
            wire: VecDeque::new(),
            cuts: BTreeSet::new(),
            frames: BTreeMap::new(),
            now: Time::ZERO,
            transcript: String::new(),
        }
    }

    pub(super) fn plant(mut self, bug: Bug) -> Self {
        self.configs.values_mut().for_each(|config| config.bugs.push(bug));
        self
    }

    /// Makes the peers after the first `count` observers.
    pub(super) fn with_voters(mut self, count: u64) -> Self {
        let members = self.members(&Vec::from_iter(1..=count));
        self.configs.values_mut().for_each(|config| config.members = members.clone());
        self
    }

    /// Returns all peers as members, of which only these vote.
    fn members(&self, voters: &[u64]) -> Members {
        let mut members = self.configs[&1].founders();
        for (id, member) in &mut members.0 {
            member.role = if voters.contains(&id.0) { MemberRole::Participant } else { MemberRole::Observer };
        }
        members
    }

    /// Asks a peer to make these the voters.
    pub(super) fn reconfigure(&mut self, id: u64, voters: &[u64]) {
        let change = Change { members: self.members(voters), payload: Bytes::from_static(b"change") };
        let now = self.now;
        let mut effects = Vec::new();

        let result = self.peer(id).reconfigure(now, change, &mut effects);
        self.line(Show::States, &format!("n{id} changes the voters to {voters:?}: {result:?}"));
        self.perform(id, effects);
    }

    pub(super) fn now(&self) -> Time {
        self.now
    }

    /// Returns the last frame that one peer sent to another.
    pub(super) fn last_frame(&self, from: u64, to: u64) -> Option<Frame> {
        self.frames.get(&(from, to)).cloned()
    }

    /// Takes the transcript since the last call.
    pub(super) fn take(&mut self) -> String {
        std::mem::take(&mut self.transcript)
    }

    pub(super) fn start(&mut self, ids: impl IntoIterator<Item = u64>) {
        for id in ids {
            let records = self.disks.entry(id).or_default().clone();
            self.peers.insert(id, Zab::recover(self.configs[&id].clone(), self.now, records));
            self.writes.insert(id, 0);
            self.line(Show::States, &format!("n{id} starts"));
            self.step(id, ZabInput::Tick);
        }
    }

    pub(super) fn stop(&mut self, id: u64) {
        self.peers.remove(&id);
        self.line(Show::States, &format!("n{id} stops"));
    }

    pub(super) fn isolate(&mut self, id: u64) {
        let others: Vec<u64> = self.configs.keys().copied().filter(|other| *other != id).collect();
        self.cuts.extend(others.into_iter().flat_map(|other| [(id, other), (other, id)]));
        self.line(Show::States, &format!("n{id} is isolated"));
    }

    pub(super) fn heal(&mut self) {
        self.cuts.clear();
        self.line(Show::States, "the network is healed");
    }

    /// Delivers messages and ticks in the order of their times, for so many milliseconds.
    pub(super) fn run(&mut self, millis: u64) {
        let end = self.now + Duration::from_millis(millis);
        loop {
            let arrival = self.wire.front().map(|envelope| envelope.arrival);
            let wake = self.peers.iter().map(|(id, peer)| (peer.wake(), *id)).min();
            let next = arrival.into_iter().chain(wake.map(|(at, _)| at)).min();
            let Some(next) = next.filter(|next| *next <= end) else { break };
            self.now = self.now.max(next);

            if arrival == Some(next) {
                self.arrive();
            } else if let Some((_, id)) = wake {
                self.step(id, ZabInput::Tick);
            }
        }

        self.now = end;
    }

    fn arrive(&mut self) {
        let Some(Envelope { from, to, message, .. }) = self.wire.pop_front() else { return };
        if self.cuts.contains(&(from, to)) || !self.peers.contains_key(&to) {
            return;
        }

        match &message {
            ZabMessage::Notification(vote) => self.line(Show::Votes, &format!("n{from} > n{to} {}", ballot(vote))),
            ZabMessage::Frame(Frame { body: FrameBody::Ping { .. }, .. }) | ZabMessage::HungUp => {}
            ZabMessage::Frame(Frame { body, .. }) => {
                self.line(Show::Links, &format!("n{from} > n{to} {}", frame(body)))
            }
        }

        self.step(to, ZabInput::Message { from: NodeId(from), message });
    }

    /// Proposes a transaction at a peer.
    pub(super) fn propose(&mut self, id: u64, payload: &'static str) {
        self.propose_all(id, &[payload]);
    }

    /// Proposes transactions at a peer, before the first of them is durable.
    pub(super) fn propose_all(&mut self, id: u64, payloads: &[&'static str]) {
        let mut effects = Vec::new();
        for payload in payloads {
            let peer = self.peers.get_mut(&id).expect("the peer is running");
            let result = peer.propose(self.now, Bytes::from_static(payload.as_bytes()), &mut effects);
            let outcome = result.map_or_else(|refused| refused.to_string(), |zxid| zxid.to_string());
            self.line(Show::States, &format!("n{id} proposes {payload}: {outcome}"));
        }

        self.perform(id, effects);
    }

    /// Takes a snapshot at a peer.
    pub(super) fn compact(&mut self, id: u64) {
        let mut effects = Vec::new();
        self.peers.get_mut(&id).expect("the peer is running").compact(Bytes::from_static(b"state"), &mut effects);
        self.line(Show::States, &format!("n{id} compacts"));
        self.perform(id, effects);
    }

    fn step(&mut self, id: u64, input: ZabInput) {
        let mut effects = Vec::new();
        let peer = self.peers.get_mut(&id).expect("the peer is running");
        peer.step(self.now, input, &mut effects);
        peer.check().expect("the peer's invariants hold");
        self.perform(id, effects);
    }

    fn perform(&mut self, id: u64, effects: Vec<ZabEffect>) {
        let before = self.writes[&id];
        for effect in effects {
            match effect {
                ZabEffect::Send { to, message } => {
                    if let ZabMessage::Frame(frame) = &message {
                        self.frames.insert((id, to.0), frame.clone());
                    }
                    self.wire.push_back(Envelope { arrival: self.now + LATENCY, from: id, to: to.0, message });
                }

                ZabEffect::Persist(records) => self.write(id, |disk| disk.extend(records)),
                ZabEffect::Rewrite(records) => self.write(id, |disk| *disk = records),

                ZabEffect::Deliver { zxid, payload, replayed } => {
                    let verb = if replayed { "replays" } else { "delivers" };
                    let payload = String::from_utf8_lossy(&payload).into_owned();
                    self.line(Show::States, &format!("n{id} {verb} {zxid} {payload}"));
                }

                ZabEffect::Restore { zxid, .. } => self.line(Show::States, &format!("n{id} restores {zxid}")),
                ZabEffect::Status(status) => self.line(Show::States, &format!("n{id} is {}", describe_status(status))),
                ZabEffect::Reached(_) => {}
                other => self.line(Show::States, &format!("n{id} {other:?}")),
            }
        }

        // The disks are durable at once.
        let writes = self.writes[&id];
        if writes > before {
            self.step(id, ZabInput::Persisted(writes));
        }
    }

    fn write(&mut self, id: u64, change: impl FnOnce(&mut Vec<ZabRecord>)) {
        change(self.disks.entry(id).or_default());
        *self.writes.entry(id).or_default() += 1;
    }

    fn line(&mut self, level: Show, text: &str) {
        if level <= self.show {
            writeln!(self.transcript, "{:>5} {text}", self.now.as_millis()).expect("a String takes all text");
        }
    }

    /// Returns the zxids in a peer's log.
    pub(super) fn log(&self, id: u64) -> Vec<Zxid> {
        self.peers[&id].core.log.after(Zxid::ZERO).map(|txn| txn.zxid).collect()
    }

    pub(super) fn peer(&mut self, id: u64) -> &mut Zab {
        self.peers.get_mut(&id).expect("the peer is running")
    }
}

fn ballot(notification: &Notification) -> String {
    let Notification { round, standing, vote, .. } = notification;
    format!("{standing:?} round {round}: {} {} epoch {}", vote.leader, vote.zxid, vote.epoch).to_lowercase()
}

fn describe_status(status: ZabStatus) -> String {
    match status {
        ZabStatus::Looking => "LOOKING".to_owned(),
        ZabStatus::Following { leader, epoch } => format!("FOLLOWING {leader} in epoch {epoch}"),
        ZabStatus::Leading { epoch } => format!("LEADING epoch {epoch}"),
    }
}

fn zxids(txns: &[Txn]) -> String {
    Vec::from_iter(txns.iter().map(|txn| txn.zxid.to_string())).join(" ")
}

fn frame(body: &FrameBody) -> String {
    let FrameBody::Packet { packet, .. } = body else { return format!("{body:?}").to_uppercase() };
    match packet {
        Packet::FollowerInfo { accepted_epoch } => format!("FOLLOWERINFO {accepted_epoch}"),
        Packet::LeaderInfo { epoch } => format!("LEADERINFO {epoch}"),

        Packet::AckEpoch { counts, current_epoch, summary } => {
            let ends: Vec<String> = summary.ends.iter().map(Zxid::to_string).collect();
            format!("ACKEPOCH {} epoch {current_epoch} log {}", if *counts { "yes" } else { "again" }, ends.join(" "))
        }

        Packet::Trunc { zxid } => format!("TRUNC {zxid}"),
        Packet::Snap { zxid, .. } => format!("SNAP {zxid}"),
        Packet::Diff { txns } => format!("DIFF {}", zxids(txns)),
        Packet::NewLeader { epoch } => format!("NEWLEADER {epoch}"),
        Packet::AckNewLeader => "ACK of NEWLEADER".to_owned(),
        Packet::UpToDate { committed } => format!("UPTODATE {committed}"),
        Packet::Proposal(txns) => format!("PROPOSAL {}", zxids(txns)),
        Packet::Ack { zxid } => format!("ACK {zxid}"),
        Packet::Commit { zxid } => format!("COMMIT {zxid}"),
        Packet::App(_) => "APP".to_owned(),
        Packet::Settled(settled) => format!("SETTLED {}", settled.version),
        Packet::Origin(_) => "ORIGIN".to_owned(),
        Packet::Inform(txns) => format!("INFORM {}", zxids(txns)),
        Packet::Fragment { .. } => "FRAGMENT".to_owned(),
    }
}
