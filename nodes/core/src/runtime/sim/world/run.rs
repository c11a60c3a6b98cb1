//! The event loop of the simulation.

use std::time::Duration;

use super::super::options::OnViolation;
use super::super::violation::{Violation, ViolationKind};
use super::{MAX_VIOLATIONS, ProcessInput, SimEvent, World};
use crate::replica::{NodeId, Replica, Time};

impl<R: Replica> World<R> {
    /// Runs for a duration of virtual time.
    ///
    /// # Errors
    /// The first violation of an invariant, if violations end the run. All later calls return it, too.
    pub fn run_for(&mut self, duration: Duration) -> Result<(), Violation> {
        self.run_to(self.now + duration, |_| false)
    }

    /// Runs until [`take_arrivals`](World::take_arrivals) or [`take_notices`](World::take_notices) would return
    /// something, until an [awaited message](World::await_messages), or until that time.
    ///
    /// # Errors
    /// The first violation of an invariant, if violations end the run. All later calls return it, too.
    #[inline(never)]
    pub fn run_until_news(&mut self, limit: Time) -> Result<(), Violation> {
        self.run_to(limit, |world| !world.arrivals.is_empty() || !world.notices.is_empty() || world.activity.has_news)
    }

    /// Runs until the condition holds, which is checked after each event.
    ///
    /// # Errors
    /// A violation of liveness if `limit` passes first; `what` names the condition. A violation of an invariant, if
    /// violations end the run.
    pub fn run_until(
        &mut self,
        limit: Duration,
        what: &str,
        mut condition: impl FnMut(&World<R>) -> bool,
    ) -> Result<(), Violation> {
        let end = self.now + limit;
        let mut holds = false;
        self.run_to(end, |world| {
            holds = condition(world);
            holds
        })?;

        if holds {
            return Ok(());
        }

        let violation = self.violation(format!("liveness: not within {limit:?}: {what}"));
        self.violations.push(violation.clone());
        Err(violation)
    }

    fn run_to(&mut self, end: Time, mut done: impl FnMut(&World<R>) -> bool) -> Result<(), Violation> {
        self.check_violations()?;
        while !done(self) {
            if self.events.next().is_none_or(|next| next > end) {
                self.now = self.now.max(end);
                break;
            }
            self.advance();
            self.check_violations()?;
        }

        Ok(())
    }

    #[inline(never)]
    fn advance(&mut self) {
        if let Some((at, what)) = self.events.pop() {
            self.now = self.now.max(at);
            self.handle(what);
        }
    }

    fn handle(&mut self, what: SimEvent<R>) {
        match what {
            SimEvent::Deliver { from, to, message, bytes } => {
                // A cut is checked on arrival, so it also drops the messages that are in flight.
                if self.network.lets_through(from, to) {
                    self.deliver_input(self.index(to), ProcessInput::Message { from, message, bytes });
                }
            }
            SimEvent::Tick { node, incarnation, at } => {
                let place = self.index(node);
                let node = &self.nodes[place];

                // An earlier tick may have replaced this one.
                let awaited = node.process.as_ref().is_some_and(|process| process.tick == Some(at));
                if node.incarnation == incarnation && awaited {
                    self.deliver_input(place, ProcessInput::Tick);
                }
            }
            SimEvent::Synced { node, incarnation } => {
                // The fsync of an earlier incarnation says nothing about the writes of this one.
                // One that was cut short has returned already.
                let machine = self.node(node);
                if machine.incarnation == incarnation && machine.sync_ends == Some(self.now) {
                    self.synced(self.index(node));
                }
            }
            SimEvent::NextTurn(node) => self.work(self.index(node)),
            SimEvent::Connect(client) => self.accept_connection(client),
            SimEvent::Request { client, request } => self.deliver_request(client, request),
            SimEvent::HangUp(client) => self.clients.remove(client),
            SimEvent::Arrive(arrival) => self.deliver_to_client(*arrival),
            SimEvent::Fault => self.inject_random_fault(),
            SimEvent::Undo(undo) => self.undo(undo),
            // A test may have ended the faults earlier.
            SimEvent::Calm if self.chaos.is_none() => {}
            SimEvent::Calm => self.calm(),
        }
    }

    /// Returns the violation that has ended the run.
    fn check_violations(&self) -> Result<(), Violation> {
        match self.violations.first() {
            Some(first) if self.options.on_violation == OnViolation::End => Err(first.clone()),
            _ => Ok(()),
        }
    }

    pub(super) fn is_over(&self) -> bool {
        !self.violations.is_empty() && self.options.on_violation == OnViolation::End
    }

    /// Creates a violation that an observer, such as a client, has found just now. The world does not keep it.
    #[must_use]
    pub fn violation(&self, what: String) -> Violation {
        Violation {
            seed: self.seed,
            at: self.now,
            node: None,
            kind: ViolationKind::Property,
            what,
            trace: self.trace.text(),
        }
    }

    pub(super) fn record_violation(&mut self, node: Option<NodeId>, kind: ViolationKind, what: String) {
        if self.violations.len() < MAX_VIOLATIONS && !self.is_over() {
            let violation = Violation { node, kind, ..self.violation(what) };
            self.violations.push(violation);
        }
    }
}
