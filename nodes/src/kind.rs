//! The code of each kind of replica, as far as this build contains it.

pub use grudge_nodes_catalog::{LeftOut, check_compiled};
pub use grudge_nodes_core::kind::ReplicaKind;
use grudge_nodes_core::kind::Visit;
#[cfg(feature = "replicas")]
use {grudge_nodes_protocols as protocols, grudge_nodes_raft::raft::Raft, grudge_nodes_registries as registries};

use crate::own_replicas;
use crate::replica::replicated_log::ReplicatedLog;
use crate::service::Launcher;

/// Code that runs any kind of replica, with one method for each API that replicas serve. A method may be left out
/// together with the feature of its replicas.
pub trait ReplicaVisitor: Sized {
    /// Its result.
    type Output;

    /// Runs the key-value store with the etcd API, on this log.
    fn etcd<L: ReplicatedLog>(self) -> Self::Output {
        panic!("{}", LeftOut(ReplicaKind::Raft))
    }

    /// Runs the tree of znodes with the ZooKeeper protocol.
    fn zookeeper(self) -> Self::Output {
        panic!("{}", LeftOut(ReplicaKind::Zab))
    }

    /// Runs a service with an HTTP API.
    fn http(self, launcher: Launcher) -> Self::Output;
}

/// Stands for the code in this crate, so that it may implement [`Visit`].
#[doc(hidden)]
#[derive(Debug)]
pub struct Compiled;

macro_rules! code {
    ($($Kind:ident => $api:ident $(<$Log:ty>)? $(($launcher:expr))? if $feature:literal;)*) => {
        impl<V: ReplicaVisitor> Visit<Compiled, V> for ReplicaKind {
            type Output = V::Output;

            fn call(self, visitor: V) -> V::Output {
                match self {
                    $(
                        #[cfg(feature = $feature)]
                        ReplicaKind::$Kind => visitor.$api$(::<$Log>)?($($launcher)?),
                        #[cfg(not(feature = $feature))]
                        ReplicaKind::$Kind => panic!("{}", LeftOut(self)),
                    )*
                    ReplicaKind::Own(index) => visitor.http(own_replicas::launcher(index)),
                }
            }
        }
    };
}

code! {
    Raft => etcd<Raft> if "replicas";
    Zab => zookeeper if "zab";
    Paxos => http(protocols::PAXOS) if "replicas";
    MultiPaxos => etcd<protocols::MultiPaxos> if "replicas";
    FastPaxos => http(protocols::FAST_PAXOS) if "replicas";
    TwoPhase => http(protocols::TWO_PHASE) if "replicas";
    ThreePhase => http(protocols::THREE_PHASE) if "replicas";
    PrimaryBackup => http(protocols::PRIMARY_BACKUP) if "replicas";
    Waro => http(protocols::QUORUM) if "replicas";
    Quorum => http(protocols::QUORUM) if "replicas";
    Swim => http(protocols::SWIM) if "replicas";
    Eureka => http(registries::EUREKA) if "replicas";
    Consul => http(registries::CONSUL) if "replicas";
    Nacos => http(registries::NACOS) if "replicas";
}
