//! The part that a cluster has in the [network of Maelstrom's nodes](grudge_router).

mod loopback;
mod rule;

pub(super) use grudge_router::NodePipes;
pub use grudge_router::{MessageEffect, NetworkReport, Passage, Router, Rule, Traffic};
pub(super) use loopback::ReservedPorts;
pub use rule::{ANY_TYPE, MessageRule};
