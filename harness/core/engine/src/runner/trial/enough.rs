//! Extends the main phase of a trial until it has shown enough, so that a slow system is tried as well as a fast one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use grudge_workloads::generator::{Boxed, Generator, Next, Overtime, Worker};
use grudge_workloads::operation::{FailureSigns, Invocation};

use super::TIMEOUT;

/// So many operations are enough if each kind among them has succeeded.
const MIN_OPERATIONS: usize = 20;
/// So many are enough in any case.
const MAX_OPERATIONS: usize = 100;
const MAX_OVERTIME: Duration = Duration::from_secs(60);

pub(super) struct UntilEnough {
    inner: Boxed<Invocation>,
    planned: Duration,
    /// Present until it is lowered to the time that was needed.
    overtime: Option<Overtime>,
    /// The time of each worker's last event.
    last_events: BTreeMap<Option<Worker>, Duration>,
    completed: usize,
    tried: BTreeSet<String>,
    succeeded: BTreeSet<String>,
}

impl UntilEnough {
    /// Wraps a generator that ends after `planned` and `overtime`.
    pub(super) fn new(inner: Boxed<Invocation>, planned: Duration, overtime: Overtime) -> UntilEnough {
        overtime.set(MAX_OVERTIME);
        let overtime = Some(overtime);
        UntilEnough {
            inner,
            planned,
            overtime,
            last_events: BTreeMap::new(),
            completed: 0,
            tried: BTreeSet::new(),
            succeeded: BTreeSet::new(),
        }
    }

    /// Counts a completion, and returns true if the trial has then shown enough.
    fn count(&mut self, completion: &Event, lasted: Duration) -> bool {
        self.completed += 1;
        self.tried.insert(completion.f.clone());
        if completion.kind == Kind::Ok {
            self.succeeded.insert(completion.f.clone());
        }

        // Whoever tries a client that hangs should not have to wait for it again and again.
        let signs = FailureSigns::of_call(completion.error.as_deref().unwrap_or_default(), lasted, TIMEOUT);
        let has_hung = completion.kind != Kind::Ok && signs.was_given_up();

        let wanted = if self.tried == self.succeeded { MIN_OPERATIONS } else { MAX_OPERATIONS };
        has_hung || self.completed >= wanted
    }
}

impl Generator<Invocation> for UntilEnough {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        self.inner.next(now, worker)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let invoked = self.last_events.insert(worker, now).unwrap_or(now);
        if event.kind != Kind::Invoke
            && self.count(event, now.saturating_sub(invoked))
            && let Some(overtime) = self.overtime.take()
        {
            overtime.set(now.saturating_sub(self.planned).min(MAX_OVERTIME));
        }
        self.inner.update(now, worker, event);
    }
}

#[cfg(test)]
mod tests {
    use grudge_workloads::generator::{Build, Sequence};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the length of a main phase in which an operation ends every half second, as `outcome` says for its number.
    fn length(outcome: impl Fn(u32) -> (&'static str, Option<&'static str>)) -> Duration {
        let overtime = Overtime::default();
        let mut main = UntilEnough::new(Sequence::new([]).boxed(), SECOND, overtime.clone());

        for number in 1..=200 {
            let (f, error) = outcome(number);
            let kind = if error.is_some() { Kind::Fail } else { Kind::Ok };
            let event = Event { kind, f: f.to_owned(), error: error.map(str::to_owned), ..Event::empty() };
            main.update(SECOND * number / 2, Some(Worker(0)), &event);
        }
        SECOND + overtime.get()
    }

    #[test]
    fn a_slow_system_gets_twenty_operations() {
        assert_eq!(length(|_| ("read", None)), 10 * SECOND);
    }

    #[test]
    fn a_kind_of_operation_that_has_only_failed_gets_further_chances() {
        assert_eq!(length(|number| ("cas", (number < 30).then_some("mismatch"))), 15 * SECOND);
        assert_eq!(length(|_| ("cas", Some("unsupported"))), 50 * SECOND);
    }

    #[test]
    fn a_timeout_ends_the_overtime() {
        let overtime = Overtime::default();
        let mut main = UntilEnough::new(Sequence::new([]).boxed(), SECOND, overtime.clone());

        main.update(SECOND, Some(Worker(0)), &Event::empty());
        main.update(SECOND + TIMEOUT, Some(Worker(0)), &Event { kind: Kind::Info, ..Event::empty() });
        assert_eq!(overtime.get(), TIMEOUT);
    }
}
