//! Checks that the oldest revision which can be read never goes back.
//!
//! A system may compact by itself, so a refusal alone proves nothing. It is wrong if a later request finds the same
//! revision still there.

use super::call::{Call, Ending};
use super::findings::{Anomaly, Finding, Findings, named};
use super::order::{HighWater, Mark, RealTime};
use crate::etcd::{Refusal, Request, Revision};

/// What the answers say of the oldest revision that can be read.
#[derive(Default)]
pub(super) struct Compactions<'c> {
    /// It was at least this when the answer came.
    lower_bounds: Vec<Mark<'c>>,
    /// It was at most this when the call began.
    upper_bounds: Vec<Mark<'c>>,
}

impl<'c> Compactions<'c> {
    pub(super) fn note_at_least(&mut self, revision: Revision, call: &'c Call<'c>) {
        self.lower_bounds.push(Mark { revision, call });
    }

    pub(super) fn note_at_most(&mut self, revision: Revision, call: &'c Call<'c>) {
        self.upper_bounds.push(Mark { revision, call });
    }

    /// Takes the answer to a call, if that is a compaction.
    pub(super) fn note(&mut self, call: &'c Call<'c>, real_time: &RealTime<'c>, findings: &mut Findings) {
        let Request::Compact(compaction) = call.request else { return };
        let revision = compaction.revision;

        match &call.ending {
            Ending::Answered(answer) if answer.revision < revision => {
                findings.add(Finding::new(Anomaly::WrongAnswer, call, "a revision of the future cannot be compacted"));
            }
            Ending::Answered(_) => {
                // A second compaction at the same revision is refused.
                self.note_at_most(revision.saturating_sub(1), call);
                self.note_at_least(revision, call);
            }
            Ending::Refused(Refusal::Compacted) => self.note_at_least(revision, call),
            Ending::Refused(Refusal::FutureRevision) => {
                if let Some(floor) = real_time.floor(call).filter(|floor| floor.revision >= revision) {
                    let expected = format!("{} had shown revision {} before", named(floor.call), floor.revision);
                    findings.add(Finding::new(Anomaly::WrongRefusal, call, expected).beside([floor.call]));
                }
            }
            Ending::Refused(_) => {
                findings.add(Finding::new(Anomaly::WrongRefusal, call, "no compaction is refused for that reason"));
            }
            Ending::Failed | Ending::Indeterminate => {}
        }
    }

    pub(super) fn check(self, findings: &mut Findings) {
        let compacted = HighWater::of(self.lower_bounds);

        for Mark { revision, call } in self.upper_bounds {
            let Some(earlier) = compacted.before(call.called()).filter(|it| it.revision > revision) else { continue };
            let expected = format!(
                "by the earlier answer to {} the store was compacted up to {}, so one of the two is wrong",
                named(earlier.call),
                earlier.revision
            );
            findings.add(Finding::new(Anomaly::UndoneCompaction, call, expected).beside([earlier.call]));
        }
    }
}
