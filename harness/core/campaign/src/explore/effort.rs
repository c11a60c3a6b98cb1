//! How a search spends its runs. All of it follows from what a run costs, and from whether it repeats exactly.
//!
//! A search with many runs can leave most things to chance. One with few has to aim them, and learn from each.

use std::ops::Range;
use std::time::Duration;

use grudge_lab::Cost;

use super::chance::Chance;
use super::queue::Lookahead;
use crate::shrink::attempts::MEASURING_SEEDS;

/// The length of a run in recoveries, each an election and a restart, so that it has room for several episodes.
const RECOVERIES: u32 = 20;
/// The limits of that length, however fast or slowly its system recovers.
const MIN_LENGTH: Duration = Duration::from_secs(10);
const MAX_LENGTH: Duration = Duration::from_secs(60);
/// A run lasts at least so many times as long as its start takes, which should be the smaller part of its time.
const LENGTH_IN_STARTS: u32 = 5;
/// The time that the operations of one of few runs may take.
const TIME_FOR_OPERATIONS: Duration = Duration::from_secs(4);
/// A run that ends early for the sake of that still has so many recoveries.
const MIN_RECOVERIES: u32 = 6;
/// The waiting of a run takes at most one in so many parts of the budget, so that even a short search has several runs.
const LONGEST_RUN_PART: u32 = 4;

/// Ranges of operations a second, with their weights.
pub(super) type Rates = &'static [(Range<u64>, u32)];

/// The rates of few runs. A low rate would not make them any cheaper.
const RATES_OF_FEW_RUNS: Rates = &[(15..45, 12), (45..135, 4), (135..400, 1)];

/// All that differs between a search in one world and one in another, apart from what a test may have there.
pub(super) struct Effort {
    cost: Cost,
    pub(super) lookahead: Lookahead,

    /// The length of the run without faults. The budget does not limit it.
    pub(super) healthy_run: Duration,
    /// The sources that leave their faults to chance get so many times their share.
    pub(super) weight_of_chance: u32,

    pub(super) rates: Rates,
    /// The same for a workload of a whole API, which has far more kinds of requests to combine.
    pub(super) api_rates: Rates,
    /// Long elections lower the rates by at most this factor, since operations still have to meet.
    pub(super) max_slowdown: f64,
    /// The number of operations after which a run ends, roughly.
    max_operations: Option<f64>,

    /// Runs that have a main workload.
    pub(super) main_workload: Chance,
    /// Set if some tests get spare workers, for a moment that many runs meet by chance.
    pub(super) has_spare_workers: bool,

    /// Set if a known symptom under other [circumstances](super::circumstances) is a further discovery.
    pub(super) tells_circumstances_apart: bool,
    /// The seeds with which it is tried whether the faults of a known defect cause another discovery, too.
    pub(super) grouping_seeds: u32,
    /// Set if each defect is explained by its [odds](crate::explain::odds), which takes hundreds of runs.
    pub(super) measures_odds: bool,
}

impl Effort {
    pub(super) fn new(cost: Cost, repeats_exactly: bool) -> Effort {
        let mut effort = if cost.is_low() { Effort::of_many_runs(cost) } else { Effort::of_few_runs(cost) };

        // Tests are drawn ahead only so that a search repeats on every machine.
        if !repeats_exactly {
            effort.lookahead = Lookahead::None;
        }
        effort
    }

    fn of_many_runs(cost: Cost) -> Effort {
        Effort {
            cost,
            lookahead: Lookahead::Batches,
            // A few hundred operations would end before the first snapshot.
            healthy_run: Duration::from_secs(30),
            weight_of_chance: 12,
            // Such a run costs by its operations, so each range gets about the same processor time.
            rates: &[(5..15, 16), (15..45, 18), (45..135, 6), (135..400, 1)],
            api_rates: &[(45..135, 2), (135..400, 1)],
            max_slowdown: 2.0,
            max_operations: None,
            // There are enough runs for the rest to go round all other workloads.
            main_workload: Chance::new(50, 100),
            has_spare_workers: false,
            tells_circumstances_apart: false,
            grouping_seeds: MEASURING_SEEDS,
            measures_odds: true,
        }
    }

    fn of_few_runs(cost: Cost) -> Effort {
        Effort {
            cost,
            lookahead: Lookahead::Growing,
            healthy_run: Duration::from_secs(3),
            weight_of_chance: 1,
            rates: RATES_OF_FEW_RUNS,
            api_rates: RATES_OF_FEW_RUNS,
            max_slowdown: 1.0,
            max_operations: cost.operations_within(TIME_FOR_OPERATIONS),
            // The other sources mostly have a main workload.
            main_workload: Chance::new(35, 100),
            has_spare_workers: true,
            tells_circumstances_apart: true,
            grouping_seeds: 0,
            measures_odds: false,
        }
    }

    /// Returns true if a run can afford only so many operations, and so needs a moderate rate.
    pub(super) fn limits_operations(&self) -> bool {
        self.max_operations.is_some()
    }

    /// Returns the length of a run with episodes, for a system that takes so long to recover.
    pub(super) fn usual_length(&self, recovery: Duration) -> Duration {
        let shortest = (LENGTH_IN_STARTS * self.cost.start).clamp(MIN_LENGTH, MAX_LENGTH);
        whole_seconds((RECOVERIES * recovery).clamp(shortest, MAX_LENGTH))
    }

    /// Returns the limit for the length of a run that only waits, in a search with this budget.
    pub(super) fn longest_idle(&self, budget: Duration) -> Duration {
        whole_seconds(self.cost.length_within(budget / LONGEST_RUN_PART)).max(Duration::from_secs(1))
    }

    /// Returns the limit for the length of any run with this rate, in a search with this budget.
    pub(super) fn longest(&self, rate: Option<f64>, recovery: Duration, budget: Duration) -> Duration {
        let by_budget = self.longest_idle(budget);
        let Some(operations) = self.max_operations else { return by_budget };

        let affordable = rate.map_or(0.0, |rate| operations / rate);
        let seconds = affordable.max((MIN_RECOVERIES * recovery).as_secs_f64()).ceil();
        Duration::from_secs(seconds as u64).min(by_budget)
    }
}

fn whole_seconds(time: Duration) -> Duration {
    Duration::from_secs(time.as_secs())
}

#[cfg(test)]
mod tests {
    use grudge_lab::World;
    use grudge_testbed::fault::BackendKind;

    use super::*;

    const RECOVERY: Duration = Duration::from_millis(300);

    /// A change of a declared cost changes the tests of every seed.
    #[test]
    fn the_lengths_of_runs_follow_from_their_cost() {
        let of = |backend: BackendKind| {
            let world = World::from(backend);
            let effort = Effort::new(world.cost(), world.repeats_exactly());
            let longest = effort.longest(Some(100.0), RECOVERY, Duration::from_secs(90));
            (effort.usual_length(RECOVERY).as_secs(), longest.as_secs(), effort.lookahead)
        };

        assert_eq!(of(BackendKind::Simulation), (10, u64::MAX, Lookahead::Batches));
        assert_eq!(of(BackendKind::Programs), (10, 8, Lookahead::Growing));
        assert_eq!(of(BackendKind::Processes), (25, 22, Lookahead::None));
    }

    #[test]
    fn a_world_of_another_kind_needs_no_rule_of_its_own() {
        let budget = Duration::from_secs(600);

        // Its time passes twenty times as fast as that of the machine, and no run repeats.
        let fast = Cost { start: Duration::ZERO, second: Duration::from_millis(50), operation: Duration::ZERO };
        let effort = Effort::new(fast, false);
        assert_eq!((effort.lookahead, effort.has_spare_workers), (Lookahead::None, false));
        assert_eq!(effort.longest(None, RECOVERY, budget), Duration::from_secs(3_000));

        // It boots machines, and emulates their processors.
        let slow = Cost {
            start: Duration::from_secs(90),
            second: Duration::from_secs(10),
            operation: Duration::from_millis(2),
        };
        let effort = Effort::new(slow, true);
        assert_eq!(effort.usual_length(RECOVERY), MAX_LENGTH);
        assert_eq!([20.0, 200.0].map(|rate| effort.longest(Some(rate), RECOVERY, budget).as_secs()), [15, 10]);
    }
}
