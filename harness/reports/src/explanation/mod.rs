//! `explanation.json`: what had to happen for the violation of a run.

mod needs;

use std::fmt;
use std::path::Path;

use anyhow::{Context, Result};
use grudge_testbed::store::json;
use grudge_testbed::store::{self, RunFolder};
use serde::{Deserialize, Serialize};

pub use needs::{Need, Needs, Substitute};

const FILE_NAME: &str = "explanation.json";

/// What had to happen for a violation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "method")]
pub enum Explanation {
    /// For state machines: its probability over time under each remedy, the more telling curve first.
    Odds {
        curves: Vec<Curve>,
        /// The step that has most likely gone wrong, if anything points at one.
        #[serde(default, rename = "wrong-step", skip_serializing_if = "Option::is_none")]
        wrong_step: Option<WrongStep>,
        /// The faults that it needs, if they were looked for.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        needs: Option<Needs>,
    },
    /// For programs: the faults and settings that it needs.
    Needs(Needs),
}

/// A step of a node that has gone wrong.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WrongStep {
    /// It is negative for a step of a cluster that was still starting.
    pub seconds: f64,
    pub event: String,
    pub violation: String,
    #[serde(default)]
    pub ground: Ground,
}

/// The reason for which a step is blamed, the strongest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ground {
    /// It is the first to break an invariant or a rule of the protocol.
    #[default]
    Invariant,
    /// It has given the answer that the counterexample contradicts.
    Answer,
}

/// Runs, and those of them that have shown the violation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tries {
    pub failed: u32,
    pub runs: u32,
}

/// What is done at a moment of a simulated run to avoid its violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Remedy {
    /// The faults end.
    Heal,
    /// The faults end, and all nodes lose power and start again.
    Restart,
}

/// The probability of a violation in spite of a remedy, by the time at which that is applied.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Curve {
    pub remedy: Remedy,
    pub points: Vec<Odds>,
    /// The event at which it rises most, if it rises at all.
    pub jump: Option<Jump>,
    /// Present if some of the continuations without the violation were not valid either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub others: Option<OtherEndings>,
}

/// Runs that have failed in another way, or have no verdict.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OtherEndings {
    pub runs: u32,
    /// The reason of the first.
    pub reason: String,
}

/// The continuations of a run from one moment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Odds {
    pub seconds: f64,
    #[serde(flatten)]
    pub tries: Tries,
}

/// An event, with the continuations from just before it and from just after it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Jump {
    pub seconds: f64,
    pub event: String,
    pub before: Tries,
    pub after: Tries,
}

impl Explanation {
    /// Reads that of a run. Most have none.
    pub(super) fn read(folder: &Path) -> Option<Explanation> {
        serde_json::from_slice(&std::fs::read(folder.join(FILE_NAME)).ok()?).ok()
    }

    /// Writes it to the folder of a run, and into its report.
    pub fn attach_to(&self, folder: &RunFolder) -> Result<()> {
        let json = json::pretty(self).context("cannot write the explanation as JSON")?;
        store::write(&folder.path().join(FILE_NAME), (json + "\n").as_bytes())?;
        super::rewrite(folder)?;
        Ok(())
    }

    /// Returns what it says about the faults and settings that the violation needs.
    pub fn needs(&self) -> Option<&Needs> {
        match self {
            Explanation::Odds { needs, .. } => needs.as_ref(),
            Explanation::Needs(needs) => Some(needs),
        }
    }

    /// Returns the probability of the violation over time, under each remedy that was tried.
    pub fn curves(&self) -> &[Curve] {
        match self {
            Explanation::Odds { curves, .. } | Explanation::Needs(Needs { curves, .. }) => curves,
        }
    }

    /// Returns it as lines of text.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Explanation::Odds { wrong_step, .. } = self {
            lines.extend(wrong_step.iter().flat_map(WrongStep::lines));
        }

        // The wrong step is often the point of no return, too, and is then named once.
        let mut of_curves = self.curves().iter().flat_map(Curve::lines).peekable();
        of_curves.next_if(|line| lines.first() == Some(line));
        lines.extend(of_curves);

        lines.extend(self.needs().into_iter().flat_map(Needs::lines));
        lines
    }
}

impl WrongStep {
    pub(super) fn lines(&self) -> [String; 2] {
        let WrongStep { seconds, event, violation, ground } = self;
        let verdict = match ground {
            Ground::Invariant => "that is the first step to break an invariant",
            Ground::Answer => "that step has given the wrong answer, whose cause may lie earlier",
        };

        let time = if *seconds < 0.0 { "before the first operation".to_owned() } else { format!("at {seconds:.3} s") };
        [format!("{time} {event}"), format!("{verdict}: {violation}")]
    }
}

impl Remedy {
    /// Returns it as a clause that can follow "if".
    pub(super) fn clause(self) -> &'static str {
        match self {
            Remedy::Heal => "the faults end",
            Remedy::Restart => "the faults end and all nodes restart",
        }
    }
}

impl Curve {
    pub(super) fn lines(&self) -> Vec<String> {
        let remedy = self.remedy.clause();
        let all = Tries {
            failed: self.points.iter().map(|odds| odds.tries.failed).sum(),
            runs: self.points.iter().map(|odds| odds.tries.runs).sum(),
        };

        let mut lines = match &self.jump {
            None => {
                vec![format!(
                    "if {remedy}, no event makes the failure more likely: at all moments together, {all} runs fail"
                )]
            }
            Some(Jump { seconds, event, before, after }) => vec![
                format!("at {seconds:.3} s {event}"),
                format!("if {remedy} just before that, {before} runs fail; just after it, {after}"),
            ],
        };

        if let Some(OtherEndings { runs, reason }) = &self.others {
            let passed = all.runs.saturating_sub(all.failed);
            let others = format!("of the {passed} runs without this failure, {runs} are not valid either");
            lines.push(format!("that may only hide it: {others}, as in {reason}"));
        }
        lines
    }
}

impl OtherEndings {
    /// Adds a run to these, or makes it the first.
    pub fn count(others: &mut Option<OtherEndings>, reason: String) {
        others.get_or_insert(OtherEndings { runs: 0, reason }).runs += 1;
    }
}

impl Tries {
    pub fn add(&mut self, has_failed: bool) {
        self.runs += 1;
        self.failed += u32::from(has_failed);
    }

    pub(super) fn share(self) -> f64 {
        f64::from(self.failed) / f64::from(self.runs.max(1))
    }
}

impl FromIterator<bool> for Tries {
    fn from_iter<I: IntoIterator<Item = bool>>(failures: I) -> Tries {
        let mut tries = Tries::default();
        failures.into_iter().for_each(|has_failed| tries.add(has_failed));
        tries
    }
}

impl fmt::Display for Tries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.failed, self.runs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remedy_after_which_runs_fail_in_another_way_is_not_taken_for_a_cure() {
        let points = vec![Odds { seconds: 0.0, tries: Tries { failed: 1, runs: 4 } }];
        let others = Some(OtherEndings { runs: 2, reason: "processes: crashed".to_owned() });

        assert_eq!(
            Curve { remedy: Remedy::Restart, points, jump: None, others }.lines()[1],
            "that may only hide it: of the 3 runs without this failure, 2 are not valid either, as in processes: crashed"
        );
    }
}
