//! The audits of the replicas, during a run and at its end.

use std::time::Duration;

use super::super::violation::{Violation, ViolationKind};
use super::World;
use crate::replica::audit::{Audit, BrokenRule};
use crate::replica::{Output, Replica, ReplicaEvent, Time};

/// The steps of all replicas from one audit to the next. It is prime, so that audits do not keep pace with the heartbeats.
const STEPS_PER_AUDIT: u32 = 97;
/// The interval between two looks at a cluster that has not come to rest.
const REST_POLL_INTERVAL: Duration = Duration::from_millis(23);

/// How closely the replicas are audited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scrutiny {
    /// Their [states](Replica::audit), from time to time.
    #[default]
    States,
    /// Also the [rules](Replica::audit_step) of the steps that lead to these, and of all steps that pass a failpoint.
    SomeSteps,
    /// Both at each step. That takes longer, but shows the first one that goes wrong.
    EachStep,
}

/// The state of a world's audits. There are none by default.
#[derive(Default)]
pub(super) struct Audits {
    /// The steps until the next, unless they are off or one has failed.
    due_in: Option<u32>,
    scrutiny: Scrutiny,
}

impl<R: Replica> World<R> {
    /// Audits the replicas from now on, until an invariant is broken.
    pub fn begin_audits(&mut self, scrutiny: Scrutiny) {
        self.audits = Audits { due_in: Some(0), scrutiny };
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
            Ok(()) if self.audits.scrutiny == Scrutiny::EachStep => {}
            Ok(()) => self.audits.due_in = Some(STEPS_PER_AUDIT - 1),
            Err(broken) => self.fail_audit(broken),
        }
    }

    /// Checks the outputs of a step before they take effect, if that is due.
    pub(super) fn audit_step(&mut self, at: usize, outputs: &[Output<R>]) {
        let is_rare = || outputs.iter().any(|output| matches!(output, Output::Event(ReplicaEvent::Reached(_))));

        if self.audits.scrutiny != Scrutiny::States
            && (self.audits.due_in == Some(0) || is_rare())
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
        self.record_violation(None, ViolationKind::Unfinished, what);
    }

    fn with_cluster(&self, audit: impl FnOnce(&[&R]) -> Audit) -> Audit {
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        audit(&processes.map(|process| &process.replica).collect::<Vec<_>>())
    }
}
