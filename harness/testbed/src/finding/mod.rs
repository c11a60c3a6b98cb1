//! Findings: the names of violations, and the one answer to "is this the same failure?".
//!
//! A finding is written `CHECK`, `CHECK: ANOMALY` or `CHECK: ANOMALY: DETAIL`. Every command prints this text, every
//! option and file that names a finding reads it, and a fingerprint is a hash of it. Two questions can be asked:
//! whether a name that a user has given [names](Finding::names) a finding, and whether two findings may be signs of
//! [one defect](Finding::is_same_defect).

mod check_id;
pub mod legacy;
mod set;
#[cfg(test)]
mod tests;
mod vocabulary;

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

pub use check_id::CheckId;
use grudge_checkers::diagnosis::ReadAnomaly;
use grudge_checkers::verdict::Verdict;
use grudge_workloads::check::{CheckRecord, FailureClass};
use serde::{Deserialize, Serialize};
pub use set::Findings;

/// What stands between the parts of a name.
const SEPARATOR: &str = ": ";

/// The one anomaly of a system that does not recover. It is left out of names.
pub const NO_RECOVERY: &str = "no recovery";

/// Other names of checks, each with the name that runs print.
const ALIASES: [(&str, &str); 2] = [
    ("watch", "watch guarantees"),
    // `grudge check` infers this model for the history of a run that has made no compare-and-set.
    ("linearizable register", "linearizable cas-register"),
];

/// A failed check, with what it has found. Two are equal if their names are.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub struct Finding {
    check: CheckId,
    /// Of a name that was read, all that follows the check.
    anomaly: Option<String>,
    detail: Option<String>,
}

impl Finding {
    /// Returns the finding of a check that is not valid. Without a violation, it has no anomaly.
    pub fn of(record: &CheckRecord) -> Finding {
        let anomaly = match (&record.verdict, legacy::class(record)) {
            (Verdict::Invalid { .. }, Some(FailureClass::Liveness)) => Some(NO_RECOVERY.to_owned()),
            (Verdict::Invalid { witness }, _) => record.anomaly.clone().or_else(|| Some(legacy::anomaly(witness))),
            _ => None,
        };
        Finding { check: CheckId::named(&record.checker), anomaly, detail: record.detail.clone() }
    }

    /// Returns the finding of an anomaly without a detail.
    pub fn of_anomaly(check: &str, anomaly: Option<&str>) -> Finding {
        Finding { check: CheckId::named(check), anomaly: anomaly.map(str::to_owned), detail: None }
    }

    /// Returns all that a check has found, in the order of its record; nothing unless it is invalid and counts for the
    /// verdict.
    pub fn all_of(record: &CheckRecord) -> Vec<Finding> {
        if record.finding || !matches!(record.verdict, Verdict::Invalid { .. }) {
            return Vec::new();
        }

        let further = record.further.iter().flatten();
        let further = further.map(|violation| Finding::of_anomaly(&record.checker, Some(&violation.anomaly)));
        [Finding::of(record)].into_iter().chain(further).collect()
    }

    pub fn check(&self) -> &CheckId {
        &self.check
    }

    /// Returns the anomaly as its check has recorded it.
    pub fn anomaly(&self) -> Option<&str> {
        self.anomaly.as_deref()
    }

    /// Returns what follows the check in its name. A detail replaces an anomaly that only tells the operation.
    pub fn kind(&self) -> Option<String> {
        let says_more = |anomaly: &&str| *anomaly != NO_RECOVERY && (self.detail.is_none() || !is_unnamed(anomaly));
        let parts: Vec<&str> = self.anomaly().filter(says_more).into_iter().chain(self.detail.as_deref()).collect();
        (!parts.is_empty()).then(|| parts.join(SEPARATOR))
    }

    /// Returns true if this is the name of `found`, or its first parts. The name without the detail also counts, such
    /// as ``linearizable cas-register: at `read` `` for a stale read.
    pub fn names(&self, found: &Finding) -> bool {
        let spellings = [found.to_string(), Finding { detail: None, ..found.clone() }.to_string()];
        self.readings().any(|name| spellings.iter().any(|spelling| begins_with(spelling, &name)))
    }

    /// Returns true if it names a violation in that record, which counts for the verdict.
    pub fn is_in(&self, record: &CheckRecord) -> bool {
        Finding::all_of(record).iter().any(|found| self.names(found))
    }

    /// Returns true if it names that check, or one of its anomalies.
    pub fn concerns(&self, check: &str) -> bool {
        self.readings().any(|name| begins_with(&name, check))
    }

    /// Returns true if one defect can explain both, as far as their names tell. A finding without a name for its
    /// anomaly, as in the run of an older release, is like any other of its check.
    pub fn is_same_defect(&self, other: &Finding) -> bool {
        if let Some((one, another)) = self.read_anomaly().zip(other.read_anomaly()) {
            return self.check == other.check && one.is_like(another);
        }

        let is_alike = |(one, other): (String, String)| begins_with(&one, &other) || begins_with(&other, &one);
        self.check == other.check && self.telling_kind().zip(other.telling_kind()).is_none_or(is_alike)
    }

    /// Returns what is wrong with a read, if that is what it has found. The last part of its name is the most exact.
    pub fn read_anomaly(&self) -> Option<ReadAnomaly> {
        let kind = self.telling_kind().filter(|_| matches!(self.check, CheckId::Other(_)))?;
        ReadAnomaly::named(kind.rsplit(SEPARATOR).next()?)
    }

    /// Returns its kind, if that tells defects apart.
    fn telling_kind(&self) -> Option<String> {
        // Which invariant of the replicas breaks first, and which error persists, differs between runs with one defect.
        let varies = matches!(self.check, CheckId::Replicas | CheckId::Liveness);
        self.kind().filter(|kind| !varies && !is_unnamed(kind))
    }

    /// Returns its name, and that name with the usual name of its check if it has another.
    fn readings(&self) -> impl Iterator<Item = String> {
        let usual = ALIASES.iter().find(|(alias, _)| *alias == self.check.name());
        let usual = usual.map(|(_, check)| Finding { check: CheckId::named(check), ..self.clone() });
        [self.to_string()].into_iter().chain(usual.map(String::from))
    }
}

/// Returns true for what stands in the place of an anomaly's name: ``at `read` ``.
pub fn is_unnamed(anomaly: &str) -> bool {
    anomaly.starts_with("at `") || anomaly == "contradiction"
}

/// Returns true if `name` is `parts`, or goes on after them with further parts.
fn begins_with(name: &str, parts: &str) -> bool {
    name.trim_end().strip_prefix(parts.trim_end()).is_some_and(|rest| rest.is_empty() || rest.starts_with(SEPARATOR))
}

/// Makes a name of a text that is not ours to change: its first words, without numbers, names of nodes and paths.
pub fn first_words(text: &str) -> String {
    let clause = text.split([';', '(', '\n']).next().unwrap_or_default();
    let words = clause.split_whitespace().filter(|word| !word.contains(|c: char| c.is_ascii_digit() || c == '/'));
    words.take(8).collect::<Vec<_>>().join(" ")
}

impl FromStr for Finding {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Finding, Self::Err> {
        let text = text.trim();
        match text.split_once(SEPARATOR) {
            _ if text.is_empty() => {
                Err("expected the name of a check, with that of an anomaly if it has one: \"set-full: lost\"")
            }
            Some((check, kind)) => Ok(Finding::of_anomaly(check, Some(kind))),
            None => Ok(Finding::of_anomaly(text, None)),
        }
    }
}

impl TryFrom<String> for Finding {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Finding, Self::Error> {
        text.parse()
    }
}

impl From<Finding> for String {
    fn from(finding: Finding) -> String {
        finding.to_string()
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.check.name())?;
        self.kind().map_or(Ok(()), |kind| write!(f, "{SEPARATOR}{kind}"))
    }
}

impl Ord for Finding {
    fn cmp(&self, other: &Finding) -> Ordering {
        self.to_string().cmp(&other.to_string())
    }
}

impl PartialOrd for Finding {
    fn partial_cmp(&self, other: &Finding) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Finding {
    fn eq(&self, other: &Finding) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Finding {}
