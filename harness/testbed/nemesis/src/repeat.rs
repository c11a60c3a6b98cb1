//! Repeated steps of a script.

use serde::{Deserialize, Serialize};

use super::{Step, Trigger};

/// The most steps that a script may have once its repetitions are written out.
const MAX_STEPS: usize = 2_000;

/// The repetition of steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged, deny_unknown_fields, expecting = "`repeat` is a number, or a table such as { times = 3, steps = 2 }")]
pub enum Repeat {
    /// One step is taken so many times in all.
    Step(usize),
    /// Several steps are.
    Group {
        /// The number of rounds in all.
        times: usize,
        /// The number of steps in a round: this one and those before it.
        steps: usize,
    },
}

impl Step {
    /// Returns how often it is taken, or the group that it ends.
    pub fn times(&self) -> usize {
        match self.repeat {
            None => 1,
            Some(Repeat::Step(times) | Repeat::Group { times, .. }) => times,
        }
    }

    /// Returns it with another number of rounds.
    pub fn repeated(&self, times: usize) -> Step {
        let repeat = match self.repeat {
            Some(Repeat::Group { steps, .. }) => Repeat::Group { times, steps },
            _ => Repeat::Step(times),
        };
        Step { repeat: if times > 1 { Some(repeat) } else { None }, ..self.clone() }
    }
}

/// Writes the repetitions of a script out.
///
/// # Errors
/// A sentence that names the step whose `repeat` is wrong.
pub fn unrolled(script: &[Step]) -> Result<Vec<Step>, String> {
    let mut all: Vec<Step> = Vec::new();
    // The place in `all` at which each step of the script begins. So a group repeats the repetitions inside it.
    let mut starts = Vec::new();

    for step in script {
        starts.push(all.len());
        all.push(Step { repeat: None, ..step.clone() });
        let (times, steps) = match step.repeat {
            None => continue,
            Some(Repeat::Step(times)) => (times, 1),
            Some(Repeat::Group { times, steps }) => (times, steps),
        };

        let wrong = |why: &str| Err(format!("`{step}`: {why}"));
        if times == 0 || !(1..=starts.len()).contains(&steps) {
            return wrong(&format!("`repeat` needs at least 1 time, and 1 to {} `steps`", starts.len()));
        }

        let round = all[starts[starts.len() - steps]..].to_vec();
        if round.iter().flat_map(Step::triggers).any(|trigger| matches!(trigger, Trigger::At(_))) {
            return wrong("a step with `at` cannot be repeated, since that time comes once: use `calm` or `previous`");
        }
        if round.len().saturating_mul(times - 1).saturating_add(all.len()) > MAX_STEPS {
            return wrong(&format!("with its repetitions, a script can have at most {MAX_STEPS} steps"));
        }
        for _ in 1..times {
            all.extend_from_slice(&round);
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds(steps: &[&str]) -> Result<String, String> {
        let script: Vec<Step> = steps.iter().map(|step| toml::from_str(step).expect(step)).collect();
        Ok(unrolled(&script)?.iter().map(|step| &step.fault.kind().name()[..1]).collect())
    }

    #[test]
    fn a_group_repeats_the_repetitions_inside_it() {
        let script = [
            "fault.reset = 'one'",
            "fault.kill = 'one'\nrepeat = 2",
            "fault.pause = 'one'\nrepeat = { times = 2, steps = 2 }",
        ];
        assert_eq!(kinds(&script), Ok("rkkpkkp".to_owned()));
    }

    #[test]
    fn a_repetition_that_cannot_be_made_is_refused() {
        for (repeat, why) in [
            ("repeat = 0", "at least 1 time"),
            ("repeat = { times = 2, steps = 2 }", "1 to 1 `steps`"),
            ("repeat = 9000000000000000000", "at most 2000 steps"),
            ("repeat = 2\nwhen.at = '1s'", "that time comes once"),
        ] {
            let error = kinds(&[&format!("fault.kill = 'one'\n{repeat}")]).expect_err(repeat);
            assert!(error.contains(why), "{error}");
        }
    }
}
