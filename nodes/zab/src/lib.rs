//! A ZooKeeper server: its [atomic broadcast](zab), the [tree of znodes](znode) above that, and its
//! [client protocol](zookeeper). Use it through `grudge-nodes`.

use grudge_nodes_core::runtime::event_loops;

pub mod zab;
pub mod znode;
pub mod zookeeper;

#[used]
static EVENT_LOOPS: fn() = event_loops::compile::<znode::ZkReplica>;
