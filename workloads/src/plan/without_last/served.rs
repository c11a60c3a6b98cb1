//! Gives workers the main operations until their nodes serve them again.
//!
//! Each of them needs one success. But a system may serve reads while its writes hang for good. So a worker also waits
//! for each other operation that has ever succeeded in the run, as long as there is a chance that it is drawn again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};

use super::{OpenQuestion, Patience, Refusals};
use crate::generator::{Boxed, Generator, Next, Worker};
use crate::operation::{Declarations, Invocation};

/// After so many successes, a worker stops waiting for an operation that it has not drawn. That may belong to an earlier
/// phase of the plan.
const ENOUGH_SUCCESSES: u32 = 100;

/// The main operations, which two phases use in turn.
#[derive(Clone)]
pub(in crate::plan) struct Shared(Arc<Mutex<Main>>);

struct Main {
    generator: Boxed<Invocation>,
    /// None if the clients keep no such record. Each `fail` then counts as a refusal.
    refusals: Option<Refusals>,
    declarations: Declarations,
    /// The operations that have ever succeeded.
    served: BTreeSet<String>,
    /// The workers whose latest call to their node got no answer, with its operation.
    unanswered: BTreeMap<Worker, String>,
}

impl Main {
    /// Returns true if a call has succeeded, or the application has refused it.
    fn is_answer(&self, worker: Worker, event: &Event) -> bool {
        match &self.refusals {
            _ if event.kind == Kind::Ok => true,
            Some(refusals) => refusals.error_in(worker, event).is_some(),
            None => event.kind == Kind::Fail,
        }
    }

    fn note(&mut self, worker: Worker, event: &Event) {
        if event.kind == Kind::Invoke {
            self.refusals.iter().for_each(|refusals| refusals.forget(worker));
            return;
        }

        if event.kind == Kind::Ok && !self.served.contains(&event.f) {
            self.served.insert(event.f.clone());
        }

        // A local operation says nothing of the node, whether it succeeds or not.
        if self.declarations.is_local(&event.f) {
            return;
        }
        if self.is_answer(worker, event) {
            self.unanswered.remove(&worker);
        } else {
            self.unanswered.insert(worker, event.f.clone());
        }
    }
}

impl Shared {
    pub(in crate::plan) fn new(
        generator: Boxed<Invocation>,
        refusals: Option<Refusals>,
        declarations: Declarations,
    ) -> Shared {
        let main = Main { generator, refusals, declarations, served: BTreeSet::new(), unanswered: BTreeMap::new() };
        Shared(Arc::new(Mutex::new(main)))
    }

    fn main(&self) -> MutexGuard<'_, Main> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Generator<Invocation> for Shared {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        self.main().generator.next(now, worker)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let mut main = self.main();
        if let Some(worker) = worker {
            main.note(worker, event);
        }
        main.generator.update(now, worker, event);
    }
}

/// Ends for each worker once its node serves it again.
pub(in crate::plan) struct UntilServed {
    inner: Shared,
    patience: Patience,
    /// The workers that have made a call in this phase.
    workers: BTreeMap<Worker, Service>,
}

/// What one worker has got in this phase.
#[derive(Default)]
struct Service {
    /// The operations that have succeeded, or were refused once another had. A shop that is sold out is right to do that.
    answered: BTreeSet<String>,
    /// The operations that used to succeed, and whose last call got no answer.
    unanswered: BTreeSet<String>,
    successes: u32,
    /// True if one of its calls was not local.
    has_called_node: bool,
    /// The error of its last call, if the application is known to have refused that.
    refusal: Option<String>,
}

impl Service {
    fn has_succeeded(&self) -> bool {
        self.successes > 0
    }

    fn open_question(&self) -> Option<OpenQuestion> {
        if !self.has_succeeded() {
            return Some(
                self.refusal.clone().map_or(OpenQuestion::OutOfOperations, |error| OpenQuestion::Refused { error }),
            );
        }
        Some(OpenQuestion::Unanswered { operation: self.unanswered.first()?.clone() })
    }
}

impl UntilServed {
    pub(in crate::plan) fn new(inner: Shared, patience: Patience) -> UntilServed {
        UntilServed { inner, patience, workers: BTreeMap::new() }
    }

    /// Returns what a worker leaves open if it ends now.
    fn open_question(&self, worker: Worker) -> Option<OpenQuestion> {
        if let Some(service) = self.workers.get(&worker) {
            let question = service.open_question();
            if question.is_some() || service.has_called_node {
                return question;
            }
        }

        // Its script may have given its node up long ago, at a call that got no answer.
        let operation = self.inner.main().unanswered.get(&worker)?.clone();
        Some(OpenQuestion::NotRepeated { operation })
    }

    /// Returns true if a worker has nothing left to find out.
    fn has_seen_all(&self, service: &Service) -> bool {
        let has_drawn_all = service.answered.is_superset(&self.inner.main().served);
        service.unanswered.is_empty() && (has_drawn_all || service.successes >= ENOUGH_SUCCESSES)
    }

    fn next_step(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let end = self.patience.end(now);
        let service = self.workers.get(&worker);
        let is_served = service.is_some_and(Service::has_succeeded);
        let is_refused = service.is_some_and(|service| service.refusal.is_some());

        // A worker that gets no answers goes on, so that the runner finds out whether its node is slow or dead.
        if now >= end && (is_served || is_refused) {
            return Next::Done;
        }
        if is_served && service.is_some_and(|service| self.has_seen_all(service)) {
            return Next::Done;
        }

        match self.inner.next(now, worker) {
            // A worker must not wait for the end of a phase that the finished ones will never reach.
            Next::Wait if self.workers.values().any(Service::has_succeeded) => Next::Done,
            // Nor does one that is served wait for an operation that is due only after its time.
            Next::At(time) if time >= end && is_served => Next::Done,
            next => next,
        }
    }
}

impl Generator<Invocation> for UntilServed {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let next = self.next_step(now, worker);

        // For whatever reason a worker ends, what it has not found out is reported.
        if matches!(next, Next::Done)
            && let Some(question) = self.open_question(worker)
        {
            self.patience.give_up(question);
        }
        next
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.inner.update(now, worker, event);

        let Some(worker) = worker else { return };
        let main = self.inner.main();
        let is_local = main.declarations.is_local(&event.f);
        // A plan that has never needed a node cannot show less of one after the faults.
        if event.kind == Kind::Ok && main.served.iter().any(|name| !main.declarations.is_local(name)) {
            self.patience.note_success(is_local);
        }

        let service = self.workers.entry(worker).or_default();
        service.has_called_node |= !is_local;
        service.refusal = main.refusals.as_ref().and_then(|refusals| refusals.error_in(worker, event));

        if main.is_answer(worker, event) {
            service.successes += u32::from(event.kind == Kind::Ok);
            service.unanswered.remove(&event.f);
            if service.has_succeeded() {
                service.answered.insert(event.f.clone());
            }
            return;
        }

        // That includes a read that has timed out, which is a `fail`.
        if event.kind != Kind::Invoke && main.served.contains(&event.f) {
            service.unanswered.insert(event.f.clone());
        }
    }
}
