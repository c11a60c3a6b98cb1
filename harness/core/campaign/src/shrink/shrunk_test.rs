//! A small test, with the evidence that it fails.

use std::fmt;
use std::path::Path;

use grudge_lab::{Lab, Trial};
use grudge_reports::explanation::Tries;
use grudge_reports::small_test::{CHOSEN_BY_THEM, FAILED_IN};
use grudge_run::FinishedRun;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::finding::Findings;
use grudge_testbed::spec::TestSpec;

use super::file;

/// The runs by which a chosen test is measured, and those of them that must fail for it to be reliable.
pub(super) const RELIABLE: Tries = Tries { failed: 4, runs: 5 };

/// A test that has been run, and has failed as the original did.
pub struct ShrunkTest {
    /// One of the runs in which it has.
    failure: Trial,
    pub reliability: Reliability,
    /// The command that runs it.
    pub command: &'static str,
}

/// How often a test has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reliability {
    /// It always fails with its own seed, since its runs repeat exactly, and with so many others.
    Exact { other_seeds: Tries },
    /// Its runs after it was chosen.
    Measured(Tries),
    /// The runs by which it was chosen. They overstate its rate, since a lucky test is preferred.
    WhileChosen(Tries),
}

impl ShrunkTest {
    /// Returns the test of a run that has failed in this lab.
    pub(super) fn new(failure: Trial, reliability: Reliability, lab: &Lab) -> ShrunkTest {
        ShrunkTest { failure, reliability, command: lab.world().command() }
    }

    pub fn spec(&self) -> &TestSpec {
        &self.failure.spec
    }

    pub fn findings(&self) -> Findings {
        Findings::of(self.failure.judgements())
    }

    /// Gives the run in which it has failed a folder in `store`.
    pub(crate) fn keep_run(self, store: &Path) -> Result<FinishedRun, Failure> {
        self.failure.keep(store)
    }

    /// Writes its file, and returns the text.
    pub fn write(&self, file: &Path) -> Result<String, Failure> {
        file::write_test(self.spec(), file, |spec| self.text_of(spec))
    }

    /// Returns the text of its file, with its system as the original run has recorded it.
    pub fn text(&self) -> Result<String, Failure> {
        self.text_of(self.spec())
    }

    fn text_of(&self, spec: &TestSpec) -> Result<String, Failure> {
        file::text_with(spec, self.failure.judgements(), self.command, Some(self.reliability))
    }
}

impl Reliability {
    /// The runs of a test that repeats exactly: one stands for all.
    pub(super) const EXACT: Tries = Tries { failed: 1, runs: 1 };

    /// Returns the runs of the test as it is written.
    pub fn tries(self) -> Tries {
        match self {
            Reliability::Exact { .. } => Reliability::EXACT,
            Reliability::Measured(tries) | Reliability::WhileChosen(tries) => tries,
        }
    }
}

impl fmt::Display for Reliability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{FAILED_IN}{} runs", self.tries())?;
        match self {
            Reliability::Exact { other_seeds: Tries { runs: 0, .. } } => {
                f.write_str(" with its seed, which repeats exactly")
            }
            Reliability::Exact { other_seeds } => {
                write!(f, " with its seed, which repeats exactly, and with {other_seeds} other seeds")
            }
            Reliability::Measured(Tries { failed: 0, .. }) => {
                write!(f, " after the one failure for which it was chosen, so it fails rarely")
            }
            Reliability::Measured(tries) if tries.runs < RELIABLE.runs => {
                write!(f, " after it was chosen; these are few, so its true rate may be lower")
            }
            Reliability::Measured(_) => write!(f, " after it was chosen"),
            Reliability::WhileChosen(_) => write!(f, ", {CHOSEN_BY_THEM}; its true rate may be lower"),
        }
    }
}
