//! The built-in replicas with the APIs of etcd and ZooKeeper, and their simulated clients.

#[cfg(feature = "replicas")]
pub(super) mod etcd;
#[cfg(all(test, feature = "replicas"))]
mod tests;
#[cfg(feature = "zab")]
pub(super) mod zookeeper;
