//! The faults and settings that a violation needs, and the sentences that say so.

use serde::{Deserialize, Serialize};

use super::{OtherEndings, Tries};

/// A part counts as needed if the runs without it would all have passed by luck with at most this chance.
const MAX_LUCK: f64 = 0.1;

/// A few runs cannot show that a test always fails, so it is taken to fail at most this often.
const MAX_SHARE: f64 = 0.75;

/// How often a test fails, and how often without each of its parts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Needs {
    /// The runs with all these parts.
    pub whole: Tries,
    /// The faults of the test, and then its unusual settings.
    pub parts: Vec<Need>,
    /// The other faults of the run, all of which the test does without.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The file of the test in the run's folder, if its faults are a smallest set. Otherwise each part was left out
    /// while all others stayed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<String>,
    /// For simulated programs: the odds of the run itself, the more telling curve first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub curves: Vec<super::Curve>,
}

/// A fault or a setting of a test, with the runs without it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Need {
    /// The fault or the setting, in words.
    pub part: String,
    /// The kind of the fault, if it is one of a smallest set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The runs without it.
    pub without: Tries,
    /// The runs without it that were not valid for another reason. Those without a verdict are not among `without`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub others: Option<OtherEndings>,
    /// Faults with each of which in its place the test has failed, too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub instead: Vec<Substitute>,
}

/// A fault that can take the place of another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Substitute {
    /// The fault, in words.
    pub part: String,
    /// Its kind.
    pub kind: String,
    /// The further faults that have to come with it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub with: Vec<String>,
}

impl Needs {
    /// Returns true if there was no time for a run without any part.
    pub fn is_untried(&self) -> bool {
        self.left_out.is_empty() && self.parts.iter().all(|need| need.without.runs == 0 && need.others.is_none())
    }

    /// Returns true if some part was not left out often enough to tell whether it is needed.
    pub fn has_undecided_part(&self) -> bool {
        self.parts.iter().any(|need| need.without.failed == 0 && need.without.runs < self.whole.runs_beyond_luck())
    }

    /// Returns a line about the whole, and one for each part.
    pub(crate) fn lines(&self) -> Vec<String> {
        let parts = self.parts.iter().map(|need| self.line(need) + &need.caveat());
        [self.summary()].into_iter().chain(parts).collect()
    }

    fn summary(&self) -> String {
        let whole = self.whole;
        let kept = self.parts.iter().filter(|need| need.kind.is_some()).count();
        let all = kept + self.left_out.len();

        match kept {
            0 if self.test.is_some() => format!("no fault is needed: without any, {whole} runs fail"),
            _ if kept == all => format!("with nothing left out, {whole} runs fail"),
            1 => format!("1 of the {all} faults is enough: with only that one, {whole} runs fail"),
            _ => format!("{kept} of the {all} faults are enough: with only those, {whole} runs fail"),
        }
    }

    fn line(&self, need: &Need) -> String {
        let Need { part, without, .. } = need;
        let is_needed = without.runs >= self.whole.runs_beyond_luck();

        // Of two parts that can each be left out while the other stays, one may well be needed.
        let dispensable = self.parts.iter().filter(|other| other.without.failed > 0).count();
        let conclusion = match without.failed {
            _ if without.runs == 0 => return format!("not tried: {part}"),
            0 if !need.instead.is_empty() => return need.choice(is_needed),
            0 if is_needed => "needed",
            0 => "undecided",
            _ if self.test.is_some() || dispensable == 1 => "not needed",
            _ => "can go if the other parts stay",
        };
        format!("{conclusion}: `{part}`; without it {without} fail")
    }
}

impl Need {
    /// Returns one that nothing is known to replace.
    pub fn new(part: String, without: Tries) -> Need {
        Need { part, kind: None, without, others: None, instead: Vec::new() }
    }

    /// Returns the end of its line. Another failure may have ended a run before this one could show.
    fn caveat(&self) -> String {
        match &self.others {
            Some(OtherEndings { runs, reason }) if self.without.failed == 0 => {
                format!("; but {runs} of the runs without it ended in another way, as in {reason}")
            }
            _ => String::new(),
        }
    }

    /// Says that it or one of its substitutes has to come.
    fn choice(&self, is_needed: bool) -> String {
        let shared_kind = self.kind.as_ref().filter(|kind| self.instead.iter().all(|other| other.kind == **kind));
        let noun = match shared_kind {
            _ if self.instead.iter().any(|other| !other.with.is_empty()) => "cause".to_owned(),
            Some(kind) => format!("`{kind}`"),
            None => "fault".to_owned(),
        };
        let verb = if is_needed { "is" } else { "may be" };
        let (any, none) = if self.instead.len() == 1 { ("either", "neither") } else { ("any of these", "none") };

        let others: String = self.instead.iter().map(|other| format!(" or {}", other.words())).collect();
        format!("one {noun} {verb} needed; {any} will do: `{}`{others}; with {none}, {} fail", self.part, self.without)
    }
}

impl Substitute {
    fn words(&self) -> String {
        match self.with.is_empty() {
            true => format!("`{}`", self.part),
            false => format!("`{}` together with `{}`", self.part, self.with.join("` and `")),
        }
    }
}

impl Tries {
    /// Returns the number of runs that a test which fails as often as this is unlikely to pass by luck.
    pub fn runs_beyond_luck(self) -> u32 {
        match self.failed {
            0 => u32::MAX,
            _ => MAX_LUCK.log(1.0 - self.share().min(MAX_SHARE)).ceil() as u32,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::explanation::Explanation;

    use super::*;

    #[test]
    fn a_rare_failure_takes_more_runs_to_tell_need_from_luck() {
        assert_eq!([4, 2, 1, 0].map(|failed| Tries { failed, runs: 4 }.runs_beyond_luck()), [2, 4, 9, u32::MAX]);
    }

    #[test]
    fn two_faults_that_replace_one_are_named_together() {
        let both = Substitute { part: "kill 1".to_owned(), kind: "kill".to_owned(), with: vec!["kill 2".to_owned()] };
        let need = Need { instead: vec![both], ..Need::new("pause".to_owned(), Tries { failed: 0, runs: 4 }) };

        let expected = "one cause is needed; either will do: `pause` or `kill 1` together with `kill 2`; with neither";
        assert!(need.choice(true).starts_with(expected), "{}", need.choice(true));
    }

    #[test]
    fn a_fault_without_which_no_run_has_a_verdict_is_explained_with_the_reason() {
        let others = Some(OtherEndings { runs: 4, reason: "simulation: an unsupported call".to_owned() });
        let parts = vec![Need { others, ..Need::new("kill all".to_owned(), Tries::default()) }];
        let needs = Needs { whole: Tries { failed: 4, runs: 4 }, parts, left_out: vec![], test: None, curves: vec![] };

        assert!(!needs.is_untried());
        assert_eq!(
            needs.lines()[1],
            "not tried: kill all; but 4 of the runs without it ended in another way, as in simulation: an unsupported call"
        );
    }

    #[test]
    fn parts_that_were_only_left_out_one_at_a_time_are_not_all_called_needless() {
        let of_earlier_release = r#"{"method": "needs", "whole": {"failed": 4, "runs": 4}, "parts": [
            {"part": "at 1s: kill all", "without": {"failed": 4, "runs": 4}},
            {"part": "at 2s: kill all", "without": {"failed": 4, "runs": 4}}]}"#;

        let explanation: Explanation = serde_json::from_slice(of_earlier_release.as_bytes()).expect("it is readable");
        let lines = explanation.lines();
        assert_eq!(lines[0], "with nothing left out, 4 of 4 runs fail");
        assert_eq!(lines[1], "can go if the other parts stay: `at 1s: kill all`; without it 4 of 4 fail");
    }
}
