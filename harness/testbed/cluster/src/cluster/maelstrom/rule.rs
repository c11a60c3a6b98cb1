//! Rules by which the router, or the simulator of state machines, mistreats some messages.

use std::time::Duration;

use grudge_router::{MessageEffect, Mistreatment, Rule};
use grudge_system::LatencyDistribution;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;

/// The type that stands for all messages between nodes.
pub const ANY_TYPE: &str = "*";

#[derive(Clone)]
pub struct MessageRule {
    /// The nodes whose messages it hits, and to which those of services are hit.
    pub nodes: Vec<usize>,
    pub kind: String,
    /// Set if it hits only messages between nodes.
    pub spares_services: bool,
    pub effect: MessageEffect,
    /// The delay of a late or second message.
    pub delay: Duration,
    pub distribution: LatencyDistribution,
    /// The percentage of the messages that it hits; all if absent.
    pub share: Option<u8>,
    /// The most messages that it hits.
    pub limit: u64,
    /// The number of messages that it has hit.
    pub hits: watch::Sender<u64>,
}

impl Rule for MessageRule {
    fn apply(&self, node: usize, kind: &str, is_between_nodes: bool, rng: &mut ChaCha8Rng) -> Option<Mistreatment> {
        let has_type = self.kind == kind || self.kind == ANY_TYPE;
        let fits = has_type && self.nodes.contains(&node) && (is_between_nodes || !self.spares_services);
        let is_chosen = fits && self.share.is_none_or(|percent| rng.random_ratio(percent.into(), 100));

        let is_hit = is_chosen
            && self.hits.send_if_modified(|hits| {
                let is_left = *hits < self.limit;
                *hits += u64::from(is_left);
                is_left
            });
        is_hit.then(|| Mistreatment { effect: self.effect, delay: self.distribution.draw(self.delay, rng) })
    }
}
