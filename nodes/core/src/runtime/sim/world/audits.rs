//! The audits of the replicas, during a run and at its end.

use std::time::Duration;

use super::super::violation::{Violation, ViolationKind};
use super::World;
use crate::replica::audit::{Audit, BrokenRule};
use crate::replica::{Replica, Time};

/// The steps of all replicas from one audit to the next. It is prime, so that audits do not keep pace with the heartbeats.
const STEPS_PER_AUDIT: u32 = 97;
/// The interval between two looks at a cluster that has not come to rest.
const REST_POLL_INTERVAL: Duration = Duration::from_millis(23);

/// The state of a world's audits. There are none by default.
#[derive(Default)]
pub(super) struct Audits {
    /// The steps until the next, unless they are off or one has failed.
    due_in: Option<u32>,
    after_each_step: bool,
}

impl<R: Replica> World<R> {
    /// [Audits](Replica::audit) the replicas from now on, until an invariant is broken. `after_each_step` takes longer,
    /// but shows the step that breaks it.
    pub fn begin_audits(&mut self, after_each_step: bool) {
        self.audits = Audits { due_in: Some(0), after_each_step };
    }

    pub(super) fn audit_if_due(&mut self) {
        match &mut self.audits.due_in {
            None => {}
            Some(steps @ 1..) => *steps -= 1,
            Some(_) => self.audit(),
        }
    }

    fn audit(&mut self) {
        match self.with_cluster(R::audit) {
            Ok(()) => self.audits.due_in = Some(if self.audits.after_each_step { 0 } else { STEPS_PER_AUDIT - 1 }),
            Err(BrokenRule { node, rule }) => {
                self.audits.due_in = None;
                self.record_violation(ViolationKind::Audit, format!("{node}: it does not hold that {rule}"));
            }
        }
    }

    /// Runs a cluster without faults until it has [come to rest](Replica::audit_at_rest). Records a violation if it has
    /// not by the deadline.
    ///
    /// # Errors
    /// The first violation of an invariant, if violations end the run.
    pub fn await_rest(&mut self, deadline: Time) -> Result<(), Violation> {
        while let Err(BrokenRule { node, rule }) = self.with_cluster(R::audit_at_rest) {
            if self.now >= deadline {
                self.note_unfinished(format!("{node}: it does not hold that in the end {rule}"));
                break;
            }

            let limit = self.now + REST_POLL_INTERVAL;
            self.arrivals.clear();
            self.notices.clear();
            self.activity.has_news = false;
            self.run_until_news(limit)?;
        }
        Ok(())
    }

    /// Records that the cluster has not done something, although it has had time and no faults.
    pub fn note_unfinished(&mut self, what: String) {
        self.record_violation(ViolationKind::Unfinished, what);
    }

    fn with_cluster(&self, audit: fn(&[&R]) -> Audit) -> Audit {
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        audit(&processes.map(|process| &process.replica).collect::<Vec<_>>())
    }
}
