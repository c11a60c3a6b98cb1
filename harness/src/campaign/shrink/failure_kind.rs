//! The kind of a failure, by which a smaller test or a replay is known to fail as the original did.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use grudge_checkers::verdict::Verdict;

use crate::report::{CheckRecord, defect_name};

/// The kind of a failure: the failed checks, and what each has found. Informational checks do not count.
#[derive(Clone, Debug, Default, Eq)]
pub struct FailureKind {
    checks: BTreeSet<String>,
    /// The name of the anomaly or crash, for each check that has one.
    defects: BTreeMap<String, String>,
}

impl FailureKind {
    /// Returns the kind of failure that these check results show.
    pub fn of<'a>(judgements: impl IntoIterator<Item = &'a CheckRecord>) -> FailureKind {
        let is_broken = |judged: &&CheckRecord| !judged.finding && matches!(judged.verdict, Verdict::Invalid { .. });
        let broken: Vec<_> = judgements.into_iter().filter(is_broken).collect();

        FailureKind {
            checks: broken.iter().map(|judged| judged.checker.clone()).collect(),
            defects: broken.iter().filter_map(|judged| Some((judged.checker.clone(), defect_name(judged)?))).collect(),
        }
    }

    /// Returns whether no check failed.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.checks.is_empty()
    }

    /// Returns whether all checks that failed here failed in `other`, too, and in the same way.
    #[must_use]
    pub fn within(&self, other: &FailureKind) -> bool {
        self.names().all(|check| self.fails_alike(other, check))
    }

    /// Returns whether one of the checks that failed here failed in `other` in the same way.
    pub(crate) fn overlaps(&self, other: &FailureKind) -> bool {
        self.names().any(|check| self.fails_alike(other, check))
    }

    /// An anomaly without a name, as in the run of an older release, is like any other.
    fn fails_alike(&self, other: &FailureKind, check: &str) -> bool {
        let defects = self.defects.get(check).zip(other.defects.get(check));
        other.checks.contains(check) && defects.is_none_or(|(own, others)| own == others)
    }

    /// Returns the names of the failed checks, sorted.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.checks.iter().map(String::as_str)
    }
}

/// Only the checks count, since a test file records no more of its failure.
impl PartialEq for FailureKind {
    fn eq(&self, other: &FailureKind) -> bool {
        self.checks == other.checks
    }
}

impl<S: Into<String>> FromIterator<S> for FailureKind {
    fn from_iter<I: IntoIterator<Item = S>>(names: I) -> FailureKind {
        FailureKind { checks: names.into_iter().map(Into::into).collect(), defects: BTreeMap::new() }
    }
}

impl fmt::Display for FailureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names().collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::diagnosis::Diagnosis;
    use grudge_checkers::verdict::Witness;

    use super::*;

    fn of_set(anomaly: Option<&str>) -> FailureKind {
        FailureKind::of([&CheckRecord::new("set", Diagnosis::invalid(anomaly, Witness::of(None, String::new(), [])))])
    }

    #[test]
    fn another_anomaly_of_the_same_check_is_another_failure() {
        assert!(!of_set(Some("lost")).within(&of_set(Some("phantom"))));
        assert!(of_set(Some("lost")).within(&of_set(Some("stale"))), "both miss a write");
        assert!(FailureKind::from_iter(["set"]).within(&of_set(Some("phantom"))));
    }
}
