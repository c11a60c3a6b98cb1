//! A ZooKeeper server: its [atomic broadcast](zab), the [tree of znodes](znode) above that, and its
//! [client protocol](zookeeper). Use it through `grudge-nodes`.

pub mod zab;
pub mod znode;
pub mod zookeeper;

#[cfg(not(test))]
#[used]
static EVENT_LOOPS: fn() = grudge_nodes_core::runtime::event_loops::compile::<znode::ZkReplica>;
