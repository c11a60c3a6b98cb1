//! The reasons for which a search without a finding is inconclusive.

use std::fmt;

use serde::{Serialize, Serializer};

/// The reason why a search says nothing, although it has found no defect.
#[derive(Clone)]
pub(super) enum Doubt {
    Interrupted,
    /// This machine cannot inject a fault that the user has named.
    LacksFault,
    /// A drill of the user cannot be run.
    LacksDrill {
        name: String,
        why: String,
    },
    ExcusedNode,
    UnexplainedSpin,
    NoFailover,
    NoRunWithFault,
    NoFittingTest,
    FewCheckedRuns,
}

impl Doubt {
    /// Returns true if the same search with a larger budget may be conclusive.
    pub(super) fn may_pass_with_time(&self) -> bool {
        matches!(self, Doubt::Interrupted | Doubt::NoFailover | Doubt::NoRunWithFault)
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Doubt::Interrupted => "the search was interrupted",
            Doubt::LacksFault => "a fault that --faults names cannot be injected here, and was left out",
            Doubt::LacksDrill { name, why } => return write!(f, "the drill {name} cannot be run: {why}"),
            Doubt::ExcusedNode => {
                "a node has given up after the simulation had refused a call or slowed it down; search with --real"
            }
            Doubt::UnexplainedSpin => {
                "a node has spun in a run that real processes did not repeat; simulate its test.toml again"
            }
            Doubt::NoFailover => "no node replaced a leader that was cut off, so failover was not tested in all runs",
            Doubt::NoRunWithFault => "the budget was too short for any run with a fault",
            Doubt::NoFittingTest => "the chosen sources have no test for these options",
            Doubt::FewCheckedRuns => "most runs could not be checked, or had no fault",
        })
    }
}

impl Serialize for Doubt {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
