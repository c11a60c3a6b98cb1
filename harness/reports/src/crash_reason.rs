//! The sentence in which a run reports a crash. Stored runs have only this sentence, so it is read back here, too.

use std::fmt;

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
    /// Reads the first line of a reason.
    pub(crate) fn parse(line: &str) -> Option<CrashReason<'_>> {
        let (node, rest) = line.split_once(' ')?;
        let (_, status) = rest.split("; ").next()?.split_once(": ")?;
        let logged = line.split_once(LOGGED).map(|(_, logged)| logged);
        Some(CrashReason { node, status, logged })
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
