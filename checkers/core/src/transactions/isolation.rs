//! Isolation levels: the anomalies that each forbids, and the levels that each implies.
//!
//! A level is a *model*, which constrains the data that a transaction reads, and an order that clients observe: none,
//! the order of each process (*strong session*), or real time (*strict*).
//!
//! | model | what a transaction reads |
//! |---|---|
//! | read uncommitted (PL-1) | values that were written; writes do not interleave |
//! | read committed (PL-2) | committed values, each the last of its transaction |
//! | cursor stability (PL-CS) | as before; no other transaction writes a key between its read and its write |
//! | monotonic atomic view | once it has seen one write of a transaction, all of them |
//! | read atomic | all writes of another transaction or none, in any order of its reads |
//! | causal | also all that those transactions had seen, and its own process's earlier writes |
//! | parallel snapshot isolation | also, of two writers of the same object, one has seen the other |
//! | snapshot isolation | one snapshot; no conflicting write commits between it and its own commit |
//! | repeatable read (PL-2.99), serializable (PL-3) | the state that all earlier transactions left |
//!
//! The levels PL-n are Adya's (thesis, 1999, chapter 3). Monotonic atomic view is from Bailis et al., "Highly available
//! transactions", 2013. The others are as Cerone, Bernardi and Gotsman define them ("A framework for transactional
//! consistency models with atomic visibility", 2015). Biswas and Enea (2019) call strong session monotonic atomic view
//! "read committed" and strong session read atomic "read atomic", and so do testers that follow them.

use std::fmt;
use std::str::FromStr;

use super::anomaly::{Anomaly, Class, Scope};

/// Isolation level of transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Isolation {
    /// Writes do not interleave: PL-1.
    ReadUncommitted,
    /// Reads return committed writes only: PL-2.
    ReadCommitted,
    /// No other transaction writes a key between a transaction's read and its write of it: PL-CS.
    CursorStability,
    /// A transaction that has seen one write of another sees all of them from then on.
    MonotonicAtomicView,
    /// A transaction sees all writes of another, or none.
    ReadAtomic,
    /// Each transaction reads the state committed at its site, and of two conflicting writers one sees the other.
    ParallelSnapshotIsolation,
    /// Data that was read does not change until the end of the transaction: PL-2.99.
    RepeatableRead,
    /// Each transaction reads from one snapshot, and of two concurrent writers of an object only one commits.
    SnapshotIsolation,
    /// One total order explains all reads: PL-3.
    Serializable,
    /// Read committed in the order of each process.
    StrongSessionReadCommitted,
    /// Cursor stability in the order of each process.
    StrongSessionCursorStability,
    /// Monotonic atomic view in the order of each process.
    StrongSessionMonotonicAtomicView,
    /// Read atomic, and each process sees its earlier transactions.
    StrongSessionReadAtomic,
    /// A transaction that sees another sees everything that one had seen, and each process sees its earlier
    /// transactions.
    Causal,
    /// Parallel snapshot isolation, and each process sees its earlier transactions.
    StrongSessionParallelSnapshotIsolation,
    /// Snapshot isolation, and each process sees its earlier transactions.
    StrongSessionSnapshotIsolation,
    /// One total order that agrees with the order of each process.
    StrongSessionSerializable,
    /// Read committed in an order that agrees with real time.
    StrictReadCommitted,
    /// Cursor stability in an order that agrees with real time.
    StrictCursorStability,
    /// Monotonic atomic view in an order that agrees with real time.
    StrictMonotonicAtomicView,
    /// Read atomic, and each transaction sees all that completed before its invocation.
    StrictReadAtomic,
    /// Causal, and each transaction sees all that completed before its invocation.
    StrictCausal,
    /// Parallel snapshot isolation, and each transaction sees all that completed before its invocation.
    StrictParallelSnapshotIsolation,
    /// Snapshot isolation, and each transaction sees all that completed before its invocation.
    StrictSnapshotIsolation,
    /// One total order that agrees with real time.
    #[default]
    StrictSerializable,
}

/// Constraint on the data that a transaction reads, without any order of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DataModel {
    /// The writes of two transactions are in the same order on all keys.
    ReadUncommitted,
    /// A read sees only the last writes of committed transactions.
    ReadCommitted,
    /// Besides, no update of a key that was read is lost.
    CursorStability,
    /// A transaction that has seen one write of another sees the rest from then on.
    MonotonicAtomicView,
    /// A transaction sees all writes of another, or none.
    ReadAtomic,
    /// A transaction also sees all that those have seen whose writes it sees.
    Causal,
    /// Besides, two transactions that write one key are not concurrent.
    ParallelSnapshot,
    /// Besides, all snapshots are beginnings of one order.
    Snapshot,
    /// The transactions have the effect of running one after another.
    Serializable,
}

/// Name, model and order of each level, in the order of the variants.
const LEVELS: [(Isolation, &str, DataModel, Scope); 25] = {
    use DataModel as M;
    use Isolation as I;
    use Scope::{Data, Process, RealTime};
    [
        (I::ReadUncommitted, "read-uncommitted", M::ReadUncommitted, Data),
        (I::ReadCommitted, "read-committed", M::ReadCommitted, Data),
        (I::CursorStability, "cursor-stability", M::CursorStability, Data),
        (I::MonotonicAtomicView, "monotonic-atomic-view", M::MonotonicAtomicView, Data),
        (I::ReadAtomic, "read-atomic", M::ReadAtomic, Data),
        (I::ParallelSnapshotIsolation, "parallel-snapshot-isolation", M::ParallelSnapshot, Data),
        (I::RepeatableRead, "repeatable-read", M::Serializable, Data),
        (I::SnapshotIsolation, "snapshot-isolation", M::Snapshot, Data),
        (I::Serializable, "serializable", M::Serializable, Data),
        (I::StrongSessionReadCommitted, "strong-session-read-committed", M::ReadCommitted, Process),
        (I::StrongSessionCursorStability, "strong-session-cursor-stability", M::CursorStability, Process),
        (I::StrongSessionMonotonicAtomicView, "strong-session-monotonic-atomic-view", M::MonotonicAtomicView, Process),
        (I::StrongSessionReadAtomic, "strong-session-read-atomic", M::ReadAtomic, Process),
        (I::Causal, "causal", M::Causal, Process),
        (
            I::StrongSessionParallelSnapshotIsolation,
            "strong-session-parallel-snapshot-isolation",
            M::ParallelSnapshot,
            Process,
        ),
        (I::StrongSessionSnapshotIsolation, "strong-session-snapshot-isolation", M::Snapshot, Process),
        (I::StrongSessionSerializable, "strong-session-serializable", M::Serializable, Process),
        (I::StrictReadCommitted, "strict-read-committed", M::ReadCommitted, RealTime),
        (I::StrictCursorStability, "strict-cursor-stability", M::CursorStability, RealTime),
        (I::StrictMonotonicAtomicView, "strict-monotonic-atomic-view", M::MonotonicAtomicView, RealTime),
        (I::StrictReadAtomic, "strict-read-atomic", M::ReadAtomic, RealTime),
        (I::StrictCausal, "strict-causal", M::Causal, RealTime),
        (I::StrictParallelSnapshotIsolation, "strict-parallel-snapshot-isolation", M::ParallelSnapshot, RealTime),
        (I::StrictSnapshotIsolation, "strict-snapshot-isolation", M::Snapshot, RealTime),
        (I::StrictSerializable, "strict-serializable", M::Serializable, RealTime),
    ]
};

impl Isolation {
    /// The levels listed in a summary of anomalies, the weakest first. [`Isolation::every`] returns all levels.
    pub const ALL: [Isolation; 7] = [
        Isolation::ReadUncommitted,
        Isolation::ReadCommitted,
        Isolation::RepeatableRead,
        Isolation::SnapshotIsolation,
        Isolation::Serializable,
        Isolation::StrongSessionSerializable,
        Isolation::StrictSerializable,
    ];

    /// Returns all levels: first those without an order of clients, then strong session, then strict ones.
    pub fn every() -> impl Iterator<Item = Isolation> {
        LEVELS.into_iter().map(|(level, ..)| level)
    }

    /// Returns the name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        LEVELS[self as usize].1
    }

    /// Returns what the level requires of the data that a transaction reads.
    pub fn model(self) -> DataModel {
        LEVELS[self as usize].2
    }

    /// Returns the order of transactions that the level requires, besides that of the data.
    #[doc(hidden)]
    pub fn order(self) -> Scope {
        LEVELS[self as usize].3
    }

    /// Returns serializability in an order that agrees with this one.
    pub fn serializable_in(order: Scope) -> Isolation {
        match order {
            Scope::Data => Isolation::Serializable,
            Scope::Process => Isolation::StrongSessionSerializable,
            Scope::RealTime => Isolation::StrictSerializable,
        }
    }

    /// Returns the strongest implied level that does not require real-time order.
    pub fn without_times(self) -> Isolation {
        let is_session_variant = |level: &Isolation| level.order() == Scope::Process && level.model() == self.model();
        Isolation::every().find(is_session_variant).filter(|_| self.order() == Scope::RealTime).unwrap_or(self)
    }

    /// Tells whether every history that satisfies this level satisfies the other, too.
    #[must_use]
    pub fn implies(self, other: Isolation) -> bool {
        self.order() >= other.order() && self.model().implies(other.model())
    }

    /// Tells whether the anomaly violates this level.
    #[must_use]
    pub fn forbids(self, anomaly: Anomaly) -> bool {
        // Each class is forbidden by one weakest model, and by all that imply it.
        let weakest = match anomaly.class() {
            Class::GarbageRead | Class::DuplicateElements | Class::CyclicVersions | Class::G0 => {
                DataModel::ReadUncommitted
            }
            Class::G1a
            | Class::G1b
            | Class::G1c
            | Class::IncompatibleOrder
            | Class::DirtyUpdate
            | Class::FutureRead => DataModel::ReadCommitted,
            // Weaker levels let a second read differ from the first, but not a read from the transaction's own write.
            Class::Internal if anomaly.misses_own_write() => DataModel::ReadCommitted,
            Class::Internal => DataModel::ReadAtomic,
            Class::LostUpdate => DataModel::CursorStability,
            Class::GSingle => DataModel::ParallelSnapshot,
            Class::GNonadjacent => DataModel::Snapshot,
            Class::G2Item => DataModel::Serializable,
        };

        // An anomaly that rests on an order of clients violates only the levels that promise this order.
        self.model().implies(weakest) && self.order() >= anomaly.scope()
    }
}

impl DataModel {
    fn implies(self, other: DataModel) -> bool {
        match other {
            // Cursor stability is not implied by the next three models, which allow lost updates.
            DataModel::CursorStability => self == other || self >= DataModel::ParallelSnapshot,

            // Apart from cursor stability, the models form a chain in the order of the variants.
            _ => self >= other && (self != DataModel::CursorStability || other <= DataModel::ReadCommitted),
        }
    }
}

impl fmt::Display for Isolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Isolation {
    type Err = String;

    /// Accepts Elle's `strong` for `strict` as well.
    fn from_str(text: &str) -> Result<Self, String> {
        let named = |text: &str| Isolation::every().find(|level| level.name() == text);
        let strong = || named(&format!("strict-{}", text.strip_prefix("strong-")?));
        let causal = || (text == "strong-session-causal").then_some(Isolation::Causal);
        named(text).or_else(causal).or_else(strong).ok_or_else(|| {
            let names = Isolation::every().map(Isolation::name).collect::<Vec<_>>().join(", ");
            format!("unknown isolation level `{text}`; the levels are {names}")
        })
    }
}

impl serde::Serialize for Isolation {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> serde::Deserialize<'de> for Isolation {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_of_levels_follows_the_order_of_variants() {
        for (place, (level, ..)) in LEVELS.into_iter().enumerate() {
            assert_eq!(level as usize, place, "{level}");
            assert!(level.implies(level) && Isolation::StrictSerializable.implies(level), "{level}");
            assert_eq!(level.name().parse(), Ok(level));
        }

        assert!(!Isolation::Causal.implies(Isolation::CursorStability));
        assert!(!Isolation::CursorStability.implies(Isolation::MonotonicAtomicView));
        assert_eq!("strong-snapshot-isolation".parse(), Ok(Isolation::StrictSnapshotIsolation));
        assert_eq!("strong-session-causal".parse(), Ok(Isolation::Causal));
    }
}
