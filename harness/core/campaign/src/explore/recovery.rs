//! The recoveries from those faults of a run that no other has disturbed.

use std::ops::Range;
use std::time::Duration;

use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_testbed::fault::Fault;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::nemesis::schedule::RecordedFault;

use super::measurements::Measurements;
use super::timeline::Happening;

/// What has happened from the beginning of a fault in a healthy cluster until the next fault.
pub(super) struct Recovery {
    /// The fault as it was drawn.
    fault: Fault,
    /// The time from its beginning until a node became leader, if it was still in force then.
    election: Option<Duration>,
    /// The time at which it began to be undone: a node was started again, or its links were restored.
    began: Option<Duration>,
    /// The time at which that was done, and a node that was started accepted clients.
    accepted: Option<Duration>,
    /// The time of the first operation after that which succeeded at a node that the fault had hit.
    served: Option<Duration>,
}

impl Recovery {
    /// Returns one for each fault that began while no other was in force.
    pub(super) fn all(history: &History, schedule: &Schedule, timeline: &[Happening]) -> Vec<Recovery> {
        let faults: Vec<&RecordedFault> = schedule.faults.iter().filter(|fault| fault.done.is_some()).collect();
        let start = |fault: &&RecordedFault| Duration::from_secs_f64(fault.start);

        let mut recoveries = Vec::new();
        let mut calm_since = f64::NEG_INFINITY;
        for (index, fault) in faults.iter().enumerate() {
            if calm_since < fault.start {
                let times = start(fault)..faults.get(index + 1).map_or(Duration::MAX, start);
                let events = within(&history.events, &times, time_of);
                recoveries.push(Recovery::of(fault, events, within(timeline, &times, |happening| happening.at)));
            }
            calm_since = calm_since.max(fault.stop.unwrap_or(f64::INFINITY));
        }
        recoveries
    }

    fn of(fault: &RecordedFault, events: &[Event], timeline: &[Happening]) -> Recovery {
        let stop = |kind| events.iter().find(|event| event.kind == kind && event.f.starts_with("stop-")).map(time_of);
        let began = stop(Kind::Invoke);
        let accepted = stop(Kind::Ok);

        let victims = fault.done.as_ref().map(Fault::node_names).unwrap_or_default();
        let is_at_victim = |event: &&Event| event.node.as_deref().is_some_and(|node| victims.contains(&node));
        let mut at_victims = successes(events).filter(is_at_victim).map(time_of);
        let served = accepted.and_then(|accepted| at_victims.find(|time| *time >= accepted));

        let mut during = timeline.iter().take_while(|happening| began.is_none_or(|began| happening.at <= began));
        let elected = during.find(|it| it.is_election());
        let election = elected.map(|elected| elected.at - Duration::from_secs_f64(fault.start));
        Recovery { fault: fault.drawn.clone(), election, began, accepted, served }
    }

    pub(super) fn has_election(&self) -> bool {
        self.election.is_some()
    }

    /// Returns the times that it shows. Only the fault by which the system's elections are measured shows one.
    pub(super) fn measurements(&self, deposition: Option<&Fault>) -> Measurements {
        let is_restart = self.fault.kind().is_crash();
        let seconds = |from: Option<Duration>, to: Option<Duration>| Some(to?.checked_sub(from?)?.as_secs_f64());

        Measurements {
            start: seconds(self.began, self.accepted).filter(|_| is_restart),
            catch_up: seconds(self.accepted, self.served).filter(|_| is_restart),
            election: self.election.filter(|_| Some(&self.fault) == deposition).map(|time| time.as_secs_f64()),
            snapshot_every: None,
        }
    }
}

/// Returns the completions of the operations that have succeeded.
pub(super) fn successes(events: &[Event]) -> impl Iterator<Item = &Event> {
    events.iter().filter(|event| event.kind == Kind::Ok && event.process != Process::Nemesis)
}

/// Returns the items of these times, from a list that is sorted by time.
pub(super) fn within<'a, T>(items: &'a [T], times: &Range<Duration>, time: fn(&T) -> Duration) -> &'a [T] {
    let later = &items[items.partition_point(|item| time(item) < times.start)..];
    &later[..later.partition_point(|item| time(item) < times.end)]
}

pub(super) fn time_of(event: &Event) -> Duration {
    Duration::from_nanos(event.time)
}
