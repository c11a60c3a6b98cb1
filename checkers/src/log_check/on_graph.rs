//! The part of a check that decides linearizability on the graph of a log.

use std::collections::BTreeMap;

use grudge_checkers_core::judgement::{Decider, HistoryHeader, Judgement, Linearization};
use grudge_checkers_core::profile::OrderUse;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::log::Timeline;
use grudge_checkers_history::order::{HappenedBefore, OpId};
use grudge_checkers_history::{Event, History, Kind, Operation, Tape, by_number};
use grudge_checkers_linearizability::graph::{Bounds, Found, GAVE_UP, GraphSearch, Objects};
use grudge_checkers_linearizability::model::Named;
use grudge_checkers_linearizability::verify::Proof;

use super::clocks::{Offsets, Times};
use super::outcome::{Evidence, Outcome};
use super::trial::Trial;
use super::{UNASKED_TIME, wording};
use crate::checker::Checker;
use crate::gate::{Canonical, Census, Criterion};
use crate::ladder::Level;

/// A search on the graph, with what the gate has seen of the operations.
pub(super) struct Prepared<'o> {
    pub(super) search: GraphSearch<'o>,
    census: Census,
}

impl Trial<'_> {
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
        self.has_graph_search() && self.criterion.profile().has_registers()
    }

    /// Lets the model read all operations. None if the criterion is not linearizability, or the model cannot read one.
    pub(super) fn prepare<'o>(&self, order: &'o HappenedBefore) -> Option<Prepared<'o>> {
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
                canonical.rename_for_register(event);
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
    pub(super) fn conclude(
        &self,
        found: Found,
        prepared: &Prepared<'_>,
        order: &HappenedBefore,
        bounds: Bounds,
    ) -> Outcome {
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
            let by_times = self.on_timeline(&timeline, bounds.half().within(UNASKED_TIME));
            if by_times.is_invalid() {
                return by_times;
            }
        }

        let events = timeline.pick(&timeline.positions(ops)).unwrap_or_default();
        let history = History { events };
        let mut operations = history.operations().unwrap_or_default();
        by_number::sort(&mut operations, |operation| timeline.op_at(operation.invoke.index as usize));

        let mut judgement = Judgement::bare(Verdict::Invalid { witness: search.witness(ops, &operations) }, 0);
        judgement.deciders.insert(Decider::Graph, 1);
        let shown = wording::translate(&mut judgement, &timeline, self.log);

        let proof = self.verifies.then_some(Ok(Proof::Nothing));
        let relays = ops.iter().copied().filter(|node| !self.log.ops().contains(node)).collect();
        Outcome { evidence: Evidence { shown, relays, orders: Vec::new() }, proof, ..Outcome::of(judgement) }
    }
}
