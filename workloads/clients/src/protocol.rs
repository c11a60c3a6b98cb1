//! The client protocols, each a module of its own and a line in the list below.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::own::OwnProtocol;
use super::protocol_info::ProtocolInfo;
use super::{Connect, Membership, Program, maelstrom, nats, rest, zookeeper};

/// Selects a protocol, or only its name in a build without its feature.
macro_rules! optional {
    ($name:literal, $info:path, $feature:literal) => {{
        #[cfg(feature = $feature)]
        const INFO: ProtocolInfo = $info;
        #[cfg(not(feature = $feature))]
        const INFO: ProtocolInfo = ProtocolInfo { missing_feature: Some($feature), ..ProtocolInfo::named($name) };
        INFO
    }};
}

macro_rules! protocols {
    ($($(#[$doc:meta])* $Protocol:ident = $info:expr),* $(,)?) => {
        /// A protocol in which clients talk to a system.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Protocol {
            $($(#[$doc])* $Protocol,)*
            /// One that the program has added.
            Own(OwnIndex),
        }

        impl Protocol {
            /// All built-in protocols.
            pub const ALL: &[Protocol] = &[$(Protocol::$Protocol),*];

            fn info(self) -> &'static ProtocolInfo {
                match self {
                    $(Protocol::$Protocol => &$info,)*
                    Protocol::Own(OwnIndex(index)) => &own()[index].0,
                }
            }
        }
    };
}

protocols! {
    /// ZooKeeper's client protocol.
    ZooKeeper = zookeeper::PROTOCOL,
    /// The etcd v3 gRPC API.
    Etcd = optional!("etcd", super::etcd::PROTOCOL, "etcd"),
    /// The protocol of Redis, of a server or of a sentinel.
    Redis = optional!("redis", super::redis::PROTOCOL, "databases"),
    /// The protocol of PostgreSQL.
    Postgres = optional!("postgres", super::sql::postgres::PROTOCOL, "databases"),
    /// The protocol of MySQL and MariaDB.
    MySql = optional!("mysql", super::sql::mysql::PROTOCOL, "databases"),
    /// The key-value store of Consul's HTTP API.
    Consul = rest::consul::PROTOCOL,
    /// Eureka's REST API.
    Eureka = rest::eureka::PROTOCOL,
    /// Ephemeral instances in the HTTP API of Nacos.
    NacosNaming = rest::nacos::NAMING,
    /// Configuration in the HTTP API of Nacos.
    NacosConfig = rest::nacos::CONFIG,
    /// The HTTP API of built-in replicas of registers.
    Registers = rest::registers::WITH_CAS,
    /// The same without compare-and-set.
    RegistersRw = rest::registers::WITHOUT_CAS,
    /// The HTTP API of the built-in banks.
    Bank = rest::bank::PROTOCOL,
    /// The HTTP API of the built-in group membership.
    Members = rest::members::PROTOCOL,
    /// The protocol of NATS, with JetStream.
    Nats = nats::PROTOCOL,
    /// The health checkers of clusters in the HTTP API of Nacos.
    NacosCluster = rest::nacos::CLUSTER,
    /// Ephemeral instances of `nacos-like`, which are read as DNS answers.
    NacosDns = rest::nacos::DNS,
    /// The catalogue of the built-in Consul, read through its DNS zone.
    ConsulDns = rest::consul_dns::PROTOCOL,
    /// The key-value stores of Consul's datacentres `dc1` and `dc2`.
    ConsulDatacenters = rest::consul::DATACENTERS,
    /// The intentions of Consul's HTTP API.
    ConsulIntentions = rest::consul_intentions::PROTOCOL,
    /// The messages of Maelstrom, on a node's standard input and output.
    Maelstrom = maelstrom::PROTOCOL,
}

/// The place of a protocol among those that the program has added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OwnIndex(usize);

static OWN: OnceLock<Vec<OwnProtocol>> = OnceLock::new();

fn own() -> &'static [OwnProtocol] {
    OWN.get().map_or(&[], Vec::as_slice)
}

impl Protocol {
    /// Adds the protocols of a program. It can do so once.
    ///
    /// # Errors
    /// A name is taken.
    pub fn extend(protocols: Vec<OwnProtocol>) -> Result<(), String> {
        let mut names: BTreeSet<&str> = Protocol::ALL.iter().map(|protocol| protocol.info().name).collect();
        if let Some(taken) = protocols.iter().find(|protocol| !names.insert(protocol.0.name)) {
            return Err(format!("there is a protocol `{}` already", taken.0.name));
        }
        OWN.set(protocols).map_err(|_| "protocols were added before".to_owned())
    }

    /// Returns the built-in protocols and those of the program.
    pub fn every() -> impl Iterator<Item = Protocol> {
        Protocol::ALL.iter().copied().chain((0..own().len()).map(|index| Protocol::Own(OwnIndex(index))))
    }

    /// Returns the clients of a workload, or none if the protocol does not support it.
    #[must_use]
    pub fn clients(self, workload: &str, program: Program) -> Option<Arc<dyn Connect>> {
        (self.info().clients)(workload, program)
    }

    /// Returns false if this build leaves its clients out.
    #[must_use]
    pub fn is_compiled(self) -> bool {
        self.missing_feature().is_none()
    }

    /// Returns the feature that this build would need for its clients, if it leaves them out.
    #[must_use]
    pub fn missing_feature(self) -> Option<&'static str> {
        self.info().missing_feature
    }

    /// Returns the workload of a test that names none, if the protocol has a choice of its own.
    #[must_use]
    pub fn usual_workload(self) -> Option<&'static str> {
        self.info().usual_workload
    }

    /// True if a client may go to another node than its own, to find the one that accepts writes.
    #[must_use]
    pub fn follows_leader(self) -> bool {
        self.info().follows_leader
    }

    /// True if nodes say whether they lead.
    #[must_use]
    pub fn tells_leader(self) -> bool {
        self.info().tells_leader
    }

    /// True if every write gets a version that is unique, and higher than those of all earlier writes.
    pub fn numbers_writes(self) -> bool {
        self.info().numbers_writes
    }

    /// True if what clients write is soft state, which nodes may forget.
    pub fn is_ephemeral(self) -> bool {
        self.info().is_ephemeral
    }

    /// Returns the command line of the standard client program. `one` is the address of one node, and `all` those of
    /// all nodes, separated by commas.
    #[must_use]
    pub fn command_line(self, one: &str, all: &str) -> String {
        (self.info().command_line)(one, all)
    }

    /// Returns the means to change the members of a running cluster, if the protocol has any.
    #[must_use]
    pub fn membership(self) -> Option<Arc<dyn Membership>> {
        (self.info().membership)()
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.info().name)
    }
}

impl Serialize for Protocol {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.info().name)
    }
}

impl<'de> Deserialize<'de> for Protocol {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Protocol, D::Error> {
        let name = String::deserialize(deserializer)?;
        Protocol::every().find(|protocol| protocol.info().name == name).ok_or_else(|| {
            let known: Vec<String> = Protocol::every().map(|protocol| format!("`{protocol}`")).collect();
            de::Error::custom(format!("unknown variant `{name}`, expected one of {}", known.join(", ")))
        })
    }
}
