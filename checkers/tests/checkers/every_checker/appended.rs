//! Appending correct operations to a log never turns `invalid`, or a doubt, into `valid`.

use std::time::Duration;

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{History, Kind, Operation};
use grudge_checkers::log_check::{self, StrategyName};
use grudge_checkers::verdict::Verdict;
use grudge_testing::scaled;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{Form, plain};
use crate::common::fuzz::cases;
use crate::common::logs;

/// The time at which the appended operations begin, long after those of a sample. All times are milliseconds.
const LATER: u64 = 9000;

/// The way in which a log is written and judged. Its calls are so close that much of their order is in doubt.
#[derive(Debug)]
struct Style {
    has_durations: bool,
    skew: u64,
    are_clients_sequential: Option<bool>,
}

impl Style {
    fn random(rng: &mut ChaCha8Rng) -> Style {
        Style {
            has_durations: rng.random(),
            skew: [0, 0, 3][rng.random_range(0..3)],
            are_clients_sequential: rng.random_bool(0.3).then_some(true),
        }
    }

    fn row(&self, operation: &Operation<'_>, key: &str, [start, end]: [u64; 2]) -> Value {
        let call = operation.invoke;
        let completion = operation.completion.expect("all calls complete");
        let mut row = json!({
            "process": call.process, "type": completion.kind, "f": call.f, "key": key, "argument": call.value,
            "result": completion.value, "version": completion.version, "start_ms": start,
        });

        match self.has_durations {
            true => row["duration"] = format!("{}ms", end - start).into(),
            false => row["end_ms"] = end.into(),
        }
        row
    }

    /// Returns the rows of a sample from a time on. A call may begin in the tick in which the one before it ends.
    fn rows(&self, history: &History, key: &str, mut now: u64, rng: &mut ChaCha8Rng) -> Vec<Value> {
        let times = Vec::from_iter(history.events.iter().map(|event| {
            now += if event.kind == Kind::Invoke { [0, 0, 5][rng.random_range(0..3)] } else { rng.random_range(1..4) };
            now
        }));

        let operations = history.operations().expect("all calls pair");
        let row = |it: &Operation<'_>| self.row(it, key, [times[it.call], times[it.ret.expect("all calls complete")]]);
        operations.iter().map(row).collect()
    }

    /// Returns the calls of a sample, all refused and all at about one time, so that those of a client overlap.
    fn refused_rows(&self, history: &History, rng: &mut ChaCha8Rng) -> Vec<Value> {
        let operations = history.operations().expect("all calls pair");
        let rows = operations.iter().chain(&operations).map(|operation| {
            let start = 2 * LATER + rng.random_range(0..10);
            let mut row = self.row(operation, "a", [start, start + 20]);
            row["type"] = "fail".into();
            row["result"] = operation.invoke.value.clone();
            row["version"] = Value::Null;
            row
        });
        rows.collect()
    }

    fn judge(&self, checker: Checker, rows: &[Value]) -> Answer {
        let file = String::from_iter(rows.iter().map(|row| format!("{row}\n")));
        let log = logs::read(&[&file], json!({ "sequential-clients": self.are_clients_sequential }));

        // A search that is stopped may leave a doubt, but never gives `valid`.
        let mut request = logs::request(Some(checker.name()), self.skew * 1_000_000);
        request.request.limits.time = Duration::from_secs(2);

        let judged = log_check::judge(log.expect("it is a log"), &request).expect("the request fits");
        let judgement = judged.judged.judgement;
        let uses_keys = !judgement.notes.iter().any(|note| note.starts_with("fields that were not used: key"));
        Answer { verdict: judgement.verdict, strategy: judged.strategy, uses_keys }
    }
}

struct Answer {
    verdict: Verdict,
    strategy: Option<StrategyName>,
    /// True if the keys have made a difference.
    uses_keys: bool,
}

#[test]
fn appending_correct_operations_never_turns_a_violation_or_a_doubt_into_valid() {
    cases(scaled(4, 200), |rng| {
        for (checker, form) in Checker::all().flat_map(|it| [Form::Lost, Form::Invented].map(|form| (it, form))) {
            let style = Style::random(rng);
            let right = plain(checker, Form::Right);
            let mut rows = style.rows(&plain(checker, form), "a", 10, rng);

            // What a log lacks to be checked at all, further operations may well supply.
            let Answer { verdict: before, uses_keys, .. } = style.judge(checker, &rows);
            let lacks_evidence =
                |reason: &str| reason.contains("nothing to check") || reason.contains("no key was read");
            if before.reason().is_none_or(lacks_evidence) {
                continue;
            }

            // A later change of any key means that the reads before it were not the last ones.
            if uses_keys && checker.name() != "eventual-set" && rng.random() {
                rows.extend(style.rows(&right, "b", LATER, rng));
            }
            rows.extend(style.refused_rows(&right, rng));

            // The search for offsets may miss some that exist, and find them in a longer log. They prove it valid.
            let Answer { verdict: after, strategy, .. } = style.judge(checker, &rows);
            if before.name() == "unknown" && strategy == Some(StrategyName::Offsets) {
                continue;
            }

            let rows = String::from_iter(rows.iter().map(|row| format!("{row}\n")));
            assert_ne!(after.name(), "valid", "{} {form:?} {style:?} was {before}\n{rows}", checker.name());
        }
        "not valid"
    });
}
