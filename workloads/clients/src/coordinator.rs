//! The primitives that ZooKeeper and etcd have in common, from which recipes are built (Hunt et al., "ZooKeeper:
//! wait-free coordination for Internet-scale systems", 2010).

use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;

use crate::operation::{Attempt, Invocation};

/// A client's session with a coordination service. Reads may be stale, but show the session's own writes.
///
/// The session has one watch at a time, which fires once. A read arms it in the same step, so no change falls between.
#[async_trait]
pub trait Coordinator: Send {
    /// Makes the next read linearizable.
    async fn sync(&mut self) -> Attempt<()>;

    /// Reads a persistent node, whose value is `null` before its first write.
    async fn read(&mut self, path: &str, watch: Watching) -> Attempt<Versioned>;

    /// Writes persistent nodes at once if others still have these versions. Returns false if one has changed.
    async fn commit(&mut self, unchanged: &[(String, i64)], writes: &[(String, Value)]) -> Attempt<bool>;

    /// Creates a child with a higher number than all before it.
    async fn create(&mut self, directory: &str, label: &str, life: Life) -> Attempt<Child>;

    /// Creates an ephemeral node. Returns false if it exists.
    async fn claim(&mut self, path: &str) -> Attempt<bool>;

    /// Deletes a node, unless the session has expired. Returns false if it has deleted nothing.
    async fn delete(&mut self, path: &str) -> Attempt<bool>;

    /// Lists the children of a directory in the order of their numbers.
    async fn children(&mut self, directory: &str, watch: Watching) -> Attempt<Vec<Child>>;

    /// Watches a node. Returns false if it does not exist.
    async fn watch(&mut self, path: &str) -> Attempt<bool>;

    /// Waits until the watch fires. Returns false if the operation has first taken `max_wait`, or most of its timeout.
    async fn notified(&mut self, max_wait: Duration) -> Attempt<bool>;

    /// Returns the number of events that this session's watches have had.
    fn events(&self) -> u64;

    /// Proves by a write that the session has not expired. Returns its timeout.
    async fn confirm(&mut self) -> Attempt<Duration>;

    /// Ends the client without notifying the server, as a crash does. The session expires.
    fn abandon(&mut self);
}

impl dyn Coordinator + '_ {
    /// Writes a persistent node.
    pub async fn put(&mut self, path: &str, value: Value) -> Attempt<()> {
        self.commit(&[], &[(path.to_owned(), value)]).await.map(drop)
    }
}

/// Tells whether a read arms the session's watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watching {
    /// The read arms the watch.
    Yes,
    /// The read leaves the watch as it is.
    No,
}

/// The lifetime of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Life {
    /// Until it is deleted or its session ends.
    Ephemeral,
    /// Until it is deleted.
    Persistent,
}

/// A node's value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Versioned {
    /// The value.
    pub value: Value,
    /// A number that grows with each write of the node.
    pub version: i64,
}

/// A sequential node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Child {
    /// ZooKeeper's sequence number, or etcd's create revision.
    pub number: i64,
    /// Its directory, its label, and after a `-` a part that makes it unique.
    pub path: String,
}

impl Child {
    /// Returns the label with which it was created.
    pub fn label(&self) -> &str {
        let name = self.path.rsplit('/').next().unwrap_or_default();
        name.rsplit_once('-').map_or(name, |(label, _)| label)
    }
}

/// The operations of a recipe, with what one client remembers between them.
#[async_trait]
pub trait Recipe: Send + Sync {
    /// Performs an operation, with the recipe's planted mistake if `misuse` is set. Returns its value, or none if it
    /// has waited in vain and withdrawn. After an error the session is abandoned, since it may own nodes that it does
    /// not know of.
    async fn perform(
        &mut self,
        store: &mut dyn Coordinator,
        invocation: &Invocation,
        misuse: bool,
    ) -> Attempt<Option<Value>>;
}
