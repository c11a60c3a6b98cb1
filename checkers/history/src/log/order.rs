//! What happened before what in a log.

use super::causes::ResolvedCauses;
use super::store::{LoggedOp, NONE};
use super::{ClockOwner, Field, OperationLog, Timeline};
use crate::Kind;
use crate::order::{Edge, HappenedBefore, Interval, NEVER, OWN_CLOCK};

impl OperationLog {
    /// Returns the order of its operations if clocks differ by at most `skew` nanoseconds.
    #[doc(hidden)]
    pub fn happened_before(&self, skew: i64) -> HappenedBefore {
        self.order_with(self.cause_edges(), skew)
    }

    /// Takes `after` for a further column if it cannot have causes, given that the clocks agree.
    #[doc(hidden)]
    pub fn forget_false_causes(&mut self) {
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

        let of_clients = self.client_order(self.client_trust);
        let mut intervals = Vec::from_iter(self.nodes().map(interval));
        let of_hubs = Vec::from_iter(of_clients.hubs.iter().map(|hub| hub.interval(&intervals)));

        intervals.extend(of_hubs);
        edges.extend(of_clients.edges);
        HappenedBefore::new(intervals, skew, edges)
    }

    /// Gives each file a clock, unless a column names the clocks or each client has one.
    pub(super) fn name_clocks(&mut self, owner: Option<ClockOwner>) {
        let are_hosts = self.files.len() > 1 && !self.has_ops_across_files;
        if self.store.clocks.len() > 0 || !owner.map_or(are_hosts, |owner| owner == ClockOwner::File) {
            return;
        }

        self.has_assumed_clocks = owner.is_none();
        for file in &self.files {
            let clock = self.store.clocks.number(&file.name);
            file.ops.clone().for_each(|op| self.store.ops[op as usize].clock = clock);
        }
    }

    /// Returns true if each file was taken for one clock, although nobody has said so.
    #[doc(hidden)]
    pub fn has_assumed_clocks(&self) -> bool {
        self.has_assumed_clocks
    }

    /// Returns true if several clocks have timed the operations of one client, so that their order depends on the skew.
    #[doc(hidden)]
    pub fn has_roaming_client(&self) -> bool {
        let mut first_clocks = vec![None; self.clients.len()];
        let mut of_clients = self.ops().map(|op| self.op(op)).filter(|op| op.client != NONE);
        of_clients.any(|op| *first_clocks[op.client as usize].get_or_insert(op.clock) != op.clock)
    }

    /// Returns the name of a clock of its graph.
    #[doc(hidden)]
    pub fn clock_name(&self, clock: u32) -> String {
        match self.store.clocks.name(clock) {
            "" => self.client_name(clock).unwrap_or_else(|| "the rows without a clock".to_owned()),
            name => name.to_owned(),
        }
    }
}
