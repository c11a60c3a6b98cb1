//! The ways in which a read of a register or a set can be wrong.

/// What a wrong read shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadAnomaly {
    /// It misses a write that the system still has.
    Stale,
    /// It misses a write that was acknowledged, and that is gone for good.
    Lost,
    /// An earlier read has shown a write that was never acknowledged, and that is gone for good: a dirty read.
    Undone,
    /// It shows a write that had failed.
    FailedWrite,
    /// It shows a value that nobody had written.
    Phantom,
}

impl ReadAnomaly {
    const ALL: [ReadAnomaly; 5] =
        [ReadAnomaly::Stale, ReadAnomaly::Lost, ReadAnomaly::Undone, ReadAnomaly::FailedWrite, ReadAnomaly::Phantom];

    /// Returns its name. That is a part of fingerprints, and must not change.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            ReadAnomaly::Stale => "stale read",
            ReadAnomaly::Lost => "lost write",
            ReadAnomaly::Undone => "read of a write that was undone",
            ReadAnomaly::FailedWrite => "read of a failed write",
            ReadAnomaly::Phantom => "phantom value",
        }
    }

    /// Returns the name that Jepsen gives it for an element of a set, if there is one.
    const fn name_in_sets(self) -> Option<&'static str> {
        match self {
            ReadAnomaly::Stale => Some("stale"),
            ReadAnomaly::Lost => Some("lost"),
            ReadAnomaly::Phantom => Some("phantom"),
            ReadAnomaly::Undone | ReadAnomaly::FailedWrite => None,
        }
    }

    /// Returns the one that an anomaly or a detail stands for, such as `stale read` for a register or `stale` for a set.
    #[must_use]
    pub fn named(name: &str) -> Option<ReadAnomaly> {
        ReadAnomaly::ALL.into_iter().find(|anomaly| anomaly.name() == name || anomaly.name_in_sets() == Some(name))
    }

    /// Returns true if one defect can show as either. A read that misses a write is stale or shows a loss, depending
    /// only on what later reads see.
    #[must_use]
    pub fn is_like(self, other: ReadAnomaly) -> bool {
        self == other || (self.misses_write() && other.misses_write())
    }

    /// Returns true if the read lacks a write that it had to show.
    #[must_use]
    pub fn misses_write(self) -> bool {
        matches!(self, ReadAnomaly::Stale | ReadAnomaly::Lost)
    }
}
