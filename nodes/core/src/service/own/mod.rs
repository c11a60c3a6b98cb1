//! Replicas that a program brings: a state machine without I/O, which gets the operations of a workload as they are.

mod adapter;
mod node;

use std::fmt::Debug;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::replica::NodeId;
use crate::replica::request_id::RequestId;
pub use adapter::Adapter;
pub use node::Node;

/// An operation that a client has asked for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Request {
    /// The id by which it is answered. No other request has it, at any node or after any restart.
    pub id: RequestId,
    /// The operation's name, such as `read`, `write` or `cas`.
    pub f: String,
    /// The object that it acts on; empty if there is only one.
    pub key: String,
    /// Its argument.
    pub value: Value,
}

/// One node of a protocol, as a state machine without I/O. The same code runs in simulation and as a real process.
///
/// It acts only through its [`Node`]. If it read a clock, drew random numbers elsewhere, or iterated over a `HashMap` of
/// the standard library, a seed would not repeat its run. A panic counts as a crash.
pub trait Replica: Send + Sized + 'static {
    /// The name of its system on the command line.
    const NAME: &'static str;

    /// The workloads whose operations it can perform: built-in ones, or those of this program. The first is the default.
    const WORKLOADS: &'static [&'static str] = &["register"];

    /// Set if one node at a time leads. Nodes then report [`Node::leading`] and [`Node::following`], and a test begins
    /// when all have done so.
    const HAS_LEADER: bool = false;

    /// Its planted bugs, each with its name for `--bug` and one line about it.
    const BUGS: &'static [(&'static str, &'static str)] = &[];

    /// Its failpoints, each with its name for `--faults kill@NAME` and one line about it.
    const FAILPOINTS: &'static [(&'static str, &'static str)] = &[];

    /// Its settings, each with its name for `--set` and its default.
    const SETTINGS: &'static [(&'static str, &'static str)] = &[];

    /// A message between nodes. The network may lose, repeat, delay and reorder it.
    type Message: Debug + Serialize + DeserializeOwned;

    /// A record of its write-ahead log.
    type Record: Serialize + DeserializeOwned;

    /// The purpose of a timer. Timers cannot be cancelled: ignore one that no longer matters.
    type Timer: Debug + Send;

    /// Starts a node from the durable records of its earlier lives, oldest first.
    ///
    /// # Errors
    /// A sentence about a setting that is invalid.
    fn recover(node: &mut Node<'_, Self>, records: Vec<Self::Record>) -> Result<Self, String>;

    /// Handles a request, which it answers now or later. After 1.5 s without an answer, its outcome is unknown.
    fn request(&mut self, node: &mut Node<'_, Self>, request: Request);

    /// Handles a message.
    fn receive(&mut self, node: &mut Node<'_, Self>, from: NodeId, message: Self::Message);

    /// Handles a timer that was set by [`Node::after`].
    fn timer(&mut self, node: &mut Node<'_, Self>, timer: Self::Timer);

    /// Checks its invariants, beside all nodes that run, itself included. The simulation does that from time to time,
    /// and after every step when it explains a violation.
    ///
    /// # Errors
    /// A sentence that says what should be true, such as `a leader has all committed entries`.
    fn check_invariants(&self, _cluster: &[&Self]) -> Result<(), &'static str> {
        Ok(())
    }

    /// Returns records that can replace its whole log, which is asked for whenever that has doubled; by default the log
    /// only grows.
    fn checkpoint(&self) -> Option<Vec<Self::Record>> {
        None
    }
}
