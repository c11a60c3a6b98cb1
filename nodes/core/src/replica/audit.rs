//! The invariants that only the simulator checks, since they cost too much for each step or need all replicas.
//!
//! A wrong answer mostly needs several accidents after the faulty step. The broken invariant shows at once.

use super::{NodeId, Output, Replica, ReplicaEvent};

/// The result of an audit.
pub type Audit = Result<(), BrokenRule>;

/// An invariant that does not hold at a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokenRule {
    /// The node.
    pub node: NodeId,
    /// A sentence that says what should be true.
    pub rule: &'static str,
}

/// Fails unless a rule holds at a node.
///
/// # Errors
/// It does not.
pub fn ensure(node: NodeId, holds: bool, rule: &'static str) -> Audit {
    if holds { Ok(()) } else { Err(BrokenRule { node, rule }) }
}

/// The outputs of one step, with the messages `M` and the records `T` of a protocol.
pub struct StepOutputs<'a, M, T> {
    /// Each message, with the number of the step's records that are durable before it leaves.
    messages: Vec<(&'a M, usize)>,
    /// The records that it appends, in their order.
    pub records: Vec<&'a T>,
    /// The events that it reports.
    pub events: Vec<&'a ReplicaEvent>,
    /// Set if it replaces the whole log.
    pub rewrites: bool,
}

impl<'a, M, T> StepOutputs<'a, M, T> {
    /// Sorts the outputs of a replica. `of_protocol` picks the messages that belong to the protocol.
    pub fn of<R: Replica<Record = T>>(outputs: &'a [Output<R>], of_protocol: fn(&R::Message) -> Option<&M>) -> Self {
        let mut step = StepOutputs { messages: Vec::new(), records: Vec::new(), events: Vec::new(), rewrites: false };
        for output in outputs {
            match output {
                Output::Send { message, .. } => {
                    step.messages.extend(of_protocol(message).map(|message| (message, step.records.len())));
                }
                Output::Persist(records) => step.records.extend(records),
                Output::Rewrite(_) => step.rewrites = true,
                Output::Event(event) => step.events.push(event),
                Output::Reply { .. } => {}
            }
        }
        step
    }

    /// Checks that no message leaves before a record of which it says that it is durable.
    ///
    /// # Errors
    /// One does.
    pub fn audit_order(&self, node: NodeId, vouches_for: fn(&M, &T) -> bool) -> Audit {
        let is_early =
            |&(message, durable): &(&M, usize)| self.records[durable..].iter().any(|it| vouches_for(message, it));
        ensure(node, !self.messages.iter().any(is_early), "a message waits for the write that it depends on")
    }

    /// Returns true if it applies an entry.
    pub fn applies(&self) -> bool {
        self.events.iter().any(|event| matches!(event, ReplicaEvent::Applied { .. }))
    }
}
