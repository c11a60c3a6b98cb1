//! The report of a failed run.

use std::fmt;

use crate::replica::agreement::ReplicaInvariant;
use crate::replica::{NodeId, Time};

/// The kind of a [`Violation`], by which programs tell violations apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViolationKind {
    /// The events of the replicas break an invariant that all protocols have.
    Replicas(ReplicaInvariant),
    /// A replica has found one of its own invariants broken.
    OwnInvariant,
    /// An [audit](crate::replica::Replica::audit) has found an invariant broken.
    Audit,
    /// The cluster has not finished its work, although it has no faults.
    Unfinished,
    /// A replica has panicked in a step.
    Panic,
    /// A replica has panicked while it recovered from its log.
    PanicInRecovery,
    /// A replica cannot open its log.
    UnreadableLog,
    /// A restart has changed the [persistent state](crate::replica::PersistentState) of a replica.
    ForgottenState,
    /// A replica has sent a message to a node that is not its peer.
    StrayMessage,
    /// A property that a test has stated does not hold.
    Property,
}

impl ViolationKind {
    /// Returns its name. Fingerprints of failures are made of it, so it must not change.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            ViolationKind::Replicas(invariant) => invariant.name(),
            ViolationKind::OwnInvariant => "own invariant",
            ViolationKind::Audit => "invariant",
            ViolationKind::Unfinished => "unfinished work",
            ViolationKind::Panic => "panic",
            ViolationKind::PanicInRecovery => "panic in recovery",
            ViolationKind::UnreadableLog => "unreadable log",
            ViolationKind::ForgottenState => "forgotten state",
            ViolationKind::StrayMessage => "stray message",
            ViolationKind::Property => "property",
        }
    }
}

/// A broken invariant, with everything needed to reproduce it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The seed of the run.
    pub seed: u64,
    /// The virtual time.
    pub at: Time,
    /// The node at which it is broken, unless it concerns all.
    pub node: Option<NodeId>,
    /// The kind of the invariant.
    pub kind: ViolationKind,
    /// The invariant, and the event that broke it.
    pub what: String,
    /// The last trace lines.
    pub trace: String,
}

impl Violation {
    /// Returns the command that runs the same seed again, from inside a test of this workspace.
    #[must_use]
    pub fn repeat(&self) -> String {
        let thread = std::thread::current();
        let test = thread.name().filter(|name| *name != "main").unwrap_or("");
        format!("GRUDGE_SEED={} cargo test --workspace {test} -- --nocapture", self.seed)
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.what)?;
        writeln!(f, "seed {} at {:.6} s of virtual time; the last steps:", self.seed, self.at.as_secs_f64())?;
        f.write_str(&self.trace)?;
        write!(f, "reproduce: {}", self.repeat())
    }
}

impl std::error::Error for Violation {}
