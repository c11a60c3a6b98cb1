//! An agent like a server of HashiCorp's Consul: a catalogue of services with health checks, also as a DNS zone, a
//! key-value store with sessions, and certificates and intentions for connections between services.
//!
//! # Promise
//!
//! Writes are linearizable, and need a majority. A read chooses:
//!
//! | mode | answered by | may be old |
//! |---|---|---|
//! | `?consistent` | any node, after the leader has heard a majority | no |
//! | default | the leader, at once | while a replaced leader has not noticed it |
//! | `?stale` | any node, at once | by any amount |
//!
//! A follower serves a list or a blocking query in the default mode as if it were `?consistent`.
//!
//! # How
//!
//! All [`state`] is replicated by [Raft](grudge_nodes_raft::raft). Beside it the nodes run
//! [SWIM](grudge_nodes_protocols::swim), and the leader writes its findings into the check `serfHealth` of each node.
//! When a check of a session fails, or the session is not renewed, it ends and its locks are free after a delay. A read
//! with `?index=N` waits for a change after N.
//!
//! Each of several [`datacenters`] has a log of its own. Gossip spans all of them, and tells a node where it can
//! forward a request for another one. The first keeps the [`authority`] and the [`intentions`] for all.
//!
//! # Limits
//!
//! `docs/consul.md` lists them. A body, a transaction or a read that is too large gets 413, and has no effect. A key, a
//! filter, or a list of parameters or checks that is too long gets 400. A response that is too large to be forwarded
//! becomes 502. The state is limited because a snapshot is stored as one record.
//!
//! # Left out
//!
//! Client agents, ACLs, proxies and gateways, configuration entries, prepared queries, the rotation of the root
//! certificate, and checks that run programs. An agent keeps its services in the catalogue, so registering one needs a
//! leader. Without one the status is 503, not 500.

mod api;
mod authority;
mod budget;
mod catalog;
mod datacenters;
mod dns;
mod intentions;
mod kv;
mod paged_map;
mod state;

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::{NodeId, Time, variant_name};
use grudge_nodes_core::service::dns::DnsQuestion;
use grudge_nodes_core::service::{Handled, HttpRequest, Io, Probe, Service};
use grudge_nodes_protocols::swim::{Gossip, Health, Swim, SwimTimer};
use grudge_nodes_raft::raft::{RaftMessage, RaftRecord};
use serde::{Deserialize, Serialize};

use self::api::{LongLists, SharedAnswer};
use self::catalog::{CatalogItem, CheckStatus, SERF_HEALTH};
use self::datacenters::Datacenters;
use self::state::{ConsulChange, ConsulCommand, ConsulState, Topic};
use super::replicated::Replicated;
use super::snapshot_transfer::SnapshotMessage;
use super::watchers::Watchers;

/// Interval at which times to live and the health of members are looked at.
const SWEEP_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of commands that one sweep proposes. The others wait for a later one.
const MAX_SWEEP_COMMANDS: usize = 512;

#[derive(Clone, Debug, Serialize, Deserialize, derive_more::From)]
pub(crate) enum ConsulMessage {
    Raft(RaftMessage),
    Swim(Gossip),
    Snapshot(SnapshotMessage),
}

#[derive(Debug, derive_more::From)]
pub(crate) enum ConsulTimer {
    Swim(SwimTimer),
    Sweep,
}

#[derive(Debug)]
pub(crate) struct Consul {
    raft: Replicated<ConsulState>,
    swim: Swim,
    datacenters: Datacenters,
    /// Set if DNS queries are answered from this node's state, without a read index.
    is_dns_stale: bool,
    shared_answer: Option<SharedAnswer>,
    long_lists: LongLists,
    watchers: Watchers<Topic>,
    /// At the leader: the last renewal of each session. A new leader begins anew, so none ends early.
    renewed: BTreeMap<String, Time>,
    /// The last report of each of this node's checks that has a time to live.
    reported: BTreeMap<String, Time>,
    /// The time since which each of this node's checks is critical, if that will remove its service.
    critical_since: BTreeMap<String, Time>,
    /// The keys whose holder's session has ended, and the time until which they cannot be locked.
    lock_delays: BTreeMap<String, Time>,
}

/// Returns a member's name in the catalogue.
fn node_name(node: NodeId) -> String {
    format!("server-{}", node.0)
}

impl Consul {
    /// Returns the commands that time and gossip call for. They come again in each sweep until they are applied.
    fn sweep(&mut self, io: &Io<Self>) -> Vec<ConsulCommand> {
        self.lock_delays.retain(|_, until| io.now < *until);

        // The replicated state must not depend on any clock. So one node measures each time, and proposes the result.
        let mut commands = Vec::new();
        self.expire_checks(io, &mut commands);
        self.reap_services(io, &mut commands);

        if self.raft.is_established() {
            self.expire_sessions(io, &mut commands);
            self.reconcile_members(io, &mut commands);
        } else {
            // Renewals go to another node now, so these times would be too old if this one led again.
            self.renewed.clear();
        }

        commands.truncate(MAX_SWEEP_COMMANDS);
        commands
    }

    /// Fails this node's checks that have had no report within their time to live.
    fn expire_checks(&mut self, io: &Io<Self>, commands: &mut Vec<ConsulCommand>) {
        let catalog = &self.raft.state.catalog;
        let me = node_name(io.me);
        self.reported.retain(|check, _| catalog.check(&me, check).is_some());

        let Some(node) = catalog.nodes.get(&me) else { return };
        for (id, check) in &node.checks {
            let Some(ttl) = check.ttl.filter(|_| check.status != CheckStatus::Critical) else { continue };

            // The time of the last report is lost in a restart, and the check gets its whole time again.
            let reported = *self.reported.entry(id.clone()).or_insert(io.now);
            if io.now - reported > ttl {
                commands.push(ConsulCommand::SetStatus {
                    node: me.clone(),
                    check: id.clone(),
                    status: CheckStatus::Critical,
                    output: "TTL expired".to_owned(),
                });
            }
        }
    }

    /// Removes this node's services whose checks have been critical for as long as they allow.
    fn reap_services(&mut self, io: &Io<Self>, commands: &mut Vec<ConsulCommand>) {
        let me = node_name(io.me);
        let before = std::mem::take(&mut self.critical_since);

        let Some(node) = self.raft.state.catalog.nodes.get(&me) else { return };
        for (id, check) in node.checks.iter().filter(|(_, check)| check.status == CheckStatus::Critical) {
            let Some(allowed) = check.rules.deregister_after else { continue };

            let since = before.get(id).copied().unwrap_or(io.now);
            self.critical_since.insert(id.clone(), since);
            if io.now - since > allowed {
                let item = CatalogItem::Service(check.service.clone());
                commands.push(ConsulCommand::Deregister { node: me.clone(), item, must_exist: false });
            }
        }
    }

    /// Ends the sessions that were not renewed in time. Only the leader does this.
    fn expire_sessions(&mut self, io: &Io<Self>, commands: &mut Vec<ConsulCommand>) {
        let sessions = &self.raft.state.sessions;
        self.renewed.retain(|session, _| sessions.contains_key(session));

        for (id, session) in sessions {
            let Some(ttl) = session.ttl else { continue };

            // As in Consul, a session lasts for twice its time to live.
            let renewed = *self.renewed.entry(id.clone()).or_insert(io.now);
            if (io.now - renewed) / 2 > ttl {
                commands.push(ConsulCommand::EndSession(id.clone()));
            }
        }
    }

    /// Brings each member's check `serfHealth` into line with gossip. Only the leader does this.
    fn reconcile_members(&self, io: &Io<Self>, commands: &mut Vec<ConsulCommand>) {
        for (member, health) in self.swim.view().filter(|(member, _)| self.datacenters.is_local(*member)) {
            let status = match health {
                Health::Alive => CheckStatus::Passing,
                Health::Dead | Health::Left => CheckStatus::Critical,
                // A suspicion may still be refuted, and a failed check would end the member's sessions for good.
                Health::Suspect => continue,
            };

            let check = self.raft.state.catalog.check(&node_name(member), SERF_HEALTH);
            if check.is_none_or(|check| check.status != status) {
                commands.push(self.member_health(io, member, status));
            }
        }
    }
}

impl Service for Consul {
    type Message = ConsulMessage;
    type Record = RaftRecord;
    type Timer = ConsulTimer;

    // With another division, nodes whose logs have nothing in common would take them for copies of one.
    const FIXED_SETTINGS: &[(&str, &str)] = &[(datacenters::SETTING, datacenters::DEFAULT)];

    fn message_name(message: &ConsulMessage) -> String {
        match message {
            ConsulMessage::Raft(message) => variant_name(&message.body),
            other => variant_name(other),
        }
    }

    fn recover(io: &mut Io<Self>, records: Vec<RaftRecord>) -> Result<Self, String> {
        let datacenters = Datacenters::of(&io.config)?;
        io.after(SWEEP_INTERVAL, ConsulTimer::Sweep);

        Ok(Consul {
            raft: Replicated::recover_in(datacenters.log_group(), io, records),
            swim: Swim::start(io),
            datacenters,
            is_dns_stale: io.config.switch("dns-stale")?,
            shared_answer: None,
            long_lists: LongLists::default(),
            watchers: Watchers::new(),
            renewed: BTreeMap::new(),
            reported: BTreeMap::new(),
            critical_since: BTreeMap::new(),
            lock_delays: BTreeMap::new(),
        })
    }

    fn request(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        self.route(io, id, request)
    }

    fn abandon(&mut self, id: RequestId) {
        self.watchers.remove(id);
    }

    fn resolve(&mut self, io: &mut Io<Self>, id: RequestId, question: &DnsQuestion) -> Handled {
        self.begin_lookup(io, id, question)
    }

    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, message: ConsulMessage) {
        match message {
            ConsulMessage::Raft(message) => self.raft.receive(io, from, message),
            ConsulMessage::Swim(gossip) => self.swim.receive(io, from, gossip),
            ConsulMessage::Snapshot(message) => self.raft.receive_snapshot(io, from, message),
        }
    }

    fn hears(&mut self, io: &Io<Self>, from: NodeId) {
        self.raft.hears(io, from);
    }

    fn keep_alive(&self) -> Vec<(NodeId, ConsulMessage)> {
        self.raft.keep_alive()
    }

    fn timer(&mut self, io: &mut Io<Self>, timer: ConsulTimer) {
        match timer {
            ConsulTimer::Swim(timer) => self.swim.timer(io, timer),

            ConsulTimer::Sweep => {
                for command in self.sweep(io) {
                    // Without a leader it waits for a later sweep.
                    let _ = self.raft.propose(io.next_id(), &command);
                }
                io.after(SWEEP_INTERVAL, timer);
            }
        }
    }

    fn settle(&mut self, io: &mut Io<Self>) -> Time {
        self.end_queries(io);

        let news = self.raft.settle(io);
        if news.restored || !news.changes.is_empty() {
            self.shared_answer = None;
        }

        for (id, request) in &news.reads {
            if let Some(response) = self.answer(io, *id, request) {
                io.reply(*id, response);
            }
        }
        self.continue_lists(io);

        self.wake_watchers(io.now, &news);

        // Every node times the lock delays, because any of them may lead before a delay is over.
        for change in news.changes {
            match change {
                ConsulChange::LockDelay(key, delay) => _ = self.lock_delays.insert(key, io.now.saturating_add(delay)),
                ConsulChange::ManyDeleted(old) => io.discard(Box::new(old)),
                ConsulChange::Changed(_) => {}
            }
        }

        self.raft.wake().min(self.watchers.wake()).min(self.long_lists.wake())
    }

    fn probes(&self, io: &Io<Self>) -> Vec<Probe> {
        let own = self.raft.state.catalog.nodes.get(&node_name(io.me));
        own.into_iter().flat_map(|node| &node.checks).filter_map(|(id, check)| api::probe(id, check)).collect()
    }
}
