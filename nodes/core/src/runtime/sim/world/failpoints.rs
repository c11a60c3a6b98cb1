//! Armed failpoints, at which a replica is halted.

use std::collections::VecDeque;

use super::super::activity::ActivityKind;
use super::super::trace::TraceLine;
use super::World;
use crate::replica::failpoint::Failpoint;
use crate::replica::{NodeId, Replica, ReplicaEvent};

/// An armed failpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ArmedFailpoint {
    point: Failpoint,
    /// The node to halt; `None` for any.
    node: Option<NodeId>,
    /// The number of remaining hits, from 1: the node is halted at the last one.
    nth: u32,
}

/// Counts a hit of a failpoint for all matching entries. The first one whose count is complete is removed and returned.
pub(super) fn count_hit(armed: &mut Vec<ArmedFailpoint>, node: NodeId, point: Failpoint) -> Option<ArmedFailpoint> {
    let matches = |armed_point: &ArmedFailpoint| {
        armed_point.point == point && armed_point.node.is_none_or(|wanted| wanted == node)
    };
    for armed_point in armed.iter_mut().filter(|armed_point| matches(armed_point)) {
        armed_point.nth = armed_point.nth.saturating_sub(1);
    }

    let hit = armed.iter().position(|armed_point| matches(armed_point) && armed_point.nth == 0)?;
    Some(armed.remove(hit))
}

impl<R: Replica> World<R> {
    /// Arms a failpoint: the node, or any node, is halted at the `nth` hit from now (counted over all nodes if `node`
    /// is `None`). Earlier outputs take effect; later ones, including writes, are held back. The halt appears in
    /// [`take_notices`](World::take_notices), and the node is paused: [`resume`](World::resume) continues it exactly
    /// there, and a crash loses the held outputs. Each call halts one node once; if the node crashes before the halt,
    /// the failpoint stays armed.
    pub fn arm(&mut self, point: Failpoint, node: Option<NodeId>, nth: u32) {
        self.armed.push(ArmedFailpoint { point, node, nth: nth.max(1) });
    }

    /// Disarms a failpoint that was armed with the same arguments.
    pub fn disarm(&mut self, point: Failpoint, node: Option<NodeId>) {
        self.disarm_if(|armed_point| armed_point.point == point && armed_point.node == node);
    }

    /// Disarms all matching failpoints, including those that are queued in an outbox behind a write.
    pub(super) fn disarm_if(&mut self, is_selected: impl Fn(&ArmedFailpoint) -> bool) {
        self.armed.retain(|armed_point| !is_selected(armed_point));
        for process in self.nodes.iter_mut().filter_map(|node| node.process.as_mut()) {
            process.pending_failpoint = process.pending_failpoint.filter(|armed_point| !is_selected(armed_point));
        }
    }

    /// Halts a node at a failpoint that was armed when it was pushed, unless it was disarmed since.
    pub(super) fn halt(&mut self, at: usize, point: Failpoint) {
        let id = self.nodes[at].id;
        let Some(process) = &mut self.nodes[at].process else { return };
        if process.pending_failpoint.take().is_none() {
            let held = process.outbox.resume();
            return self.push(at, held);
        }

        process.stopped = Some(VecDeque::new());
        self.trace.note(self.now, Some(id), || TraceLine::Halted(point));
        self.activity.note(self.now, id, || ActivityKind::Reported(ReplicaEvent::Reached(point)));
        self.notices.push((self.now, id, ReplicaEvent::Reached(point)));
    }

    /// Rearms the failpoint of a node that crashed before it was halted.
    pub(super) fn rearm(&mut self, armed_point: Option<ArmedFailpoint>) {
        self.armed.extend(armed_point.map(|armed_point| ArmedFailpoint { nth: 1, ..armed_point }));
    }
}
