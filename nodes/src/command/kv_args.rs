//! The options of `grudge node raft` and `grudge node multi-paxos`.

use std::path::PathBuf;

use anyhow::ensure;

use crate::replica::address::HostPort;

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
    /// Begin a new cluster with the data in this file of `etcdctl snapshot save`; for zab, in this copy of
    /// a data directory. All members need the same one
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
