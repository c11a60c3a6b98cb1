//! `grudge node raft` and `grudge node multi-paxos`: the process of the key-value store.

use std::collections::BTreeMap;

use super::restore::restore;
use super::{NodeArgs, random_number, replica};
use crate::frontends::etcd;
use crate::replica::NodeId;
use crate::replica::address::HostPort;
use crate::replica::replicated_log::ReplicatedLog;
use crate::runtime::driver::StopReason;
use crate::stores::kv::api::MemberProfile;
use crate::stores::kv::{self, KvReplica};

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

        // The seed is the same after the disk is lost, and these numbers must not be.
        config.entropy = random_number()?;
        if let Some(token) = &mut config.joining {
            *token = random_number()?;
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
