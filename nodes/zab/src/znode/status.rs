//! What a server tells of itself, for the four-letter commands.

use std::collections::BTreeMap;

use grudge_nodes_core::replica::Time;
use grudge_nodes_core::storage::snapshot::SnapshotState;

use super::connection::ConnectionPhase;
use super::large::FEW_NODES;
use super::service::{ServerRole, ZkService};
use super::session::SessionId;
use super::txn::ZkState;
use crate::zab::{Members, Zab, Zxid};

/// The role of a server, as `srvr` reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerMode {
    /// Without an established leader: serves no clients.
    Looking,
    /// Follows an established leader.
    Follower,
    /// Leads.
    Leader,
    /// The only server of the cluster.
    Standalone,
    /// Follows an established leader, and does not vote.
    Observer,
    /// Without an established leader, but serves reads.
    ReadOnly,
}

/// The status of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerStatus {
    /// Its role.
    pub mode: ServerMode,
    /// The last zxid it has applied.
    pub zxid: i64,
    /// Nodes in its tree.
    pub nodes: usize,
    /// Ephemeral nodes in its tree.
    pub ephemerals: usize,
    /// The approximate memory of its tree in bytes.
    pub data_bytes: usize,
    /// Watches that are armed here.
    pub watches: usize,
    /// Sessions of the whole cluster.
    pub sessions: usize,
    /// Client connections to this server.
    pub connections: usize,
    /// Their requests that wait for an answer.
    pub outstanding: usize,
    /// The server's number.
    pub server: u64,
    /// The length of a tick, milliseconds.
    pub tick_ms: u64,
    /// The shortest timeout of a session, milliseconds.
    pub min_session_timeout_ms: u32,
    /// The longest one.
    pub max_session_timeout_ms: u32,
    /// The limit of discovery and synchronisation, in ticks.
    pub init_limit: u32,
    /// The limit of silence on a link, in ticks.
    pub sync_limit: u32,
    /// The members of the ensemble.
    pub members: Members,
    /// The transaction that has made them so.
    pub members_version: Zxid,
    /// At a leader, the voters that are in sync with it.
    pub synced_followers: usize,
    /// At a leader, the other servers that are in sync with it.
    pub synced_observers: usize,
}

/// A part of a server's state that costs more to collect than its status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// The ephemeral nodes of each session of the cluster.
    Sessions,
    /// The watched paths of each session on this server.
    Watches,
    /// A digest of the whole state.
    Digest,
}

/// The answer on a [`Topic`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Details {
    /// Paths by their sessions.
    Paths(BTreeMap<SessionId, Vec<String>>),
    /// A digest, which is equal on all servers that have applied this zxid last.
    Digest {
        /// The last transaction in it.
        zxid: i64,
        /// The digest.
        digest: u64,
    },
    /// A copy of a large state, from which the front end collects the answer on another thread.
    Unfinished(ZkState),
}

impl ZkState {
    /// Collects the details of a topic. The replicated state has no watches.
    pub(crate) fn details(&self, topic: Topic) -> Details {
        match topic {
            Topic::Digest => Details::Digest { zxid: self.zxid, digest: self.digest() },
            Topic::Watches => Details::Paths(BTreeMap::new()),

            Topic::Sessions => {
                let owned = |session| self.tree.ephemerals(session).map(str::to_owned).collect();
                Details::Paths(self.sessions.keys().map(|session| (*session, owned(*session))).collect())
            }
        }
    }
}

impl ZkService {
    pub(super) fn status(&self, now: Time, zab: &Zab) -> ServerStatus {
        let config = &self.config;
        let configuration = zab.configuration();
        let members = &configuration.members;

        let mode = match self.role {
            ServerRole::Looking { .. } if self.is_read_only(now) => ServerMode::ReadOnly,
            ServerRole::Looking { .. } => ServerMode::Looking,
            ServerRole::Following if members.is_voter(config.zab.id) => ServerMode::Follower,
            ServerRole::Following => ServerMode::Observer,
            ServerRole::Leading(_) if members.0.len() == 1 => ServerMode::Standalone,
            ServerRole::Leading(_) => ServerMode::Leader,
        };

        let synced = zab.followers();
        let synced_followers = synced.iter().filter(|link| members.is_voter(link.follower)).count();
        let in_ticks = |limit: u32| (config.zab.tick * limit).div_duration_f64(config.tick).round() as u32;

        ServerStatus {
            mode,
            zxid: self.state.zxid,
            nodes: self.state.tree.len(),
            ephemerals: self.state.tree.ephemeral_count(),
            data_bytes: self.state.size(),
            watches: self.watches.len(),
            sessions: self.state.sessions.len(),
            connections: self.connections.len(),
            outstanding: self.tickets.len(),
            server: config.zab.id.0,
            tick_ms: u64::try_from(config.tick.as_millis()).unwrap_or(u64::MAX),
            min_session_timeout_ms: config.session_timeout(0),
            max_session_timeout_ms: config.session_timeout(i32::MAX),
            init_limit: in_ticks(config.zab.init_limit),
            sync_limit: in_ticks(config.zab.sync_limit),
            members: members.clone(),
            members_version: configuration.version,
            synced_followers,
            synced_observers: synced.len() - synced_followers,
        }
    }

    pub(super) fn details(&self, topic: Topic) -> Details {
        match topic {
            Topic::Digest | Topic::Sessions if self.state.tree.len() > FEW_NODES => {
                Details::Unfinished(self.state.clone())
            }
            Topic::Digest | Topic::Sessions => self.state.details(topic),

            Topic::Watches => {
                let watched = self.connections.iter().filter_map(|(client, connection)| match connection.phase {
                    ConnectionPhase::Open(session) => Some((session, self.watches.paths_of(*client)?)),
                    ConnectionPhase::New | ConnectionPhase::Opening { .. } => None,
                });
                Details::Paths(watched.collect())
            }
        }
    }
}
