//! The limits of the queues around a replica, which the driver and the simulator share. `docs/replicas.md` states them.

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
