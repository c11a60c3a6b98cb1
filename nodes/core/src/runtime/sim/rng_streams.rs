//! Random number streams, one for each purpose and place.
//!
//! The random choices for one link, disk or client do not affect those for another, so that removing a fault changes as
//! little as possible elsewhere.

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::replica::{ClientId, NodeId};

/// The purpose of a random number stream.
#[derive(Clone, Copy, Debug)]
pub(super) enum RngStream {
    /// Delay, loss and repetition of messages on one direction of a link.
    Link { from: NodeId, to: NodeId },
    /// Durations of a node's fsyncs.
    Fsync(NodeId),
    /// The initial readings of a node's monotonic clock, and the delays of its ticks.
    Clock(NodeId),
    /// The writes that survive a crash of a node.
    Crash(NodeId),
    /// The delays of a client's connection.
    Client(ClientId),
    /// The random schedule of faults.
    Chaos,
    /// The order in which a resumed node handles its waiting inputs.
    Resume(NodeId),
}

impl RngStream {
    /// Returns the stream of this purpose for a seed.
    pub(super) fn stream(self, seed: u64) -> ChaCha8Rng {
        let (kind, place) = match self {
            RngStream::Link { from, to } => (1, from.0 << 24 | to.0),
            RngStream::Fsync(node) => (2, node.0),
            RngStream::Clock(node) => (3, node.0),
            RngStream::Crash(node) => (4, node.0),
            RngStream::Client(client) => (5, client.0),
            RngStream::Chaos => (6, 0),
            RngStream::Resume(node) => (7, node.0),
        };

        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(kind << 56 | place);
        rng
    }
}
