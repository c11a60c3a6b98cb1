//! The fault `member` in virtual time.
//!
//! Unlike other simulated faults it takes time, since the members decide each change themselves. They are asked again
//! and again, until the change is committed.

use std::time::Duration;

use futures::FutureExt;
use futures::channel::oneshot;
use grudge_testbed::fault::{FaultError, Proof, Receipt, Standing};

use super::world::Membership;

/// The time after which a request is repeated at another node.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The longest time for which a committed change goes unnoticed.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The receiver of a receipt, which waits until the node has a standing.
struct Goal {
    standing: Standing,
    receipt: Receipt,
    done: oneshot::Sender<Receipt>,
}

/// A step of the fault that has been reached.
pub(super) enum Progress {
    /// The node is no member any more and has lost its disk, or it is a member again and has to be started.
    Changed,
    /// The fault is over.
    Joined,
}

/// A node that leaves its cluster and joins it again.
pub(super) struct Replacement {
    /// The number of the fault.
    pub(super) id: u64,
    pub(super) node: usize,
    name: String,
    /// Set from its removal until it has been added again.
    pub(super) is_down: bool,
    /// None while the node stays removed.
    goal: Option<Goal>,
    attempts: usize,
    next_attempt: Duration,
}

impl Replacement {
    pub(super) fn new(id: u64, node: usize, name: String) -> Replacement {
        Replacement { id, node, name, is_down: false, goal: None, attempts: 0, next_attempt: Duration::ZERO }
    }

    /// Begins a change. The proof fails if the replacement is dropped before the change is made.
    pub(super) fn seek(&mut self, standing: Standing, receipt: Receipt) -> Proof {
        let (done, reached) = oneshot::channel();
        self.goal = Some(Goal { standing, receipt, done });
        self.next_attempt = Duration::ZERO;

        let fault = format!("member {}", self.name);
        let given_up = move |_| FaultError::no_receipt(&fault, "the members did not make the change before the end");
        Proof::Pending(reached.map(|receipt| receipt.map_err(given_up)).boxed().shared())
    }

    /// Returns the standing that it waits for.
    pub(super) fn sought(&self) -> Option<Standing> {
        self.goal.as_ref().map(|goal| goal.standing)
    }

    /// Returns the latest time for the next call of [`Replacement::advance`].
    pub(super) fn wake(&self, now: Duration) -> Option<Duration> {
        self.goal.as_ref().map(|_| now + POLL_INTERVAL)
    }

    /// Looks whether the change is made, and asks for it again otherwise.
    pub(super) fn advance(&mut self, now: Duration, members: &mut dyn Membership) -> Option<Progress> {
        let standing = self.goal.as_ref()?.standing;
        if !members.has(self.node, standing) {
            if now >= self.next_attempt {
                self.attempts += 1;
                self.next_attempt = now + RETRY_INTERVAL;
                members.ask(self.node, standing, self.attempts);
            }
            return None;
        }

        members.disconnect();
        self.next_attempt = Duration::ZERO;
        self.is_down = standing == Standing::Absent;

        let goal = self.goal.take()?;
        if standing == Standing::Listed {
            self.goal = Some(Goal { standing: Standing::Joined, ..goal });
            return Some(Progress::Changed);
        }

        // Nobody waits for the receipt if the run has been cut short.
        let _ = goal.done.send(goal.receipt);
        if standing == Standing::Joined {
            return Some(Progress::Joined);
        }

        members.replace_disk(self.node);
        Some(Progress::Changed)
    }
}
