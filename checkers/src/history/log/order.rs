//! What happened before what in a log.

use super::causes::ResolvedCauses;
use super::store::{LoggedOp, NONE};
use super::{Field, OperationLog, Timeline};
use crate::graph::{Edge, HappenedBefore, Interval, NEVER, OWN_CLOCK, OpId, Relation};
use crate::history::Kind;

impl OperationLog {
    /// Returns the order of its operations if clocks differ by at most `skew` nanoseconds.
    pub(crate) fn happened_before(&self, skew: i64) -> HappenedBefore {
        self.order_with(self.causes.edges.clone(), skew)
    }

    /// Takes `after` for a further column if it cannot have causes, given that the clocks agree.
    pub(crate) fn forget_false_causes(&mut self) {
        if self.has_false_causes() {
            self.forget_causes("it contradicts the times");
        }
    }

    /// Takes `after` for a further column, and warns of it.
    pub(super) fn forget_causes(&mut self, reason: &str) {
        self.causes = ResolvedCauses::default();
        self.unused_columns.extend([Field::Id, Field::After].map(|field| field.to_string()));
        self.notes.push(format!(
            "warning: `after` was not taken for causes, since {reason}; if it has causes, `--map after=after` says so"
        ));
    }

    pub(super) fn has_false_causes(&self) -> bool {
        self.has_doubtful_causes && self.has_causes() && Timeline::tight(self, &self.happened_before(0)).is_err()
    }

    /// Returns the order by times, by clients, and by these causes.
    pub(super) fn order_with(&self, mut edges: Vec<Edge>, skew: i64) -> HappenedBefore {
        // Unless the log names the clock, each client has one of its own.
        let named_clocks = self.store.clocks.len() as u32;
        let interval = |op: &LoggedOp| Interval {
            start: op.start,
            end: if op.outcome == Kind::Info { NEVER } else { op.end },
            clock: match (op.clock, op.client) {
                (NONE, client) if named_clocks > 0 || client == NONE => OWN_CLOCK,
                (NONE, client) => client,
                (clock, _) => clock,
            },
        };

        edges.extend(self.touching());
        HappenedBefore::new(self.store.ops.iter().map(interval).collect(), skew, edges)
    }

    /// Orders the operations of a client that begin at the very time at which its last one ended. Times cannot tell,
    /// but a client that never has two calls at once is taken to have none then, either.
    fn touching(&self) -> Vec<Edge> {
        let mut by_client = vec![Vec::new(); self.clients.len()];
        for op in self.ops().filter(|op| self.op(*op).client != NONE) {
            by_client[self.op(op).client as usize].push(op);
        }

        let times = |op: OpId| (self.op(op).start, self.op(op).end);
        let mut edges = Vec::new();
        for mut ops in by_client {
            // The end of an operation without an answer is when its client gave up, if the log has that.
            ops.retain(|op| self.op(*op).outcome != Kind::Info || self.op(*op).start < self.op(*op).end);
            ops.sort_by_key(|op| times(*op));
            if ops.windows(2).any(|pair| self.op(pair[0]).end > self.op(pair[1]).start) {
                continue;
            }

            ops.retain(|op| self.op(*op).outcome != Kind::Info);

            // Operations that took no time at the same moment have no order among them.
            let groups: Vec<&[OpId]> = ops.chunk_by(|one, other| times(*one) == times(*other)).collect();
            for (at, later) in groups.iter().enumerate() {
                let earlier = groups[..at].iter().rev().take_while(|it| self.op(it[0]).end == self.op(later[0]).start);
                for from in earlier.copied().flatten() {
                    let of_same_clock = later.iter().filter(|to| self.op(**to).clock == self.op(*from).clock);
                    edges.extend(of_same_clock.map(|to| Edge { to: *to, from: *from, relation: Relation::Process }));
                }
            }
        }
        edges
    }
}
