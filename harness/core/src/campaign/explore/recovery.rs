//! The end of a run's first fault, and the recovery from it.

use std::time::Duration;

use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_testbed::nemesis::Schedule;

/// The times of a run from which a measuring run takes its results.
#[derive(Clone, Copy)]
pub(super) struct Recovery {
    /// The time at which the fault began to be undone: a node was started again, or its links were restored.
    pub(super) began: Duration,
    /// The time at which that was done, and a node that was started accepted clients.
    pub(super) accepted: Option<Duration>,
    /// The time of the first operation after that which succeeded at a node that the fault had hit.
    pub(super) served: Option<Duration>,
}

impl Recovery {
    /// Returns `None` if no fault has ended.
    pub(super) fn of(history: &History, schedule: &Schedule) -> Option<Recovery> {
        let stop = |kind| history.events.iter().find(|event| event.kind == kind && event.f.starts_with("stop-"));
        let began = time_of(stop(Kind::Invoke)?);
        let accepted = stop(Kind::Ok).map(time_of);

        let fault = schedule.faults.first().and_then(|first| first.done.as_ref());
        let victims = fault.map(|fault| fault.node_names()).unwrap_or_default();
        let is_at_victim = |event: &&Event| event.node.as_deref().is_some_and(|node| victims.contains(&node));

        let mut at_victims = successes(history).filter(is_at_victim).map(time_of);
        let served = accepted.and_then(|accepted| at_victims.find(|time| *time >= accepted));
        Some(Recovery { began, accepted, served })
    }

    /// Returns the time from the start of a node's process until it accepted clients.
    pub(super) fn start(self) -> Option<Duration> {
        Some(self.accepted? - self.began)
    }

    /// Returns the time from then until an operation succeeded there.
    pub(super) fn catch_up(self) -> Option<Duration> {
        Some(self.served? - self.accepted?)
    }
}

/// Returns the completions of the operations that have succeeded.
pub(super) fn successes(history: &History) -> impl Iterator<Item = &Event> {
    history.events.iter().filter(|event| event.kind == Kind::Ok && event.process != Process::Nemesis)
}

fn time_of(event: &Event) -> Duration {
    Duration::from_nanos(event.time)
}
