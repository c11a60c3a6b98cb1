//! The findings of one run, by which a smaller test or a replay is known to fail as the original did.

use std::collections::BTreeSet;
use std::fmt;

use grudge_workloads::check::CheckRecord;

use super::Finding;

/// The first finding of each check that a run has failed. Informational checks do not count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings(BTreeSet<Finding>);

impl Findings {
    /// Returns the findings that these check results show.
    pub fn of<'a>(judgements: impl IntoIterator<Item = &'a CheckRecord>) -> Findings {
        Findings(judgements.into_iter().filter_map(|record| Finding::all_of(record).into_iter().next()).collect())
    }

    /// Returns whether no check failed.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether all checks that failed here failed in `other`, too, and in the same way.
    #[must_use]
    pub fn within(&self, other: &Findings) -> bool {
        self.iter().all(|finding| other.show(finding))
    }

    /// Returns whether a run with these check results has failed in the same way. Every stated rate of a test counts
    /// these runs.
    pub fn recur_in(&self, judgements: &[CheckRecord]) -> bool {
        self.within(&Findings::of(judgements))
    }

    /// Returns whether one of the checks that failed here failed in `other` in the same way.
    pub fn overlaps(&self, other: &Findings) -> bool {
        self.iter().any(|finding| other.show(finding))
    }

    /// Returns whether one of them may be a sign of the same defect as that finding.
    pub(crate) fn show(&self, finding: &Finding) -> bool {
        self.iter().any(|own| own.is_same_defect(finding))
    }

    /// Returns the names of the failed checks, sorted.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.iter().map(|finding| finding.check.name())
    }

    pub fn iter(&self) -> impl Iterator<Item = &Finding> {
        self.0.iter()
    }
}

/// Reads the names of checks or findings.
impl<S: Into<String>> FromIterator<S> for Findings {
    fn from_iter<I: IntoIterator<Item = S>>(names: I) -> Findings {
        Findings(names.into_iter().filter_map(|name| name.into().parse().ok()).collect())
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.iter().map(Finding::to_string).collect::<Vec<_>>().join(", "))
    }
}
