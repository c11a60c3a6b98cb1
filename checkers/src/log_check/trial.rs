//! One check of a log, with one bound on the difference of its clocks.

use std::collections::BTreeMap;

use super::{certainty, unknown, wording};
use crate::checker::Checker;
use crate::diagnosis::AnomalyName;
use crate::gate::{Assumptions, Canonical, Census, Criterion, OrderUse, Pass};
use crate::graph::{Bounds, Found, GAVE_UP, GraphSearch, HappenedBefore, Objects, OpId};
use crate::history::log::{OperationLog, Timeline};
use crate::history::{Event, History, Kind, Operation, Tape};
use crate::judgement::{Decider, HistoryHeader, Judgement, Linearization};
use crate::ladder::Level;
use crate::model::Named;
use crate::verdict::Verdict;
use crate::verify::Proof;

/// The operations on which a verdict rests.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// Those of the counterexample, in the order of their calls.
    pub(super) shown: Vec<OpId>,
    /// The legal orders that were found: one of all operations, or one for each key.
    pub(super) orders: Vec<Vec<OpId>>,
}

pub(super) struct Outcome {
    pub(super) judgement: Judgement,
    pub(super) name: Option<AnomalyName>,
    pub(super) evidence: Evidence,
    pub(super) proof: Option<Result<Proof, String>>,
    pub(super) lacks_values: bool,
}

impl Outcome {
    fn is_valid(&self) -> bool {
        self.judgement.verdict == Verdict::Valid
    }

    fn is_invalid(&self) -> bool {
        matches!(self.judgement.verdict, Verdict::Invalid { .. })
    }
}

#[derive(Clone, Copy)]
pub(super) struct Trial<'a> {
    pub(super) log: &'a OperationLog,
    pub(super) criterion: &'a Criterion,
    pub(super) assumptions: &'a Assumptions,
    pub(super) verifies: bool,
}

/// A search on the graph, with what the gate has seen of the operations.
struct Prepared<'o> {
    search: GraphSearch<'o>,
    census: Census,
}

impl Trial<'_> {
    pub(super) fn run(&self, skew: i64, bounds: Bounds) -> Outcome {
        let log = self.log;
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

        let has_intervals = !order.has_edges() && (order.skew == 0 || !order.has_shared_clocks());
        match self.criterion.profile().order {
            OrderUse::RealTime if has_intervals => self.on_loose(&order, bounds),
            OrderUse::Nothing => self.on_timeline(&self.tight(&order), bounds),
            OrderUse::Clients if order.skew == 0 && !log.has_causes() => self.on_timeline(&self.tight(&order), bounds),
            OrderUse::Clients => {
                let tight = self.tight(&order);
                self.if_certain(self.on_timeline(&tight, bounds), &tight, &order)
            }
            _ => self.on_partial_order(&order, bounds),
        }
    }

    /// Tries the ways to a verdict, the cheapest first.
    fn on_partial_order(&self, order: &HappenedBefore, bounds: Bounds) -> Outcome {
        let ignores_clients = self.criterion.profile().order == OrderUse::RealTime;
        let mut prepared = self.prepare(order);
        if let Some(prepared) = &mut prepared {
            let found = prepared.search.quick(bounds.share(0.5));
            if !matches!(found, Found::Nothing) {
                return self.conclude(found, prepared, order, bounds);
            }
        }

        let share = if prepared.is_some() { 1.0 / 3.0 } else { 0.75 };
        let tight = self.tight(order);
        let is_faithful = ignores_clients || !tight.splits_clients();
        let upper = self.on_timeline(&tight, bounds.share(share));

        let is_exact = order.skew == 0 && !order.has_edges() && is_faithful;
        if is_exact || upper.is_valid() && (is_faithful || prepared.is_none()) {
            return upper;
        }

        let lower = ignores_clients.then(|| self.on_loose(order, bounds.share(share)));
        if let Some(lower) = lower.filter(Outcome::is_invalid) {
            return lower;
        }

        match prepared {
            Some(mut prepared) => self.conclude(prepared.search.thorough(bounds), &prepared, order, bounds),
            None if upper.is_invalid() && !is_faithful => {
                self.undecided(certainty::doubt(&upper.judgement.verdict, false))
            }
            None => self.if_certain(upper, &tight, order),
        }
    }

    /// Withdraws a violation that rests on an order which its timeline has made up.
    fn if_certain(&self, outcome: Outcome, timeline: &Timeline<'_>, order: &HappenedBefore) -> Outcome {
        let is_certain =
            || certainty::holds(self.log, order, timeline, &outcome.evidence.shown, &self.criterion.profile());
        match outcome.is_invalid() && !is_certain() {
            true => self.undecided(certainty::doubt(&outcome.judgement.verdict, true)),
            false => outcome,
        }
    }

    fn tight(&self, order: &HappenedBefore) -> Timeline<'_> {
        Timeline::tight(self.log, order).expect("the order has no cycle")
    }

    fn on_loose(&self, order: &HappenedBefore, bounds: Bounds) -> Outcome {
        self.on_timeline(&Timeline::loose(self.log, self.log.ops(), order.skew), bounds)
    }

    fn on_timeline(&self, timeline: &Timeline<'_>, bounds: Bounds) -> Outcome {
        let pass = Pass::whole(self.criterion.clone(), timeline, self.assumptions, &bounds.remaining());
        let lacks_values = pass.lacks_values();
        let mut judgement = pass.judgement;
        let proof = self.verify(timeline, &judgement);

        if timeline.splits_clients() && self.criterion.profile().order == OrderUse::Clients {
            judgement.notes.push("calls that a client had pending at once were taken to have no order".to_owned());
        }

        let ops_at = |order: &Linearization| order.order.iter().filter_map(|at| timeline.op_at(*at)).collect();
        let orders = judgement.orders.iter().map(ops_at).collect();
        let shown = wording::translate(&mut judgement, timeline, self.log);
        Outcome { judgement, name: pass.name, evidence: Evidence { shown, orders }, proof, lacks_values }
    }

    fn verify(&self, tape: &dyn Tape, judgement: &Judgement) -> Option<Result<Proof, String>> {
        let checker = self.criterion.checker().filter(|_| self.verifies)?;
        Some(checker.verify(&self.assumptions.parameters(), tape, judgement))
    }

    pub(super) fn undecided(&self, reason: String) -> Outcome {
        Outcome {
            judgement: unknown(reason, self.log),
            name: None,
            evidence: Evidence::default(),
            proof: None,
            lacks_values: false,
        }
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

        let evidence = Evidence { shown: Vec::new(), orders: vec![ops] };
        Outcome { judgement, name: None, evidence, proof: proof.flatten(), lacks_values: false }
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
        Outcome { judgement, name: None, evidence: Evidence { shown, orders: Vec::new() }, proof, lacks_values: false }
    }
}
