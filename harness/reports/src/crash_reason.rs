//! The sentence in which a run reports a crash. Runs of earlier releases have only this sentence, so it is read back for
//! those.

use std::fmt;

use grudge_checkers::verdict::Verdict;
use grudge_workloads::check::{CheckRecord, FailedNode};

use crate::first_line;

/// What stands between the node and its exit status.
const CRASHED: &str = " crashed: ";
/// What precedes the last words of the node.
const LOGGED: &str = "; it logged: ";

/// The parts of the reason of a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CrashReason<'r> {
    pub node: &'r str,
    pub status: &'r str,
    /// The line in which the node has said why.
    pub logged: Option<&'r str>,
}

impl CrashReason<'_> {
    /// Returns the crash that the check `processes` has found.
    pub(crate) fn of(record: &CheckRecord) -> Option<CrashReason<'_>> {
        match (&record.failed_node, &record.verdict) {
            (Some(failed), _) => Some(CrashReason::from(&**failed)),
            (None, Verdict::Invalid { witness }) => CrashReason::parse(first_line(&witness.reason)),
            (None, _) => None,
        }
    }

    /// Reads the first line of a reason.
    pub(crate) fn parse(line: &str) -> Option<CrashReason<'_>> {
        let (node, rest) = line.split_once(' ')?;
        let (_, status) = rest.split("; ").next()?.split_once(": ")?;
        let logged = line.split_once(LOGGED).map(|(_, logged)| logged);
        Some(CrashReason { node, status, logged })
    }
}

impl<'r> From<&'r FailedNode> for CrashReason<'r> {
    fn from(FailedNode { node, status, logged, .. }: &'r FailedNode) -> CrashReason<'r> {
        CrashReason { node, status: status.as_deref().unwrap_or_default(), logged: logged.as_deref() }
    }
}

impl fmt::Display for CrashReason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{CRASHED}{}; grudge had not ended this process", self.node, self.status)?;
        self.logged.map_or(Ok(()), |line| write!(f, "{LOGGED}{line}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_read_as_it_was_written() {
        for logged in [None, Some("FATAL: gap; it logged: nothing")] {
            let reason = CrashReason { node: "n2", status: "exit code 1", logged };
            assert_eq!(CrashReason::parse(&reason.to_string()), Some(reason));
        }
    }
}
