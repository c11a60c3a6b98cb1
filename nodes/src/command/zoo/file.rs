//! `grudge node zab zoo.cfg`: a server that is described as ZooKeeper's is.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};

use super::properties::{self, Property};
use super::settings::{Key, SERVER_IDS, ServerSettings, ServiceSettings, number};
use super::{ALL_INTERFACES, ZooServer, resolve};
use crate::command::process::{Process, refuse_foreign_data};
use crate::command::{ZooFileArgs, random_number};
use crate::protocols::zab::{Member, ZabConfig};
use crate::replica::NodeId;
use crate::stores::znode::ZkConfig;

/// ZooKeeper's defaults.
const TICK: Duration = Duration::from_secs(3);
const SNAP_COUNT: u32 = 100_000;
/// The variables from which `zkServer.sh` takes options for Java, the later one first in rank.
const FLAG_VARIABLES: [&str; 2] = ["SERVER_JVMFLAGS", "JVMFLAGS"];

impl ZooFileArgs {
    /// Reads the file, and `myid` in its data directory.
    pub(in crate::command) fn server(&self, wall_ms: i64) -> anyhow::Result<ZooServer> {
        let (server, settings) = self.read()?;
        let file = self.file.display();

        let tick = server.tick.unwrap_or(TICK);
        settings.check_timeouts(tick).with_context(|| file.to_string())?;

        let data = server.data_dir.clone().with_context(|| format!("{file} has no dataDir: add dataDir=DIRECTORY"))?;
        let segments = settings.data_log_dir.clone().unwrap_or_else(|| data.clone());
        [&data, &segments].into_iter().try_for_each(|dir| refuse_foreign_data(dir))?;

        let id = read_id(&data, server.members.0.is_empty())?;
        let own = server.members.0.get(&id);
        ensure!(own.is_some() || server.members.0.is_empty(), "myid is {0}, but {file} has no line server.{0}", id.0);

        // As in ZooKeeper, the line of the server decides, since all members have to agree on it.
        if own.zip(server.peer_type).is_some_and(|(own, peer_type)| own.role != peer_type) {
            tracing::warn!("peerType is ignored, since the line server.{} has another role", id.0);
        }

        let client = client_address(&server, own)?;
        ensure!(client.is_some() || settings.secure_port.is_some(), "{file} has no clientPort: add clientPort=2181");

        let process = Process {
            id,
            cluster: self.cluster.clone(),
            data,
            segments,
            listen: peer_address(&server, own)?,
            peers: BTreeMap::new(),
            address: None,
            charter: None,
            events: self.events.clone(),
            peer_secret_file: self.peer_secret_file.clone(),
        };

        let config = settings.configure(self.config(id, tick, server, wall_ms)?);
        Ok(ZooServer { process, config, settings, client })
    }

    fn read(&self) -> anyhow::Result<(ServerSettings, ServiceSettings)> {
        let mut server = ServerSettings::default();
        let mut service = ServiceSettings::of_zookeeper();

        let given = self.settings.iter().map(|(key, value)| Property::given("--set", key, value));
        for property in properties::read(&self.file)?.into_iter().chain(of_environment()).chain(given) {
            if server.apply(&property)? == Key::Unknown && service.apply(&property)? == Key::Unknown {
                tracing::warn!("{}: the key {:?} is not supported, and is ignored", property.place, property.key);
            }
        }

        if let Some(path) = server.dynamic_file.take() {
            for property in properties::read(&path)?.iter().filter(|property| property.key != "version") {
                ensure!(server.apply(property)? == Key::Known, "{}: expected server.N=…", property.place);
            }
        }

        let has_voters = server.members.0.is_empty() || server.members.voters().next().is_some();
        ensure!(has_voters, "{}: all servers are observers: at least one has to be a participant", self.file.display());
        Ok((server, service))
    }

    fn config(&self, id: NodeId, tick: Duration, server: ServerSettings, wall_ms: i64) -> anyhow::Result<ZkConfig> {
        let members = server.members;
        let peers = if members.0.is_empty() { vec![id] } else { members.0.keys().copied().collect() };
        let usual = ZabConfig::new(id, peers);

        // The broadcast's own tick only paces heartbeats and repetitions. Its limits are converted to it.
        let zab = ZabConfig {
            members,
            cluster: self.cluster.clone(),
            bugs: self.bugs.clone(),
            is_joining: self.join,
            tick: usual.tick.min(tick / 2),
            ..usual
        };

        // The passwords of sessions are drawn from it.
        let seed = random_number()?;
        let config = ZkConfig::new(zab, wall_ms, seed).snapshot_after(server.snap_count.unwrap_or(SNAP_COUNT).into());
        Ok(ZkConfig { tick, piece_bytes: self.snapshot_piece as usize, ..config })
    }
}

/// Returns the system properties, `-DKEY=VALUE`, that `zkServer.sh` would pass to Java.
fn of_environment() -> impl Iterator<Item = Property> {
    FLAG_VARIABLES.into_iter().flat_map(|variable| {
        let flags = std::env::var(variable).unwrap_or_default();
        let pairs = flags.split_whitespace().filter_map(|flag| flag.strip_prefix("-D")?.split_once('='));
        pairs.map(|(key, value)| Property::given(variable, key, value)).collect::<Vec<_>>()
    })
}

/// Reads the number of this server. One that stands alone needs none.
fn read_id(data: &Path, is_alone: bool) -> anyhow::Result<NodeId> {
    let path = data.join("myid");
    let text = match std::fs::read_to_string(&path) {
        Ok(text) => text,
        Err(_) if is_alone => return Ok(NodeId(1)),
        Err(error) => {
            bail!("cannot read {}: {error}; write the N of this server's line server.N to it", path.display())
        }
    };

    let id = number(text.trim_start_matches('\u{feff}').trim(), SERVER_IDS);
    id.map(NodeId).map_err(|problem| anyhow!("{}:1: {problem}", path.display()))
}

fn client_address(server: &ServerSettings, own: Option<&Member>) -> anyhow::Result<Option<SocketAddr>> {
    let of_line = own.and_then(|own| own.client.as_ref());
    if let Some((line, port)) = of_line.zip(server.client_port) {
        ensure!(line.port == port, "clientPort is {port}, but this server's line has {}: remove one", line.port);
    }

    let host = server.client_address.as_deref().or(of_line.map(|line| line.host.as_str())).unwrap_or(ALL_INTERFACES);
    server.client_port.or(of_line.map(|line| line.port)).map(|port| resolve(host, port)).transpose()
}

fn peer_address(server: &ServerSettings, own: Option<&Member>) -> anyhow::Result<SocketAddr> {
    match own {
        None => Ok((Ipv4Addr::LOCALHOST, 0).into()),
        Some(own) if server.listens_everywhere => resolve(ALL_INTERFACES, own.peer.port),
        Some(own) => resolve(&own.peer.host, own.peer.port),
    }
}
