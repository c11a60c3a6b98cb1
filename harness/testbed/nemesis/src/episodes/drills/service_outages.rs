//! A script in which each node of an application meets each plain outage. No node there can stand in for another, so
//! faults of random minorities would leave most of these untried.

use std::time::Duration;

use grudge_cluster::fault::{Fault, FaultKind, PartitionFault, PartitionShape};

use crate::Trigger;
use crate::episodes::sketch::{SHORT_DOWNTIME, Sketch, named};

/// The time for which a node's answers are lost. All workers have sent a request by then, and few have given up.
const SILENCE: Duration = Duration::from_secs(1);

pub(super) fn draw(sketch: &mut Sketch<'_>) {
    let nodes: Vec<String> = (1..=sketch.palette.nodes).map(|id| format!("n{id}")).collect();
    let calm = Trigger::Calm(sketch.recovery());

    // After a kill, the kernel may still deliver what the process has written.
    let breaking = [FaultKind::Reset, FaultKind::Power, FaultKind::Kill].into_iter().find(|kind| sketch.has(*kind));

    for node in &nodes {
        // Afterwards it acts on locks and leases that have expired.
        if sketch.has(FaultKind::Pause) {
            let pause = sketch.fault_on(FaultKind::Pause, &named(node));
            sketch.push(calm.clone().into(), pause, sketch.palette.scale.ttl + SILENCE);
        }

        // It does what it is asked, but its connections break before any caller has heard so.
        let mut moment = calm.clone();
        if sketch.has(FaultKind::Partition) {
            sketch.push(moment.into(), muting(node, &nodes), SILENCE + SHORT_DOWNTIME);
            moment = Trigger::Previous(SILENCE);
        }
        if let Some(kind) = breaking {
            let fault = sketch.fault_on(kind, &named(node));
            sketch.push(moment.into(), fault, SHORT_DOWNTIME);
        }
    }
}

/// Returns the partition in which the other nodes hear nothing from this one.
fn muting(node: &String, nodes: &[String]) -> Fault {
    let cuts = nodes.iter().filter(|other| *other != node).map(|other| (other.clone(), [node.clone()].into()));
    PartitionFault(PartitionShape::Links(cuts.collect())).into()
}
