//! The numbers of requests, and the record of those applied, so that each is applied only once.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::replica::NodeId;

/// The unique number of a request. It stays unique across restarts, because a replica makes the number of its
/// incarnation (its life) durable before it sends anything.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestId {
    /// The replica that received the request.
    pub node: NodeId,
    /// The incarnation of that replica.
    pub life: u64,
    /// The number of the request in that incarnation, from 1.
    pub seq: u64,
}

impl fmt::Debug for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.node, self.life, self.seq)
    }
}

/// The number of requests of one replica that may be applied out of order before the oldest gaps are closed.
const WINDOW: usize = 1024;

/// The applied requests. The network may duplicate a proposal on its way to the leader: then the log contains it twice,
/// and the second one is skipped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppliedRequests {
    newest: BTreeMap<NodeId, IncarnationRequests>,
}

/// The applied requests of the newest incarnation of a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct IncarnationRequests {
    life: u64,
    /// All requests up to this one were applied or never will be.
    floor: u64,
    /// The applied requests above the floor.
    above: BTreeSet<u64>,
}

impl AppliedRequests {
    /// Records a request. Returns false if it must not be applied (again).
    pub fn first_time(&mut self, id: RequestId) -> bool {
        let newest = self.newest.entry(id.node).or_default();
        if id.life > newest.life {
            *newest = IncarnationRequests { life: id.life, ..IncarnationRequests::default() };
        }

        // No client waits for a request of an earlier incarnation any more.
        if id.life < newest.life || id.seq <= newest.floor || !newest.above.insert(id.seq) {
            return false;
        }

        // A lost request leaves a gap for ever. Giving up on the oldest gap bounds the memory.
        if newest.above.len() > WINDOW
            && let Some(oldest) = newest.above.pop_first()
        {
            newest.floor = oldest;
        }

        // Requests that follow the floor without a gap need no entries of their own.
        while newest.above.remove(&(newest.floor + 1)) {
            newest.floor += 1;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(life: u64, seq: u64) -> RequestId {
        RequestId { node: NodeId(1), life, seq }
    }

    #[test]
    fn a_request_is_applied_once_in_whatever_order_it_comes() {
        let mut applied = AppliedRequests::default();
        for (life, seq, first) in [
            (1, 1, true),
            (1, 1, false),
            (1, 4, true),
            (1, 3, true),
            (1, 4, false),
            (1, 2, true),
            (1, 3, false),
            (1, 5, true),
            (2, 1, true),
            (1, 6, false),
            (2, 1, false),
        ] {
            assert_eq!(applied.first_time(id(life, seq)), first, "life {life}, request {seq}");
        }
    }

    #[test]
    fn old_gaps_are_closed() {
        let mut applied = AppliedRequests::default();
        for seq in (2..10_000).step_by(2) {
            assert!(applied.first_time(id(1, seq)), "request {seq}");
        }

        assert!(applied.newest[&NodeId(1)].above.len() <= WINDOW);
        assert!(!applied.first_time(id(1, 3)), "its gap was closed");
        assert!(applied.first_time(id(1, 9_997)), "its gap is recent");
    }
}
