//! The kinds of built-in replicas, each a module of its own and an entry in the list below.

use clap::ValueEnum;

use crate::own_replicas::{self, OwnReplica};
use crate::protocols::commit;
use crate::protocols::paxos;
use crate::protocols::raft;
use crate::protocols::registry;
use crate::protocols::replication;
use crate::protocols::swim;
use crate::protocols::zab;
use crate::replica::bugs::Bug;
use crate::replica::extensible::extensible;
use crate::replica::failpoint::Failpoint;
use crate::replica::info::ReplicaInfo;
use crate::replica::replicated_log::ReplicatedLog;
use crate::service::Launcher;

/// Code that runs any kind of replica, with one method for each API that replicas serve.
pub trait ReplicaVisitor {
    /// Its result.
    type Output;

    /// Runs the key-value store with the etcd API, on this log.
    fn etcd<L: ReplicatedLog>(self) -> Self::Output;

    /// Runs the tree of znodes with the ZooKeeper protocol.
    fn zookeeper(self) -> Self::Output;

    /// Runs a service with an HTTP API.
    fn http(self, launcher: Launcher) -> Self::Output;
}

macro_rules! replicas {
    ($($(#[$doc:meta])* $Kind:ident = $name:literal, $info:expr, $api:ident $(<$Log:ty>)? $(($Service:ty))?;)*) => {
        extensible! {
            /// A kind of replica: its protocol with the service above it.
            pub enum ReplicaKind {
                $($(#[$doc])* $Kind = $name,)*
            }
        }

        impl ReplicaKind {
            /// Returns its name on the command line.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(ReplicaKind::$Kind => $name,)*
                    ReplicaKind::Own(index) => own_replicas::at(index).replica.name,
                }
            }

            /// Returns its description.
            #[must_use]
            pub fn info(self) -> &'static ReplicaInfo {
                match self {
                    $(ReplicaKind::$Kind => &$info,)*
                    ReplicaKind::Own(index) => &own_replicas::at(index).info,
                }
            }

            /// Calls the visitor's method for its API.
            pub fn visit<V: ReplicaVisitor>(self, visitor: V) -> V::Output {
                match self {
                    $(ReplicaKind::$Kind => visitor.$api$(::<$Log>)?($(Launcher::of::<$Service>())?),)*
                    ReplicaKind::Own(index) => visitor.http(own_replicas::at(index).replica.launcher),
                }
            }
        }
    };
}

replicas! {
    /// Key-value store replicated with Raft, with the etcd v3 API
    Raft = "raft", raft::info::INFO, etcd<raft::Raft>;
    /// Tree of znodes replicated with ZooKeeper's atomic broadcast (ZAB), with the ZooKeeper client protocol
    Zab = "zab", zab::info::INFO, zookeeper;
    /// Registers with one instance of basic Paxos for each operation
    Paxos = "paxos", paxos::basic::INFO, http(paxos::basic::BasicPaxos);
    /// Key-value store replicated with multi-Paxos, with the etcd v3 API
    MultiPaxos = "multi-paxos", paxos::multi::INFO, etcd<paxos::multi::MultiPaxos>;
    /// Registers with one instance of fast Paxos for each operation
    FastPaxos = "fast-paxos", paxos::fast::INFO, http(paxos::fast::FastPaxos);
    /// Bank accounts with two-phase commit
    TwoPhase = "2pc", commit::two_phase::INFO, http(commit::two_phase::TwoPhase);
    /// Bank accounts with three-phase commit
    ThreePhase = "3pc", commit::three_phase::INFO, http(commit::three_phase::ThreePhase);
    /// Registers on a primary with synchronous backups
    PrimaryBackup = "primary-backup", replication::primary_backup::INFO, http(replication::primary_backup::PrimaryBackup);
    /// Registers that are written at all nodes and read at one
    Waro = "waro", replication::waro::INFO, http(replication::quorum::Quorum);
    /// Registers that are written at W and read at R of N nodes
    Quorum = "quorum", replication::quorum::INFO, http(replication::quorum::Quorum);
    /// Group membership by gossip (SWIM)
    Swim = "swim", swim::INFO, http(swim::SwimService);
    /// Peer-to-peer service registry with Eureka's REST API
    Eureka = "eureka-like", registry::eureka::INFO, http(registry::eureka::Eureka);
    /// Catalogue, health checks, key-value store and sessions with Consul's HTTP API
    Consul = "consul-like", registry::consul::INFO, http(registry::consul::Consul);
    /// Service registry and configuration store with the HTTP API of Nacos
    Nacos = "nacos-like", registry::nacos::INFO, http(registry::nacos::Nacos);
}

impl ReplicaKind {
    /// Adds the replicas of a program. It can do so once.
    ///
    /// # Errors
    /// The name of a replica, a bug or a failpoint is taken or invalid.
    pub fn extend(replicas: &[OwnReplica]) -> Result<(), String> {
        own_replicas::add(replicas)?;

        let names = replicas.iter().map(|replica| (replica.name, "A replica of this program")).collect();
        ReplicaKind::add_names("replica", names).map(drop)
    }

    fn with(has: impl Fn(&ReplicaInfo) -> bool) -> ReplicaKind {
        let kind = ReplicaKind::value_variants().iter().find(|kind| has(kind.info()));
        *kind.expect("every bug and every failpoint is listed in the INFO of its replica")
    }
}

impl Bug {
    /// Returns the protocol that has this bug, by the name that `grudge node` uses.
    #[must_use]
    pub fn protocol(self) -> &'static str {
        ReplicaKind::with(|info| info.bugs.contains(&self)).name()
    }
}

impl Failpoint {
    /// Returns the protocol that contains the failpoint.
    #[must_use]
    pub fn protocol(self) -> ReplicaKind {
        ReplicaKind::with(|info| info.failpoints.contains(&self))
    }
}
