//! A registry and configuration store like Alibaba's Nacos 1.x, which has both sides of the CAP theorem in one server.
//!
//! # Promise
//!
//! | data | replicated by | without a majority | if an instance fails |
//! |---|---|---|---|
//! | ephemeral instances | [`distro`], in memory | each side goes on, and may lose changes | it is removed |
//! | persistent instances | [Raft](grudge_nodes_raft::raft) | no changes | it is marked unhealthy, and kept |
//! | configuration, by Data ID | Raft | no changes and no reads | |
//!
//! # How
//!
//! Ephemeral instances send heartbeats; the leader [probes](health) persistent ones by TCP, HTTP or MySQL. Lists of
//! instances, by HTTP or by [DNS](dns), come from the node that is asked, and may be old. Configuration is
//! linearizable, as are the settings of a cluster. A listener sends the MD5 of what it has, and gets its answer when
//! that is out of date.
//!
//! # Left out
//!
//! The gRPC API of Nacos 2, pushes over UDP, users, the history of a configuration and its releases to some clients,
//! and the protection threshold. Nacos serves configuration from each node's cache, and has its own failure detector
//! where this has [SWIM](grudge_nodes_protocols::swim).
//!
//! # Paths below `/nacos/v1`
//!
//! - `/cs/configs`: `GET`, `POST`, `DELETE` by `tenant`, `group` and `dataId`; `type`, `appName`, `desc`; `casMd5`,
//!   with 409 if it differs; `search=accurate`.
//! - `/cs/configs/listener`: long polls, each for up to 3,000 configurations.
//! - `/ns/instance`, `/ns/instance/list`, `/ns/service/list`: ephemeral instances, and with `ephemeral=false`
//!   persistent ones.
//! - `/ns/instance/beat`: heartbeats: unhealthy after 15 s without one, removed after 30 s, unless the `preserved.*`
//!   keys of the metadata say otherwise.
//! - `/ns/health/instance`: sets the health of a persistent instance, as the leader's checks do. Unlike Nacos it does
//!   so under any checker, until the next check.
//! - `/ns/cluster`: `PUT` with `serviceName`, `clusterName`, `healthChecker`, `checkPort`, `useInstancePort4Check`,
//!   `metadata`.
//! - `/ns/service`: `GET`: the clusters of a service, with their checkers.
//!
//! `metadata` is a JSON object, or has the form `a=b,c=d`. `udpPort` is accepted because Java's client always sends it.
//! A node that was paused, or cut off from the majority, loads the instances from another node before its peers trust
//! it again.

mod cluster_api;
mod config_api;
mod distro;
mod dns;
mod health;
mod naming_api;
mod params;
mod state;
mod stored;

use grudge_nodes_core::replica::replicated_log::ReplicatedLog;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::{NodeId, Time, variant_name};
use grudge_nodes_core::service::dns::DnsQuestion;
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io, Probe, Service};
use grudge_nodes_protocols::swim::{Gossip, SwimTimer};
use grudge_nodes_raft::raft::{RaftMessage, RaftRecord};
use serde::{Deserialize, Serialize};
use serde_json::json;

use self::distro::{Distro, DistroMessage, DistroTimer};
use self::health::Cluster;
use self::state::{ConfigKey, InstanceKey, NacosState};
use super::replicated::Replicated;
use super::snapshot_transfer::SnapshotMessage;
use super::watchers::Watchers;

#[derive(Clone, Debug, Serialize, Deserialize, derive_more::From)]
pub(crate) enum NacosMessage {
    Raft(RaftMessage),
    Swim(Gossip),
    Distro(DistroMessage),
    Snapshot(SnapshotMessage),
}

#[derive(Debug, derive_more::From)]
pub(crate) enum NacosTimer {
    Swim(SwimTimer),
    Distro(DistroTimer),
}

#[derive(Debug)]
pub(crate) struct Nacos {
    raft: Replicated<NacosState>,
    distro: Distro,
    listeners: Watchers<ConfigKey>,
}

impl Service for Nacos {
    type Message = NacosMessage;
    type Record = RaftRecord;
    type Timer = NacosTimer;

    fn message_name(message: &NacosMessage) -> String {
        match message {
            NacosMessage::Raft(message) => variant_name(&message.body),
            other => variant_name(other),
        }
    }

    fn recover(io: &mut Io<Self>, records: Vec<RaftRecord>) -> Result<Self, String> {
        Ok(Nacos { raft: Replicated::recover(io, records), distro: Distro::start(io), listeners: Watchers::new() })
    }

    fn request(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        self.distro.advance_clock(io);

        // Parameters come in the query or as a form, and an empty one counts as missing.
        let mut request = request.clone();
        request.query.extend(form_urlencoded::parse(&std::mem::take(&mut request.body)).into_owned());
        request.query.retain(|(_, value)| !value.is_empty());

        let (method, path) = request.route();
        match (method, &path[..]) {
            (_, ["nacos", "v1", "cs", rest @ ..]) => self.config_request(io, id, (method, rest), &request),
            (_, ["nacos", "v1", "ns", rest @ ..]) => self.naming_request(io, id, (method, rest), &request),

            // As in r-nacos.
            ("GET", ["nacos", "v1", "raft", "metrics"]) => {
                let leader = self.raft.log.leader();
                let state = leader.map_or("Candidate", |leader| if leader == io.me { "Leader" } else { "Follower" });
                Ok(Some(HttpResponse::json(json!({ "id": io.me, "state": state, "current_leader": leader }))))
            }

            _ => Err(request.unknown()),
        }
    }

    fn abandon(&mut self, id: RequestId) {
        self.listeners.remove(id);
    }

    fn resolve(&mut self, io: &mut Io<Self>, _: RequestId, question: &DnsQuestion) -> Handled {
        Ok(Some(self.answer_dns(io, question).into()))
    }

    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, message: NacosMessage) {
        self.distro.advance_clock(io);

        match message {
            NacosMessage::Raft(message) => self.raft.receive(io, from, message),
            NacosMessage::Snapshot(message) => self.raft.receive_snapshot(io, from, message),
            NacosMessage::Swim(gossip) => self.distro.swim.receive(io, from, gossip),
            NacosMessage::Distro(message) => self.distro.receive(io, from, message),
        }
    }

    fn hears(&mut self, io: &Io<Self>, from: NodeId) {
        self.raft.hears(io, from);
    }

    fn keep_alive(&self) -> Vec<(NodeId, NacosMessage)> {
        self.raft.keep_alive()
    }

    fn timer(&mut self, io: &mut Io<Self>, timer: NacosTimer) {
        self.distro.advance_clock(io);

        match timer {
            NacosTimer::Swim(timer) => self.distro.swim.timer(io, timer),
            NacosTimer::Distro(timer) => self.distro.timer(io, timer),
        }
    }

    fn settle(&mut self, io: &mut Io<Self>) -> Time {
        self.distro.follow_gossip(io);

        let news = self.raft.settle(io);
        for (id, request) in news.reads {
            let (_, path) = request.route();
            let read = if path.ends_with(&["service"]) { Nacos::read_service } else { Nacos::read_config };
            io.reply(id, read(self, &request).unwrap_or_else(|refusal| refusal));
        }

        // After a snapshot, any configuration may have changed.
        if news.restored {
            self.listeners.notify_all(io.now);
        }
        news.changes.iter().for_each(|key| self.listeners.notify(io.now, key));

        for (id, request) in self.listeners.take_ended(io.now) {
            io.reply(id, self.outdated(&request).unwrap_or_else(|refusal| refusal));
        }

        self.raft.wake().min(self.listeners.wake())
    }

    fn probes(&self, _: &Io<Self>) -> Vec<Probe> {
        // Persistent instances send no heartbeats. Only the leader probes them, so that their health has one judge.
        if !self.raft.is_established() {
            return Vec::new();
        }

        let NacosState { persistent, clusters, .. } = &self.raft.state;
        let default = Cluster::default();
        let probes = persistent.after(None).filter_map(|(InstanceKey { service, address }, instance)| {
            let cluster = clusters.get(&service).and_then(|clusters| clusters.get(&address.cluster));
            cluster.unwrap_or(&default).probe(&service, &address, instance)
        });

        probes.collect()
    }
}
