//! Rules by which the router, or the simulator of state machines, mistreats some messages.

use std::time::Duration;

use grudge_router::{MessageEffect, Mistreatment, Rule};
use tokio::sync::watch;

/// The type that stands for all messages between nodes.
pub(crate) const ANY_TYPE: &str = "*";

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
    /// The most messages that it hits.
    pub limit: u64,
    /// The number of messages that it has hit.
    pub hits: watch::Sender<u64>,
}

impl MessageRule {
    /// Returns true if it hits a message of this type and node, and counts that.
    pub fn hit(&self, node: usize, kind: &str, is_between_nodes: bool) -> bool {
        let has_type = self.kind == kind || self.kind == ANY_TYPE;
        let fits = has_type && self.nodes.contains(&node) && (is_between_nodes || !self.spares_services);
        fits && self.hits.send_if_modified(|hits| {
            let is_left = *hits < self.limit;
            *hits += u64::from(is_left);
            is_left
        })
    }
}

impl Rule for MessageRule {
    fn apply(&self, node: usize, kind: &str, is_between_nodes: bool) -> Option<Mistreatment> {
        self.hit(node, kind, is_between_nodes).then_some(Mistreatment { effect: self.effect, delay: self.delay })
    }
}
