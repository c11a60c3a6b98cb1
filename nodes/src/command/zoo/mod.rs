//! A `zab` server as a process, from the options of `grudge node` or from ZooKeeper's `zoo.cfg` and `myid`.
//!
//! A server refuses to start if its number, `--cluster` or the first voters differ from those in its data directory,
//! since its log would count in the wrong quorums. It exits if its leader's history began differently from its own.
//!
//! The members are kept in the log, and a peer is tried at its addresses from both the log and `zoo.cfg`. An observer
//! gets only committed transactions, under load in batches of up to 8 ms.
//!
//! `make test-long` runs kazoo's own tests, Curator's recipes and `zkCli` against such servers, and compares their
//! answers to about 200 fixed requests with ZooKeeper's.

mod file;
mod guards;
mod jaas;
mod options;
mod properties;
mod settings;

use std::net::{SocketAddr, ToSocketAddrs};

use anyhow::Context;

use self::settings::ServiceSettings;
use super::process::{self, Process};
use crate::frontends::zookeeper::{self, AllowedCommands, FourLetterCommand, Listeners, SecureListener};
use crate::kind::ReplicaKind;
use crate::runtime::driver::{self, Charter, StopReason};
use crate::stores::znode::{ZkConfig, ZkReplica};

/// The address of a listener for which none is named.
const ALL_INTERFACES: &str = "0.0.0.0";

/// All that a server needs to start.
#[derive(Debug)]
pub(super) struct ZooServer {
    pub(super) process: Process,
    pub(super) config: ZkConfig,
    pub(super) settings: ServiceSettings,
    /// The address for clients without TLS.
    pub(super) client: Option<SocketAddr>,
}

impl ZooServer {
    /// Runs the server until it ends.
    pub(super) async fn run(self) -> anyhow::Result<StopReason> {
        let ZooServer { process, config, settings, client } = self;
        let has_others = config.zab.peers.len() > 1;
        anyhow::ensure!(has_others || !config.zab.is_joining, "--join needs the addresses of the members to join");
        if config.options.skips_acl {
            tracing::warn!("skipACL is set, so every client may do everything");
        }

        let mut listeners = Listeners { plain: None, secure: None };

        if let Some(address) = client {
            listeners.plain = Some(driver::listen("clients", address).await?);
        }
        if let Some(port) = settings.secure_port {
            if let Some(key) = &settings.unknown_tls_key {
                anyhow::bail!("{}: {}", key.escape_debug(), guards::UNSUPPORTED);
            }

            let acceptor = settings.tls.acceptor()?;
            let address = resolve(settings.secure_address.as_deref().unwrap_or(ALL_INTERFACES), port)?;
            listeners.secure = Some(SecureListener { listener: driver::listen("clients", address).await?, acceptor });
        }

        let mut options = settings.front_end;
        options.data_dir = process.data.clone();
        options.data_log_dir = process.segments.clone();

        // A client of a server in read-only mode asks the others by this command whether they have a leader.
        if let AllowedCommands::Only(commands) = &mut options.commands
            && config.options.has_read_only_mode
        {
            commands.push(FourLetterCommand::Isro);
        }

        let charter = Charter {
            protocol: ReplicaKind::Zab.name(),
            cluster: process.cluster.clone(),
            node: process.id,
            members: config.zab.peers.iter().copied().collect(),
            is_joining: config.zab.is_joining,
            checks_peers: true,
            restored: None,
        };

        process::run::<ZkReplica, _>(Process { charter: Some(charter), ..process }, config, |handle| async {
            zookeeper::serve_with(listeners, handle, options).await.context("the ZooKeeper front end failed")
        })
        .await
    }
}

/// Returns the address to listen on for a host. As in Java, IPv4 is preferred.
fn resolve(host: &str, port: u16) -> anyhow::Result<SocketAddr> {
    let addresses = (host.trim_matches(['[', ']']), port).to_socket_addrs();
    let address = addresses.ok().and_then(|addresses| addresses.min_by_key(SocketAddr::is_ipv6));
    address.with_context(|| {
        format!("cannot find the address of {host:?} to listen on: correct the name, or give an IP address")
    })
}
