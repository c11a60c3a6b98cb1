//! [Raft](raft), and etcd's [key-value store](kv), which runs on any replicated log. Use it through `grudge-nodes`.

pub mod kv;
pub mod raft;

#[cfg(not(test))]
#[used]
static EVENT_LOOPS: fn() = grudge_nodes_core::runtime::event_loops::compile::<kv::KvReplica<raft::Raft>>;
