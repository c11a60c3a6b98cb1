//! One check of a log, with one bound on the difference of its clocks.

use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_core::judgement::{Judgement, Linearization};
use grudge_checkers_core::profile::OrderUse;
use grudge_checkers_history::log::{EventTimes, LogError, OperationLog, Timeline, WithSessions};
use grudge_checkers_history::order::{HappenedBefore, OpId};
use grudge_checkers_history::{Event, History, Tape};
use grudge_checkers_linearizability::graph::Bounds;
use grudge_checkers_linearizability::verify::Proof;

use super::clocks::{self, Solution, Times};
use super::inquiry::Inquiry;
use super::outcome::{Evidence, Outcome};
use super::strategy::{self, StrategyName};
use super::{certainty, unknown, wording};
use crate::gate::{Canonical, Criterion, Pass, TimeJump};

/// The most operations of which all orders are tried sooner than their clocks are solved for.
pub(super) const MAX_TINY: usize = 16;

#[derive(Clone, Copy)]
pub(super) struct Trial<'a> {
    pub(super) log: &'a OperationLog,
    pub(super) criterion: &'a Criterion,
    pub(super) assumptions: &'a Assumptions,
    pub(super) verifies: bool,
    /// As [`LogRequest::clock_drift`](super::LogRequest::clock_drift).
    pub(super) max_drift: Option<f64>,
    /// As [`LogRequest::only_strategy`](super::LogRequest::only_strategy).
    pub(super) only: Option<StrategyName>,
}

impl Trial<'_> {
    pub(super) fn run(&self, skew: i64, bounds: Bounds) -> Outcome {
        let log = self.log;
        if let Some(LogError::Whole(flaw)) = log.damage() {
            return self.undecided(flaw.clone());
        }
        if let Some(place) = log.time_jump().filter(|_| self.criterion.profile().uses_real_time()) {
            return self.undecided(TimeJump::reason(&place));
        }
        if let Some(damage) = log.damage() {
            let reason = "a log is not checked in part, since any missing row might explain a violation";
            return self.undecided(format!("the history is malformed ({damage}); {reason}"));
        }

        let mut order = log.happened_before(skew);
        if order.has_one_clock(order.ops()) {
            order.skew = 0;
        }

        // Only causes can contradict the clocks.
        if log.has_causes()
            && let Err(cycle) = Timeline::tight(log, &order)
        {
            let rows = cycle.iter().rev().filter(|node| log.has_node(**node));
            let places: Vec<String> = rows.take(8).map(|node| log.place(*node)).collect();
            return self.undecided(format!(
                "the causes contradict the times, by which each of these comes before the next and the last before the \
                 first: {}; if the clocks differ by more, `--clock-skew` says so",
                places.join(", ")
            ));
        }

        let outcome = self.criterion.checking(|| self.on_order(&order, bounds));
        Outcome { is_searched: true, ..outcome }
    }

    pub(super) fn on_order(&self, order: &HappenedBefore, bounds: Bounds) -> Outcome {
        strategy::decide(Inquiry::new(*self, order), bounds)
    }

    pub(super) fn with_solved_clocks(&self, order: &HappenedBefore, bounds: Bounds) -> Option<Outcome> {
        // The search on the graph is the better one for edges alone.
        if order.skew == 0 && self.has_graph_search() {
            return None;
        }
        self.with_offsets(&Times::new(self.log, order), bounds)
    }

    /// Searches for offsets of the clocks. A search on the graph then finds an order that keeps the edges, if need be.
    pub(super) fn with_offsets(&self, times: &Times<'_>, bounds: Bounds) -> Option<Outcome> {
        let may_need_graph = self.has_graph_search() && times.order.has_edges();

        match clocks::solve(self, times, if may_need_graph { bounds.half() } else { bounds }) {
            Solution::Decided(outcome) => Some(*outcome),
            Solution::WithoutEdges(offsets) => self.on_corrected_order(times, offsets, bounds),
            Solution::None => None,
        }
    }

    /// Returns the call and the completion of an operation, by the name that the checker knows.
    pub(super) fn events(&self, op: OpId) -> [Event; 2] {
        let no_events = History::default();
        let canonical = Canonical::new(&no_events, self.criterion, self.assumptions);

        let mut events = self.log.events_of(op);
        events.iter_mut().for_each(|event| canonical.rename_for_register(event));
        events
    }

    /// Returns false for the operations of two clients, if the checker goes only by the order within each.
    pub(super) fn uses_order_of(&self, one: OpId, other: OpId) -> bool {
        self.log.op(one).client == self.log.op(other).client || self.criterion.profile().order != OrderUse::Clients
    }

    pub(super) fn is_certain(&self, outcome: &Outcome, timeline: &Timeline<'_>, order: &HappenedBefore) -> bool {
        certainty::holds(self, order, timeline, &outcome.evidence.shown)
    }

    /// Runs the checker, which learns the session of each call if it goes by clients.
    pub(super) fn on_timeline(&self, timeline: &Timeline<'_>, bounds: Bounds) -> Outcome {
        let profile = self.criterion.profile();
        if self.criterion.needs_client_names() {
            return self.on_tape(&timeline.named(), timeline, bounds);
        }
        if !timeline.splits_clients() || !profile.uses_clients() && !profile.allows_overlaps {
            return self.on_tape(timeline, timeline, bounds);
        }

        let times = if profile.has_spans() { EventTimes::WithLeeway } else { EventTimes::OfTimeline };
        let outcome = self.on_tape(&WithSessions { timeline, times }, timeline, bounds);
        if !outcome.is_invalid() || profile.allows_overlaps {
            return outcome;
        }

        // The checker has taken overlapping calls in the order in which they began, which is only one possible order.
        let shows_all_clients = profile.shows_all || profile.order == OrderUse::Clients;
        if shows_all_clients && !timeline.splits_client_of(&outcome.evidence.shown) {
            return outcome;
        }

        let doubt = certainty::doubt_of_clients(&outcome, self.log);
        Outcome { withdrawn: Some(outcome.evidence.shown), ..self.undecided(doubt) }
    }

    /// Runs the checker on a tape of the events of a timeline.
    fn on_tape(&self, tape: &dyn Tape, timeline: &Timeline<'_>, bounds: Bounds) -> Outcome {
        let pass = Pass::whole(self.criterion.clone(), tape, self.assumptions, &bounds.remaining());
        let lacks_values = pass.lacks_values();
        let mut judgement = pass.judgement;
        let proof = self.verify(tape, &judgement);

        let ops_at = |order: &Linearization| order.order.iter().filter_map(|at| timeline.op_at(*at)).collect();
        let orders = judgement.orders.iter().map(ops_at).collect();
        let shown = wording::translate(&mut judgement, timeline, self.log);
        let evidence = Evidence { shown, orders, relays: Vec::new() };
        Outcome { name: pass.name, evidence, proof, lacks_values, ..Outcome::of(judgement) }
    }

    pub(super) fn verify(&self, tape: &dyn Tape, judgement: &Judgement) -> Option<Result<Proof, String>> {
        let checker = self.criterion.checker().filter(|_| self.verifies)?;
        Some(checker.verify_assuming(self.assumptions, tape, judgement))
    }

    pub(super) fn undecided(&self, reason: String) -> Outcome {
        Outcome::of(unknown(reason, self.log))
    }
}
