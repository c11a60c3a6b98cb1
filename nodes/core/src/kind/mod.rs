//! The names of the kinds of replicas. `grudge-nodes` has the list of their code.

mod info;

use clap::ValueEnum;

use crate::own_replicas::{self, OwnReplica};
use crate::replica::bugs::Bug;
use crate::replica::extensible::extensible;
use crate::replica::failpoint::Failpoint;
use crate::replica::info::ReplicaInfo;

macro_rules! replicas {
    ($($(#[$doc:meta])* $Kind:ident = $name:literal, $info:expr;)*) => {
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
        }
    };
}

replicas! {
    /// Key-value store replicated with Raft, with the etcd v3 API
    Raft = "raft", info::RAFT;
    /// Tree of znodes replicated with ZooKeeper's atomic broadcast (ZAB), with the ZooKeeper client protocol
    Zab = "zab", info::ZAB;
    /// Registers with one instance of basic Paxos for each operation
    Paxos = "paxos", info::PAXOS;
    /// Key-value store replicated with multi-Paxos, with the etcd v3 API
    MultiPaxos = "multi-paxos", info::MULTI_PAXOS;
    /// Registers with one instance of fast Paxos for each operation
    FastPaxos = "fast-paxos", info::FAST_PAXOS;
    /// Bank accounts with two-phase commit
    TwoPhase = "2pc", info::TWO_PHASE;
    /// Bank accounts with three-phase commit
    ThreePhase = "3pc", info::THREE_PHASE;
    /// Registers on a primary with synchronous backups
    PrimaryBackup = "primary-backup", info::PRIMARY_BACKUP;
    /// Registers that are written at all nodes and read at one
    Waro = "waro", info::WARO;
    /// Registers that are written at W and read at R of N nodes
    Quorum = "quorum", info::QUORUM;
    /// Group membership by gossip (SWIM)
    Swim = "swim", info::SWIM;
    /// Peer-to-peer service registry with Eureka's REST API
    Eureka = "eureka-like", info::EUREKA;
    /// Catalogue, health checks, key-value store and sessions with Consul's HTTP API
    Consul = "consul-like", info::CONSUL;
    /// Service registry and configuration store with the HTTP API of Nacos
    Nacos = "nacos-like", info::NACOS;
}

/// Calls the method of a visitor `V` for a replica. The crate that has the `Code` of all replicas implements it.
pub trait Visit<Code, V> {
    /// The visitor's result.
    type Output;

    /// Calls the method.
    fn call(self, visitor: V) -> Self::Output;
}

impl ReplicaKind {
    /// Calls the method of a `ReplicaVisitor` for its API.
    pub fn visit<Code, V>(self, visitor: V) -> <Self as Visit<Code, V>>::Output
    where
        Self: Visit<Code, V>,
    {
        self.call(visitor)
    }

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
        *kind.expect("every bug and every failpoint is listed in the description of its replica")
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
