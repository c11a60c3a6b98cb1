//! The actions of a program's replica.

use std::time::Duration;

use clap::ValueEnum;
use rand::RngExt;
use serde::Serialize;
use serde_json::Value;

use super::adapter::{Adapter, NamedMessage, Operation, encode};
use super::{Replica, Request};
use crate::replica::encoding::digest;
use crate::replica::extensible::name_of;
use crate::replica::failpoint::Failpoint;
use crate::replica::request_id::RequestId;
use crate::replica::{NodeId, ReplicaEvent, variant_name};
use crate::service::{HttpRequest, HttpResponse, Io};

const MAX_REASON_CHARS: usize = 32;

/// A replica's view of the world, and its means to act.
///
/// Actions take effect in the order of their calls, and **all that follows [`persist`](Node::persist) waits until those
/// records are durable**. So a replica first persists, and then sends or answers. A crash may end the sequence anywhere.
pub struct Node<'a, R: Replica>(pub(super) &'a mut Io<Adapter<R>>);

impl<R: Replica> Node<'_, R> {
    /// Returns the id of this node. Ids begin at 1.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.0.me
    }

    /// Returns all nodes in ascending order, this one included.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        self.0.nodes.clone()
    }

    /// Returns the other nodes.
    #[must_use]
    pub fn peers(&self) -> Vec<NodeId> {
        self.0.peers()
    }

    /// Returns the time of its monotonic clock, which means nothing to other nodes or after a restart.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.0.now
    }

    /// Returns a random number from 0 up to `end`, without `end` itself.
    pub fn random_below(&mut self, end: u64) -> u64 {
        self.0.rng.random_range(0..end.max(1))
    }

    /// Returns the value of one of its [settings](Replica::SETTINGS).
    ///
    /// # Panics
    /// It has no such setting.
    #[must_use]
    #[track_caller]
    pub fn setting(&self, name: &str) -> &str {
        assert_declared(R::SETTINGS, "SETTINGS", name);
        &self.0.config.settings[name]
    }

    /// Returns true if the test has enabled one of its [planted bugs](Replica::BUGS).
    ///
    /// # Panics
    /// It has no such bug.
    #[must_use]
    #[track_caller]
    pub fn has_bug(&self, name: &str) -> bool {
        assert_declared(R::BUGS, "BUGS", name);
        self.0.config.bugs.iter().any(|bug| name_of(bug) == name)
    }

    /// Appends records to its log. After a crash, the log has lost at most the last writes that were not durable yet.
    pub fn persist(&mut self, records: impl IntoIterator<Item = R::Record>) {
        let records: Vec<_> = records.into_iter().map(|record| encode(&record)).collect();
        if !records.is_empty() {
            self.0.persist(records);
        }
    }

    /// Sends a message. One to this node itself is handled right after the present call, before any write is durable.
    ///
    /// # Panics
    /// There is no such node.
    #[track_caller]
    pub fn send(&mut self, to: NodeId, message: &R::Message) {
        assert!(self.0.nodes.contains(&to), "there is no node {to}; ids begin at 1");
        self.0.send(to, NamedMessage { name: variant_name(message), bytes: encode(message) });
    }

    /// Sets a timer.
    pub fn after(&mut self, time: Duration, timer: R::Timer) {
        // Timers that are due at once would keep the time from passing.
        self.0.after(time.max(Duration::from_micros(1)), timer);
    }

    /// Answers that a request has happened, with this result. Any node may answer, and the first answer that reaches
    /// the client counts.
    pub fn succeed(&mut self, request: RequestId, result: impl Into<Value>) {
        self.0.reply(request, HttpResponse::json(result));
    }

    /// Answers that a request has not happened, and never will. The reason is a word such as `no-leader`.
    pub fn fail(&mut self, request: RequestId, reason: &str) {
        // Histories have the reason as one short word.
        let words: Vec<&str> =
            reason.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty()).collect();
        let word: String = words.join("-").to_ascii_lowercase().chars().take(MAX_REASON_CHARS).collect();
        self.0.reply(request, HttpResponse::text(409, word));
    }

    /// Has another node handle a request. Each life of that node does so at most once.
    pub fn forward(&mut self, to: NodeId, request: Request) {
        let operation = Operation { f: request.f, key: Some(request.key), value: request.value };
        let body = serde_json::to_vec(&operation).expect("JSON can be written as JSON");
        self.0.forward(to, request.id, &HttpRequest::new("POST", "/operations", body));
    }

    /// Marks one of its [failpoints](Replica::FAILPOINTS). A fault there stops the node after all earlier actions, and
    /// before all later ones.
    ///
    /// # Panics
    /// It has no such failpoint.
    #[track_caller]
    pub fn failpoint(&mut self, name: &str) {
        assert_declared(R::FAILPOINTS, "FAILPOINTS", name);

        // Those of the program come last.
        if let Some(point) = Failpoint::value_variants().iter().rev().find(|point| name_of(*point) == name) {
            self.0.report(ReplicaEvent::Reached(*point));
        }
    }

    /// Reports that it has begun to lead this term. Two leaders of one term are a violation.
    pub fn leading(&mut self, term: u64) {
        self.0.report(ReplicaEvent::Leading { epoch: term });
    }

    /// Reports that it has begun to follow the leader of this term.
    pub fn following(&mut self, term: u64, leader: NodeId) {
        self.0.report(ReplicaEvent::Following { epoch: term, leader });
    }

    /// Reports that it no longer knows a leader.
    pub fn looking(&mut self) {
        self.0.report(ReplicaEvent::Looking);
    }

    /// Reports that it has applied the entry at this position of a replicated log. It is a violation if another node has
    /// another entry there, or one that this node has skipped since its start.
    pub fn applied(&mut self, position: u64, entry: &impl Serialize) {
        self.0.report(ReplicaEvent::Applied { position, digest: digest(&encode(entry)) });
    }

    /// Reports that it has taken a state from a snapshot, which includes all entries up to this position.
    pub fn restored(&mut self, position: u64) {
        self.0.report(ReplicaEvent::Restored { position });
    }
}

/// Keeps a mistyped name from disabling a bug or a failpoint in silence.
#[track_caller]
fn assert_declared(declared: &[(&str, &str)], list: &str, name: &str) {
    assert!(declared.iter().any(|(known, _)| *known == name), "`{name}` is not in the replica's {list}");
}
