//! Assertions that the nodes make by an SDK of Antithesis.
//!
//! The SDKs write a line of JSON for a property when it is declared and when an assertion of it first passes or fails,
//! into the file that `ANTITHESIS_SDK_LOCAL_OUTPUT` names
//! (<https://antithesis.com/docs/using_antithesis/sdk/fallback/>). `always` and `unreachable` are violated if they fail
//! at one node. `sometimes` and `reachable` are met if one node passes them once; otherwise the run has not tested
//! them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use grudge_checkers::verdict::Verdict;
use grudge_testbed::cluster::assertions::is_file;
use grudge_testbed::finding::first_words;
use grudge_workloads::check::CheckRecord;
use serde::Deserialize;
use serde_json::Value;

use super::check_outcome::CheckOutcome;

/// The length of the longest valid line.
const MAX_LINE_BYTES: u64 = 1 << 20;

/// The maximum number of unmet properties that are listed.
const MAX_LISTED: usize = 10;

/// Checks the properties that the nodes declare, given their names and folders; no results if they declare none.
pub(super) fn judge(nodes: &[(String, PathBuf)]) -> Vec<CheckRecord> {
    let mut properties = BTreeMap::new();
    for (node, folder) in nodes {
        if let Err(error) = read_folder(node, folder, &mut properties) {
            let reason = format!("cannot read the assertions of {node}: {error}");
            return vec![judgement("assertions", Verdict::Unknown { reason }, false)];
        }
    }

    if properties.is_empty() {
        return Vec::new();
    }

    vec![
        first_violation(&properties).record("assertions"),
        // A property that was never reached is no defect of the system: the run has only not tested it.
        judgement("assertions-reached", coverage_verdict(&properties), true),
    ]
}

/// Returns the first violation, if any property was violated.
fn first_violation(properties: &BTreeMap<String, Property>) -> CheckOutcome {
    let violations: Vec<&BrokenProperty> =
        properties.values().filter_map(|property| property.violation.as_ref()).collect();
    let Some((first, others)) = violations.split_first() else { return CheckOutcome::Passed };

    let more = if others.is_empty() { String::new() } else { format!(" ({} more)", others.len()) };
    CheckOutcome::Violation { anomaly: first.anomaly.clone(), reason: format!("{}{more}", first.reason) }
}

/// Returns `Unknown` with their names if any properties that must be reached were not.
fn coverage_verdict(properties: &BTreeMap<String, Property>) -> Verdict {
    let unmet = properties.values().filter(|property| !property.met);
    let unmet: Vec<&str> = unmet.map(|property| &*property.name).collect();
    if unmet.is_empty() {
        return Verdict::Valid;
    }

    let (listed, others) = unmet.split_at(unmet.len().min(MAX_LISTED));
    let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    Verdict::Unknown { reason: format!("this run never came to: {}{more}", listed.join(", ")) }
}

fn judgement(checker: &str, verdict: Verdict, finding: bool) -> CheckRecord {
    CheckRecord { finding, ..CheckRecord::required(checker, verdict) }
}

/// A property with the results of all nodes.
struct Property {
    name: String,
    /// The first violation.
    violation: Option<BrokenProperty>,
    /// Set if it was met or need not be.
    met: bool,
}

/// A violation of a property.
struct BrokenProperty {
    anomaly: String,
    reason: String,
}

/// A line of the file; lines about the SDK and the program's start have no assertion.
#[derive(Deserialize)]
#[serde(expecting = "struct Line")]
struct AssertionLine {
    antithesis_assert: Option<Assertion>,
}

#[derive(Deserialize)]
struct Assertion {
    id: String,
    message: String,
    assert_type: AssertionKind,
    #[serde(default)]
    display_type: String,
    /// Set if the assertion was evaluated; otherwise the property is only declared.
    hit: bool,
    must_hit: bool,
    condition: bool,
    #[serde(default)]
    location: Location,
    #[serde(default)]
    details: Value,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertionKind {
    Always,
    Sometimes,
    Reachability,
}

#[derive(Default, Deserialize)]
struct Location {
    #[serde(default)]
    file: String,
    #[serde(default)]
    begin_line: i64,
}

fn read_folder(node: &str, folder: &Path, properties: &mut BTreeMap<String, Property>) -> io::Result<()> {
    let mut files: Vec<PathBuf> = match fs::read_dir(folder) {
        Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?,
        // There may be no folder for a node on a remote host.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };

    files.retain(|file| is_file(file));
    files.sort();

    for file in files {
        let damaged = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", file.display()));
        read(node, BufReader::new(File::open(&file)?), properties).map_err(damaged)?;
    }
    Ok(())
}

fn read(node: &str, mut lines: impl BufRead, properties: &mut BTreeMap<String, Property>) -> io::Result<()> {
    let mut line = Vec::new();
    for number in 1.. {
        line.clear();
        lines.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line)?;

        // A node that was killed leaves at most one incomplete line.
        if line.last() != Some(&b'\n') && u64::try_from(line.len()).is_ok_and(|length| length < MAX_LINE_BYTES) {
            break;
        }

        let parsed: AssertionLine =
            serde_json::from_slice(&line).map_err(|error| io::Error::other(format!("line {number}: {error}")))?;
        if let Some(assertion) = parsed.antithesis_assert {
            record_assertion(node, assertion, properties);
        }
    }

    Ok(())
}

fn record_assertion(node: &str, assertion: Assertion, properties: &mut BTreeMap<String, Property>) {
    let Assertion { id, message, assert_type, display_type, hit, must_hit, condition, location, details } = assertion;
    let name = format!("`{message}`");
    let property = properties.entry(id).or_insert(Property { name, violation: None, met: !must_hit });

    // A `sometimes` is met only when it passes, and cannot be violated. The others are met when they are evaluated.
    let is_sometimes = assert_type == AssertionKind::Sometimes;
    property.met |= hit && (condition || !is_sometimes);

    if hit && !condition && !is_sometimes && property.violation.is_none() {
        let details = if details.as_object().is_none_or(serde_json::Map::is_empty) {
            String::new()
        } else {
            format!(", with {details}")
        };

        // Known fingerprints are made of this name, so it does not follow the wording of the reason.
        let anomaly = first_words(&format!("{display_type} `{message}` does not hold at"));
        let reason = format!(
            "{display_type} `{message}` does not hold at {node} ({}:{}){details}",
            location.file, location.begin_line
        );
        property.violation = Some(BrokenProperty { anomaly, reason });
    }
}

#[cfg(test)]
mod tests {
    use grudge_testbed::cluster::assertions::file;

    use super::*;

    fn line(kind: &str, display: &str, message: &str, hit: bool, condition: bool) -> String {
        let must_hit = !matches!(display, "Unreachable" | "AlwaysOrUnreachable");
        let assertion = serde_json::json!({
            "assert_type": kind, "display_type": display, "id": message, "message": message, "hit": hit,
            "must_hit": must_hit, "condition": condition, "details": { "n": 7 },
            "location": { "file": "store.rs", "function": "f", "class": "", "begin_line": 12, "begin_column": 1 },
        });
        format!("{}\n", serde_json::json!({ "antithesis_assert": assertion }))
    }

    /// Returns the verdicts on the assertions of several nodes, with a file for each.
    fn judged(nodes: &[&str]) -> Vec<Verdict> {
        let run = tempfile::tempdir().expect("a temporary folder");
        let folders: Vec<(String, PathBuf)> =
            (1..=nodes.len()).map(|id| (format!("n{id}"), run.path().join(format!("n{id}")))).collect();
        for ((_, folder), text) in folders.iter().zip(nodes) {
            fs::create_dir(folder).expect("the folder is empty");
            fs::write(file(folder, 1), text).expect("a few lines");
        }

        judge(&folders).into_iter().map(|judgement| judgement.verdict).collect()
    }

    #[test]
    fn one_node_can_violate_an_always_assertion() {
        let good = line("always", "Always", "no vote twice", true, true);
        let bad = line("always", "Always", "no vote twice", true, false);
        assert_eq!(judged(&[&good, &good]), [Verdict::Valid, Verdict::Valid]);

        let violation = judged(&[&good, &bad]);
        let why = "Always `no vote twice` does not hold at n2 (store.rs:12), with {\"n\":7}";
        assert!(matches!(&violation[0], Verdict::Invalid { witness } if witness.reason == why), "{violation:?}");

        let reached = judged(&[&line("reachability", "Unreachable", "two leaders", true, false)]);
        assert!(matches!(&reached[0], Verdict::Invalid { .. }), "{reached:?}");
    }

    #[test]
    fn one_node_can_meet_a_sometimes_assertion() {
        let seen = |condition| line("sometimes", "Sometimes", "a snapshot is sent", true, condition);
        assert_eq!(judged(&[&seen(false), &seen(true)]), [Verdict::Valid, Verdict::Valid]);
        let declared = line("reachability", "Reachable", "a lease expires", false, true);
        let never = judged(&[&(seen(false) + &declared)]);
        let why = "this run never came to: `a lease expires`, `a snapshot is sent`";
        assert_eq!(never, [Verdict::Valid, Verdict::Unknown { reason: why.to_owned() }]);
    }

    #[test]
    fn only_the_last_line_may_be_incomplete() {
        let whole = line("always", "Always", "x", true, true);
        assert_eq!(judged(&[&format!("{{\"antithesis_setup\":{{}}}}\n{whole}{{\"antith")])[0], Verdict::Valid);
        let damaged = judged(&[&format!("{whole}nonsense\n")]);
        let is_named = |reason: &str| reason.contains("n1") && reason.contains("line 2");
        assert!(matches!(&damaged[..], [Verdict::Unknown { reason }] if is_named(reason)), "{damaged:?}");
        assert_eq!(judged(&["", ""]), [], "nodes without assertions get no verdict");
    }
}
