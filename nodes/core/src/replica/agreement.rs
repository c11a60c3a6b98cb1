//! Invariants over all replicas, checked against the events that every protocol reports.
//!
//! The simulator asserts them after each step; for real processes they are checked after the run, against the events
//! that each process wrote to a file. Events of different nodes may come in any order, those of one node in the order
//! in which they happened.

use std::collections::BTreeMap;
use std::fmt;

use crate::replica::{NodeId, ReplicaEvent};

/// The invariants over all nodes, across restarts (a node begins a new *life* with each start):
///
/// - *leader uniqueness*: at most one node ever leads an epoch;
/// - *agreement*: nodes that apply the same position apply the same entry;
/// - *state*: nodes that have applied the same position have the same state;
/// - *order*: a node applies increasing positions within one life;
/// - *prefix*: no life skips a position that another applies.
#[derive(Debug, Default)]
pub struct ReplicaInvariants {
    leaders: BTreeMap<u64, NodeId>,
    applied: BTreeMap<u64, AppliedEntry>,
    /// The first report of the state at each position.
    states: BTreeMap<u64, ReportedState>,
    /// The last position of the current life of each node; missing or 0 for an empty state machine.
    last: BTreeMap<NodeId, u64>,
}

/// One of the [`ReplicaInvariants`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaInvariant {
    /// At most one node ever leads an epoch.
    LeaderUniqueness,
    /// Nodes that apply the same position apply the same entry.
    Agreement,
    /// Nodes that have applied the same position have the same state.
    State,
    /// A node applies increasing positions until it restarts.
    Order,
    /// No node skips a position that another applies.
    Prefix,
}

impl ReplicaInvariant {
    /// Returns its name. Fingerprints of failures are made of it, so it must not change.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            ReplicaInvariant::LeaderUniqueness => "leader uniqueness",
            ReplicaInvariant::Agreement => "agreement",
            ReplicaInvariant::State => "state",
            ReplicaInvariant::Order => "order",
            ReplicaInvariant::Prefix => "prefix",
        }
    }

    fn broken(self, event: String) -> Result<(), BrokenInvariant> {
        Err(BrokenInvariant { invariant: self, event })
    }
}

/// An invariant that an event has broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenInvariant {
    /// The invariant.
    pub invariant: ReplicaInvariant,
    /// The event and the earlier one that it contradicts, in words.
    pub event: String,
}

impl fmt::Display for BrokenInvariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant.name(), self.event)
    }
}

impl std::error::Error for BrokenInvariant {}

#[derive(Debug)]
struct AppliedEntry {
    digest: u64,
    first: NodeId,
    /// The lowest position after which any life applied this one directly.
    after: u64,
}

#[derive(Debug)]
struct ReportedState {
    digest: u64,
    node: NodeId,
}

impl ReplicaInvariants {
    /// Records that a node has restarted. Its state machine is empty until it reports otherwise.
    pub fn new_incarnation(&mut self, node: NodeId) {
        self.last.remove(&node);
    }

    /// Checks an event of a node. After a violation, the state that the node reported is taken as given, so that one
    /// error is not reported again with each later entry.
    ///
    /// # Errors
    /// The event breaks an invariant.
    pub fn check(&mut self, node: NodeId, event: &ReplicaEvent) -> Result<(), BrokenInvariant> {
        match *event {
            ReplicaEvent::Leading { epoch } => self.leads(node, epoch),
            ReplicaEvent::Applied { position, digest } => self.applies(node, position, digest),
            ReplicaEvent::State { position, digest } => self.has_state(node, position, digest),
            ReplicaEvent::Restored { position } => {
                self.last.insert(node, position);
                Ok(())
            }
            ReplicaEvent::Following { .. } | ReplicaEvent::Looking | ReplicaEvent::Reached(_) => Ok(()),
        }
    }

    /// Checks an event as [`ReplicaInvariants::check`] does, and returns the error in words.
    ///
    /// # Errors
    /// A sentence that names the broken invariant and the event that broke it.
    pub fn observe(&mut self, node: NodeId, event: &ReplicaEvent) -> Result<(), String> {
        self.check(node, event).map_err(|broken| broken.to_string())
    }

    /// Returns the highest position that any node has applied, 0 for none.
    #[must_use]
    pub fn highest(&self) -> u64 {
        self.applied.last_key_value().map_or(0, |(&position, _)| position)
    }

    /// Returns the last position that a node has applied in its current life, 0 for none.
    #[must_use]
    pub fn position(&self, node: NodeId) -> u64 {
        self.last.get(&node).copied().unwrap_or(0)
    }

    fn leads(&mut self, node: NodeId, epoch: u64) -> Result<(), BrokenInvariant> {
        let first = *self.leaders.entry(epoch).or_insert(node);
        if first == node {
            return Ok(());
        }
        ReplicaInvariant::LeaderUniqueness.broken(format!("{node} leads epoch {epoch}, which {first} led before"))
    }

    fn has_state(&mut self, node: NodeId, position: u64, digest: u64) -> Result<(), BrokenInvariant> {
        let known = self.states.entry(position).or_insert(ReportedState { digest, node });
        if known.digest == digest {
            return Ok(());
        }

        ReplicaInvariant::State.broken(format!(
            "{node} has a state with digest {digest:#x} after log position {position:#x}, where {} had earlier had one \
             with {:#x}",
            known.node, known.digest
        ))
    }

    fn applies(&mut self, node: NodeId, position: u64, digest: u64) -> Result<(), BrokenInvariant> {
        let last = self.last.insert(node, position).unwrap_or(0);
        if position <= last {
            return ReplicaInvariant::Order.broken(format!("{node} applies {position:#x} after {last:#x}"));
        }

        // Mostly another node has taken the same step, which was checked then.
        if self.applied.get(&position).is_some_and(|known| (known.after, known.digest) == (last, digest)) {
            return Ok(());
        }

        // Positions may have gaps, as zxids do. A gap is wrong only if some node has applied a position in it.
        if let Some((skipped, by)) = self.applied.range(last + 1..position).next() {
            let first = by.first;
            return ReplicaInvariant::Prefix.broken(format!(
                "{node} applied log position {position:#x} directly after {last:#x}, without {skipped:#x}, which {first} \
                 applied"
            ));
        }

        // The first node that reports a position sets the digest for all others.
        if let Some(known) = self.applied.get_mut(&position) {
            if known.digest != digest {
                return ReplicaInvariant::Agreement.broken(format!(
                    "{node} applies an entry with digest {digest:#x} at log position {position:#x}, where {} \
                     applied one with {:#x}",
                    known.first, known.digest
                ));
            }

            known.after = known.after.min(last);
            return Ok(());
        }

        // Events of different nodes come in any order, so the node that skipped this position may have reported first.
        if let Some((next, by)) = self.applied.range(position..).next()
            && by.after < position
        {
            return ReplicaInvariant::Prefix.broken(format!(
                "{node} applied log position {position:#x}, although {next:#x} had been applied directly after {:#x} \
                 (first by {})",
                by.after, by.first
            ));
        }

        self.applied.insert(position, AppliedEntry { digest, first: node, after: last });
        Ok(())
    }
}
