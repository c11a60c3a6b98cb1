//! The client protocols, each a module of its own and a line in the list below.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::protocol_info::ProtocolInfo;
use super::{Connect, Membership, Program, etcd, nats, rest, zookeeper};

/// Selects the protocol of a database, or only its name in a build without the feature `databases`.
macro_rules! database {
    ($name:literal, $info:path) => {{
        #[cfg(feature = "databases")]
        const INFO: ProtocolInfo = $info;
        #[cfg(not(feature = "databases"))]
        const INFO: ProtocolInfo = ProtocolInfo { is_compiled: false, ..ProtocolInfo::named($name) };
        INFO
    }};
}

macro_rules! protocols {
    ($($(#[$doc:meta])* $Protocol:ident = $info:expr),* $(,)?) => {
        /// A protocol in which clients talk to a system.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "lowercase")]
        pub enum Protocol {
            $($(#[$doc])* $Protocol,)*
        }

        impl Protocol {
            /// All protocols.
            pub const ALL: &[Protocol] = &[$(Protocol::$Protocol),*];

            fn info(self) -> &'static ProtocolInfo {
                match self {
                    $(Protocol::$Protocol => &$info,)*
                }
            }
        }
    };
}

protocols! {
    /// ZooKeeper's client protocol.
    ZooKeeper = zookeeper::PROTOCOL,
    /// The etcd v3 gRPC API.
    Etcd = etcd::PROTOCOL,
    /// The protocol of Redis, of a server or of a sentinel.
    Redis = database!("redis", super::redis::PROTOCOL),
    /// The protocol of PostgreSQL.
    Postgres = database!("postgres", super::sql::postgres::PROTOCOL),
    /// The protocol of MySQL and MariaDB.
    MySql = database!("mysql", super::sql::mysql::PROTOCOL),
    /// The key-value store of Consul's HTTP API.
    Consul = rest::consul::PROTOCOL,
    /// Eureka's REST API.
    Eureka = rest::eureka::PROTOCOL,
    /// Ephemeral instances in the HTTP API of Nacos.
    #[serde(rename = "nacos-naming")]
    NacosNaming = rest::nacos::NAMING,
    /// Configuration in the HTTP API of Nacos.
    #[serde(rename = "nacos-config")]
    NacosConfig = rest::nacos::CONFIG,
    /// The HTTP API of built-in replicas of registers.
    Registers = rest::registers::WITH_CAS,
    /// The same without compare-and-set.
    #[serde(rename = "registers-rw")]
    RegistersRw = rest::registers::WITHOUT_CAS,
    /// The HTTP API of the built-in banks.
    Bank = rest::bank::PROTOCOL,
    /// The HTTP API of the built-in group membership.
    Members = rest::members::PROTOCOL,
    /// The protocol of NATS, with JetStream.
    Nats = nats::PROTOCOL,
    /// The health checkers of clusters in the HTTP API of Nacos.
    #[serde(rename = "nacos-cluster")]
    NacosCluster = rest::nacos::CLUSTER,
    /// Ephemeral instances of `nacos-like`, which are read as DNS answers.
    #[serde(rename = "nacos-dns")]
    NacosDns = rest::nacos::DNS,
    /// The catalogue of the built-in Consul, read through its DNS zone.
    #[serde(rename = "consul-dns")]
    ConsulDns = rest::consul_dns::PROTOCOL,
    /// The key-value stores of Consul's datacentres `dc1` and `dc2`.
    #[serde(rename = "consul-datacenters")]
    ConsulDatacenters = rest::consul::DATACENTERS,
    /// The intentions of Consul's HTTP API.
    #[serde(rename = "consul-intentions")]
    ConsulIntentions = rest::consul_intentions::PROTOCOL,
}

impl Protocol {
    /// Returns the clients of a workload, or none if the protocol does not support it.
    #[must_use]
    pub fn clients(self, workload: &str, program: Program) -> Option<Arc<dyn Connect>> {
        (self.info().clients)(workload, program)
    }

    /// Returns false for the protocol of a database in a build without the feature `databases`.
    #[must_use]
    pub fn is_compiled(self) -> bool {
        self.info().is_compiled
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
    pub(crate) fn numbers_writes(self) -> bool {
        self.info().numbers_writes
    }

    /// True if what clients write is soft state, which nodes may forget.
    pub(crate) fn is_ephemeral(self) -> bool {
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
