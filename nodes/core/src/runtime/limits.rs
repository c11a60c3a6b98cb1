//! The limits of the queues around a replica, which the driver and the simulator share.
//!
//! `docs/replicas.md` states the limits that clients meet. These others stand in the protocols and their front ends:
//!
//! - Beyond 4 MiB of unanswered writes at a node with etcd's API, further ones wait. While an etcd client does not read
//!   the response to a range or a watch, the node holds about 130 bytes for each key in it.
//! - A ZooKeeper connection is not read while it has 1,024 unanswered requests, or 64 reads of data, or 4 of lists, or
//!   2 MiB.
//! - A node has at most 10,000 connections of clients, or `ulimit -n` less 192, but at least half of that. A replica
//!   with an HTTP API keeps a quarter of them (at most 4,096) for health checks, and a sixteenth (at most 64) for DNS
//!   over TCP. Further checks wait for their turn, and their timeouts begin then.
//! - The peer port takes 64 connections more than there are peers; further ones wait. A connection is closed if a
//!   message exceeds 64 MiB, or its handshake 4 KiB or 5 s.
//! - Entries wait while 2 MiB are in flight to a follower of `raft`, `multi-paxos` or `zab`.
//! - A follower of `zab` for which 256 MiB of proposals wait has to join again. A leader for whose disk as many wait
//!   steps down.
//!
//! A large message counts as a sign of life while it arrives, so a slow link deposes no leader.

use std::time::Duration;

/// The time for which a replica handles inputs before the network gets its turn.
pub(crate) const TURN: Duration = Duration::from_millis(2);

/// The messages of peers after which a waiting request of a client is taken. Peers come first, but the writes that they
/// forward must not starve a leader's own clients until their sessions expire.
pub(crate) const MESSAGES_IN_A_ROW: usize = 8;

/// The outputs that wait for the disk, beyond which no request of a client is taken.
pub(crate) const WAITING_OUTPUTS: usize = 16_384;

/// The messages that wait for a peer, beyond which they are dropped. The windows of Raft and ZAB fit into it.
pub(crate) const PEER_QUEUE: usize = 1 << 16;

/// The replies that wait for a client, beyond which its connection is closed. One request can have that many: a
/// `setWatches` of 1 MiB names fewer than 2¹⁸ paths, and each may have missed an event.
pub const WAITING_REPLIES: usize = 1 << 18;

/// The interval at which a replica is told that a large message is still arriving.
pub(crate) const ARRIVING_INTERVAL: Duration = Duration::from_millis(15);
