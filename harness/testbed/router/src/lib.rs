//! The network of [Maelstrom's protocol](https://github.com/jepsen-io/maelstrom/blob/main/doc/protocol.md).
//!
//! ```text
//! client ── TCP ── port ── pipes ── node
//!                   │
//!                 router ── services, and the ports of the other nodes
//! ```
//!
//! A node is an ordinary container, whose standard input and output lead to its [`port`] in the harness. The port
//! listens on the node's address for as long as the node runs, so clients, restarts and all faults of processes work as
//! for any system. Messages between nodes pass through the [`Router`], which applies latencies, partitions and faults,
//! and keeps their journal by the harness's clock. Where the kernel refuses namespaces, a node is a plain process, and
//! its port is on the loopback.
//!
//! The journal keeps the first 400 characters of each body. A node that does not answer `init` within 10 s ends the run
//! with exit code 255.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

mod message;
mod port;
mod router;
mod rule;
mod services;
mod traffic;

pub use port::NodePipes;
pub use router::{NetworkReport, Router};
pub use rule::{MessageEffect, MessageEvent, Mistreatment, Rule};
pub use traffic::{Passage, Traffic};
