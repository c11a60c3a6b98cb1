//! Classes of anomalies, by their names in the literature.

use std::fmt;

/// Class of an anomaly. Those after [`Class::LostUpdate`] are cycles of dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// A value was read that was never written.
    GarbageRead,
    /// A list was read that contains an element twice, though it was appended once.
    DuplicateElements,
    /// The version order of an object has a cycle.
    CyclicVersions,
    /// A read returned a write of an aborted transaction.
    G1a,
    /// A read returned a value that its writer overwrote in the same transaction.
    G1b,
    /// Two reads of a list, neither of which is a prefix of the other.
    IncompatibleOrder,
    /// A committed write follows an aborted one.
    DirtyUpdate,
    /// A transaction read a value that it wrote only later.
    FutureRead,
    /// A read contradicts earlier reads or writes of the same transaction.
    Internal,
    /// Two transactions read the same version, and both wrote the next.
    LostUpdate,
    /// A cycle of write-write dependencies.
    G0,
    /// A cycle of write-write and write-read dependencies.
    G1c,
    /// A cycle with exactly one anti-dependency: a read that missed a write.
    GSingle,
    /// A cycle with several anti-dependencies, no two of which are adjacent.
    GNonadjacent,
    /// A cycle with adjacent anti-dependencies.
    G2Item,
}

impl Class {
    const ALL: [Class; 15] = [
        Class::GarbageRead,
        Class::DuplicateElements,
        Class::CyclicVersions,
        Class::G1a,
        Class::G1b,
        Class::IncompatibleOrder,
        Class::DirtyUpdate,
        Class::FutureRead,
        Class::Internal,
        Class::LostUpdate,
        Class::G0,
        Class::G1c,
        Class::GSingle,
        Class::GNonadjacent,
        Class::G2Item,
    ];

    /// Returns the class of the anomaly with this name, such as `G-single-realtime`.
    #[must_use]
    pub fn of_anomaly(name: &str) -> Option<Class> {
        let name = name.trim_end_matches("-process").trim_end_matches("-realtime");
        Class::ALL.into_iter().find(|class| class.name() == name)
    }

    /// Returns its name in the literature.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Class::GarbageRead => "garbage-read",
            Class::DuplicateElements => "duplicate-elements",
            Class::CyclicVersions => "cyclic-versions",
            Class::G1a => "G1a",
            Class::G1b => "G1b",
            Class::IncompatibleOrder => "incompatible-order",
            Class::DirtyUpdate => "dirty-update",
            Class::FutureRead => "future-read",
            Class::Internal => "internal",
            Class::LostUpdate => "lost-update",
            Class::G0 => "G0",
            Class::G1c => "G1c",
            Class::GSingle => "G-single",
            Class::GNonadjacent => "G-nonadjacent",
            Class::G2Item => "G2-item",
        }
    }

    /// Returns a short description that precedes the details in reports.
    #[must_use]
    pub fn title(self) -> &'static str {
        match self {
            Class::GarbageRead => "an unknown value",
            Class::DuplicateElements => "an element seen twice",
            Class::CyclicVersions => "a cycle of versions",
            Class::G1a => "an aborted read",
            Class::G1b => "an intermediate read",
            Class::IncompatibleOrder => "reads of one list in incompatible orders",
            Class::DirtyUpdate => "a dirty update",
            Class::FutureRead => "a read of the future",
            Class::Internal => "a transaction that contradicts itself",
            Class::LostUpdate => "a lost update",
            Class::G0 => "a write cycle",
            Class::G1c => "circular information flow",
            Class::GSingle => "read skew",
            Class::GNonadjacent => "a cycle in which no two reads that missed a write are adjacent",
            Class::G2Item => "write skew",
        }
    }
}

/// Order of transactions that an anomaly rests on, besides that of the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    /// None.
    Data,
    /// Process order: each process runs its transactions one after another.
    Process,
    /// Real-time order: a transaction precedes all that are invoked after its completion.
    RealTime,
}

/// An anomaly's class, and the order that it rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Anomaly {
    scope: Scope,
    class: Class,
    /// Set for an internal anomaly in which a read contradicts a write of its own transaction.
    misses_own_write: bool,
}

impl Anomaly {
    /// Creates an anomaly of a class, in a scope.
    pub fn new(class: Class, scope: Scope) -> Self {
        Anomaly { scope, class, misses_own_write: false }
    }

    /// Returns the anomaly of a read that contradicts an earlier write or read of its transaction.
    pub fn internal(misses_own_write: bool) -> Self {
        Anomaly { scope: Scope::Data, class: Class::Internal, misses_own_write }
    }

    pub(crate) fn misses_own_write(self) -> bool {
        self.misses_own_write
    }

    /// Returns the class of the anomaly.
    #[must_use]
    pub fn class(self) -> Class {
        self.class
    }

    /// Returns the order of transactions that the anomaly rests on.
    #[must_use]
    pub fn scope(self) -> Scope {
        self.scope
    }
}

impl From<Class> for Anomaly {
    fn from(class: Class) -> Anomaly {
        Anomaly::new(class, Scope::Data)
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.class.name())?;
        f.write_str(match self.scope {
            Scope::Data => "",
            Scope::Process => "-process",
            Scope::RealTime => "-realtime",
        })
    }
}
