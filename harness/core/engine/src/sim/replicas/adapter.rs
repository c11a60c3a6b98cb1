//! The simulator of replicas and its clients, as a [`World`].
//!
//! Every call that can run the code of a replica is [contained](contain).

use std::mem::{replace, take};
use std::sync::{Arc, Mutex};

use anyhow::Result;
use grudge_linux::mutex;
use grudge_nodes::command::NodeArgs;
use grudge_nodes::replica::{ClientId, NodeId, Time};
use grudge_nodes::runtime::sim::{self, Activity, ActivityKind, Death, Scrutiny, SimOptions, ViolationKind};
use grudge_testbed::cluster::{FailpointStop, NodeEvent, NodeEventKind, Observation};
use grudge_testbed::console::simulated::contain;
use grudge_testbed::fault::Standing;
use grudge_testbed::fault::simulation::{LinkFaults, NodeFaults, WrongClocks};
use grudge_testbed::spec::{self, TestSpec};
use grudge_workloads::generator::Worker;
use grudge_workloads::workload::Workload;

use super::clients::TimeLimits;
use super::faults::{self, id, index};
use super::protocol::{Administrator, SimReplica, SimWorkload};
use super::replica_check::replicas;
use super::workers::{Workers, disconnect};
use crate::runner::core::{Completion, Order};
use crate::sim::world::{Inspection, Membership, World};

/// One run in so many ends with an idle cluster. That takes seconds, and depends little on what came before.
const SEEDS_PER_IDLE_TEST: u64 = 16;

/// Simulated replicas of one type, with their clients.
pub(super) struct ReplicaWorld<P: SimReplica> {
    simulator: sim::World<P>,
    workers: Workers<P>,
    names: Vec<String>,
    /// The present state of each node's clocks, and that of the links. The simulator is told only of changes.
    clocks: Vec<WrongClocks>,
    links: LinkFaults,
    recorder: ActivityRecorder,
    administrator: Option<Box<dyn Administrator<P>>>,
    /// The connection of the administrator's last attempt.
    connection: Option<ClientId>,
    /// The arguments of each node's next start. Faults that replace its disk change them.
    arguments: Arc<Mutex<Vec<NodeArgs>>>,
    /// Set if the cluster has to keep its roles without clients in the end.
    tests_idleness: bool,
}

/// Sorts what the nodes do into events for triggers, and what is kept for the study of the run.
#[derive(Default)]
struct ActivityRecorder {
    /// The kinds of messages that triggers wait for.
    awaited: Vec<String>,
    /// The time since which all activity is kept.
    since: Option<Time>,
    kept: Vec<Activity>,
}

impl ActivityRecorder {
    /// Keeps an activity if that was asked for, and returns its event if a trigger may wait for it.
    fn record(&mut self, activity: Activity) -> Option<NodeEvent> {
        let kind = match &activity.kind {
            ActivityKind::Sent { name, .. } if self.awaited.contains(name) => Some(NodeEventKind::Sent(name.clone())),
            ActivityKind::Received { name, .. } if self.awaited.contains(name) => {
                Some(NodeEventKind::Received(name.clone()))
            }
            _ => None,
        };
        let event = kind.map(|kind| NodeEvent { at: activity.at, node: activity.node.to_string(), kind });

        if let Some(since) = self.since {
            self.kept.push(Activity { at: activity.at - since, ..activity });
        }
        event
    }
}

impl<P: SimReplica> ReplicaWorld<P> {
    /// Starts all nodes, each with these arguments and its own number.
    pub(super) fn new(
        spec: &TestSpec,
        arguments: NodeArgs,
        workload: &Workload,
        config: impl Fn(NodeArgs, Time) -> P::Config + Send + 'static,
    ) -> ReplicaWorld<P> {
        let of_node = |node| NodeArgs { id: id(node).0, join: false, ..arguments.clone() };
        let arguments = Arc::new(Mutex::new(Vec::from_iter((0..spec.nodes).map(of_node))));
        let shared = Arc::clone(&arguments);
        let configure =
            move |id: NodeId, _incarnation: u64, wall: Time| config(mutex::lock(&shared)[index(id)].clone(), wall);

        let options = SimOptions::fast(spec.nodes as u64);
        let mut simulator = contain(|| sim::World::with_wall_clocks(spec.seed, configure, options));

        // A planted bug breaks a rule on purpose, to test whether its harm is found.
        let checks_rules = P::HAS_BINDING_RULES && spec.bugs.is_empty();
        simulator.begin_audits(if checks_rules { Scrutiny::SomeSteps } else { Scrutiny::States });
        let names: Vec<String> = simulator.ids().iter().map(NodeId::to_string).collect();

        let limits = TimeLimits { operation: spec::to_std(spec.timeout), ttl: spec::to_std(spec.ttl) };
        let workers = Workers::new(SimWorkload::new(spec, workload), limits, simulator.ids(), &names, spec.concurrency);

        ReplicaWorld {
            simulator,
            workers,
            clocks: vec![WrongClocks::default(); names.len()],
            names,
            links: LinkFaults::default(),
            recorder: ActivityRecorder::default(),
            administrator: P::administrator(),
            connection: None,
            arguments,
            tests_idleness: checks_rules && spec.seed.is_multiple_of(SEEDS_PER_IDLE_TEST),
        }
    }

    /// Returns the node for which a failpoint is armed, or `None` if it is armed for all.
    fn node_of(&self, failpoint: &FailpointStop) -> Option<NodeId> {
        let name = failpoint.node.as_ref()?;
        self.names.iter().position(|other| other == name).map(id)
    }
}

impl<P: SimReplica> World for ReplicaWorld<P> {
    fn names(&self) -> Vec<String> {
        self.names.clone()
    }

    fn now(&self) -> Time {
        self.simulator.now()
    }

    fn run_until(&mut self, limit: Time) -> Result<()> {
        let limit = limit.min(self.workers.wake());

        // The simulator records violations itself, and goes on after them.
        let _recorded = contain(|| self.simulator.run_until_news(limit));
        Ok(())
    }

    fn take_events(&mut self) -> Vec<NodeEvent> {
        let mut events = Vec::new();
        for (at, node, event) in self.simulator.take_notices() {
            events.extend(NodeEvent::of_replica(at, &self.names[index(node)], &event));
        }

        for activity in self.simulator.take_activity() {
            events.extend(self.recorder.record(activity));
        }
        events
    }

    fn watch(&mut self, observations: &[&Observation]) {
        self.recorder.awaited.clear();
        for observation in observations {
            if let Observation::Sent(name) | Observation::Received(name) = observation {
                self.recorder.awaited.push(name.clone());
                self.simulator.record_activity();
            }
        }

        self.simulator.await_messages(self.recorder.awaited.clone());
    }

    fn order(&mut self, worker: Worker, order: Order) {
        match order {
            Order::Perform(invocation) => self.workers.start(&mut self.simulator, worker, invocation),
            Order::Reconnect { timeout } => self.workers.reconnect(&mut self.simulator, worker, timeout),
        }
    }

    fn serve_clients(&mut self) {
        for arrival in self.simulator.take_arrivals() {
            self.workers.arrive(&mut self.simulator, arrival);
        }
        self.workers.tick(&mut self.simulator);
    }

    fn take_completions(&mut self) -> Vec<Completion> {
        self.workers.take_completions()
    }

    fn has_process(&self, node: usize) -> bool {
        self.simulator.replica(id(node)).is_some()
    }

    fn leader(&self) -> Option<usize> {
        self.simulator.leader().map(index)
    }

    fn set_node(&mut self, node: usize, wanted: &NodeFaults) {
        let clocks = replace(&mut self.clocks[node], wanted.clocks);
        contain(|| faults::set_node(&mut self.simulator, id(node), clocks, wanted));
    }

    fn set_links(&mut self, wanted: LinkFaults) {
        faults::set_links(&mut self.simulator, &self.links, &wanted);
        self.links = wanted;
    }

    fn heal(&mut self) {
        contain(|| self.simulator.calm());
        self.clocks.fill(WrongClocks::default());
        self.links = LinkFaults::default();
    }

    fn arm(&mut self, failpoint: &FailpointStop) {
        let nth = u32::try_from(failpoint.nth).unwrap_or(u32::MAX);
        self.simulator.arm(failpoint.point, self.node_of(failpoint), nth);
    }

    fn disarm(&mut self, failpoint: &FailpointStop) {
        self.simulator.disarm(failpoint.point, self.node_of(failpoint));
    }

    fn membership(&mut self) -> Option<&mut dyn Membership> {
        if self.administrator.is_some() { Some(self) } else { None }
    }

    fn restore(&mut self) -> Result<(), &'static str> {
        contain(|| P::restore(&mut self.simulator))?;
        for arguments in mutex::lock(&self.arguments).iter_mut() {
            arguments.kv.restore = Some("backup".into());
        }
        Ok(())
    }

    fn reseed(&mut self, seed: u64) {
        self.simulator.reseed(seed);
    }

    fn keep_activity(&mut self) {
        self.simulator.record_activity();
        self.recorder.since = Some(self.simulator.now());
    }

    fn audit_each_step(&mut self) {
        self.simulator.begin_audits(Scrutiny::EachStep);
    }

    fn await_rest(&mut self, deadline: Time) {
        // A cluster need not get over a violation.
        if self.simulator.violations().is_empty() {
            let _recorded = contain(|| self.simulator.await_rest(deadline));
        }
        if self.simulator.violations().is_empty() && self.tests_idleness {
            let _recorded = contain(|| self.simulator.await_stable_roles(deadline));
        }
    }

    fn has_broken_node(&self) -> bool {
        self.simulator.ids().into_iter().any(|node| self.simulator.death(node) == Some(Death::Broken))
    }

    fn inspect(&mut self) -> Inspection {
        // A failure is named after the harm that a broken invariant has done, if it has done any.
        let mut violations = self.simulator.violations().to_vec();
        violations.sort_by_key(|violation| violation.kind == ViolationKind::Audit);

        Inspection { judgements: vec![replicas(&violations)], violations, activity: take(&mut self.recorder.kept) }
    }
}

/// An administrator asks one running node after the other, and reads from the replicas whether a change is committed.
impl<P: SimReplica> Membership for ReplicaWorld<P> {
    fn has(&mut self, node: usize, standing: Standing) -> bool {
        let Some(administrator) = &mut self.administrator else { return false };
        contain(|| {
            administrator.observe(&self.simulator);
            administrator.has(&self.simulator, id(node), standing)
        })
    }

    fn ask(&mut self, node: usize, standing: Standing, attempt: usize) {
        let Some(administrator) = &mut self.administrator else { return };
        let requests = administrator.requests(id(node), standing);
        self.disconnect();

        let simulator = &mut self.simulator;
        let mut others = simulator.ids();
        others.retain(|&other| other != id(node) && simulator.replica(other).is_some() && !simulator.is_paused(other));
        let Some(asked) = others.into_iter().cycle().nth(attempt) else { return };

        for request in requests {
            match self.connection {
                Some(connection) => contain(|| simulator.request_as(connection, request)),
                None => self.connection = Some(contain(|| simulator.request(asked, request))),
            }
        }
    }

    fn note_stuck(&mut self, node: usize, standing: Standing) {
        let change = match standing {
            Standing::Absent => "remove",
            Standing::Listed => "add",
            Standing::Joined => "admit",
        };
        self.simulator.note_unfinished(format!("the members do not {change} {} after all other faults", id(node)));
    }

    fn disconnect(&mut self) {
        let Some(connection) = self.connection.take() else { return };
        contain(|| disconnect(&mut self.simulator, connection));

        // The replicas themselves show the outcome, so the answers are not needed.
        self.simulator.take_replies();
    }

    fn replace_disk(&mut self, node: usize) {
        contain(|| self.simulator.replace_disk(id(node)));
        mutex::lock(&self.arguments)[node].join = true;
    }
}
