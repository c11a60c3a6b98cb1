//! The program's exit codes, and the failures that end it without a verdict.

use std::process::ExitCode;

use grudge_checkers_core::verdict::Verdict;

/// Exit codes, which follow those of other tools of the field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// All checks passed, or there was nothing to check and the command succeeded.
    Valid = 0,
    /// A check found a violation.
    Invalid = 1,
    /// The result is inconclusive.
    Unknown = 2,
    /// The result is inconclusive, in the code by which `git bisect run` skips a commit.
    Untestable = 125,
    /// The command line, or a file named on it, is invalid.
    BadArguments = 254,
    /// The harness itself failed, which says nothing about the system under test.
    HarnessFailed = 255,
}

impl From<&Verdict> for Exit {
    fn from(verdict: &Verdict) -> Exit {
        match verdict {
            Verdict::Valid => Exit::Valid,
            Verdict::Unknown { .. } => Exit::Unknown,
            Verdict::Invalid { .. } => Exit::Invalid,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}

/// A reason why there is no verdict. It never says anything about the system under test.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// An invalid request; the sentence says what would be valid.
    #[error("{0}")]
    BadArguments(String),
    /// A failure of the harness; the chain of errors says what failed, where, and how to fix it.
    #[error("{0:#}")]
    Harness(#[from] anyhow::Error),
}

impl Failure {
    /// Refuses something that needs a feature which this build does not have.
    pub fn left_out(what: &str, feature: &str) -> Failure {
        Failure::BadArguments(format!("this build lacks {what}: {}", how_to_build_with(feature)))
    }

    /// Returns the matching exit code.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Failure::BadArguments(_) => Exit::BadArguments,
            Failure::Harness(_) => Exit::HarnessFailed,
        }
    }
}

/// Refuses something that needs Linux, on any other system.
pub fn require_linux(what: &str) -> Result<(), Failure> {
    if grudge_linux::IS_LINUX { Ok(()) } else { Err(Failure::BadArguments(format!("{what} {NEEDS_LINUX}"))) }
}

const NEEDS_LINUX: &str = "needs Linux: run it in a virtual machine or a container, as docs/containers.md shows";

/// Returns the advice for a build that lacks a feature.
pub fn how_to_build_with(feature: &str) -> String {
    format!("build it with the feature `{feature}` of the crate `grudge`")
}
