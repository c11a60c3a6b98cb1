//! The script of a replay by landmarks. Its faults come earlier or later than they did, so their ends are tied to the
//! beginnings of the others: those that overlapped do so again, and those that followed each other still do.
//!
//! If a landmark does not occur, its fault comes a little later.

use std::time::Duration;

use grudge_testbed::nemesis::schedule::{RecordedFault, ReplayTrigger, TargetMode};
use grudge_testbed::nemesis::{Schedule, Step, Trigger};

/// A replay may be slower, so one in so many parts of the time until the last fault is added to it.
const SLOWDOWN_PART: u32 = 4;
/// The time that is added besides for each fault.
const SLACK: Duration = Duration::from_millis(250);

/// A script, and the length of a run in which all its faults can come.
pub(super) struct LandmarkScript {
    pub(super) steps: Vec<Step>,
    pub(super) time: Duration,
}

/// Returns the script for a schedule that has only injected faults, from a run of that length.
pub(super) fn script(schedule: &Schedule, recorded_time: Duration) -> LandmarkScript {
    let faults = &schedule.faults;
    let delays =
        faults.last().map(|last| last.start_time() / SLOWDOWN_PART + SLACK * faults.len() as u32).unwrap_or_default();
    let time = recorded_time + Duration::from_secs(delays.as_secs_f64().ceil() as u64);

    let steps = schedule.script(ReplayTrigger::Landmarks, TargetMode::Drawn, time).into_iter().enumerate();
    let steps = steps.map(|(index, step)| {
        let step = after_earlier_faults(step, &faults[index], &faults[..index]);
        until_later_faults(step, &faults[index], &faults[index + 1..], time)
    });
    LandmarkScript { steps: steps.collect(), time }
}

/// Lets a fault wait for the end of those that had ended before it.
fn after_earlier_faults(step: Step, fault: &RecordedFault, earlier: &[RecordedFault]) -> Step {
    let start = fault.start_time();
    let ends = earlier.iter().map(|other| other.stop_time().filter(|stop| *stop <= start));
    let Some(last_end) = ends.clone().flatten().max() else { return step };

    // A change of leader says nothing about an end that came after it.
    let is_tied_to_event = match step.when {
        Trigger::Leader { then, .. } => start.saturating_sub(then) >= last_end,
        _ => step.when.fires_at_node(),
    };
    if is_tied_to_event {
        return step;
    }

    let when = match fault.since.previous {
        _ if ends.clone().all(|end| end.is_some()) => Trigger::Calm(start - last_end),
        Some(waited) if matches!(step.when, Trigger::Leader { .. }) => Trigger::Previous(waited),
        _ => return step,
    };
    Step { when, within: None, anyway: step.until.is_some(), ..step }
}

/// Lets a fault last until the last of those has begun that began while it was in force.
fn until_later_faults(step: Step, fault: &RecordedFault, later: &[RecordedFault], limit: Duration) -> Step {
    let Some(hold) = step.hold.filter(|_| step.until.is_none()) else { return step };
    let end = fault.start_time() + hold;

    let overlapping = later.iter().take_while(|other| other.start_time() <= end);
    let Some((skipped, last)) = overlapping.enumerate().last() else { return step };

    let until = Trigger::Next { nth: skipped as u64 + 1, then: end - last.start_time() };
    Step { until: Some(until), hold: Some(limit), anyway: true, ..step }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the script for kills, each given by its start, its length in seconds, and its `since`.
    fn script_of(kills: &[(f64, u64, &str)]) -> LandmarkScript {
        let entry = |(start, hold, since): &(f64, u64, &str)| {
            let stop = start + *hold as f64;
            format!(
                "[[fault]]\nstart = {start:?}\nstop = {stop:?}\nhold = '{hold}s'\nwhen = {{ calm = '1s' }}\n\
                 drawn = {{ kill = 'one' }}\nsince = {{ {since} }}\n"
            )
        };
        let schedule = toml::from_str(&kills.iter().map(entry).collect::<String>()).expect("a schedule");
        script(&schedule, Duration::from_secs(10))
    }

    #[test]
    fn faults_that_began_together_do_so_again() {
        let steps = script_of(&[(3.0, 1, "acknowledged = 300"), (3.0, 1, "acknowledged = 300")]).steps;
        assert_eq!(steps[1].when, Trigger::Previous(Duration::ZERO));
    }

    #[test]
    fn a_fault_outlasts_the_beginning_of_one_that_waits_for_a_leader() {
        let steps = script_of(&[(1.0, 3, ""), (2.0, 1, "previous = '1s', leaders = 1, leader = '100ms'")]).steps;
        assert_eq!(steps[0].until, Some(Trigger::Next { nth: 1, then: Duration::from_secs(2) }));
    }

    #[test]
    fn a_fault_waits_for_the_end_of_one_that_it_followed() {
        let steps = script_of(&[(1.0, 3, ""), (6.0, 1, "previous = '5s', leaders = 1, leader = '4s'")]).steps;
        assert_eq!(steps[1].when, Trigger::Calm(Duration::from_secs(2)));
    }

    #[test]
    fn a_run_has_time_for_a_fault_that_came_at_its_end() {
        assert_eq!(script_of(&[(9.9, 1, "acknowledged = 900")]).time, Duration::from_secs(13));
    }
}
