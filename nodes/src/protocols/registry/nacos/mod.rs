//! A registry and configuration store like Alibaba's Nacos 1.x, which has both sides of the CAP theorem in one server.
//!
//! # Promise
//!
//! | data | replicated by | without a majority | if an instance fails |
//! |---|---|---|---|
//! | ephemeral instances | [`distro`], in memory | each side goes on, and may lose changes | it is removed |
//! | persistent instances | [Raft](crate::protocols::raft) | no changes | it is marked unhealthy, and kept |
//! | configuration, by Data ID | Raft | no changes and no reads | |
//!
//! # How
//!
//! Ephemeral instances send heartbeats; the leader probes persistent ones over TCP. Lists of instances come from the
//! node that is asked, and may be old. Configuration is linearizable. A listener sends the MD5 of what it has, and gets
//! its answer when that is out of date.
//!
//! # Left out
//!
//! The gRPC API of Nacos 2, pushes over UDP, users, the history of a configuration, and the protection threshold.
//! Nacos serves configuration from each node's cache, and has its own failure detector where this has
//! [SWIM](crate::protocols::swim).

mod config_api;
mod distro;
mod naming_api;
mod state;

use serde::{Deserialize, Serialize};
use serde_json::json;

use self::distro::{Distro, DistroMessage, DistroTimer};
use self::state::{ConfigKey, NacosState};
use super::replicated::Replicated;
use super::snapshot_transfer::SnapshotMessage;
use super::watchers::Watchers;
use crate::protocols::raft::{RaftMessage, RaftRecord};
use crate::protocols::swim::{Gossip, SwimTimer};
use crate::replica::bugs::Bug;
use crate::replica::info::ReplicaInfo;
use crate::replica::replicated_log::ReplicatedLog;
use crate::replica::request_id::RequestId;
use crate::replica::variant_name;
use crate::replica::{NodeId, Time};
use crate::service::{Handled, HttpRequest, HttpResponse, Io, Probe, Service};

pub(crate) const INFO: ReplicaInfo =
    ReplicaInfo { systems: &["nacos-like", "nacos-like-config"], bugs: &[Bug::NacosNoVerify], ..ReplicaInfo::WITH_LOG };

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
    /// The end of a listener's long poll.
    Wake(RequestId),
}

#[derive(Debug)]
pub(crate) struct Nacos {
    raft: Replicated<NacosState>,
    distro: Distro,
    listeners: Watchers<ConfigKey>,
}

fn required<'a>(request: &'a HttpRequest, name: &str) -> Result<&'a str, HttpResponse> {
    request.param(name).ok_or_else(|| HttpResponse::bad_request(format!("the parameter `{name}` is missing")))
}

/// Returns the items on the requested page. The first page has the number 1.
fn page<I: Iterator>(request: &HttpRequest, items: I) -> Result<impl Iterator<Item = I::Item>, HttpResponse> {
    let number: usize = request.parsed("pageNo")?.unwrap_or(1);
    let size: usize = request.parsed("pageSize")?.unwrap_or(100);
    Ok(items.skip(number.saturating_sub(1).saturating_mul(size)).take(size))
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

    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, message: NacosMessage) {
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

    fn timer(&mut self, io: &mut Io<Self>, timer: NacosTimer) {
        match timer {
            NacosTimer::Swim(timer) => self.distro.swim.timer(io, timer),
            NacosTimer::Distro(timer) => self.distro.timer(io, timer),
            NacosTimer::Wake(id) => self.wake_listener(io, id),
        }
    }

    fn settle(&mut self, io: &mut Io<Self>) -> Time {
        let news = self.raft.settle(io);
        for (id, request) in news.reads {
            io.reply(id, self.read_config(&request).unwrap_or_else(|refusal| refusal));
        }

        // After a snapshot, any configuration may have changed.
        let changed = news.changes.iter().flat_map(|key| self.listeners.of(key));
        let woken = if news.restored { self.listeners.all() } else { changed.collect() };
        for id in woken {
            self.wake_listener(io, id);
        }

        self.raft.wake()
    }

    fn probes(&self, _: &Io<Self>) -> Vec<Probe> {
        // Persistent instances send no heartbeats. Only the leader probes them, so that their health has one judge.
        let services = self.raft.state.persistent.0.iter().filter(|_| self.raft.is_established());
        services
            .flat_map(|(service, all)| {
                all.iter().map(|(address, instance)| naming_api::probe(service, address, instance))
            })
            .collect()
    }
}
