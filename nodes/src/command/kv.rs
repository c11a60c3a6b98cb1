//! `grudge node raft` and `grudge node multi-paxos`: the options and the process of the key-value store.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, ensure};

use super::restore::restore;
use super::{NodeArgs, replica};
use crate::frontends::etcd;
use crate::replica::NodeId;
use crate::replica::address::HostPort;
use crate::replica::replicated_log::ReplicatedLog;
use crate::runtime::driver::StopReason;
use crate::stores::kv::api::MemberProfile;
use crate::stores::kv::{self, KvReplica};

/// The longest name of a member.
const MAX_NAME_BYTES: usize = 255;

/// The options that only the replicas with etcd's API have.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
#[command(next_help_heading = "Options of raft and multi-paxos")]
pub struct KvArgs {
    /// Name of this member in `etcdctl member list` [default: n and its number]
    #[arg(long)]
    pub name: Option<String>,
    /// Address at which clients reach this node, as the list of members shows it; can be repeated [default: --client]
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_advertised)]
    pub advertise_client: Vec<HostPort>,
    /// Size of the store at which it raises the alarm NOSPACE, and takes no more puts [default: no limit]
    #[arg(long, value_name = "BYTES")]
    pub quota: Option<usize>,
    /// Begin a new cluster with the data in this file of `etcdctl snapshot save`; all members need the same one
    #[arg(long, value_name = "FILE", conflicts_with = "join")]
    pub restore: Option<PathBuf>,
}

fn parse_advertised(text: &str) -> Result<HostPort, String> {
    HostPort::from_url(text).map_or_else(|| text.parse(), Ok)
}

impl KvArgs {
    pub(super) fn check(&self) -> anyhow::Result<()> {
        // Clients take a member without a name for one that has not started.
        let is_valid = self.name.as_ref().is_none_or(|name| (1..=MAX_NAME_BYTES).contains(&name.len()));
        ensure!(is_valid, "--name needs 1 to {MAX_NAME_BYTES} bytes");
        Ok(())
    }
}

impl NodeArgs {
    /// Returns the configuration of a replica of the key-value store.
    #[must_use]
    pub fn kv_config(&self) -> kv::KvConfig {
        let addresses = self.advertised_addresses();
        let peers = addresses.keys().copied().collect();

        let mut config = kv::KvConfig {
            profile: Some(self.profile(&addresses)),
            addresses,
            joining: self.join.then(|| self.own_seed()),
            quota: self.kv.quota,
            bugs: self.bugs.clone(),
            compaction: self.snapshot_after.map(kv::Compaction::every).unwrap_or_default(),
            piece_bytes: self.snapshot_piece as usize,
            history: self.keep_history,
            ..kv::KvConfig::new(NodeId(self.id), peers, self.own_seed())
        };

        if let Some(tick) = self.tick() {
            let log = &mut config.timeouts.log;
            log.heartbeat = tick;
            log.election_min = tick * 4;
            log.election_max = tick * 8;
        }
        config
    }

    fn profile(&self, addresses: &BTreeMap<NodeId, HostPort>) -> MemberProfile {
        let id = NodeId(self.id);

        // No client can connect to the address that stands for all interfaces.
        let default = match addresses.get(&id).filter(|_| self.client.ip().is_unspecified()) {
            Some(peer) => HostPort { host: peer.host.clone(), port: self.client.port() },
            None => self.client.into(),
        };

        let advertised = Some(&self.kv.advertise_client[..]).filter(|all| !all.is_empty());
        let client_urls = advertised.unwrap_or(&[default]).iter().map(HostPort::url).collect();
        MemberProfile { name: self.kv.name.clone().unwrap_or_else(|| id.to_string()), client_urls }
    }

    /// Runs the key-value store behind etcd's API.
    pub(super) async fn serve_kv<L: ReplicatedLog>(&self) -> anyhow::Result<StopReason> {
        let mut config = self.kv_config();

        // The seed is the same after the disk is lost, and this number must not be.
        if let Some(token) = &mut config.joining {
            *token = getrandom::u64().map_err(anyhow::Error::msg).context("cannot get a random number")?;
        }

        let mut process = self.process()?;
        let restored = restore::<L>(&self.data, self.kv.restore.as_deref(), config.piece_bytes)?;
        process.charter.iter_mut().for_each(|charter| charter.restored = restored);
        process.address = config.addresses.get(&config.id).map(ToString::to_string);

        let members = etcd::Members { cluster: self.cluster.clone(), members: BTreeMap::new() };
        let serve = |handle, listener| async { match etcd::serve(handle, members, listener).await {} };
        replica::<KvReplica<L>, _, _>(self, process, config, serve).await
    }
}
