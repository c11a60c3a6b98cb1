//! One check of a log, with one bound on the difference of its clocks.

use std::time::{Duration, Instant};

use super::clocks::{self, Solution, Times};
use super::outcome::{Evidence, Outcome};
use super::{certainty, spans, unknown, wording};
use crate::gate::{Assumptions, Canonical, Criterion, OrderUse, Pass, TimeJump};
use crate::graph::{Bounds, HappenedBefore, OpId};
use crate::history::log::{EventTimes, LogError, OperationLog, Timeline, WithSessions};
use crate::history::{Event, History, Tape};
use crate::judgement::{Judgement, Linearization};
use crate::verify::Proof;

/// The most operations of which all orders are tried sooner than their clocks are solved for.
pub(super) const MAX_TINY: usize = 16;
/// The least time for a first look at the order that any clocks would give.
const MIN_FIRST_LOOK: Duration = Duration::from_millis(20);

#[derive(Clone, Copy)]
pub(super) struct Trial<'a> {
    pub(super) log: &'a OperationLog,
    pub(super) criterion: &'a Criterion,
    pub(super) assumptions: &'a Assumptions,
    pub(super) verifies: bool,
    /// As [`LogRequest::clock_drift`](super::LogRequest::clock_drift).
    pub(super) max_drift: Option<f64>,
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
            let places: Vec<String> = cycle.iter().rev().take(8).map(|op| log.place(*op)).collect();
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
        if self.searches_sequential_order()
            && let Some(outcome) = self.as_if_linearizable(order, bounds.share(0.3))
        {
            return outcome;
        }

        let has_intervals = !order.has_edges() && (order.skew == 0 || !order.has_shared_clocks());

        match self.criterion.profile().order {
            OrderUse::RealTime if has_intervals => self.on_loose(order, bounds),
            OrderUse::Nothing => self.on_timeline(&self.tight(order), bounds),
            // To follow an edge, a timeline may have to order calls of a client that have no order.
            OrderUse::Clients if order.skew == 0 && !order.has_edges() => self.on_timeline(&self.tight(order), bounds),
            OrderUse::Clients => {
                let tight = self.tight(order);
                self.if_certain(self.on_timeline(&tight, bounds), &tight, order, bounds)
            }
            _ => self.on_partial_order(order, bounds),
        }
    }

    /// Tries the ways to a verdict, the cheapest first.
    fn on_partial_order(&self, order: &HappenedBefore, bounds: Bounds) -> Outcome {
        let ignores_clients = self.criterion.profile().order == OrderUse::RealTime;
        let is_tiny = self.log.operation_count() <= MAX_TINY;
        let mut prepared = self.prepare(order);

        let needs_clocks = order.skew > 0 && !is_tiny && prepared.as_ref().is_some_and(|it| it.search.repeats_values());
        if let Some(outcome) =
            prepared.as_mut().filter(|_| !needs_clocks).and_then(|it| self.quickly(it, order, bounds))
        {
            return outcome;
        }

        let share = if prepared.is_some() { 1.0 / 3.0 } else { 0.75 };
        let began = Instant::now();
        let tight = self.tight(order);
        let upper = self.on_timeline(&tight, bounds.share(share));

        let is_exact = order.skew == 0 && !order.has_edges() && !upper.is_withdrawn();
        if upper.is_valid() || is_exact && spans::are_certain(self, order, &upper.evidence.shown) {
            return upper;
        }

        // With so few edges a search may not end, so it gets its full time only after the clocks.
        let first_look = bounds.share(share).within(MIN_FIRST_LOOK + began.elapsed());
        let lower = |bounds| ignores_clients.then(|| self.on_loose(order, bounds)).filter(Outcome::is_invalid);
        if let Some(lower) = lower(if is_tiny || prepared.is_none() { bounds.share(share) } else { first_look }) {
            return lower;
        }

        let Some(mut prepared) = prepared else {
            return self.if_certain(upper, &tight, order, bounds);
        };

        let shortcuts = || {
            let solved = self.with_solved_clocks(order, bounds.share(0.6));
            solved
                .or_else(|| needs_clocks.then(|| self.quickly(&mut prepared, order, bounds))?)
                .or_else(|| lower(bounds.share(share)))
        };
        let decided = (!is_tiny).then(shortcuts).flatten();
        decided.unwrap_or_else(|| self.conclude(prepared.search.thorough(bounds), &prepared, order, bounds))
    }

    pub(super) fn with_solved_clocks(&self, order: &HappenedBefore, bounds: Bounds) -> Option<Outcome> {
        // The search on the graph is the better one for edges alone.
        if order.skew == 0 && self.has_graph_search() {
            return None;
        }

        // Clocks that merely put a read before the last write remove the evidence, and do not show that nodes agree.
        if self.criterion.profile().is_of_last_reads {
            return self.as_if_linearizable(order, bounds.share(0.3));
        }

        let times = Times::new(self.log, order);
        match clocks::solve(self, &times, bounds.share(0.8)) {
            Solution::Decided(outcome) => Some(*outcome),
            Solution::WithoutEdges(offsets) => self.on_corrected_order(&times, offsets, bounds),
            Solution::None => None,
        }
    }

    /// Returns the call and the completion of an operation, by the name that the checker knows.
    pub(super) fn events(&self, op: OpId) -> [Event; 2] {
        let no_events = History::default();
        let canonical = Canonical::new(&no_events, self.criterion, self.assumptions);

        let mut events = self.log.events_of(op);
        events.iter_mut().for_each(|event| canonical.rename(event));
        events
    }

    /// Withdraws a violation that rests on an order which its timeline has made up, and tries other clocks instead.
    fn if_certain(&self, outcome: Outcome, timeline: &Timeline<'_>, order: &HappenedBefore, bounds: Bounds) -> Outcome {
        if outcome.is_withdrawn() {
            return self.with_solved_clocks(order, bounds).unwrap_or(outcome);
        }
        if !outcome.is_invalid() || self.is_certain(&outcome, timeline, order) {
            return outcome;
        }

        let decided = self.by_proven_client_order(order, bounds.share(0.2));
        let decided = decided.or_else(|| self.with_solved_clocks(order, bounds));
        decided.unwrap_or_else(|| self.undecided(certainty::doubt(&outcome.judgement.verdict)))
    }

    /// Looks for a violation between calls of a client that lie further apart than the skew, or that one clock has timed.
    /// A checker reports only its first violation, so one that is in doubt would hide those.
    fn by_proven_client_order(&self, order: &HappenedBefore, bounds: Bounds) -> Option<Outcome> {
        let profile = self.criterion.profile();
        if profile.order != OrderUse::Clients || !profile.allows_overlaps {
            return None;
        }

        let by_clocks = || self.on_timeline(&Timeline::apart_by_clocks(self.log), bounds);
        let by_skew = Some(self.on_loose(order, bounds.share(0.5))).filter(Outcome::is_invalid);
        by_skew.or_else(|| self.log.has_roaming_client().then(by_clocks).filter(Outcome::is_invalid))
    }

    /// Returns false for the operations of two clients, if the checker goes only by the order within each.
    pub(super) fn uses_order_of(&self, one: OpId, other: OpId) -> bool {
        self.log.op(one).client == self.log.op(other).client || self.criterion.profile().order != OrderUse::Clients
    }

    pub(super) fn is_certain(&self, outcome: &Outcome, timeline: &Timeline<'_>, order: &HappenedBefore) -> bool {
        certainty::holds(self, order, timeline, &outcome.evidence.shown)
    }

    fn tight(&self, order: &HappenedBefore) -> Timeline<'_> {
        Timeline::tight(self.log, order).expect("the order has no cycle")
    }

    fn on_loose(&self, order: &HappenedBefore, bounds: Bounds) -> Outcome {
        self.on_timeline(&Timeline::loose(self.log, self.log.ops(), order.skew), bounds)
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
        Outcome { withdrawn: outcome.evidence.shown, ..self.undecided(doubt) }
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
        Some(checker.verify(&self.assumptions.parameters(), tape, judgement))
    }

    pub(super) fn undecided(&self, reason: String) -> Outcome {
        Outcome::of(unknown(reason, self.log))
    }
}
