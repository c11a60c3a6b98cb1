//! [Raft](raft), and etcd's [key-value store](kv), which runs on any replicated log. Use it through `grudge-nodes`.

use grudge_nodes_core::runtime::event_loops;

pub mod kv;
pub mod raft;

#[used]
static EVENT_LOOPS: fn() = event_loops::compile::<kv::KvReplica<raft::Raft>>;
