//! The fault `member` in a simulated world.
//!
//! Unlike other simulated faults it takes time, since the members decide each change themselves. An administrator asks
//! one running node after the other, and reads from the replicas whether the change is committed.

use std::time::Duration;

use futures::FutureExt;
use futures::channel::oneshot;
use grudge_nodes::replica::{ClientId, NodeId, Time};
use grudge_nodes::runtime::sim::World;

use super::protocol::SimReplica;
use crate::fault::{FaultError, Proof, Receipt};

/// The time after which a request is repeated at another node.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The longest time for which a committed change goes unnoticed.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The place of a node in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// It is no member.
    Absent,
    /// It is a member, with or without a vote.
    Listed,
    /// It serves clients, and has the role that it had before its removal.
    Joined,
}

/// The knowledge of one protocol about changes of members.
pub(super) trait Administrator<P: SimReplica>: Send {
    /// Notes the latest committed members that a running replica knows.
    fn observe(&mut self, world: &World<P>);

    /// Returns true if a committed change has given the node that standing.
    fn has(&self, world: &World<P>, node: NodeId, standing: Standing) -> bool;

    /// Returns the requests of a new connection that bring the node closer to that standing. They must have no effect
    /// if the members have changed meanwhile.
    fn requests(&mut self, node: NodeId, standing: Standing) -> Vec<P::Request>;
}

/// The receiver of a receipt, which waits until the node has a standing.
struct Goal {
    standing: Standing,
    receipt: Receipt,
    done: oneshot::Sender<Receipt>,
}

/// A step of the fault that has been reached.
pub(super) enum Progress {
    /// The node is no member any more, and has to lose its disk.
    Removed,
    /// It is a member again, and has to be started.
    Added,
    /// The fault is over.
    Joined,
}

/// A node that leaves its cluster and joins it again.
pub(super) struct Replacement {
    /// The number of the fault.
    pub(super) id: u64,
    pub(super) node: NodeId,
    /// Set from its removal until it has been added again.
    pub(super) is_down: bool,
    /// None while the node stays removed.
    goal: Option<Goal>,
    connection: Option<ClientId>,
    attempts: usize,
    next_attempt: Time,
}

impl Replacement {
    pub(super) fn new(id: u64, node: NodeId) -> Replacement {
        Replacement { id, node, is_down: false, goal: None, connection: None, attempts: 0, next_attempt: Time::ZERO }
    }

    /// Begins a change. The proof fails if the replacement is dropped before the change is made.
    pub(super) fn seek(&mut self, standing: Standing, receipt: Receipt) -> Proof {
        let (done, reached) = oneshot::channel();
        self.goal = Some(Goal { standing, receipt, done });
        self.next_attempt = Time::ZERO;

        let fault = format!("member {}", self.node);
        let given_up = move |_| FaultError::no_receipt(&fault, "the members did not make the change before the end");
        Proof::Pending(reached.map(|receipt| receipt.map_err(given_up)).boxed().shared())
    }

    /// Returns the latest time for the next call of [`Replacement::advance`].
    pub(super) fn wake(&self, now: Time) -> Option<Time> {
        self.goal.as_ref().map(|_| now + POLL_INTERVAL)
    }

    /// Looks whether the change is made, and asks for it again otherwise.
    pub(super) fn advance<P: SimReplica>(
        &mut self,
        world: &mut World<P>,
        administrator: &mut dyn Administrator<P>,
    ) -> Option<Progress> {
        let standing = self.goal.as_ref()?.standing;
        administrator.observe(world);

        if !administrator.has(world, self.node, standing) {
            if world.now() >= self.next_attempt {
                self.ask(world, administrator.requests(self.node, standing));
            }
            return None;
        }

        self.disconnect(world);
        self.next_attempt = Time::ZERO;
        self.is_down = standing == Standing::Absent;

        let goal = self.goal.take()?;
        if standing == Standing::Listed {
            self.goal = Some(Goal { standing: Standing::Joined, ..goal });
            return Some(Progress::Added);
        }

        // Nobody waits for the receipt if the run has been cut short.
        let _ = goal.done.send(goal.receipt);
        Some(if self.is_down { Progress::Removed } else { Progress::Joined })
    }

    /// Sends requests to the next of the other nodes that run.
    fn ask<P: SimReplica>(&mut self, world: &mut World<P>, requests: Vec<P::Request>) {
        self.disconnect(world);
        self.attempts += 1;
        self.next_attempt = world.now() + RETRY_INTERVAL;

        let is_usable = |id: &NodeId| *id != self.node && world.replica(*id).is_some() && !world.is_paused(*id);
        let others: Vec<NodeId> = world.ids().into_iter().filter(is_usable).collect();
        let Some(asked) = others.into_iter().cycle().nth(self.attempts) else { return };

        for request in requests {
            match self.connection {
                Some(connection) => world.request_as(connection, request),
                None => self.connection = Some(world.request(asked, request)),
            }
        }
    }

    fn disconnect<P: SimReplica>(&mut self, world: &mut World<P>) {
        let Some(connection) = self.connection.take() else { return };
        if let Some(goodbye) = P::goodbye() {
            world.request_as(connection, goodbye);
        }

        // The replicas themselves show the outcome, so the answers are not needed.
        world.disconnect(connection);
        world.take_replies();
    }
}
