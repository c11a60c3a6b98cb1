//! The loop on a world that has no replicas: a register, and nodes that only tell what happens to them.

use std::mem::take;

use grudge_checkers::verdict::Verdict;
use grudge_testbed::cluster::FailpointStop;
use grudge_testbed::fault::simulation::LinkFaults;
use grudge_testbed::store::lanes::LaneKind;
use grudge_workloads::generator::Worker;
use grudge_workloads::operation::Outcome;
use serde_json::Value;

use super::*;
use crate::runner::core::{Completion, Order};
use crate::runner::fake_register::{FakeRegister, RegisterBehaviour};
use crate::sim::tests::spec;

const NAMES: [&str; 3] = ["n1", "n2", "n3"];
/// The time that every operation takes.
const LATENCY: Duration = Duration::from_millis(50);
/// The time at which n2 reports to lead, and the run begins.
const READY: Duration = Duration::from_secs(1);

#[derive(Default)]
struct RegisterWorld {
    now: Duration,
    value: Value,
    is_down: [bool; 3],
    /// The events that are to come, oldest first.
    events: Vec<NodeEvent>,
    /// The operations in progress, each with the time of its end.
    calls: Vec<(Duration, Worker, Invocation)>,
    completions: Vec<Completion>,
}

impl World for RegisterWorld {
    fn names(&self) -> Vec<String> {
        NAMES.map(str::to_owned).to_vec()
    }

    fn now(&self) -> Duration {
        self.now
    }

    fn run_until(&mut self, limit: Duration) -> Result<()> {
        let times = self.events.iter().map(|event| event.at).chain(self.calls.iter().map(|(end, ..)| *end));
        self.now = times.fold(limit, Duration::min).max(self.now);
        Ok(())
    }

    fn take_events(&mut self) -> Vec<NodeEvent> {
        let due = self.events.partition_point(|event| event.at <= self.now);
        self.events.drain(..due).collect()
    }

    fn watch(&mut self, _: &[&Observation]) {}

    fn order(&mut self, worker: Worker, order: Order) {
        if let Order::Perform(invocation) = order {
            self.calls.push((self.now + LATENCY, worker, invocation));
        }
    }

    fn serve_clients(&mut self) {
        let due = self.calls.partition_point(|(end, ..)| *end <= self.now);
        for (_, worker, invocation) in self.calls.drain(..due) {
            let reached = !self.is_down[worker.0 % NAMES.len()];
            if reached && invocation.f == "write" {
                self.value = invocation.value;
            }

            let outcome = if reached { Outcome::ok(self.value.clone(), None) } else { Outcome::fail("refused") };
            let exchanges = Vec::new();
            self.completions.push(Completion {
                worker,
                outcome,
                error_kind: None,
                has_connected: reached,
                keeps_client: reached,
                reached,
                node: None,
                said: None,
                exchanges,
            });
        }
    }

    fn take_completions(&mut self) -> Vec<Completion> {
        take(&mut self.completions)
    }

    fn has_process(&self, node: usize) -> bool {
        !self.is_down[node]
    }

    fn leader(&self) -> Option<usize> {
        Some(1)
    }

    fn set_node(&mut self, node: usize, wanted: &NodeFaults) {
        self.is_down[node] = wanted.down.is_some();
    }

    fn set_links(&mut self, _: LinkFaults) {}

    fn heal(&mut self) {
        self.is_down.fill(false);
    }

    fn arm(&mut self, _: &FailpointStop) {}

    fn disarm(&mut self, _: &FailpointStop) {}

    fn reseed(&mut self, _: u64) {}
}

/// Runs a test with this script, in which n3 has an event two seconds after the beginning.
fn run_with(script: &str, kind: NodeEventKind) -> SimulatedRun {
    let role = |node, role| NodeEvent::new(READY, node, NodeEventKind::Role { role, detail: String::new() });
    let events = vec![
        role("n1", ObservedRole::Follower),
        role("n2", ObservedRole::Leader),
        role("n3", ObservedRole::Follower),
        NodeEvent::new(READY + Duration::from_secs(2), "n3", kind),
    ];

    let spec = spec(script);
    let setup = Setup {
        world: Box::new(RegisterWorld { events, ..RegisterWorld::default() }),
        workload: FakeRegister::new(RegisterBehaviour::Correct).workload(spec::to_std(spec.time)),
        scheduler: spec.scheduler(None, LeaderDiscovery::Known),
        leaders: LeaderDiscovery::Known,
    };
    play(&spec, setup, Study::default(), &|_| std::ops::ControlFlow::Continue(())).expect("the harness does not fail")
}

#[test]
fn a_log_line_triggers_a_fault_at_the_time_of_its_world() {
    let script = "script = [{ when = { log = 'compacting' }, fault = { kill = 'leader' }, hold = '1s' }]";
    let run = run_with(script, NodeEventKind::Logged("now compacting".to_owned()));
    assert_eq!(run.verdict(), Verdict::Valid);

    let fault = &run.schedule.faults[0];
    assert_eq!((fault.start, fault.stop), (2.0, Some(3.0)));
    assert_eq!(run.lanes.last(), Some(&LaneEvent::new(Duration::from_secs(2), "n3", LaneKind::Log, "now compacting")));

    let refused: Vec<_> = run.history.events.iter().filter(|event| event.kind == Kind::Fail).collect();
    assert!(!refused.is_empty() && refused.iter().all(|event| event.node.as_deref() == Some("n2")), "{refused:?}");
}

#[test]
fn a_crash_ends_the_run_and_is_judged_as_on_real_processes() {
    let crash = Crash {
        node: "n3".to_owned(),
        status: "exit code 3".to_owned(),
        code: Some(3),
        signal: None,
        killed: false,
        after: None,
        log: Vec::new(),
        last_words: None,
    };
    let run = run_with("", NodeEventKind::Crashed(Box::new(crash)));

    let record = |check: &str| run.judgements.iter().find(|record| record.checker == check);
    assert_eq!(record("processes").and_then(|record| record.anomaly.as_deref()), Some("crashed: exit code"));
    assert!(record("liveness").is_none(), "recovery is not demanded of a cluster that lacks a node");
    assert!(run.simulated <= READY + Duration::from_secs(2) + LATENCY, "{:?}", run.simulated);
}
