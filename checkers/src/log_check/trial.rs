//! One check of a log, with one bound on the difference of its clocks.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::clocks::{self, Offsets, Solution, Times};
use super::{certainty, unknown, wording};
use crate::checker::Checker;
use crate::diagnosis::AnomalyName;
use crate::gate::{Assumptions, Canonical, Census, Criterion, OrderUse, Pass, TimeJump};
use crate::graph::{Bounds, Found, GAVE_UP, GraphSearch, HappenedBefore, Objects, OpId};
use crate::history::log::{LogError, OperationLog, Timeline};
use crate::history::{Event, History, Kind, Operation, Tape};
use crate::judgement::{Decider, HistoryHeader, Judgement, Linearization};
use crate::ladder::Level;
use crate::model::Named;
use crate::verdict::Verdict;
use crate::verify::Proof;

/// The most operations of which all orders are tried sooner than their clocks are solved for.
const MAX_TINY: usize = 16;
/// The least time for a first look at the order that any clocks would give.
const MIN_FIRST_LOOK: Duration = Duration::from_millis(20);

/// The operations on which a verdict rests.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// Those of the counterexample, in the order of their calls.
    pub(super) shown: Vec<OpId>,
    /// The relays through which those are ordered.
    pub(super) relays: Vec<OpId>,
    /// The legal orders that were found: one of all operations, or one for each key.
    pub(super) orders: Vec<Vec<OpId>>,
}

pub(super) struct Outcome {
    pub(super) judgement: Judgement,
    pub(super) name: Option<AnomalyName>,
    pub(super) evidence: Evidence,
    pub(super) proof: Option<Result<Proof, String>>,
    pub(super) lacks_values: bool,
    /// The offsets of the clocks under which it is valid, if it rests on those.
    pub(super) offsets: Option<Offsets>,
    /// False if the log was not fit to be checked.
    pub(super) is_searched: bool,
    /// True if its violation rests on a bound on the drift.
    pub(super) is_pinned: bool,
}

impl Outcome {
    pub(super) fn of(judgement: Judgement) -> Outcome {
        Outcome {
            judgement,
            name: None,
            evidence: Evidence::default(),
            proof: None,
            lacks_values: false,
            offsets: None,
            is_searched: false,
            is_pinned: false,
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.judgement.verdict == Verdict::Valid
    }

    pub(super) fn is_invalid(&self) -> bool {
        matches!(self.judgement.verdict, Verdict::Invalid { .. })
    }
}

#[derive(Clone, Copy)]
pub(super) struct Trial<'a> {
    pub(super) log: &'a OperationLog,
    pub(super) criterion: &'a Criterion,
    pub(super) assumptions: &'a Assumptions,
    pub(super) verifies: bool,
    /// As [`LogRequest::clock_drift`](super::LogRequest::clock_drift).
    pub(super) max_drift: Option<f64>,
}

/// A search on the graph, with what the gate has seen of the operations.
struct Prepared<'o> {
    search: GraphSearch<'o>,
    census: Census,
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

        Outcome { is_searched: true, ..self.criterion.checking(|| self.on_order(&order, bounds)) }
    }

    fn on_order(&self, order: &HappenedBefore, bounds: Bounds) -> Outcome {
        let has_intervals = !order.has_edges() && (order.skew == 0 || !order.has_shared_clocks());
        match self.criterion.profile().order {
            OrderUse::RealTime if has_intervals => self.on_loose(order, bounds),
            OrderUse::Nothing => self.on_timeline(&self.tight(order), bounds),
            OrderUse::Clients if order.skew == 0 && !self.log.has_causes() => {
                self.on_timeline(&self.tight(order), bounds)
            }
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
        let is_faithful = ignores_clients || !tight.splits_clients();
        let upper = self.on_timeline(&tight, bounds.share(share));

        let is_exact = order.skew == 0 && !order.has_edges() && is_faithful;
        if is_exact || upper.is_valid() && (is_faithful || prepared.is_none()) {
            return upper;
        }

        // With so few edges a search may not end, so it gets its full time only after the clocks.
        let first_look = bounds.share(share).within(MIN_FIRST_LOOK + began.elapsed());
        let lower = |bounds| ignores_clients.then(|| self.on_loose(order, bounds)).filter(Outcome::is_invalid);
        if let Some(lower) = lower(if is_tiny || prepared.is_none() { bounds.share(share) } else { first_look }) {
            return lower;
        }

        let Some(mut prepared) = prepared else {
            return match upper.is_invalid() && !is_faithful {
                true => self
                    .with_solved_clocks(order, bounds)
                    .unwrap_or_else(|| self.undecided(certainty::doubt(&upper.judgement.verdict, false))),
                false => self.if_certain(upper, &tight, order, bounds),
            };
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

    fn quickly(&self, prepared: &mut Prepared<'_>, order: &HappenedBefore, bounds: Bounds) -> Option<Outcome> {
        match prepared.search.quick(bounds.share(0.5)) {
            Found::Nothing => None,
            found => Some(self.conclude(found, prepared, order, bounds)),
        }
    }

    fn with_solved_clocks(&self, order: &HappenedBefore, bounds: Bounds) -> Option<Outcome> {
        // The search on the graph is the better one for edges alone.
        if order.skew == 0 && self.has_graph_search() {
            return None;
        }

        let times = Times::new(self.log, order);
        match clocks::solve(self, &times, bounds.share(0.8)) {
            Solution::Decided(outcome) => Some(*outcome),
            Solution::WithoutEdges(offsets) => self.on_corrected_order(&times, offsets, bounds),
            Solution::None => None,
        }
    }

    /// Searches a legal order on the graph, as it is under some offsets of the clocks.
    pub(super) fn on_corrected_order(&self, times: &Times<'_>, offsets: Offsets, bounds: Bounds) -> Option<Outcome> {
        let corrected = times.corrected_order(&offsets);
        let mut prepared = self.prepare(&corrected)?;

        let found = prepared.search.legal_order(bounds);
        let is_allowed = matches!(&found, Found::Order(ops) if times.order.allows(ops));
        is_allowed.then(|| Outcome { offsets: Some(offsets), ..self.conclude(found, &prepared, &corrected, bounds) })
    }

    /// Returns true if the criterion is linearizability, which a search on the graph can decide.
    pub(super) fn has_graph_search(&self) -> bool {
        matches!(self.criterion.checker(), None | Some(Checker::Linearizable(_) | Checker::Level(Level::Linearizable)))
    }

    pub(super) fn has_registers_on_graph(&self) -> bool {
        self.has_graph_search() && self.criterion.profile().has_registers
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
        if !outcome.is_invalid() || self.is_certain(&outcome, timeline, order) {
            return outcome;
        }

        let solved = self.with_solved_clocks(order, bounds);
        solved.unwrap_or_else(|| self.undecided(certainty::doubt(&outcome.judgement.verdict, true)))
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

    pub(super) fn on_timeline(&self, timeline: &Timeline<'_>, bounds: Bounds) -> Outcome {
        let named = self.criterion.needs_client_names().then(|| timeline.named());
        let tape = named.as_ref().map_or(timeline as &dyn Tape, |named| named);

        let pass = Pass::whole(self.criterion.clone(), tape, self.assumptions, &bounds.remaining());
        let lacks_values = pass.lacks_values();
        let mut judgement = pass.judgement;
        let proof = self.verify(timeline, &judgement);

        if timeline.splits_clients() && self.criterion.profile().order == OrderUse::Clients {
            judgement.notes.push("calls that a client had pending at once were taken to have no order".to_owned());
        }

        let ops_at = |order: &Linearization| order.order.iter().filter_map(|at| timeline.op_at(*at)).collect();
        let orders = judgement.orders.iter().map(ops_at).collect();
        let shown = wording::translate(&mut judgement, timeline, self.log);
        let evidence = Evidence { shown, orders, relays: Vec::new() };
        Outcome { name: pass.name, evidence, proof, lacks_values, ..Outcome::of(judgement) }
    }

    fn verify(&self, tape: &dyn Tape, judgement: &Judgement) -> Option<Result<Proof, String>> {
        let checker = self.criterion.checker().filter(|_| self.verifies)?;
        Some(checker.verify(&self.assumptions.parameters(), tape, judgement))
    }

    pub(super) fn undecided(&self, reason: String) -> Outcome {
        Outcome::of(unknown(reason, self.log))
    }

    /// Lets the model read all operations. None if the criterion is not linearizability, or the model cannot read one.
    fn prepare<'o>(&self, order: &'o HappenedBefore) -> Option<Prepared<'o>> {
        let parameters = self.assumptions.parameters();
        let count = self.log.ops().len();
        let (mut objects, knows_versions) = match self.criterion {
            Criterion::Checker(Checker::Linearizable(model)) => (model.objects(&parameters, count), false),
            Criterion::Checker(Checker::Level(Level::Linearizable)) => {
                (Named::CasRegister.objects(&parameters, count), true)
            }
            Criterion::Program(model) => (Objects::new(model.clone(), count), false),
            Criterion::Checker(_) => return None,
        };

        let no_events = History::default();
        let canonical = Canonical::new(&no_events, self.criterion, self.assumptions);
        let mut census = Census::default();
        let mut events = [Event::empty(), Event::empty()];

        for op in self.log.ops() {
            for (is_completion, event) in [false, true].into_iter().zip(&mut events) {
                self.log.fill(op, is_completion, event);
                if self.criterion.needs_client_names() {
                    self.log.name_client(op, event);
                }
                canonical.rename(event);
                census.push(event);
            }

            let [invoke, completion] = &events;
            objects.push(&Operation { invoke, completion: Some(completion), call: 0, ret: Some(1) }).ok()?;
        }

        // The search goes by the values alone.
        (!(knows_versions && census.has_versions()))
            .then(|| Prepared { search: GraphSearch::new(order, objects), census })
    }

    /// Turns the result of a search on the graph into a verdict.
    fn conclude(&self, found: Found, prepared: &Prepared<'_>, order: &HappenedBefore, bounds: Bounds) -> Outcome {
        let mut outcome = match found {
            Found::Order(ops) => self.of_order(ops),
            Found::Nothing => self.undecided(GAVE_UP.to_owned()),
            Found::Contradiction(ops) => self.of_contradiction(&ops, &prepared.search, order, bounds),
        };

        let mut header = HistoryHeader::default();
        header.read(&Event { extra: self.log.declarations().to_vec(), ..Event::empty() });
        outcome.judgement.operations = self.log.operation_count();
        outcome.judgement.notes.clear();

        let profile = self.criterion.profile();
        let judgement = self.criterion.confirm(outcome.judgement).with_reservations(Ok(()), header);
        let judgement = prepared.census.admit(judgement, &profile, self.assumptions);
        Outcome { judgement, lacks_values: prepared.census.lacks_values(&profile), ..outcome }
    }

    fn of_order(&self, ops: Vec<OpId>) -> Outcome {
        let mut judgement = Judgement::bare(Verdict::Valid, 0);
        judgement.deciders.insert(Decider::Graph, 1);

        // The independent implementation replays the order as a history without concurrency.
        let proof = self.verifies.then(|| {
            let timeline = Timeline::sequential(self.log, ops.iter().copied());
            let mut by_key: BTreeMap<Option<String>, Vec<usize>> = BTreeMap::new();
            let _ = timeline.play(&mut |event| {
                if event.kind == Kind::Invoke {
                    by_key.entry(event.key.clone()).or_default().push(event.index as usize);
                }
            });

            let orders = by_key.into_iter().map(|(key, order)| Linearization { key, order }).collect();
            self.verify(&timeline, &Judgement { orders, ..judgement.clone() })
        });

        let evidence = Evidence { orders: vec![ops], ..Evidence::default() };
        Outcome { evidence, proof: proof.flatten(), ..Outcome::of(judgement) }
    }

    fn of_contradiction(
        &self,
        ops: &[OpId],
        search: &GraphSearch<'_>,
        order: &HappenedBefore,
        bounds: Bounds,
    ) -> Outcome {
        let timeline = Timeline::loose(self.log, search.of_same_keys(ops).into_iter(), order.skew);

        // If the times alone show a violation of these keys, the checker of intervals has the better words for it.
        if self.criterion.profile().order == OrderUse::RealTime {
            let by_times = self.on_timeline(&timeline, bounds.share(0.05));
            if by_times.is_invalid() {
                return by_times;
            }
        }

        let events = timeline.pick(&timeline.positions(ops)).unwrap_or_default();
        let history = History { events };
        let mut operations = history.operations().unwrap_or_default();
        operations.sort_by_key(|operation| timeline.op_at(operation.invoke.index as usize));

        let mut judgement = Judgement::bare(Verdict::Invalid { witness: search.witness(ops, &operations) }, 0);
        judgement.deciders.insert(Decider::Graph, 1);
        let shown = wording::translate(&mut judgement, &timeline, self.log);

        let proof = self.verifies.then_some(Ok(Proof::Nothing));
        let relays = ops.iter().copied().filter(|node| !self.log.ops().contains(node)).collect();
        Outcome { evidence: Evidence { shown, relays, orders: Vec::new() }, proof, ..Outcome::of(judgement) }
    }
}
