//! The part that a cluster has in the [network of Maelstrom's nodes](grudge_router).

mod loopback;
mod rule;

pub(super) use grudge_router::NodePipes;
pub use grudge_router::{MessageEffect, NetworkReport, Router};
pub(super) use loopback::ReservedPorts;
pub(crate) use rule::ANY_TYPE;
pub use rule::MessageRule;
