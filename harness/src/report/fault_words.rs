//! Faults in the words of a sentence.

use super::{FaultSpan, RecordedReceipt};
use crate::console::names::listed;
use crate::fault::FaultKind;

impl FaultSpan {
    /// Returns the nodes that it has hit.
    pub(crate) fn targets(&self) -> Vec<String> {
        self.receipt.as_ref().map(RecordedReceipt::targets).unwrap_or_default()
    }

    /// Returns true if its nodes had no process while it was in force.
    pub(crate) fn is_crash(&self) -> bool {
        FaultKind::named(&self.kind).is_some_and(FaultKind::is_crash)
    }

    /// Returns true if it was in force at some time between these two seconds.
    pub(super) fn overlaps(&self, from: f64, to: f64) -> bool {
        self.was_in_force() && self.start <= to && self.end.is_none_or(|end| end >= from)
    }

    /// Describes it in a clause, such as `n4 was cut off from 26.6 s to 30.0 s`.
    pub(crate) fn in_words(&self) -> String {
        let until = self.end.map_or("on".to_owned(), |end| format!("to {end:.1} s"));
        format!("{} from {:.1} s {until}", self.as_state(), self.start)
    }

    /// Describes the time in which it was in force: `n1 and n2 were down`.
    pub(super) fn as_state(&self) -> String {
        self.clause(["was", "were"], "down")
    }

    /// Describes it from a later time: `n1 had been killed`.
    pub(super) fn as_past(&self) -> String {
        self.clause(["had been"; 2], "killed")
    }

    fn clause(&self, [one, several]: [&str; 2], killed: &str) -> String {
        let targets = self.targets();
        let nodes = listed(&targets);
        let verb = if targets.len() == 1 { one } else { several };
        let linked = self.receipt.as_ref().map_or(0, |receipt| receipt.lost_peers().len());

        match self.kind.as_str() {
            _ if targets.is_empty() => format!("`{}` {one} in force", self.drawn),
            "partition" if targets.len() < linked => format!("{nodes} {verb} cut off"),
            "partition" => format!("{nodes} {verb} partitioned"),
            "kill" => format!("{nodes} {verb} {killed}"),
            "power" => format!("{nodes} {verb} without power"),
            "pause" => format!("{nodes} {verb} paused"),
            _ => format!("`{}` {one} in force at {nodes}", self.drawn),
        }
    }
}
