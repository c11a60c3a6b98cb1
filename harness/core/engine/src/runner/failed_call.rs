//! A call that has not succeeded.

use std::fmt;

use grudge_workloads::operation::ErrorKind;

/// A call that has ended as `fail` or `info`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FailedCall {
    /// The name of its operation.
    pub(crate) f: &'static str,
    /// The words of its error, which are for people. Decisions go by `kind`.
    pub(crate) error: String,
    pub(crate) kind: ErrorKind,
}

impl fmt::Display for FailedCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.f, self.error)
    }
}
