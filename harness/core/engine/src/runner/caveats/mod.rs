//! Caveats: the ways in which a run tests less than it seems to.
//!
//! A caveat is [announced](Caveat::announce) when it becomes clear, and [added](Caveat::add_to) to the check
//! `completeness` in the end. From there it reaches the summary, the report, `results.json` and the summary of a search.

mod answers;

use std::time::Duration;

use grudge_checkers::verdict::Verdict;
use grudge_testbed::fault::{FaultKind, Preparation};
use grudge_testbed::finding::CheckId;
use grudge_testbed::nemesis::{Schedule, last_restart};
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::RunFolder;
use grudge_testbed::system::System;
use grudge_workloads::check::CheckRecord;
pub use grudge_workloads::check::Warning;

pub(crate) use self::answers::AnswerTally;
pub use self::answers::UNKNOWN_OUTCOMES;
use super::check_outcome::CheckOutcome;

/// The topic of a run in which no node has replaced a leader that was out.
pub const NO_FAILOVER: &str = "no failover";

/// One way in which a run tests less than it seems to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caveat {
    /// A few words that are the same in every run, without a colon.
    topic: &'static str,
    /// The option of the test that it is about, if there is one.
    option: Option<&'static str>,
    /// What was seen, and what to do.
    sentence: String,
    /// Set if what is left is too little for the verdict `valid`.
    leaves_too_little: bool,
}

impl Caveat {
    /// Creates one that does not change the verdict.
    pub fn warning(topic: &'static str, sentence: String) -> Caveat {
        Caveat { topic, option: None, sentence, leaves_too_little: false }
    }

    /// Creates one that makes the verdict `unknown`, unless a violation was found.
    pub fn too_little(topic: &'static str, sentence: String) -> Caveat {
        Caveat { topic, option: None, sentence, leaves_too_little: true }
    }

    /// Says which option of the test it is about.
    pub fn about(self, option: &'static str) -> Caveat {
        Caveat { option: Some(option), ..self }
    }

    /// Creates the one for a simulation that has refused or ignored calls. A wrong answer stays a violation after that, since a
    /// failed call is no reason for one.
    pub fn refused_call(limitations: &str) -> Caveat {
        let sentence = format!("{limitations}; `grudge replay --real` tells whether the failure depends on that");
        Caveat::warning("refused call", sentence)
    }

    /// Creates the one for a leader that was out for so long at most, and was never replaced. It is only a warning:
    /// short faults are a test of their own, and some systems have no failover.
    pub(super) fn no_failover(longest_outage: Duration) -> Caveat {
        let sentence = format!(
            "the leader was out for up to {:.1} s, and no other node was seen to lead meanwhile; if one should, make the faults \
             longer than the election timeout, and check that all nodes vote (--require leader-changes=1 insists on it)",
            longest_outage.as_secs_f64()
        );
        Caveat::warning(NO_FAILOVER, sentence)
    }

    /// Creates the one for a test with faults of disks, if nodes write to places that these do not reach.
    pub fn shared_volumes(spec: &TestSpec, system: &System) -> Option<Caveat> {
        let places = system.roles.written_shared_mounts();
        let hits_disks =
            spec.preparations().contains(&Preparation::DiskLayer) || spec.kinds().contains(&FaultKind::Wipe);

        let sentence = format!(
            "no loss of power or fault of disks reaches {}; to test such a volume, let only one node mount it",
            places.join(", ")
        );
        (hits_disks && !places.is_empty()).then(|| Caveat::warning("shared volumes", sentence))
    }

    /// Creates the one for a system that has not recovered after errors of its disks, and may not be meant to.
    pub fn stuck_after_disk_errors(folder: &RunFolder, system: &System, judgements: &[CheckRecord]) -> Option<Caveat> {
        let liveness = judgements.iter().find(|record| CheckId::Liveness.made(record))?;
        if system.restart_after_disk_errors || !matches!(liveness.verdict, Verdict::Invalid { .. }) {
            return None;
        }

        // The advice helps only if following it would restart a node.
        let schedule = Schedule::read(&folder.schedule()).ok()?;
        if last_restart::nodes_with_disk_errors(&schedule).is_empty() {
            return None;
        }

        let sentence = "if a node is meant to refuse work after one until it is restarted, write \
                        `restart-after-disk-errors = true` in the system file";
        Some(Caveat::warning("disk errors", sentence.to_owned()))
    }

    /// Creates the one for nodes that have ended as if their work were done, if there are any.
    pub fn ended_services(nodes: &[String]) -> Option<Caveat> {
        let sentence = format!(
            "{} exited with code 0, and the test went on without it; give a job `once`, or else read its log in nodes/",
            nodes.join(", ")
        );
        (!nodes.is_empty()).then(|| Caveat::warning("service has ended", sentence))
    }

    /// Says it on standard error, and in the run's log.
    pub fn announce(&self) {
        tracing::warn!("{}: {}", self.topic, self.sentence);
    }

    /// Adds it to the results of a run's checks.
    pub fn add_to(self, judgements: &mut Vec<CheckRecord>) {
        let position = judgements.iter().position(|record| CheckId::Completeness.made(record)).unwrap_or_else(|| {
            judgements.push(CheckOutcome::Passed.record(CheckId::Completeness));
            judgements.len() - 1
        });

        let record = &mut judgements[position];
        let text = format!("{}: {}", self.topic, self.sentence);
        if self.leaves_too_little && record.verdict == Verdict::Valid {
            let notes = std::mem::take(&mut record.notes);
            let warnings = std::mem::take(&mut record.warnings);
            *record = CheckRecord { notes, warnings, ..CheckOutcome::TooLittle(text).record(CheckId::Completeness) };
        } else {
            let option = self.option.map(str::to_owned);
            record.notes.push(format!("warning: {text}"));
            record.warnings.push(Warning { topic: self.topic.to_owned(), option, sentence: self.sentence });
        }
    }
}

#[cfg(test)]
mod tests {
    use grudge_workloads::check::overall;

    use super::*;

    #[test]
    fn a_warning_keeps_the_verdict_and_outlives_a_caveat_that_decides_it() {
        let mut judgements = Vec::new();
        Caveat::warning("few keys", "use more: --keys".to_owned()).add_to(&mut judgements);
        assert_eq!(overall(&judgements), Verdict::Valid);

        Caveat::too_little("no reads", "all have failed".to_owned()).add_to(&mut judgements);
        assert_eq!(overall(&judgements).reason(), Some("no reads: all have failed"));

        let warning = Warning { topic: "few keys".to_owned(), option: None, sentence: "use more: --keys".to_owned() };
        assert_eq!(Warning::all(&judgements), [warning]);
    }
}
