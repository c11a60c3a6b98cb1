//! Each sample as a log in a random form: the correct one is never `invalid`, a lie never `valid`, and a conversion
//! changes nothing.

use std::collections::BTreeMap;

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{Event, Format, History, Kind, Process};
use grudge_checkers::log_check;
use grudge_testing::scaled;
use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::{Map, Value, json};

use super::{FORMS, Form, MILLISECOND, plain};
use crate::common::fuzz::cases;
use crate::common::logs;

/// The time between two events is so many times that of the sample. Their order is known if that is more than twice the skew,
/// once for the offsets and once for the doubt about them, and the few milliseconds that jitter and resolution blur.
const STRETCH: u64 = 20;
const SKEW: u64 = 7 * MILLISECOND;

/// The way in which some hosts write their logs.
#[derive(Debug)]
struct Style {
    is_csv: bool,
    /// The nanoseconds of the last digit.
    step: u64,
    has_dates: bool,
    /// The one of `start`, `end` and `duration` that is not written.
    omitted: &'static str,
    skew: u64,
    offsets: [u64; 4],
    has_file_per_host: bool,
    /// True if there are stray lines, rows that a rule leaves out, and queries behind the keys.
    is_noisy: bool,
}

impl Style {
    fn random(rng: &mut ChaCha8Rng) -> Style {
        let skew = if rng.random() { SKEW } else { 0 };
        Style {
            is_csv: rng.random(),
            step: [1, 1000, MILLISECOND][rng.random_range(0..3)],
            has_dates: rng.random(),
            omitted: ["start", "end", "duration"][rng.random_range(0..3)],
            skew,
            offsets: [(); 4].map(|()| rng.random_range(0..=skew)),
            has_file_per_host: rng.random(),
            is_noisy: rng.random(),
        }
    }

    fn mapping(&self) -> Value {
        json!({
            "time-unit": "s", "duration-unit": "s", "skip-stray-lines": self.is_noisy, "columns": { "after": "" },
            "parts": { "key": "^[^?]*" }, "rules": [{ "when": { "key": "metrics" }, "operation": "ignore" }],
        })
    }

    fn seconds(&self, nanoseconds: u64) -> String {
        let digits = 9 - self.step.ilog10() as usize;
        format!("{:02}.{:0digits$}", nanoseconds / 1_000_000_000, nanoseconds % 1_000_000_000 / self.step)
    }

    fn row(&self, call: &Event, completion: &Event, host: usize, rng: &mut ChaCha8Rng) -> Map<String, Value> {
        let [start, end] = [call, completion]
            .map(|event| event.time * STRETCH + self.offsets[host] + rng.random_range(0..MILLISECOND));
        let date = if self.has_dates { "2026-05-04T08:00:" } else { "" };
        let row = json!({
            "process": format!("c{host}"), "type": completion.kind, "f": call.f, "argument": call.value,
            "key": if self.is_noisy { format!("a?{start}") } else { "a".to_owned() },
            "result": completion.value, "version": completion.version, "id": "same", "after": "same",
            "start": format!("{date}{}", self.seconds(start)), "end": format!("{date}{}", self.seconds(end)),
            "duration": self.seconds(end - start),
        });
        row.as_object()
            .into_iter()
            .flatten()
            .filter(|(name, _)| *name != self.omitted)
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect()
    }

    fn line(&self, row: &Map<String, Value>) -> String {
        let cell = |(name, value): (&String, &Value)| match (name.as_str(), value) {
            (_, Value::Null) => String::new(),
            ("argument" | "result", _) | (_, Value::Number(_)) => {
                format!("\"{}\"", value.to_string().replace('"', "\"\""))
            }
            _ => value.to_string(),
        };
        if self.is_csv { Vec::from_iter(row.iter().map(cell)).join(",") } else { json!(row).to_string() }
    }

    fn files(&self, history: &History, rng: &mut ChaCha8Rng) -> Vec<String> {
        let mut operations = history.operations().expect("all calls pair");
        operations.shuffle(rng);

        let mut files: BTreeMap<usize, Vec<String>> = BTreeMap::new();
        for operation in operations {
            let Process::Client(host) = operation.process() else { unreachable!("samples have no faults") };
            let mut row =
                self.row(operation.invoke, operation.completion.expect("all calls complete"), host as usize, rng);

            let header = self.is_csv.then(|| Vec::from_iter(row.keys().cloned()).join(","));
            let lines =
                files.entry(if self.has_file_per_host { host as usize } else { 0 }).or_insert(Vec::from_iter(header));
            lines.push(self.line(&row));

            if self.is_noisy {
                row["key"] = "metrics".into();
                lines.extend([self.line(&row), "[warn] the disk is slow".to_owned()]);
            }
        }
        files.into_values().map(|lines| lines.join("\n") + "\n").collect()
    }
}

#[test]
fn no_form_of_a_log_turns_a_verdict() {
    cases(scaled(2, 300), |rng| {
        for (checker, form) in Checker::all().flat_map(|checker| FORMS.map(|form| (checker, form))) {
            let style = Style::random(rng);
            let files = style.files(&plain(checker, form), rng);
            let files: Vec<&str> = files.iter().map(String::as_str).collect();

            let request = logs::request(Some(checker.name()), style.skew);
            let log = logs::read(&files, style.mapping()).expect("the log can be read");
            let verdict = log_check::judge(log, &request).expect("the request fits").judged.judgement.verdict;

            let context = format!("{} {form:?} {style:?}: {verdict}\n{}", checker.name(), files.concat());
            assert_eq!(verdict.name() == "valid", form == Form::Right, "{context}");

            let converted = logs::converted(
                &files,
                style.mapping(),
                [Format::Csv, Format::Edn, Format::JsonLines][rng.random_range(0..3)],
            );
            let again = logs::judge(&[&converted], &request).judged.judgement.verdict;
            assert_eq!(again.name(), verdict.name(), "{context}{converted}{again}");
        }
        "alike"
    });
}

/// Returns a sample as a log, in which a copy of each call begins just before it, and fails after this time.
fn with_failed_copies(history: &History, duration: u64) -> String {
    let mut rows = String::new();
    for operation in history.operations().expect("samples are well formed") {
        let call = operation.invoke;
        let completion = operation.completion.expect("all calls complete");
        let row = |kind: Kind, result: &Value, version: Option<i64>, [start, end]: [u64; 2]| {
            let Event { process, f, key, value, .. } = call;
            json!({
                "process": process, "type": kind, "f": f, "key": key, "argument": value, "result": result,
                "version": version, "start_ns": start, "end_ns": end,
            })
        };

        let failed = row(Kind::Fail, &call.value, None, [call.time - 10, call.time - 10 + duration]);
        let own = row(completion.kind, &completion.value, completion.version, [call.time, completion.time]);
        rows += &format!("{failed}\n{own}\n");
    }
    rows
}

#[test]
fn overlapping_calls_of_a_client_turn_no_verdict() {
    // Two checkers refuse any calls that overlap.
    let checkers = Checker::all().filter(|checker| !["causal-register", "zookeeper-api"].contains(&checker.name()));

    for (checker, form) in checkers.flat_map(|checker| FORMS.map(|form| (checker, form))) {
        let [apart, overlapping] = [1, 21].map(|duration| {
            let log = with_failed_copies(&plain(checker, form), duration);
            logs::judge(&[&log], &logs::request(Some(checker.name()), 0)).judged.judgement.verdict
        });

        let needs_turns = overlapping.reason().is_some_and(|reason| reason.contains("needs one at a time"));
        let found = if needs_turns { "invalid" } else { overlapping.name() };
        assert_eq!(found, apart.name(), "{} {form:?}: {overlapping}", checker.name());
    }
}
