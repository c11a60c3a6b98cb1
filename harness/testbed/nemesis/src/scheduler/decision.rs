//! What a scheduler and its driver tell each other.

use std::time::Duration;

use grudge_cluster::cluster::{FailpointStop, FileStop, NodeCondition};
use grudge_cluster::fault::Fault;

#[cfg(doc)]
use super::FaultScheduler;

/// Progress of the run since its beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunProgress {
    /// Number of times that a node became leader.
    pub leaders: u64,
    /// Number of operations that succeeded for a client.
    pub acknowledged: u64,
}

/// Identifies a step of a scheduler.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StepId(pub(super) usize);

/// The scheduler's answer to its driver.
#[derive(Clone, Debug, PartialEq)]
pub enum Decision {
    /// Perform this action and ask again.
    Act(Action),
    /// Do nothing until one of these conditions holds.
    Wait(Wait),
    /// Do nothing any more: all steps are over and no fault is active.
    Done,
}

/// Conditions for the next call of [`FaultScheduler::next`], of which the first counts. It is also called after every
/// change of leader, when a node has stopped at a failpoint, and when an action has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wait {
    /// This time of the run.
    pub until: Option<Duration>,
    /// This number of acknowledged operations since the run's beginning.
    pub acknowledged: Option<u64>,
}

/// An action for the driver.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Arms a failpoint: the next node that reaches it is stopped until it is released. Only
    /// [`FaultScheduler::reached`] is reported, later.
    Arm {
        /// The step that waits for it.
        step: StepId,
        /// The failpoint.
        failpoint: FailpointStop,
    },
    /// Has the disks watch for a call: the node that makes it is held until it is released, as at a failpoint.
    WatchFiles {
        /// The step that waits for it.
        step: StepId,
        /// The call.
        stop: FileStop,
    },
    /// Watches for a condition until the run ends. Only [`FaultScheduler::reached`] is reported, later.
    Observe {
        /// The step that waits for it.
        step: StepId,
        /// The condition.
        condition: NodeCondition,
    },
    /// Injects a fault; the result is reported by [`FaultScheduler::started`]. Then the node that is stopped at a
    /// failpoint, if any, is resumed, unless the fault has paused or killed it.
    Start {
        /// The step of the fault.
        step: StepId,
        /// The fault, with the node at the trigger named.
        fault: Fault,
        /// The node that is stopped at a failpoint. No failpoint is armed any more.
        held: Option<String>,
    },
    /// Ends a fault; the result is reported by [`FaultScheduler::stopped`].
    Stop {
        /// The step of the fault.
        step: StepId,
    },
    /// Disarms the failpoint and resumes the node that has stopped there. There is no result, and nothing is recorded:
    /// the failpoint has ended a fault, or the run has ended before a random fault could begin there.
    Disarm,
    /// Records that a fault has ended without its `until`. There is no result.
    MissEnd {
        /// Set if a failpoint is armed for that trigger, which is to be disarmed.
        armed: bool,
        /// The miss in words; none if the script allows it.
        why: Option<String>,
    },
    /// Records that a step's fault was not injected. Disarms the failpoint, if one is armed for it, and resumes the
    /// node that has stopped there. There is no result.
    GiveUp {
        /// The step of the fault.
        step: StepId,
        /// The fault.
        fault: Fault,
        /// Set if a failpoint is armed for it.
        armed: bool,
        /// The reason in words.
        why: String,
    },
}
