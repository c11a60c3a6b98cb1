//! How faults tell the router to mistreat some messages, and how triggers hear of them.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

/// What happens to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum MessageEffect {
    /// It is lost.
    Drop,
    /// It arrives late, so that others overtake it.
    Delay,
    /// It arrives, and later a second time.
    Duplicate,
}

pub struct Mistreatment {
    pub effect: MessageEffect,
    /// The delay of a late or second message.
    pub delay: Duration,
}

/// Chooses the messages that a fault hits.
pub trait Rule: Send {
    /// Decides about the next message of a node, which has this type.
    fn apply(&self, node: usize, kind: &str, is_between_nodes: bool, rng: &mut ChaCha8Rng) -> Option<Mistreatment>;
}

/// What a node does with a message between nodes.
#[derive(Clone, Copy)]
pub enum MessageEvent {
    Sent,
    Received,
}
