//! The built-in replicas: a state machine without I/O for each protocol, a driver for real sockets and disks, and a
//! simulator.

pub mod agreement;
pub mod bugs;
pub mod command;
mod commit;
mod connections;
pub mod driver;
mod encoding;
pub mod etcd;
pub mod events;
pub mod failpoint;
#[doc(hidden)]
pub mod fuzzing;
pub mod kind;
pub mod kv;
mod limits;
mod log_growth;
mod outbox;
mod paxos;
pub mod raft;
mod registry;
pub mod replica;
pub mod replica_info;
pub mod replicated_log;
mod replication;
pub mod request_id;
pub mod service;
pub mod sim;
pub mod snapshot;
mod swim;
pub mod systems;
pub mod wal;
pub mod zab;
pub mod znode;
pub mod zookeeper;
