//! Leaves out the steps of a script that were not injected in a run.

use grudge_reports::FaultSpan;
use grudge_testbed::nemesis::{Step, unrolled};
use grudge_testbed::spec::TestSpec;

/// Returns a test without steps that its run has missed, if it has such steps. `faults` are those of the run.
pub(super) fn without(spec: &TestSpec, faults: &[FaultSpan]) -> Option<TestSpec> {
    let missed: Vec<bool> = faults.iter().map(|span| !span.was_in_force() && !span.unproven).collect();
    Some(TestSpec { script: shorter_script(&spec.script, &missed)?, ..spec.clone() })
}

/// Returns a test without the steps that began after its time in a longer run with these faults, if there were any.
pub(super) fn in_time(spec: &TestSpec, faults: &[FaultSpan]) -> Option<TestSpec> {
    let late: Vec<bool> = faults.iter().map(|span| span.start >= spec.time.as_secs_f64()).collect();
    Some(TestSpec { script: shorter_script(&spec.script, &late)?, ..spec.clone() })
}

/// `missed` has an entry for each step that the run has come to, with the repetitions written out.
fn shorter_script(script: &[Step], missed: &[bool]) -> Option<Vec<Step>> {
    let length = |script: &[Step]| unrolled(script).map_or(0, |steps| steps.len());
    let needed = missed.iter().rposition(|missed| !missed).map_or(0, |last| last + 1);

    let shorter = std::iter::successors(without_last_round(script), |script| without_last_round(script));
    if let Some(shorter) = shorter.take_while(|script| length(script) >= needed).last() {
        return Some(shorter);
    }

    // A step in the middle can only be told from its repetitions if there are none.
    let last_missed = missed.iter().rposition(|missed| *missed).filter(|_| length(script) == script.len())?;
    let others = script.iter().enumerate().filter(|(index, _)| *index != last_missed);
    Some(others.map(|(_, step)| step.clone()).collect::<Vec<_>>()).filter(|others| others.len() < script.len())
}

/// Takes the last repetition off a script, or its last step if that is not repeated.
fn without_last_round(script: &[Step]) -> Option<Vec<Step>> {
    let (last, earlier) = script.split_last()?;

    let mut shorter = earlier.to_vec();
    if last.times() > 1 {
        shorter.push(last.repeated(last.times() - 1));
    }
    Some(shorter)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kill(repeat: &str) -> Step {
        toml::from_str(&format!("when = {{ calm = '1s' }}\nfault = {{ kill = 'one' }}\n{repeat}")).expect("a step")
    }

    #[test]
    fn a_missed_repetition_lowers_the_number_of_rounds() {
        let shorter = shorter_script(&[kill("repeat = 4")], &[false, false, true, true]);
        assert_eq!(shorter, Some(vec![kill("repeat = 2")]));
    }

    #[test]
    fn a_shorter_test_loses_the_rounds_that_would_begin_after_its_end() {
        let at = |start: f64| {
            let span = serde_json::json!({ "kind": "kill", "drawn": "kill one", "start": start });
            serde_json::from_value(span).expect("a fault")
        };

        let time = jiff::SignedDuration::from_secs(5);
        let spec = TestSpec { time, script: vec![kill("repeat = 4")], ..crate::example_test() };
        let shorter = in_time(&spec, &[at(1.0), at(4.0), at(7.0), at(9.0)]);
        assert_eq!(shorter.map(|spec| spec.script), Some(vec![kill("repeat = 2")]));
    }

    #[test]
    fn a_round_that_has_begun_is_kept() {
        let script = [kill(""), kill("repeat = { times = 2, steps = 2 }")];
        assert_eq!(shorter_script(&script, &[false, false, false, true]), None);
    }

    #[test]
    fn a_missed_step_in_the_middle_is_left_out() {
        let script = [kill("hold = '1s'"), kill("hold = '2s'"), kill("hold = '3s'")];
        assert_eq!(shorter_script(&script, &[false, true, false]), Some(vec![script[0].clone(), script[2].clone()]));
    }
}
