//! The restart that a system with `restart-after-disk-errors` gets after its last fault, as it would from its operator.
//!
//! It comes no sooner, since what a node acknowledges in between shows whether it has handled the error. It is in the
//! history but not in the schedule: a replay arrives at it in the same way.

use std::collections::BTreeSet;

use grudge_cluster::fault::{Fault, FaultKind, StopFault, Targets};
use grudge_system::System;

use super::Schedule;

/// Returns one stop for each node that needs it. They are made in turn, since a system need not survive an outage of
/// several nodes that its test has not asked for.
pub(super) fn stops(system: &System, schedule: &Schedule) -> Vec<Fault> {
    if !system.restart_after_disk_errors {
        return Vec::new();
    }

    let stop = |node: &str| {
        let usual = StopFault::usual(Targets::Nodes(vec![node.to_owned()]));
        StopFault { grace: usual.grace.max(system.patience), ..usual }.into()
    };
    nodes_with_disk_errors(schedule).into_iter().map(stop).collect()
}

/// Returns the nodes that have not gone down since their disks have last failed.
pub fn nodes_with_disk_errors(schedule: &Schedule) -> BTreeSet<&str> {
    let injected = || schedule.faults.iter().filter_map(|recorded| Some((recorded.done.as_ref()?, recorded)));
    let ends_processes = |kind: FaultKind| kind.about().keeps_down || kind == FaultKind::Restart;

    // A node that has gone down sooner may have started again while its disk still failed.
    let has_gone_down = |node: &str, after: f64| {
        let mut later = injected().filter(|(_, recorded)| recorded.start >= after);
        later.any(|(fault, _)| ends_processes(fault.kind()) && fault.node_names().contains(&node))
    };

    let mut nodes = BTreeSet::new();
    for (fault, recorded) in injected() {
        if matches!(fault, Fault::Disk(disk) if disk.trouble.can_kill()) {
            let end = recorded.stop.unwrap_or(f64::INFINITY);
            nodes.extend(fault.node_names().into_iter().filter(|node| !has_gone_down(node, end)));
        }
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nodes_that_have_not_been_down_since_their_disks_failed_are_restarted() {
        let record = |from: f64, until: f64, fault: &str| {
            format!("[[fault]]\nstart = {from:.1}\nstop = {until:.1}\nwhen.at = '0s'\ndrawn.{fault}\ndone.{fault}\n")
        };
        let records = [
            record(1.0, 3.0, "disk = { targets.nodes = ['n1', 'n2', 'n4'], trouble = 'full' }"),
            record(1.0, 3.0, "disk = { targets.nodes = ['n3'], trouble.slow = '1s' }"),
            record(1.5, 2.0, "kill.nodes = ['n1']"),
            record(4.0, 5.0, "kill.nodes = ['n2']"),
            record(6.0, 6.0, "restart = { targets.nodes = ['n4'], manner = 'rolling' }"),
        ];

        let schedule = toml::from_str(&records.concat()).expect("a schedule");
        assert_eq!(nodes_with_disk_errors(&schedule), ["n1"].into());
    }
}
