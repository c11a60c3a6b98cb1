//! What the [strategies](super::strategy) know about a log, and what they have found out so far.

use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_history::log::Timeline;
use grudge_checkers_history::order::{HappenedBefore, OpId};
use grudge_checkers_linearizability::graph::{Bounds, Found};
use grudge_checkers_transactions::Promise;

use super::on_graph::Prepared;
use super::outcome::Outcome;
use super::strategy::StrategyName;
use super::trial::{MAX_TINY, Trial};
use super::{beliefs, certainty, cycles, spans, views};
use crate::checker::Checker;

/// The most operations of a log that can be checked many times over without a noticeable delay.
const MAX_SHORT: usize = 500;

/// The search for a verdict on a log with one known order.
pub(super) struct Inquiry<'a> {
    pub(super) trial: Trial<'a>,
    pub(super) profile: Profile,
    /// True if one sequence of events has exactly the order that the checker uses.
    pub(super) has_intervals: bool,
    /// True if values repeat and clocks differ, so that the guided search has to guess which write a read has found.
    pub(super) has_to_guess_sources: bool,
    order: &'a HappenedBefore,
    /// The search for a linearization, if that is what is asked.
    graph: Option<Prepared<'a>>,
    /// The result if no strategy decides.
    doubt: Option<Outcome>,
}

impl<'a> Inquiry<'a> {
    pub(super) fn new(trial: Trial<'a>, order: &'a HappenedBefore) -> Inquiry<'a> {
        let profile = trial.criterion.profile();
        let has_intervals = match profile.order {
            OrderUse::Nothing => true,
            OrderUse::RealTime => !order.has_edges() && (order.skew == 0 || !order.has_shared_clocks()),
            // To follow an edge, a timeline may have to order calls of a client that have no order.
            OrderUse::Clients | OrderUse::Both | OrderUse::Durations => !order.has_edges() && order.skew == 0,
        };

        let needs_graph = !has_intervals || profile.order != OrderUse::RealTime;
        let graph = needs_graph.then(|| trial.prepare(order)).flatten();

        let repeats_values = graph.as_ref().is_some_and(|graph| graph.search.repeats_values());
        let has_to_guess_sources = repeats_values && order.skew > 0 && trial.log.operation_count() > MAX_TINY;
        Inquiry { trial, profile, has_intervals, has_to_guess_sources, order, graph, doubt: None }
    }

    pub(super) fn has_graph(&self) -> bool {
        self.graph.is_some()
    }

    pub(super) fn is_tiny(&self) -> bool {
        self.trial.log.operation_count() <= MAX_TINY
    }

    pub(super) fn is_short(&self) -> bool {
        self.trial.log.operation_count() <= MAX_SHORT
    }

    /// Returns true if its checker goes by real time alone. A violation in longer intervals is then a real one, too.
    pub(super) fn goes_by_times(&self) -> bool {
        self.profile.order == OrderUse::RealTime
    }

    /// Returns true if the same holds for the order within each client, which is all that its checker uses.
    pub(super) fn goes_by_sessions(&self) -> bool {
        self.profile.order == OrderUse::Clients && self.profile.allows_overlaps
    }

    /// Returns true if its checker only asks whether one operation has returned before another was called. A view keeps
    /// nothing else, not even the order of two calls, so a violation that may rest on that is [tried again](Self::run).
    pub(super) fn allows_views(&self) -> bool {
        let is_recipe = matches!(self.trial.criterion.checker(), Some(Checker::Recipe(_)));
        self.goes_by_times() && !is_recipe && !self.has_graph()
    }

    /// Returns the level of its transactions, if cycles through real time violate that.
    pub(super) fn promise_of_cycles(&self) -> Option<Promise> {
        let Some(Checker::Transactions(promise)) = self.trial.criterion.checker() else { return None };
        (self.goes_by_times() && !self.is_undecided_anyway()).then_some(promise)
    }

    /// Returns true if other clocks may help. The orders of a tiny log are sooner tried one by one.
    pub(super) fn may_need_offsets(&self) -> bool {
        if self.has_graph() { !self.is_tiny() } else { !self.is_undecided_anyway() }
    }

    /// Returns true if the checker has given no verdict on the written times, for a reason of its own.
    pub(super) fn is_undecided_anyway(&self) -> bool {
        self.doubt.as_ref().is_some_and(|doubt| !doubt.is_withdrawn())
    }

    /// Returns the operations of the violation that is in doubt.
    fn suspects(&self) -> &[OpId] {
        self.doubt.as_ref().and_then(|doubt| doubt.withdrawn.as_deref()).unwrap_or_default()
    }

    /// Returns what a strategy finds, whether or not it can prove that.
    pub(super) fn run(&mut self, strategy: StrategyName, bounds: Bounds) -> Option<Outcome> {
        let outcome = self.find(strategy, bounds)?;
        let may_rest_on_calls = outcome.is_invalid() && self.profile.compares_calls;
        if !may_rest_on_calls || !certainty::is_order_of_calls_open(&self.trial, self.order, &outcome.evidence.shown) {
            return Some(outcome);
        }

        let mut certain = certainty::despite_order_of_calls(&self.trial, self.order, &outcome.evidence.shown, bounds);
        if certain.is_none() {
            certain = certainty::by_reads_of_one_clock(&self.trial, self.order, bounds);
        }
        if certain.is_none() {
            self.withdraw(outcome);
        }
        certain
    }

    fn find(&mut self, strategy: StrategyName, bounds: Bounds) -> Option<Outcome> {
        let Inquiry { trial, order, .. } = *self;
        let widened = || trial.on_timeline(&Timeline::loose(trial.log, trial.log.ops(), order.skew), bounds);

        match strategy {
            StrategyName::Intervals if self.goes_by_times() => Some(widened()),
            StrategyName::Intervals | StrategyName::WrittenTimes => self.on_written_times(bounds),
            StrategyName::WidenedTimes => Some(widened()),
            StrategyName::OwnClocks => Some(trial.on_timeline(&Timeline::apart_by_clocks(trial.log), bounds)),
            StrategyName::Views => views::refute(&trial, order, self.suspects(), bounds),
            StrategyName::Cycles => cycles::refute(&trial, order, self.promise_of_cycles()?),
            StrategyName::Beliefs => beliefs::refute(&trial, order, bounds),
            StrategyName::Offsets => trial.with_solved_clocks(order, bounds),
            StrategyName::Linearized => trial.as_if_linearizable(order, bounds),
            StrategyName::GuidedSearch => {
                let graph = self.graph.as_mut()?;
                let found = graph.search.quick(bounds);
                (!matches!(found, Found::Nothing)).then(|| trial.conclude(found, graph, order, bounds))
            }
            StrategyName::ExhaustiveSearch => {
                let graph = self.graph.as_mut()?;
                let found = graph.search.thorough(bounds);
                Some(trial.conclude(found, graph, order, bounds))
            }
            // It is tried after all others, since it may also overturn their `valid`.
            StrategyName::PinnedClocks => None,
        }
    }

    /// Returns the verdict on the written times, unless that may rest on an order which they only suggest. It is then
    /// kept as the doubt.
    fn on_written_times(&mut self, bounds: Bounds) -> Option<Outcome> {
        let Inquiry { trial, order, .. } = *self;
        let timeline = Timeline::tight(trial.log, order).expect("the order has no cycle");
        let outcome = trial.on_timeline(&timeline, bounds);

        let stands = match (outcome.is_invalid(), self.has_intervals) {
            (true, true) => spans::are_certain(&trial, order, &outcome.evidence.shown),
            (true, false) => !self.has_graph() && trial.is_certain(&outcome, &timeline, order),
            (false, true) => !outcome.is_withdrawn() || !self.profile.uses_real_time(),
            (false, false) => outcome.is_valid(),
        };
        if stands {
            return Some(outcome);
        }

        self.withdraw(outcome);
        None
    }

    /// Keeps an outcome that proves nothing as the doubt.
    fn withdraw(&mut self, outcome: Outcome) {
        self.doubt = Some(if outcome.is_invalid() {
            let doubt = self.trial.undecided(certainty::doubt(&outcome.judgement.verdict));
            Outcome { withdrawn: Some(outcome.evidence.shown), ..doubt }
        } else {
            outcome
        });
    }

    /// Returns the result if no strategy has decided.
    pub(super) fn into_doubt(self) -> Outcome {
        self.doubt.unwrap_or_else(|| self.trial.undecided("no strategy has decided it".to_owned()))
    }
}
