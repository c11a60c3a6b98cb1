//! The file of a small test: comments that explain it, and the test for `grudge sim FILE` or `grudge test FILE`.

use std::fmt::Write as _;
use std::path::Path;

use grudge_checkers::verdict::Verdict;
use grudge_reports::small_test::RUN_IT;
use grudge_reports::{CheckRecord, first_line, terminal, test_text};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::names::{counted, value_name};
use grudge_testbed::console::program;
use grudge_testbed::finding::Findings;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store;

use super::Reliability;

/// Maximum length of a comment line.
const WIDTH: usize = 116;
/// The beginning of a line with a failed check.
const INVALID: &str = "invalid: ";
/// The beginning of a line with the name of a finding.
const FINDING: &str = "finding: ";

/// Returns the text of the file of a test with these results; `grudge COMMAND FILE` runs it.
///
/// # Errors
/// None that a test can cause.
pub fn text(spec: &TestSpec, judgements: &[CheckRecord], command: &str) -> Result<String, Failure> {
    text_with(spec, judgements, command, None)
}

/// Returns the same text, with a line that says how often the test has failed.
pub(super) fn text_with(
    spec: &TestSpec,
    judgements: &[CheckRecord],
    command: &str,
    reliability: Option<Reliability>,
) -> Result<String, Failure> {
    Ok(header(spec, judgements, command, reliability) + &test_text(spec)?)
}

/// Writes a test with the bundled programs of its clients beside it, and returns the text that `text_of` has made. The
/// file names that of its system in a way that works in every checkout.
pub(crate) fn write_test(
    spec: &TestSpec,
    file: &Path,
    text_of: impl FnOnce(&TestSpec) -> Result<String, Failure>,
) -> Result<String, Failure> {
    let system = spec.system.as_file_from(file.parent().unwrap_or(Path::new("")));
    let system = system.unwrap_or_else(|| spec.system.clone());
    let text = text_of(&TestSpec { system, ..spec.clone() })?;

    spec.lay_clients_beside(file)?;
    store::write(file, text.as_bytes())?;
    Ok(text)
}

/// Returns the comments at the top of the file: the bugs, the failed checks, the size of the test and its steps.
fn header(spec: &TestSpec, judgements: &[CheckRecord], command: &str, reliability: Option<Reliability>) -> String {
    let mut text = String::new();
    let bugs: Vec<String> = spec.bugs.iter().map(value_name).collect();
    let faults = spec.script.len();
    if !bugs.is_empty() {
        let _ = writeln!(text, "# bug: {}", bugs.join(", "));
    }

    for judged in judgements {
        if let (false, Verdict::Invalid { witness }) = (judged.finding, &judged.verdict) {
            let first = first_line(&witness.reason);
            comment(&mut text, &format!("{INVALID}{}: {first}", judged.checker));
        }
    }

    // A name stands on one line, however long it is, so that it can be copied and read back.
    for finding in Findings::of(judgements).iter() {
        let _ = writeln!(text, "# {FINDING}{}", terminal::escaped(&finding.to_string()).replace('\n', " "));
    }

    if let Some(reliability) = reliability {
        comment(&mut text, &reliability.to_string());
    }

    let _ = writeln!(text, "# {}, {}, {:#}", counted(faults, "fault"), spec.nodes_and_clients(), spec.time);

    for (index, step) in spec.script.iter().enumerate() {
        comment(&mut text, &format!("{}. {step}", index + 1));
    }

    let _ = writeln!(text, "# {RUN_IT}{} {command} FILE\n# written by grudge shrink\n", program::name());
    text
}

/// Returns the findings that such a file lists. One of an earlier release lists only their checks.
#[must_use]
pub fn recorded_failure(text: &str) -> Findings {
    let after = |beginning| text.lines().filter_map(move |line| line.strip_prefix("# ")?.strip_prefix(beginning));
    let findings: Findings = after(FINDING).collect();
    let checks = || after(INVALID).filter_map(|line| Some(line.split_once(": ")?.0)).collect();
    if findings.is_valid() { checks() } else { findings }
}

/// Appends a paragraph of comment lines.
fn comment(text: &mut String, words: &str) {
    let mut line = "#".to_owned();
    for word in terminal::escaped(words).split_whitespace() {
        if line.len() + word.len() >= WIDTH {
            let _ = writeln!(text, "{line}");
            "#  ".clone_into(&mut line);
        }
        let _ = write!(line, " {word}");
    }

    let _ = writeln!(text, "{line}");
}

#[cfg(test)]
mod tests {
    use grudge_reports::explanation::Tries;
    use grudge_reports::small_test::Evidence;

    use super::*;
    use crate::example_test;

    #[test]
    fn every_key_of_a_step_is_written() {
        let step = "when = { leader = 1 }\nwithin = '2s'\nanyway = true\nfault = { kill = 'one' }\nhold = '1s'";
        let spec = TestSpec { faults: Vec::new(), script: vec![toml::from_str(step).expect(step)], ..example_test() };
        let text = text(&spec, &[], "sim").expect("a test can be written");
        assert_eq!(toml::from_str::<TestSpec>(&text).expect("it is a test"), spec, "{text}");
    }

    #[test]
    fn the_bug_report_reads_how_often_the_test_has_failed() {
        let tries = Tries { failed: 2, runs: 3 };
        let read = |reliability| {
            let text = text_with(&example_test(), &[], "test", Some(reliability)).expect("a test can be written");
            Evidence::read(&text)
        };

        let measured = Evidence { tries, is_simulated: false, is_overstated: false };
        assert_eq!(read(Reliability::WhileChosen(tries)), Some(Evidence { is_overstated: true, ..measured }));
        assert_eq!(read(Reliability::Measured(tries)), Some(measured));
    }

    #[test]
    fn the_file_is_read_by_people_and_by_the_commands() {
        let step = |text: &str| toml::from_str(text).expect(text);
        let script = vec![
            step(
                "when = { leader = 1, then = '200ms' }\n\
                 fault = { packets = { targets = 'all', loss = 20 } }\nhold = '2s'",
            ),
            step(
                "when = { point = 'zab-in-step' }\nwithin = '20s'\nfault = { partition = { cuts = { n1 = ['n2'] } } }",
            ),
        ];

        let spec = TestSpec { faults: Vec::new(), script, ..example_test() };
        let judged: CheckRecord = serde_json::from_value(serde_json::json!({
            "checker": "set", "verdict": "invalid", "finding": false, "anomaly": "lost",
            "witness": {"key": null, "reason": "element 3 was lost ".repeat(10), "events": []}
        }))
        .expect("a judgement");

        let text = text(&spec, &[judged], "sim").expect("a test is expressible");
        insta::assert_snapshot!(text);
        assert_eq!(toml::from_str::<TestSpec>(&text).expect("what was written can be read"), spec);
        assert_eq!(recorded_failure(&text), Findings::from_iter(["set: lost"]));
    }
}
