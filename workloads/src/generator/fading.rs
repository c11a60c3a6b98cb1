//! Load that fades during a long fault. Most operations only fail then, and each costs as much as a useful one.

use std::collections::BTreeSet;
use std::time::Duration;

use grudge_checkers::history::{Event, Kind, Process};

use super::{Generator, Next, Worker};

/// The time from one operation to the next once the load has faded.
const TRICKLE: Duration = Duration::from_secs(1);

/// The beginning or the end of the fault with this number.
pub(crate) enum FaultChange {
    Began(u64),
    Ended(u64),
}

impl FaultChange {
    pub(crate) fn of(event: &Event) -> Option<FaultChange> {
        let fault = event.value["fault"].as_u64().filter(|_| event.process == Process::Nemesis)?;
        match (event.kind, event.f.starts_with("start-")) {
            (Kind::Ok, true) => Some(FaultChange::Began(fault)),
            (Kind::Invoke, _) | (_, true) => None,
            (_, false) => Some(FaultChange::Ended(fault)),
        }
    }

    /// Updates the numbers of the faults that are in force.
    pub(crate) fn apply_to(self, faults: &mut BTreeSet<u64>) {
        match self {
            FaultChange::Began(fault) => faults.insert(fault),
            FaultChange::Ended(fault) => faults.remove(&fault),
        };
    }
}

/// Lets only one operation a second pass while a fault is in force, and none has begun or ended for a while.
pub(crate) struct Fading<G> {
    after: Duration,
    faults: BTreeSet<u64>,
    /// The time of the nemesis's last event.
    changed: Duration,
    last_operation: Duration,
    inner: G,
}

impl<G> Fading<G> {
    pub(crate) fn new(after: Duration, inner: G) -> Self {
        Fading { after, faults: BTreeSet::new(), changed: Duration::ZERO, last_operation: Duration::ZERO, inner }
    }
}

impl<T, G: Generator<T>> Generator<T> for Fading<G> {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<T> {
        let has_faded = !self.faults.is_empty() && now > self.changed + self.after;
        let due = self.last_operation + TRICKLE;
        if has_faded && now < due {
            return Next::At(due);
        }

        let next = self.inner.next(now, worker);
        if matches!(next, Next::Op(_)) {
            self.last_operation = now;
        }
        next
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        if event.process == Process::Nemesis {
            self.changed = now;
        }
        if let Some(change) = FaultChange::of(event) {
            change.apply_to(&mut self.faults);
        }
        self.inner.update(now, worker, event);
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::csv;

    use super::*;
    use crate::generator::Draw;

    const FAULT: &str = r#"time,process,type,f,value
0,nemesis,ok,start-kill,"{""fault"":1}"
0,nemesis,invoke,stop-kill,
"#;

    #[test]
    fn the_load_fades_during_a_fault_and_is_back_when_that_begins_to_end() {
        let (history, _) = csv::read(FAULT.as_bytes());
        let millis = Duration::from_millis;
        let mut fading = Fading::new(millis(2_000), Draw(|_| ()));

        fading.update(millis(0), None, &history.events[0]);
        let during = [1_900, 1_950, 2_100].map(|now| fading.next(millis(now), Worker(0)));
        assert_eq!(during, [Next::Op(()), Next::Op(()), Next::At(millis(2_950))]);

        fading.update(millis(2_200), None, &history.events[1]);
        assert_eq!(fading.next(millis(2_200), Worker(0)), Next::Op(()));
    }
}
