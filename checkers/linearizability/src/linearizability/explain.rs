//! Explains why a few operations have no linearization.
//!
//! The operations form a [history graph](crate::graph) of real-time and reads-from edges. The model adds the edges that
//! follow from it ([`forced`](crate::model::Model::forced)), until none is new or there is a cycle. The shortest
//! cycle is the explanation.

use std::collections::VecDeque;

use grudge_checkers_history::Operation;
use grudge_checkers_history::order::Relation;
use petgraph::visit::EdgeRef;

use super::selected_events::SelectedEvents;
use super::told_calls::{IllegalCall, ToldCall, ToldCalls};
use crate::graph::{Access, HistoryGraph};

/// The most operations among which a cycle is looked for, which takes cubic time.
const MAX_FOR_CYCLE: usize = 500;

/// A sentence for the user, and an operation that it mentions beside those of the counterexample.
pub(super) struct Explanation<'t> {
    pub(super) reason: String,
    pub(super) mentioned: Option<Operation<'t>>,
}

/// Returns the positions of the events that an explanation of these calls may mention.
pub(super) fn positions(told: &ToldCalls<'_>) -> Vec<u32> {
    let beside = (0..told.calls.len()).filter_map(|at| told.narrator.later_source(at)).map(|(source, _)| source);
    let selected = told.calls.iter().copied().chain(beside).map(|call| (call.start, call.ret));
    selected.chain(told.failed_writes.iter().copied()).flat_map(|(start, ret)| [start, ret]).collect()
}

/// Explains why these calls have no linearization. Their events are among the selected ones.
pub(super) fn explain<'t>(told: &ToldCalls<'_>, selected: &'t SelectedEvents) -> Explanation<'t> {
    let calls = told.calls.as_slice();
    let operations: Option<Vec<Operation<'t>>> = calls.iter().map(|call| selected.at(call.start, call.ret)).collect();
    let Some(operations) = operations else {
        let reason = "its operations have no legal order, but the history ended too early when it was read again";
        return Explanation { reason: reason.to_owned(), mentioned: None };
    };

    let happened = happened(calls);
    let explainer = Explainer { told, calls, happened, operations, selected };
    explainer.unproduced_value().unwrap_or_else(|| {
        // For texts, the state before the illegal call explains most.
        let in_turn = if told.holds_text { explainer.only_order() } else { None };
        let by_cycle = || explainer.cycle().map(|cycle| explainer.explain_cycle(&cycle));
        let reason = in_turn.or_else(by_cycle).unwrap_or_else(|| explainer.no_legal_order());

        match explainer.failed_source() {
            Some(failed) => {
                let write = format!("the failed write of {} by process {}", failed.invoke.value, failed.process());
                let reason = format!("{reason}; or else {write} ({}) has taken effect", failed.events());
                Explanation { reason, mentioned: Some(failed) }
            }
            None => Explanation { reason, mentioned: None },
        }
    })
}

/// Marks the calls that certainly happened: they returned, or one of these observed a value that only they can have
/// produced.
fn happened(calls: &[ToldCall]) -> Vec<bool> {
    let mut happened: Vec<bool> = calls.iter().map(|call| call.must).collect();
    loop {
        let sources = calls.iter().zip(&happened).filter(|(_, happened)| **happened).filter_map(|(call, _)| {
            let observed = call.observes?;
            let mut made = (0..calls.len()).filter(|&at| calls[at].produces == Some(observed));
            made.next().filter(|_| made.next().is_none())
        });

        let more: Vec<usize> = sources.filter(|&source| !happened[source]).collect();
        if more.is_empty() {
            return happened;
        }
        for source in more {
            happened[source] = true;
        }
    }
}

struct Explainer<'a, 't> {
    told: &'a ToldCalls<'a>,
    calls: &'a [ToldCall],
    /// True for the calls that certainly happened; nothing follows from the others.
    happened: Vec<bool>,
    /// The calls as operations of the history.
    operations: Vec<Operation<'t>>,
    selected: &'t SelectedEvents,
}

/// A step of a cycle: one operation comes before another.
#[derive(Clone, Debug)]
struct CycleStep {
    from: usize,
    to: usize,
    why: StepReason,
}

#[derive(Clone, Debug)]
enum StepReason {
    RealTime,
    ReadsFrom,
    Forced(String),
}

impl<'t> Explainer<'_, 't> {
    /// Explains an observation of a value that no call can have produced.
    fn unproduced_value(&self) -> Option<Explanation<'t>> {
        let data = self.told.data;
        let orphan = self.calls.iter().enumerate().find(|(at, call)| {
            let Some(datum) = call.observes else { return false };
            let made = |other: &ToldCall| other.produces == Some(datum) && other.start < call.end;
            let others = self.calls.iter().enumerate().filter(|(other, _)| other != at);
            let initial = self.told.initial == Some(datum);
            call.must && !initial && !others.map(|(_, other)| other).any(made)
        });

        let (at, call) = orphan?;
        let text = data.text(call.observes?);

        // A write that came too late or that failed shows the reader where the value came from.
        let later = self.told.narrator.later_source(at);
        let later = later.and_then(|(later, effect)| Some((self.selected.at(later.start, later.ret)?, effect)));
        let (rest, mentioned) = match (later, self.failed_write(&text, call.end)) {
            (_, Some(failed)) => {
                (format!("the {} of {text} by process {} had failed", failed.f(), failed.process()), Some(failed))
            }
            (Some((later, effect)), None) => (format!("{} only after that", describe(&later, &effect)), Some(later)),
            (None, None) => (format!("no operation invoked before it returned can have produced {text}"), None),
        };

        let reason = format!("{}, but {rest}", self.describe(at));
        Some(Explanation { reason, mentioned })
    }

    /// Finds a failed write that would explain the value which the last call has read: it was not over before any other
    /// call of the counterexample began.
    fn failed_source(&self) -> Option<Operation<'t>> {
        let read = self.calls.iter().max_by_key(|call| call.start)?;
        let text = self.told.data.text(read.observes?);
        let failed = self.failed_write(&text, read.end).filter(|failed| failed.f() == "write")?;

        let mut others = self.calls.iter().filter(|call| call.start != read.start);
        others.all(|call| failed.ret.is_some_and(|ret| ret > call.start as usize)).then_some(failed)
    }

    /// Finds the last failed write of this value that was invoked before that position.
    fn failed_write(&self, text: &str, before: u32) -> Option<Operation<'t>> {
        let earlier = self.told.failed_writes.iter().filter(|(start, _)| *start < before);
        let failed = earlier.filter_map(|&(start, ret)| self.selected.at(start, ret));
        let mut written = failed.map(|operation| (operation.invoke.value.to_string(), operation));
        written.rfind(|(written, _)| written == text).map(|(_, operation)| operation)
    }

    /// Finds the shortest cycle of operations that have to come before each other.
    fn cycle(&self) -> Option<Vec<CycleStep>> {
        if self.calls.len() > MAX_FOR_CYCLE {
            return None;
        }

        let mut steps = self.known_steps();
        loop {
            if let Some(cycle) = shortest_cycle(self.calls.len(), &steps) {
                return Some(cycle);
            }

            // There is no cycle yet, so the model derives further edges from the order that is known so far.
            let before = reachable(self.calls.len(), &steps);
            let forced = self.told.narrator.forced(&self.happened, &before);
            let new = forced.into_iter().filter(|forced| !before[forced.from][forced.to]);
            let count = steps.len();

            steps.extend(new.map(|forced| CycleStep {
                from: forced.from,
                to: forced.to,
                why: StepReason::Forced(forced.why),
            }));

            if steps.len() == count {
                return None;
            }
        }
    }

    /// Returns the real-time and reads-from edges of the history graph.
    fn known_steps(&self) -> Vec<CycleStep> {
        let mut graph = HistoryGraph::new(&self.operations);

        // The graph leaves failed calls out, so its numbers would not be those of the calls.
        if graph.graph().node_count() < self.calls.len() {
            return Vec::new();
        }

        let mut calls = self.calls.iter().zip(&self.happened);
        graph.add_reads_from(|_| {
            let Some((call, happened)) = calls.next() else { return Access::default() };
            let observes = call.observes.filter(|_| *happened);
            Access { produces: call.produces, observes }
        });

        let edges = graph.graph().edge_references().filter_map(|edge| {
            let from = edge.source().index();
            let to = edge.target().index();
            match edge.weight() {
                Relation::RealTime => Some(CycleStep { from, to, why: StepReason::RealTime }),
                Relation::ReadsFrom => Some(CycleStep { from, to, why: StepReason::ReadsFrom }),
                Relation::Process | Relation::Cause => None,
            }
        });

        // An observer of the initial value need not have read from a call that produced the same value.
        let initial = self.told.initial;
        let from_initial = |to: usize| initial.is_some() && self.calls[to].observes == initial;
        edges.filter(|step| !(matches!(step.why, StepReason::ReadsFrom) && from_initial(step.to))).collect()
    }

    fn explain_cycle(&self, cycle: &[CycleStep]) -> String {
        // The explanation is about the call that was made last.
        let last = (0..cycle.len()).max_by_key(|&at| self.calls[cycle[at].to].start).unwrap_or(0);
        let steps: Vec<&CycleStep> = (1..=cycle.len()).map(|at| &cycle[(last + at) % cycle.len()]).collect();
        let last_call = cycle[last].to;
        let (why, before) = match steps[..] {
            // The call is impossible by itself.
            [CycleStep { why: StepReason::Forced(why), .. }] => return format!("{}, {why}", self.describe(last_call)),
            [CycleStep { why: StepReason::Forced(why), .. }, CycleStep { from, why: StepReason::RealTime, .. }] => {
                (why, *from)
            }
            [
                CycleStep { why: StepReason::Forced(why), .. },
                CycleStep { why: StepReason::ReadsFrom, .. },
                CycleStep { from, why: StepReason::RealTime, .. },
            ] => (why, *from),
            // The cycle is walked from `last_call`: it comes before `to`, and `to` before it.
            [CycleStep { to, why: StepReason::Forced(one), .. }, CycleStep { why: StepReason::Forced(other), .. }]
                if one == other || self.replaced_the_same(last_call, *to) =>
            {
                let why = if one == other { one.clone() } else { self.explain_replaced_once(last_call) };
                return format!("{}, and {}; {why}", self.describe(last_call), self.describe(*to));
            }
            _ => {
                let chain: Vec<String> = steps.iter().map(|step| self.describe_step(step)).collect();
                let observes = |at: &usize| self.calls[*at].must && self.calls[*at].observes.is_some();
                let last = (0..self.calls.len()).filter(observes).max_by_key(|&at| self.calls[at].end);
                let last = last.unwrap_or(last_call);
                return format!("{}, and no order is legal: {}", self.describe(last), chain.join("; "));
            }
        };
        format!("{}, although {} before that began; {why}", self.describe(last_call), self.describe(before))
    }

    fn describe_step(&self, step: &CycleStep) -> String {
        let from = self.short(step.from);
        let to = self.short(step.to);
        match &step.why {
            StepReason::RealTime => format!("{from} returned before {to} was invoked"),
            StepReason::ReadsFrom => format!("{to} saw the result of {from}"),
            StepReason::Forced(why) => format!("{from} is before {to}, because {why}"),
        }
    }

    /// Explains a contradiction that is no cycle.
    fn no_legal_order(&self) -> String {
        if let Some(reason) = self.only_order() {
            return reason;
        }
        let start = self.told.narrator.initial_state();
        let descriptions: Vec<String> = (0..self.calls.len()).map(|at| self.describe(at)).collect();
        format!("initially {start}, and no order of these operations is legal: {}", descriptions.join("; "))
    }

    /// Describes the first illegal call and the state before it, if only one order is possible.
    fn only_order(&self) -> Option<String> {
        let in_turn = |pair: &[ToldCall]| pair[0].must && pair[0].end < pair[1].start;
        if !self.calls.windows(2).all(in_turn) {
            return None;
        }

        let IllegalCall { at, state } = self.told.narrator.first_illegal()?;
        let since = at.checked_sub(1).map_or("initially".to_owned(), |at| format!("after {}", self.describe(at)));

        // Calls behind the illegal one are needed only against an innocent explanation.
        let is_last = at + 1 == self.calls.len();
        let rest =
            if is_last { "" } else { "; the later operations rule out that a call of unknown outcome explains it" };
        Some(format!("{}, although {state} {since}{rest}", self.describe(at)))
    }

    /// True if both replaced the same value.
    fn replaced_the_same(&self, one: usize, other: usize) -> bool {
        let one = &self.calls[one];
        let other = &self.calls[other];
        let observed = one.observes;
        let both_produce = one.produces.is_some() && other.produces.is_some();
        observed.is_some() && observed == other.observes && both_produce
    }

    fn explain_replaced_once(&self, at: usize) -> String {
        let found = self.calls[at].observes;
        let found = found.map_or_else(String::new, |found| self.told.data.text(found).to_string());
        format!("{found} was there only once, so only one of them can have found it")
    }

    fn describe(&self, at: usize) -> String {
        describe(&self.operations[at], &self.told.narrator.effect(at))
    }

    fn short(&self, at: usize) -> String {
        format!("[process {}: {}]", self.operations[at].process(), self.told.narrator.effect(at))
    }
}

/// Describes an operation for the user: its process, its effect, its node and its events.
pub(super) fn describe(operation: &Operation<'_>, effect: &str) -> String {
    let node = operation.node().map_or_else(String::new, |node| format!(" at {node}"));
    format!("process {} {effect}{node} ({})", operation.process(), operation.events())
}

/// Searches breadth first from each operation, in the order of the edges, so that the result is deterministic.
fn shortest_cycle(count: usize, steps: &[CycleStep]) -> Option<Vec<CycleStep>> {
    let mut shortest: Option<Vec<CycleStep>> = None;
    for start in 0..count {
        let mut reached_by: Vec<Option<usize>> = vec![None; count];
        let mut queue = VecDeque::from([start]);
        while let Some(node) = queue.pop_front() {
            for (at, step) in steps.iter().enumerate().filter(|(_, step)| step.from == node) {
                if reached_by[step.to].is_none() {
                    reached_by[step.to] = Some(at);
                    queue.push_back(step.to);
                }
            }
        }

        // If the search came back to the start, the edges are followed backwards to collect the cycle.
        let Some(mut at) = reached_by[start] else { continue };
        let mut cycle = vec![steps[at].clone()];
        while steps[at].from != start {
            let Some(before) = reached_by[steps[at].from] else { break };
            at = before;
            cycle.push(steps[at].clone());
        }

        cycle.reverse();
        if shortest.as_ref().is_none_or(|shortest| cycle.len() < shortest.len()) {
            shortest = Some(cycle);
        }
    }

    shortest
}

/// Computes the transitive closure of the steps, by Warshall's algorithm.
fn reachable(count: usize, steps: &[CycleStep]) -> Vec<Vec<bool>> {
    let mut reach = vec![vec![false; count]; count];
    for step in steps {
        reach[step.from][step.to] = true;
    }

    for middle in 0..count {
        for from in 0..count {
            if reach[from][middle] {
                let onward = reach[middle].clone();
                reach[from].iter_mut().zip(onward).for_each(|(reached, onward)| *reached |= onward);
            }
        }
    }

    reach
}
