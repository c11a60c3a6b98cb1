//! The time before the first episode of a test. A node that has stored nothing yet can lose nothing.

use std::time::Duration;

use grudge_testbed::nemesis::episodes::TimeScale;
use grudge_testbed::nemesis::{Step, Trigger};
use grudge_testbed::spec::TestSpec;

use crate::explore::effort::Effort;

/// The operations after which a node has enough to lose, unless it takes its first snapshot later.
const MIN_OPERATIONS: u64 = 70;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum WarmUp {
    AtLeast(Duration),
    /// Where operations are costly, the first episode does not wait for a recovery, since there was no fault yet.
    Exactly(Duration),
}

impl WarmUp {
    pub(super) fn of(spec: &TestSpec, scale: TimeScale, effort: &Effort) -> WarmUp {
        let usual = Duration::from_secs(scale.recovery().as_secs() + 1);
        let Some(rate) = spec.rate.filter(|_| effort.limits_operations()) else { return WarmUp::AtLeast(usual) };

        let operations = scale.snapshot_every.unwrap_or_default().max(MIN_OPERATIONS);
        let needed = Duration::from_secs((operations as f64 / rate).ceil() as u64);
        if needed < usual { WarmUp::Exactly(needed) } else { WarmUp::AtLeast(usual) }
    }

    /// Changes the wait of the first step of a script.
    pub(super) fn apply_to(self, first: &mut Step) {
        match (self, &mut first.when, &mut first.gap) {
            (WarmUp::AtLeast(time), Trigger::Calm(wait), _) => *wait = time.max(*wait),
            (WarmUp::Exactly(time), Trigger::Calm(wait), _) | (WarmUp::Exactly(time), _, Some(wait)) => *wait = time,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use grudge_lab::World;
    use grudge_testbed::fault::BackendKind;

    use super::*;
    use crate::example_test;

    fn warm_up(backend: BackendKind, snapshot_every: Option<u64>) -> WarmUp {
        let seconds = Duration::from_secs;
        let scale = TimeScale { election: seconds(6), restart: seconds(4), ttl: seconds(2), snapshot_every };
        let effort = Effort::new(World::from(backend).cost(), true);
        WarmUp::of(&TestSpec { rate: Some(70.0), ..example_test() }, scale, &effort)
    }

    #[test]
    fn programs_that_recover_slowly_only_wait_for_their_first_snapshot() {
        assert_eq!(warm_up(BackendKind::Programs, Some(200)), WarmUp::Exactly(Duration::from_secs(3)));
    }

    #[test]
    fn nobody_waits_longer_than_a_recovery_for_a_snapshot() {
        assert_eq!(warm_up(BackendKind::Programs, Some(100_000)), WarmUp::AtLeast(Duration::from_secs(11)));
    }
}
