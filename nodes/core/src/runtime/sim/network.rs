//! The simulated network: cut links, and the loss, delay and repetition of messages.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::options::Packets;
use super::rng_streams::RngStream;
use crate::replica::{NodeId, Time};
use crate::runtime::limits::TURN;

/// A message that would wait longer for a busy link is dropped.
const MAX_QUEUE_DELAY: Duration = Duration::from_secs(1);

/// One direction of a link between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirectedLink {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
}

/// What happens to one message, whatever the state of its link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistreatment {
    /// It is lost.
    Drop,
    /// It arrives so much later.
    Delay(Duration),
    /// It arrives, and so much later a second time.
    Duplicate(Duration),
}

/// Chooses the messages to mistreat, by their sender and the name of their kind.
pub type MessageFilter = Box<dyn FnMut(NodeId, &str) -> Option<Mistreatment> + Send>;

#[derive(Debug)]
pub(super) struct SimNetwork {
    nodes: usize,
    /// All links, by sender, then by receiver.
    links: Vec<SimLink>,
    default_packets: Packets,
}

#[derive(Debug)]
struct SimLink {
    cut: bool,
    busy_until: Time,
    /// Overrides the network's default.
    packets: Option<Packets>,
    rng: ChaCha8Rng,
}

/// The delays of the copies of a message.
pub(super) struct Copies {
    /// The delay of the message; `None` if it is lost.
    pub(super) first: Option<Duration>,
    /// The delay of the second copy, if the message is repeated.
    pub(super) second: Option<Duration>,
}

impl Copies {
    pub(super) fn mistreated(self, how: Mistreatment) -> Copies {
        let later = |copy: Option<Duration>, by| copy.map(|delay| delay + by);
        match how {
            Mistreatment::Drop => Copies { first: None, second: None },
            Mistreatment::Delay(by) => Copies { first: later(self.first, by), second: later(self.second, by) },
            Mistreatment::Duplicate(by) => Copies { first: self.first, second: later(self.first, by) },
        }
    }
}

impl SimNetwork {
    pub(super) fn new(seed: u64, nodes: &[NodeId], default_packets: Packets) -> Self {
        let pairs = nodes.iter().flat_map(|&from| nodes.iter().map(move |&to| RngStream::Link { from, to }));
        let links = pairs
            .map(|link| SimLink { cut: false, busy_until: Time::ZERO, packets: None, rng: link.stream(seed) })
            .collect();
        SimNetwork { nodes: nodes.len(), links, default_packets }
    }

    pub(super) fn reseed(&mut self, seed: u64) {
        let ids = || (1..=self.nodes as u64).map(NodeId);
        let streams = ids().flat_map(|from| ids().map(move |to| RngStream::Link { from, to }));
        for (link, stream) in self.links.iter_mut().zip(streams) {
            link.rng = stream.stream(seed);
        }
    }

    pub(super) fn cut(&mut self, cuts: &[DirectedLink]) {
        for cut in cuts {
            self.link(cut.from, cut.to).cut = true;
        }
    }

    pub(super) fn heal(&mut self) {
        self.links.iter_mut().for_each(|link| link.cut = false);
    }

    #[inline]
    pub(super) fn lets_through(&mut self, from: NodeId, to: NodeId) -> bool {
        !self.link(from, to).cut
    }

    /// Overrides the packet options for one direction of a link; `None` restores the default.
    pub(super) fn set_packets(&mut self, from: NodeId, to: NodeId, packets: Option<Packets>) {
        self.link(from, to).packets = packets;
    }

    /// Queues a message that takes this time on the wire. Returns when it has been sent; none if the queue is full. The
    /// messages of one turn leave at once, as through a token bucket.
    #[inline]
    pub(super) fn occupy(&mut self, from: NodeId, to: NodeId, now: Time, time: Duration) -> Option<Time> {
        let link = self.link(from, to);
        if link.busy_until > now + MAX_QUEUE_DELAY {
            return None;
        }

        link.busy_until = link.busy_until.max(now) + time;
        Some(link.busy_until.saturating_sub(TURN).max(now))
    }

    /// Draws the copies of a message. The number of random draws is the same for each message.
    #[inline]
    pub(super) fn copies(&mut self, from: NodeId, to: NodeId) -> Copies {
        let default_packets = self.default_packets;
        let link = self.link(from, to);
        let packets = link.packets.unwrap_or(default_packets);

        let lost = link.rng.random_bool(packets.loss);
        let delay = packets.delay(&mut link.rng);
        let repeated = link.rng.random_bool(packets.duplicate);
        let second = repeated.then(|| packets.delay(&mut link.rng));
        if lost { Copies { first: None, second: None } } else { Copies { first: Some(delay), second } }
    }

    #[inline]
    fn link(&mut self, from: NodeId, to: NodeId) -> &mut SimLink {
        let index = |node: NodeId| usize::try_from(node.0).unwrap_or(0).wrapping_sub(1);
        let row = index(from);
        let column = index(to);
        assert!(row < self.nodes && column < self.nodes, "this world has no link from {from} to {to}");
        &mut self.links[row * self.nodes + column]
    }
}

/// Returns every link between the two sides, in both directions.
pub(super) fn between(left: &[NodeId], right: &[NodeId]) -> Vec<DirectedLink> {
    let mut cuts = Vec::new();
    for &a in left {
        for &b in right {
            cuts.push(DirectedLink { from: a, to: b });
            cuts.push(DirectedLink { from: b, to: a });
        }
    }

    cuts
}
