//! Generators that consist of others.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use grudge_checkers::history::Event;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::generate::{Gen, Scope};
use crate::generator::{Boxed, Generator, Next, Worker};
use crate::operation::Invocation;

pub(super) struct Mix {
    parts: Vec<MixedPart>,
    rng: ChaCha8Rng,
    /// The indexes of the parts in the order in which they are asked. It changes only after an operation, so that the
    /// number of questions without one does not influence the run.
    order: Vec<usize>,
}

struct MixedPart {
    weight: u64,
    generator: Boxed<Invocation>,
}

impl Mix {
    pub(super) fn new(parts: &[(u32, Gen)], scope: &mut Scope) -> Mix {
        let start =
            |(weight, part): &(u32, Gen)| MixedPart { weight: u64::from(*weight), generator: part.start(scope) };
        let parts: Vec<MixedPart> = parts.iter().map(start).collect();

        let mut mix = Mix { order: (0..parts.len()).collect(), parts, rng: scope.fork(0).rng };
        mix.shuffle();
        mix
    }

    /// Draws each place from the parts that are left, so that the weights also hold among those that have not ended.
    fn shuffle(&mut self) {
        let mut total: u64 = self.parts.iter().map(|part| part.weight).sum();
        for place in 0..self.order.len() {
            let mut ticket = self.rng.random_range(0..total);
            let mut drawn = place;
            while let Some(rest) = ticket.checked_sub(self.parts[self.order[drawn]].weight) {
                ticket = rest;
                drawn += 1;
            }

            self.order.swap(place, drawn);
            total -= self.parts[self.order[place]].weight;
        }
    }
}

impl Generator<Invocation> for Mix {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let mut soonest = Next::Done;
        for place in 0..self.order.len() {
            soonest = match (self.parts[self.order[place]].generator.next(now, worker), soonest) {
                (Next::Op(operation), _) => {
                    self.shuffle();
                    return Next::Op(operation);
                }
                (Next::At(one), Next::At(other)) => Next::At(one.min(other)),
                (Next::Done, sooner) | (Next::Wait, sooner @ Next::At(_)) | (sooner, _) => sooner,
            };
        }
        soonest
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.parts.iter_mut().for_each(|part| part.generator.update(now, worker, event));
    }
}

pub(super) struct Phases {
    /// The present phase and the later ones.
    phases: VecDeque<Boxed<Invocation>>,
    workers: usize,
    /// The workers for which the present phase has ended. A worker asks only when its operation has ended, too.
    done: BTreeSet<Worker>,
}

impl Phases {
    pub(super) fn new(phases: &[Gen], scope: &mut Scope) -> Phases {
        let phases = phases.iter().map(|phase| phase.start(scope)).collect();
        Phases { phases, workers: scope.workers, done: BTreeSet::new() }
    }
}

impl Generator<Invocation> for Phases {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let is_last = self.phases.len() == 1;
        let Some(phase) = self.phases.front_mut() else { return Next::Done };
        match phase.next(now, worker) {
            Next::Done if !is_last => {
                self.done.insert(worker);
            }
            next => return next,
        }

        if self.done.len() < self.workers {
            return Next::Wait;
        }
        self.phases.pop_front();
        self.done.clear();

        // No event will wake the workers that wait, so all are asked again.
        Next::At(now + Duration::from_nanos(1))
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        // A later phase may depend on what has happened before it.
        self.phases.iter_mut().for_each(|phase| phase.update(now, worker, event));
    }
}

/// A copy for each worker, which sees the events of that worker and of the nemesis.
pub(super) struct EachClient {
    template: Gen,
    scope: Scope,
    copies: BTreeMap<Worker, Boxed<Invocation>>,
}

impl EachClient {
    pub(super) fn new(template: Gen, scope: &mut Scope) -> EachClient {
        EachClient { template, scope: scope.fork(1), copies: BTreeMap::new() }
    }
}

impl Generator<Invocation> for EachClient {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        self.copies.entry(worker).or_insert_with(|| self.template.start(&mut self.scope)).next(now, worker)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let concerned = worker.map_or(Worker(0)..=Worker(usize::MAX), |worker| worker..=worker);
        self.copies.range_mut(concerned).for_each(|(_, copy)| copy.update(now, worker, event));
    }
}

pub(super) struct Sleep {
    time: Duration,
    end: Option<Duration>,
}

impl Sleep {
    pub(super) fn new(time: Duration) -> Sleep {
        Sleep { time, end: None }
    }
}

impl Generator<Invocation> for Sleep {
    fn next(&mut self, now: Duration, _: Worker) -> Next<Invocation> {
        let end = *self.end.get_or_insert(now.saturating_add(self.time));
        if now < end { Next::At(end) } else { Next::Done }
    }

    fn update(&mut self, _: Duration, _: Option<Worker>, _: &Event) {}
}
