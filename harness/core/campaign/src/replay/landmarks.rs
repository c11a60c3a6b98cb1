//! The script of a replay by landmarks. Its faults come earlier or later than they did, so their ends are tied to the
//! beginnings of the others: those that overlapped do so again, and those that followed each other still do.
//!
//! If a landmark does not occur, its fault comes a little later.

use std::time::Duration;

use grudge_testbed::nemesis::schedule::{ReplayTrigger, TargetMode};
use grudge_testbed::nemesis::{Schedule, Step, Trigger};

use super::injected::Injected;

/// A replay may be slower, so one in so many parts of the time until the last fault is added to it.
const SLOWDOWN_PART: u32 = 4;
/// The time that is added besides for each fault.
const SLACK: Duration = Duration::from_millis(250);

/// A script, and the length of a run in which all its faults can come.
pub(super) struct LandmarkScript {
    pub(super) steps: Vec<Step>,
    pub(super) time: Duration,
}

/// Returns the script for the injected faults of a run of that length.
pub(super) fn script(schedule: &Schedule, recorded_time: Duration) -> LandmarkScript {
    let faults = Injected::all(schedule);
    let last_start = faults.last().map(|last| last.fault.start_time()).unwrap_or_default();
    let delays = last_start / SLOWDOWN_PART + SLACK * faults.len() as u32;
    let time = recorded_time + Duration::from_secs(delays.as_secs_f64().ceil() as u64);

    let steps = schedule.script(ReplayTrigger::Landmarks, TargetMode::Drawn, time).into_iter().enumerate();
    let steps = steps.map(|(index, step)| {
        let step = after_earlier_faults(step, faults[index], &faults[..index]);
        until_later_faults(step, faults[index], &faults[index + 1..], time)
    });
    LandmarkScript { steps: steps.collect(), time }
}

/// Lets a fault wait for the end of those that had ended before it.
fn after_earlier_faults(step: Step, own: Injected<'_>, earlier: &[Injected<'_>]) -> Step {
    let start = own.fault.start_time();
    let ends = earlier.iter().map(|other| other.end_before(own));
    let Some(last_end) = ends.clone().flatten().max() else { return step };

    // A change of leader says nothing about an end that came after it.
    let is_tied_to_event = match step.when {
        Trigger::Leader { then, .. } => start.saturating_sub(then) >= last_end,
        _ => step.when.fires_at_node(),
    };
    if is_tied_to_event {
        return step;
    }

    let when = match own.fault.since.previous {
        _ if ends.clone().all(|end| end.is_some()) => Trigger::Calm(start - last_end),
        Some(waited) if matches!(step.when, Trigger::Leader { .. }) => Trigger::Previous(waited),
        _ => return step,
    };
    Step { when, within: None, anyway: step.until.is_some(), ..step }
}

/// Lets a fault last until the last of those has begun that began while it was in force.
fn until_later_faults(step: Step, own: Injected<'_>, later: &[Injected<'_>], limit: Duration) -> Step {
    let Some(hold) = step.hold.filter(|_| step.until.is_none()) else { return step };
    let end = own.fault.start_time() + hold;

    // It must never wait for a fault that waits for its end.
    let overlaps = |other: &&Injected<'_>| {
        own.end_before(**other).is_none() && (other.fault.start_time() < end || own.is_kept_until(**other))
    };
    let Some((skipped, last)) = later.iter().take_while(overlaps).enumerate().last() else { return step };

    let until = Trigger::Next { nth: skipped as u64 + 1, then: end.saturating_sub(last.fault.start_time()) };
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
    fn a_fault_that_ended_just_as_the_next_began_does_not_wait_for_that() {
        let steps = script_of(&[(1.0, 1, ""), (2.0, 1, "previous = '1s'")]).steps;
        assert_eq!((&steps[0].until, &steps[1].when), (&None, &Trigger::Calm(Duration::ZERO)));
    }

    #[test]
    fn a_kill_stays_inside_the_call_that_was_held_for_it() {
        let schedule = "[[fault]]\nstart = 1.0\nstop = 1.1\nhold = '900ms'\nuntil.next = 1\n\
                        when = { after = 'truncate' }\ndrawn.stall = 'here'\n\
                        [[fault]]\nstart = 1.1\nhold = '1s'\nwhen.previous = '100ms'\nsince.previous = '100ms'\n\
                        drawn.kill = 'all'";
        let steps = script(&toml::from_str(schedule).expect("a schedule"), Duration::from_secs(3)).steps;

        assert!(matches!(steps[0].until, Some(Trigger::Next { nth: 1, .. })), "{steps:?}");
        assert_eq!(steps[1].when, Trigger::Previous(Duration::from_millis(100)));
    }

    #[test]
    fn a_run_has_time_for_a_fault_that_came_at_its_end() {
        assert_eq!(script_of(&[(9.9, 1, "acknowledged = 900")]).time, Duration::from_secs(13));
    }
}
