//! An agent like a server of HashiCorp's Consul: a catalogue of services with health checks, and a key-value store
//! with sessions.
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
//! # How
//!
//! All [`state`] is replicated by [Raft](crate::protocols::raft). Beside it the nodes run
//! [SWIM](crate::protocols::swim), and the leader writes its findings into the check `serfHealth` of each node. When a
//! check of a session fails, or the session is not renewed, it ends and its locks are free after a delay. A read with
//! `?index=N` waits for a change after N.
//!
//! # Left out
//!
//! Client agents, other datacentres, DNS, ACLs, the service mesh, and checks that run programs. An agent keeps its
//! services in the catalogue, so registering one needs a leader. Without one the status is 503, not 500.

mod api;
mod catalog;
mod kv;
mod state;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::catalog::{CheckStatus, SERF_HEALTH};
use self::state::{ConsulChange, ConsulCommand, ConsulState, Topic};
use super::replicated::Replicated;
use super::watchers::Watchers;
use crate::protocols::raft::{RaftMessage, RaftRecord};
use crate::protocols::swim::{Gossip, Health, Swim, SwimTimer};
use crate::replica::bugs::Bug;
use crate::replica::info::ReplicaInfo;
use crate::replica::replicated_log::ReplicatedLog;
use crate::replica::request_id::RequestId;
use crate::replica::variant_name;
use crate::replica::{NodeId, Time};
use crate::service::{Handled, HttpRequest, Io, Probe, Service};

pub(crate) const INFO: ReplicaInfo =
    ReplicaInfo { systems: &["consul-like"], bugs: &[Bug::ConsulStaleFallback], ..ReplicaInfo::WITH_LOG };

/// Interval at which times to live and the health of members are looked at.
const SWEEP_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Serialize, Deserialize, derive_more::From)]
pub(crate) enum ConsulMessage {
    Raft(RaftMessage),
    Swim(Gossip),
}

#[derive(Debug, derive_more::From)]
pub(crate) enum ConsulTimer {
    Swim(SwimTimer),
    Sweep,
    /// The end of a blocking query.
    Wake(RequestId),
}

#[derive(Debug)]
pub(crate) struct Consul {
    raft: Replicated<ConsulState>,
    swim: Swim,
    watchers: Watchers<Topic>,
    /// At the leader: the last renewal of each session. A new leader begins anew, so none ends early.
    renewed: BTreeMap<String, Time>,
    /// The last report of each of this node's checks that has a time to live.
    reported: BTreeMap<String, Time>,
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

        if self.raft.is_established() {
            self.expire_sessions(io, &mut commands);
            self.reconcile_members(io, &mut commands);
        } else {
            // Renewals go to another node now, so these times would be too old if this one led again.
            self.renewed.clear();
        }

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
        for (member, health) in self.swim.view() {
            let status = match health {
                Health::Alive => CheckStatus::Passing,
                Health::Dead | Health::Left => CheckStatus::Critical,
                // A suspicion may still be refuted, and a failed check would end the member's sessions for good.
                Health::Suspect => continue,
            };

            let check = self.raft.state.catalog.check(&node_name(member), SERF_HEALTH);
            if check.is_none_or(|check| check.status != status) {
                commands.push(api::member_health(io, member, status));
            }
        }
    }
}

impl Service for Consul {
    type Message = ConsulMessage;
    type Record = RaftRecord;
    type Timer = ConsulTimer;

    fn message_name(message: &ConsulMessage) -> String {
        match message {
            ConsulMessage::Raft(message) => variant_name(&message.body),
            other => variant_name(other),
        }
    }

    fn recover(io: &mut Io<Self>, records: Vec<RaftRecord>) -> Result<Self, String> {
        io.after(SWEEP_INTERVAL, ConsulTimer::Sweep);

        Ok(Consul {
            raft: Replicated::recover(io, records),
            swim: Swim::start(io),
            watchers: Watchers::new(),
            renewed: BTreeMap::new(),
            reported: BTreeMap::new(),
            lock_delays: BTreeMap::new(),
        })
    }

    fn request(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        self.route(io, id, request)
    }

    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, message: ConsulMessage) {
        match message {
            ConsulMessage::Raft(message) => self.raft.receive(io, from, message),
            ConsulMessage::Swim(gossip) => self.swim.receive(io, from, gossip),
        }
    }

    fn timer(&mut self, io: &mut Io<Self>, timer: ConsulTimer) {
        match timer {
            ConsulTimer::Swim(timer) => self.swim.timer(io, timer),
            ConsulTimer::Wake(id) => self.wake(io, id),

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
        let news = self.raft.settle(io);
        for (id, request) in &news.reads {
            io.reply(*id, self.answer(request));
        }

        self.wake_watchers(io, &news);

        // Every node times the lock delays, because any of them may lead before a delay is over.
        for change in news.changes {
            if let ConsulChange::LockDelay(key, delay) = change {
                self.lock_delays.insert(key, io.now.saturating_add(delay));
            }
        }

        self.raft.log.wake()
    }

    fn probes(&self, io: &Io<Self>) -> Vec<Probe> {
        let own = self.raft.state.catalog.nodes.get(&node_name(io.me));
        own.into_iter().flat_map(|node| &node.checks).filter_map(|(id, check)| api::probe(id, check)).collect()
    }
}
