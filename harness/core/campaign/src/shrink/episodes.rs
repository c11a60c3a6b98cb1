//! Tests with fewer episodes than a run had. Those that repeat one episode fail more often than the run did, since each
//! repetition is another chance.

use std::iter;
use std::ops::Range;
use std::time::Duration;

use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::schedule::RecordedFault;
use grudge_testbed::nemesis::{Step, Trigger, episodes};
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;

use super::{Original, omissions, passes};

/// The number of the last episodes before the violation that are tried alone. Its damage may take a while to show.
const SUSPECTS: usize = 3;
/// An episode is repeated until a run is about this long, so that the start of its cluster is the smaller part.
const RUN_LENGTH: Duration = Duration::from_secs(15);
/// The most rounds with which an episode is tried.
const MAX_ROUNDS: usize = 5;
/// The time of a round beyond its faults.
const MARGIN: Duration = Duration::from_secs(1);

/// The faults of an episode that were injected.
struct Episode {
    steps: Vec<Step>,
    /// The time that they have taken, with the calm before them.
    length: Duration,
}

/// Returns the last episodes before the violation one by one, the latest first, and then all of them together.
pub(super) fn suspects(original: &Original<'_>) -> Vec<TestSpec> {
    let steps: Vec<Step> = original.early_faults().map(RecordedFault::as_drawn).collect();

    let mut first = 0;
    let mut all = Vec::new();
    for steps in episodes::split(&steps) {
        all.extend(Episode::of(steps, &original.schedule.faults[first..first + steps.len()]));
        first += steps.len();
    }

    // Only the search needs the file operations. An early end saves no time, since rivals wait for the runs that pass.
    let plain = TestSpec {
        script: Vec::new(),
        faults: Vec::new(),
        record_files: false,
        fail_fast: false,
        ..original.spec.clone()
    };
    let mut suspects: Vec<TestSpec> = all.iter().rev().take(SUSPECTS).map(|episode| episode.repeated(&plain)).collect();

    if all.len() != 1 {
        suspects.push(TestSpec { script: all.into_iter().flat_map(|episode| episode.steps).collect(), ..plain });
    }
    suspects
}

/// Keeps only the last episode, or removes a half or a quarter of them.
pub(super) fn fewer(test: &TestSpec) -> Vec<TestSpec> {
    let all: Vec<&[Step]> = episodes::split(&test.script).collect();
    let count = all.len();
    if count < 2 {
        return Vec::new();
    }

    let parts = |size: usize| (0..count).step_by(size).map(move |first| first..count.min(first + size));
    let cuts = iter::once(0..count - 1).chain(parts(count.div_ceil(2))).chain(parts(count.div_ceil(4)));

    let without = |cut: Range<usize>| [&all[..cut.start], &all[cut.end..]].concat().concat();
    passes::distinct(cuts).into_iter().map(|cut| TestSpec { script: without(cut), ..test.clone() }).collect()
}

impl Episode {
    /// Returns `None` if none of its faults has come to an end. `recorded` has the fault of each step.
    fn of(steps: &[Step], recorded: &[RecordedFault]) -> Option<Episode> {
        // A step at a fixed time could not be repeated.
        let mut steps = steps.to_vec();
        if let Trigger::At(time) = steps[0].when {
            steps[0].when = Trigger::Calm(time);
        }

        let calm = steps[0].calm().unwrap_or_default() + steps[0].gap.map_or(Duration::ZERO, |_| steps[0].patience());
        let end = recorded.iter().filter_map(|fault| fault.stop).reduce(f64::max)?;
        let length = calm + Duration::from_secs_f64((end - recorded[0].start).max(0.0)) + MARGIN;
        Some(Episode { steps: omissions::only_injected(steps, recorded), length })
    }

    /// Returns a test that has it in several rounds.
    fn repeated(&self, plain: &TestSpec) -> TestSpec {
        // A second wipe would be no first start, and would take the data of the clients.
        let has_wipe = self.steps.iter().any(|step| step.fault.kind() == FaultKind::Wipe);
        let most = if has_wipe { 1 } else { MAX_ROUNDS };

        let rounds = (RUN_LENGTH.div_duration_f64(self.length) as usize).clamp(1, most);
        let time = SignedDuration::from_secs((self.length.as_secs() + 1).cast_signed()) * rounds as i32;
        TestSpec { script: omissions::in_rounds(self.steps.clone(), rounds), time, ..plain.clone() }
    }
}

#[cfg(test)]
mod tests {
    use grudge_testbed::nemesis::Schedule;

    use super::*;
    use crate::example_test;

    /// Returns the suspects of kills of one second, each given by its start and its trigger.
    fn suspects_of(kills: &[(u32, &str)], moment: Option<f64>) -> Vec<TestSpec> {
        let entry = |(start, when): &(u32, &str)| {
            let times = format!("start = {start}.0\nstop = {}.0\nwhen = {{ {when} }}", start + 1);
            format!("[[fault]]\n{times}\ndrawn.kill = 'one'\ndone.kill.nodes = ['n1']\n")
        };

        let schedule: Schedule = toml::from_str(&kills.iter().map(entry).collect::<String>()).expect("a schedule");
        suspects(&Original { spec: &example_test(), schedule: &schedule, moment })
    }

    #[test]
    fn a_step_at_a_fixed_time_becomes_one_that_can_be_repeated() {
        let suspects = suspects_of(&[(1, "at = '1s'")], None);
        let [test] = suspects.as_slice() else { panic!("one episode is one suspect: {suspects:?}") };
        assert_eq!(test.script[0].calm(), Some(Duration::from_secs(1)));
        assert_eq!((omissions::rounds(&test.script), test.time.as_secs()), (5, 20));
    }

    #[test]
    fn two_distant_episodes_of_twelve_are_isolated_in_few_tries() {
        let step = |seconds| toml::from_str(&format!("when.calm = '{seconds}s'\nfault.kill = 'one'")).expect("a step");
        let guilty: [Step; 2] = [2, 8].map(step);

        let mut test = TestSpec { script: (1..=12).map(step).collect(), ..example_test() };
        let mut tries = 0;
        let mut fails = |candidate: &TestSpec| {
            tries += 1;
            guilty.iter().all(|step| candidate.script.contains(step))
        };
        while let Some(smaller) = fewer(&test).into_iter().find(&mut fails) {
            test = smaller;
        }

        assert_eq!(test.script, guilty);
        assert!(tries < 24, "{tries}");
    }

    #[test]
    fn the_last_episode_before_the_violation_is_the_first_suspect() {
        let kills = [(1, "calm = '1s'"), (4, "calm = '2s'"), (5, "previous = '1s'"), (9, "calm = '3s'")];
        let suspects = suspects_of(&kills, Some(7.0));
        assert_eq!(Vec::from_iter(suspects.iter().map(|test| test.script.len())), [2, 1, 3]);
    }
}
