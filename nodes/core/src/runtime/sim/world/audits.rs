//! The audits of the replicas, during a run and at its end.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use super::super::violation::{Violation, ViolationKind};
use super::{World, panic_message};
use crate::replica::audit::{Audit, BrokenRule};
use crate::replica::{Output, Replica, ReplicaEvent, Time};

/// The steps of all replicas from one audit to the next. It is prime, so that audits do not keep pace with the heartbeats.
const STEPS_PER_AUDIT: u32 = 97;
/// After a failpoint, each interval between two audits is so many times the last one, until it is the usual one.
const INTERVAL_GROWTH: u32 = 3;
/// The interval between two looks at a cluster that has not come to rest.
const REST_POLL_INTERVAL: Duration = Duration::from_millis(23);
/// A node that has kept its role for so long has outlasted its timeouts.
const STABLE_TIME: Duration = Duration::from_secs(3);

/// How closely the replicas are audited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scrutiny {
    /// Their [states](Replica::audit), from time to time, and more often at a failpoint and after it.
    #[default]
    States,
    /// Also the [rules](Replica::audit_step) of the steps that lead to these.
    SomeSteps,
    /// Both at each step. That takes longer, but shows the first one that goes wrong.
    EachStep,
}

/// The state of a world's audits. There are none by default.
#[derive(Default)]
pub(super) struct Audits {
    /// The steps until the next, unless they are off or one has failed.
    due_in: Option<u32>,
    /// The steps from the next to the one after it.
    interval: u32,
    scrutiny: Scrutiny,
}

impl Audits {
    /// Makes the next audits come soon. A wrong state in an election or a recovery may last for a few steps only.
    fn hasten(&mut self) {
        self.due_in = self.due_in.and(Some(0));
        self.interval = 1;
    }

    fn schedule_next(&mut self) {
        if self.scrutiny != Scrutiny::EachStep {
            self.due_in = Some(self.interval - 1);
            self.interval = (self.interval * INTERVAL_GROWTH).min(STEPS_PER_AUDIT);
        }
    }
}

impl<R: Replica> World<R> {
    /// Audits the replicas from now on, until an invariant is broken.
    pub fn begin_audits(&mut self, scrutiny: Scrutiny) {
        self.audits = Audits { due_in: Some(0), interval: STEPS_PER_AUDIT, scrutiny };
    }

    pub(super) fn audit_if_due(&mut self) {
        match &mut self.audits.due_in {
            None => {}
            Some(steps @ 1..) => *steps -= 1,
            Some(_) => self.audit(),
        }
    }

    #[inline(never)]
    fn audit(&mut self) {
        // A user's invariants may be assertions.
        match catch_unwind(AssertUnwindSafe(|| self.with_cluster(R::audit))) {
            Ok(Ok(())) => self.audits.schedule_next(),
            Ok(Err(broken)) => self.fail_audit(broken),
            Err(panic) => {
                self.audits = Audits::default();
                let what = format!("the check of the invariants panicked: {}", panic_message(&*panic));
                self.record_violation(None, ViolationKind::Audit, what);
            }
        }
    }

    /// Checks the outputs of a step before they take effect, if that is due.
    pub(super) fn audit_step(&mut self, at: usize, outputs: &[Output<R>]) {
        if outputs.iter().any(|output| matches!(output, Output::Event(ReplicaEvent::Reached(_)))) {
            self.audits.hasten();
        }

        if self.audits.scrutiny != Scrutiny::States
            && self.audits.due_in == Some(0)
            && let Some(process) = &self.nodes[at].process
            && let Err(broken) = self.with_cluster(|cluster| process.replica.audit_step(outputs, cluster))
        {
            self.fail_audit(broken);
        }
    }

    fn fail_audit(&mut self, BrokenRule { node, rule }: BrokenRule) {
        self.audits = Audits::default();
        self.record_violation(Some(node), ViolationKind::Audit, format!("{node}: it does not hold that {rule}"));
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

            self.run_unobserved(self.now + REST_POLL_INTERVAL)?;
        }
        Ok(())
    }

    /// Runs a cluster without faults until no node has changed its role for a while. Records a violation if they still
    /// do by the deadline: the traffic of clients can hide that heartbeats are missing.
    ///
    /// # Errors
    /// The first violation of an invariant, if violations end the run.
    pub fn await_stable_roles(&mut self, deadline: Time) -> Result<(), Violation> {
        let mut end = self.now + STABLE_TIME;
        while self.now < end {
            self.run_unobserved(end)?;
            let Some(&(at, node, _)) = self.notices.last() else { continue };

            if at >= deadline {
                self.note_unfinished(format!("{node}: it does not hold that in the end an idle node keeps its role"));
                break;
            }
            end = at + STABLE_TIME;
        }
        Ok(())
    }

    /// Drops the news so far, and runs until there is more.
    #[inline(never)]
    fn run_unobserved(&mut self, limit: Time) -> Result<(), Violation> {
        self.arrivals.clear();
        self.notices.clear();
        self.activity.has_news = false;
        self.run_until_news(limit)
    }

    /// Records that the cluster has not done something, although it has had time and no faults.
    pub fn note_unfinished(&mut self, what: String) {
        self.record_violation(None, ViolationKind::Unfinished, what);
    }

    fn with_cluster(&self, audit: impl FnOnce(&[&R]) -> Audit) -> Audit {
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        audit(&processes.map(|process| &process.replica).collect::<Vec<_>>())
    }
}
