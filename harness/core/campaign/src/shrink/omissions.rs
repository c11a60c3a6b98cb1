//! A test without one of its parts: a step of its script, or an unusual setting. If the script repeats steps, it has to
//! repeat all of them as one group.

use grudge_testbed::nemesis::schedule::RecordedFault;
use grudge_testbed::nemesis::{Repeat, Step, Trigger};
use grudge_testbed::spec::TestSpec;

use super::passes;

/// A test without one of its parts.
pub(crate) struct Omission {
    /// That part, in words.
    pub(crate) part: String,
    pub(crate) test: TestSpec,
}

/// Leaves out each step in turn, and then each unusual setting.
pub(crate) fn of(test: &TestSpec) -> Vec<Omission> {
    let mut omissions = Vec::new();
    for (index, step) in test.script.iter().enumerate() {
        let mut steps = test.script.clone();
        remove_step(&mut steps, index);

        let script = in_rounds(steps, rounds(&test.script));
        omissions.push(Omission { part: step.to_string(), test: TestSpec { script, ..test.clone() } });
    }

    omissions.extend(of_settings(test));
    omissions
}

/// Leaves out each unusual setting in turn.
pub(crate) fn of_settings(test: &TestSpec) -> Vec<Omission> {
    let settings = TestSpec { script: Vec::new(), ..test.clone() };
    let omission = |plainer: TestSpec| Omission {
        part: settings.arguments_beyond(&plainer),
        test: TestSpec { script: test.script.clone(), ..plainer },
    };
    passes::plainer_options(&settings).into_iter().map(omission).collect()
}

/// Lists them as a pass does. The last comes first, since later steps may depend on earlier ones.
pub(super) fn candidates(test: &TestSpec) -> Vec<TestSpec> {
    of(test).into_iter().rev().map(|omission| omission.test).collect()
}

/// Returns how often a script takes its steps.
pub(super) fn rounds(script: &[Step]) -> usize {
    script.last().map_or(1, Step::times)
}

/// Returns the script that takes these steps so many times.
pub(super) fn in_rounds(mut steps: Vec<Step>, times: usize) -> Vec<Step> {
    let group = Repeat::Group { times, steps: steps.len() };
    if let Some(last) = steps.last_mut() {
        last.repeat = if times > 1 { Some(group) } else { None };
    }
    steps
}

/// Leaves out those steps whose faults a run has not injected. `recorded` has the fault of each step.
pub(super) fn only_injected(steps: Vec<Step>, recorded: &[RecordedFault]) -> Vec<Step> {
    assert_eq!(steps.len(), recorded.len(), "each step has its fault");
    keeping(steps, |index| recorded[index].done.is_some())
}

/// Keeps only the steps at some indices of a script without repetitions.
pub(crate) fn keeping(mut steps: Vec<Step>, is_kept: impl Fn(usize) -> bool) -> Vec<Step> {
    for index in (0..steps.len()).rev().filter(|index| !is_kept(*index)) {
        remove_step(&mut steps, index);
    }
    steps
}

/// Removes a step. If the next one counts from it, that takes over its wait.
fn remove_step(steps: &mut Vec<Step>, index: usize) {
    let removed = steps.remove(index);

    // A fault that ended with that step now ends with the one after it.
    for (earlier, step) in steps[..index].iter_mut().enumerate() {
        if let Some(Trigger::Next { nth, .. }) = &mut step.until {
            *nth -= u64::from(earlier as u64 + *nth > index as u64);
        }
    }

    if let Some(next) = steps.get_mut(index) {
        take_over_wait(next, removed);
    }
}

/// Lets a step wait for what the removed step before it has waited for, as far as one trigger can.
fn take_over_wait(next: &mut Step, removed: Step) {
    let Trigger::Previous(delay) = next.when else {
        next.gap = next.gap.or(removed.calm().filter(|_| next.when.fires_at_node()));
        return;
    };

    next.when = match (removed.calm(), removed.when) {
        (_, Trigger::Previous(wait)) => Trigger::Previous(wait + delay),
        (_, Trigger::At(time)) => Trigger::At(time + delay),
        (_, other) if delay.is_zero() => {
            next.gap = removed.gap;
            next.within = removed.within;
            other
        }
        (Some(calm), _) => Trigger::Calm(calm + delay),
        (None, _) => Trigger::Previous(delay),
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example_test;

    fn step(text: &str) -> Step {
        toml::from_str(text).expect(text)
    }

    #[test]
    fn the_other_steps_keep_their_rounds_and_their_waits() {
        let kill = "when = { calm = '1s' }\nfault = { kill = 'one' }\n";
        let pause = step("when = { previous = '2s' }\nfault = { pause = 'one' }");
        let test = TestSpec { script: in_rounds(vec![step(kill), pause], 3), ..example_test() };

        let omissions = of(&test);
        let alone = |text: &str| [step(&format!("{text}repeat = {{ times = 3, steps = 1 }}"))];
        assert_eq!(omissions[0].test.script, alone("when = { calm = '3s' }\nfault = { pause = 'one' }\n"));
        assert_eq!(omissions[1].test.script, alone(kill));
    }

    #[test]
    fn a_setting_is_named_by_its_flag() {
        let test = TestSpec { value_size: Some(500), ..example_test() };
        let omission = of(&test).pop().expect("it has an unusual setting");
        assert_eq!((omission.part.as_str(), omission.test), ("--value-size 500", example_test()));
    }
}
