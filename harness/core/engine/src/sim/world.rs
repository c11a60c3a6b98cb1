//! The interface between the loop in virtual time and the world that it drives.

use std::time::Duration;

use anyhow::Result;
use grudge_nodes::runtime::sim::{Activity, Violation};
use grudge_testbed::cluster::{FailpointStop, NodeEvent, Observation};
use grudge_testbed::fault::Standing;
use grudge_testbed::fault::simulation::{LinkFaults, NodeFaults};
use grudge_workloads::check::CheckRecord;
use grudge_workloads::generator::Worker;

use crate::runner::core::{Completion, Order};

pub(super) const NO_BACKUPS: &str = "this system has no backups";

/// Nodes and their clients in virtual time. Nodes and links are given by the indices of [`World::names`].
///
/// Time passes only in [`World::run_until`]. The same calls in the same order must always have the same results.
pub(super) trait World: Send {
    /// Returns the nodes' names, in order.
    fn names(&self) -> Vec<String>;

    /// Returns the time since the world began.
    fn now(&self) -> Duration;

    /// Lets time pass until there is an event, a client has something to do, or the limit is reached.
    ///
    /// # Errors
    /// The world itself has failed, which says nothing about its nodes.
    fn run_until(&mut self, limit: Duration) -> Result<()>;

    /// Takes the events since the last call, oldest first.
    fn take_events(&mut self) -> Vec<NodeEvent>;

    /// Names all that triggers wait for. Messages are events only while they are named here.
    fn watch(&mut self, observations: &[&Observation]);

    /// Has a free worker begin an operation, or drop its client.
    fn order(&mut self, worker: Worker, order: Order);

    /// Lets the clients handle their answers and timeouts. It is called after the events of that time were handled.
    fn serve_clients(&mut self);

    /// Takes the operations that have ended since the last call.
    fn take_completions(&mut self) -> Vec<Completion>;

    /// Returns true if a node has a process, also if that stands still.
    fn has_process(&self, node: usize) -> bool;

    /// Returns the node that leads, as far as the nodes have told.
    fn leader(&self) -> Option<usize>;

    /// Gives a node this state. One that need not be down is started, if it can run.
    fn set_node(&mut self, node: usize, wanted: &NodeFaults);

    /// Gives all links this state.
    fn set_links(&mut self, wanted: LinkFaults);

    /// Ends all faults of nodes and links, and disarms all failpoints.
    fn heal(&mut self);

    /// Arms a failpoint. The node that reaches it stands still, until it gets a state in which it is not held.
    fn arm(&mut self, failpoint: &FailpointStop);

    /// Disarms a failpoint that was armed.
    fn disarm(&mut self, failpoint: &FailpointStop);

    /// Returns the means to change the members, if the system has any.
    fn membership(&mut self) -> Option<&mut dyn Membership> {
        None
    }

    /// Ends all nodes, and replaces their data by a backup that has all acknowledged writes.
    ///
    /// # Errors
    /// The reason for which there is no such backup now; nothing was done.
    fn restore(&mut self) -> Result<(), &'static str> {
        Err(NO_BACKUPS)
    }

    /// Draws all later random choices from another seed.
    fn reseed(&mut self, seed: u64);

    /// Keeps all that the nodes do from now on, with times that count from now.
    fn keep_activity(&mut self) {}

    /// Checks the invariants of the nodes after each step from now on, and not only from time to time.
    fn audit_each_step(&mut self) {}

    /// Lets the nodes finish their work without clients. It is a violation if they have not by that time.
    fn await_rest(&mut self, _deadline: Duration) {}

    /// Returns true if a node has broken an invariant, and will never run again.
    fn has_broken_node(&self) -> bool {
        false
    }

    /// Hands out what it has seen inside its nodes, at the end of the run.
    fn inspect(&mut self) -> Inspection {
        Inspection::default()
    }
}

/// The changes of members in a world. They take time, since the members decide each one themselves.
pub(super) trait Membership {
    /// Returns true if a committed change has given the node that standing.
    fn has(&mut self, node: usize, standing: Standing) -> bool;

    /// Asks another node for a change towards that standing, a different one with each attempt.
    fn ask(&mut self, node: usize, standing: Standing, attempt: usize);

    /// Records the violation that a cluster without faults has not given a node this standing.
    fn note_stuck(&mut self, node: usize, standing: Standing);

    /// Closes the connection of the last attempt.
    fn disconnect(&mut self);

    /// Ends the process of a node and empties its disk. From then on it starts as a member that joins.
    fn replace_disk(&mut self, node: usize);
}

/// What a world has seen inside its nodes. All of it may be empty.
#[derive(Default)]
pub struct Inspection {
    /// The results of its own checks.
    pub(super) judgements: Vec<CheckRecord>,
    /// The invariants that replicas have broken.
    pub(super) violations: Vec<Violation>,
    /// What [`World::keep_activity`] has asked for.
    pub(super) activity: Vec<Activity>,
}
