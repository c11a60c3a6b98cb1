//! No verdict depends on the names of operations, the words of errors, or the order and number of columns. And a correct
//! system stays correct if some of its calls time out or are refused.

use grudge_checkers::checker::Checker;
use grudge_checkers::gate::{self, FalseAnswers};
use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_testing::scaled;
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use serde_json::{Map, Value, json};

use super::{FORMS, Form, numbered, plain};
use crate::common::fuzz::cases;
use crate::common::logs::{agreed, quoted, request, with_assumed};

const ERRORS: [&str; 6] =
    ["timeout", "not leader", "false", "your token expires in 3600 s", "ok", "connection refused"];
/// Some of these mean something else, or the opposite, in some model.
const NAMES: [&str; 14] = [
    "read", "write", "cas", "get", "put", "delete", "acquire", "release", "poll", "add", "contains", "fetch", "op-7",
    "x",
];
const UNRELATED_COLUMNS: [&str; 6] = ["colour", "region", "trace", "note", "bytes", "attempt"];

/// The cells of a row, by their columns.
type Row = Vec<(&'static str, String)>;

/// Writes a history with a row for each event, or for each operation.
fn rows(history: &History, has_events: bool) -> Vec<Row> {
    let shared = |event: &Event| {
        vec![
            ("process", event.process.to_string()),
            ("type", event.kind.to_string()),
            ("f", event.f.clone()),
            ("error", event.error.clone().unwrap_or_default()),
            ("version", event.version.map(|version| version.to_string()).unwrap_or_default()),
        ]
    };

    if has_events {
        let own = |event: &Event| vec![("time", event.time.to_string()), ("value", quoted(&event.value))];
        return history.events.iter().map(|event| [shared(event), own(event)].concat()).collect();
    }

    let operations = history.operations().expect("all calls pair");
    let rows = operations.iter().map(|operation| {
        let call = operation.invoke;
        let end = operation.completion.expect("all calls complete");
        let times = vec![("start", call.time.to_string()), ("end", end.time.to_string())];
        [shared(end), times, vec![("argument", quoted(&call.value)), ("result", quoted(&end.value))]].concat()
    });
    rows.collect()
}

fn table(rows: &[Row]) -> String {
    let header = Vec::from_iter(rows[0].iter().map(|(column, _)| *column)).join(",");
    let lines = rows.iter().map(|row| Vec::from_iter(row.iter().map(|(_, cell)| cell.as_str())).join(",") + "\n");
    format!("{header}\n{}", String::from_iter(lines))
}

fn cells<'r>(rows: &'r mut [Row], column: &'r str) -> impl Iterator<Item = &'r mut String> {
    rows.iter_mut().flatten().filter(move |(name, _)| *name == column).map(|(_, cell)| cell)
}

/// Adds a copy of one operation just before it. The copy ends in this way, and has no effect.
fn with_copy(history: &History, at: usize, kind: Kind, answer: Value, rng: &mut ChaCha8Rng) -> History {
    let process = Process::Client(100 + history.events.len() as u64);
    let call = Event { process, ..history.events[at].clone() };
    let error = ERRORS.choose(rng).filter(|_| kind != Kind::Ok).map(|error| (*error).to_owned());
    let end = Event { kind, value: answer, error, ..call.clone() };

    let mut events = history.events.clone();
    events.splice(at..at, [call, end]);
    numbered(events)
}

fn any_call(history: &History, rng: &mut ChaCha8Rng) -> usize {
    history.operations().expect("all calls pair").choose(rng).expect("no sample is empty").call
}

/// Asserts that a change of the rows, which returns the mapping for them, changes the verdict of no sample.
fn assert_invariant(change: impl Fn(&mut [Row], &mut ChaCha8Rng) -> Value + Sync) {
    cases(scaled(2, 100), |rng| {
        for (checker, form) in Checker::all().flat_map(|checker| FORMS.map(|form| (checker, form))) {
            let mut history = plain(checker, form);
            for kind in [Kind::Fail, Kind::Info].into_iter().take(rng.random_range(0..=2)) {
                history = with_copy(&history, any_call(&history, rng), kind, Value::Null, rng);
            }

            let request = request(Some(checker.name()), 0);
            let mut rows = rows(&history, rng.random());
            let before = agreed(&table(&rows), json!({}), &request).judgement.verdict;

            let mapping = change(&mut rows, rng);
            let after = agreed(&table(&rows), mapping.clone(), &request).judgement.verdict;
            assert_eq!(after.name(), before.name(), "{} {form:?} {mapping}\n{}{after}", checker.name(), table(&rows));
        }
        "alike"
    });
}

#[test]
fn operations_that_a_mapping_declares_may_have_any_names() {
    assert_invariant(|rows, rng| {
        let mut unused = NAMES.to_vec();
        unused.shuffle(rng);

        let mut declared = Map::new();
        for name in cells(rows, "f") {
            let known =
                declared.iter().find(|(_, documented)| *documented == name.as_str()).map(|(new, _)| new.clone());
            let new = known.unwrap_or_else(|| unused.pop().expect("no sample has so many names").to_owned());
            declared.insert(new.clone(), std::mem::replace(name, new).into());
        }
        json!({ "operations": declared })
    });
}

#[test]
fn the_words_of_errors_make_no_difference() {
    assert_invariant(|rows, rng| {
        for error in cells(rows, "error").filter(|error| !error.is_empty()) {
            (*ERRORS.choose(rng).expect("there are some")).clone_into(error);
        }
        json!({})
    });
}

#[test]
fn the_order_of_columns_makes_no_difference() {
    assert_invariant(|rows, rng| {
        let mut order = Vec::from_iter(0..rows[0].len());
        order.shuffle(rng);
        for row in rows {
            *row = order.iter().map(|at| row[*at].clone()).collect();
        }
        json!({})
    });
}

#[test]
fn an_unrelated_column_makes_no_difference() {
    assert_invariant(|rows, rng| {
        let column = *UNRELATED_COLUMNS.choose(rng).expect("there are some");
        let texts = &["1", "2", "false", "", "[oops", "read"][..rng.random_range(1..=6)];
        let at = rng.random_range(0..=rows[0].len());
        for row in rows {
            row.insert(at, (column, (*texts.choose(rng).expect("there are some")).to_owned()));
        }
        json!({})
    });
}

/// Returns true if a system may refuse this call with `false`. For the others, that would be an answer.
fn may_be_refused(checker: Checker, call: &Event) -> bool {
    let reads = ["read", "get", "read-init", "check", "exists", "lookup", "audit", "cached", "count-events", "watch"];
    !reads.contains(&call.f.as_str()) && checker.name() != "lin-set" && !checker.name().ends_with("-api")
}

#[test]
fn a_correct_system_with_timeouts_and_refusals_is_never_invalid() {
    cases(scaled(12, 1000), |rng| {
        for checker in Checker::all() {
            let mut history = plain(checker, Form::Right);

            for _ in 0..rng.random_range(1..=4) {
                let at = any_call(&history, rng);
                let is_refused = rng.random() && may_be_refused(checker, &history.events[at]);

                history = match is_refused {
                    true => with_copy(&history, at, Kind::Ok, false.into(), rng),
                    false if rng.random() => with_copy(&history, at, Kind::Info, Value::Null, rng),
                    false => with_lost_answer(history, at),
                };
            }

            let request = request(Some(checker.name()), 0);
            let file = table(&rows(&history, rng.random()));
            let said = with_assumed(&agreed(&file, json!({}), &request));
            assert!(!said.starts_with("invalid"), "{}: {said}\n{file}", checker.name());

            let verdict = gate::judge(&history, &request.request).expect("the request fits").judgement.verdict;
            assert_ne!(verdict.name(), "invalid", "{}: {verdict}\n{file}", checker.name());
        }
        "never invalid"
    });
}

#[test]
fn a_refusal_is_judged_as_a_failure_is() {
    cases(scaled(4, 200), |rng| {
        for (checker, form) in Checker::all().flat_map(|checker| FORMS.map(|form| (checker, form))) {
            let history = plain(checker, form);
            let at = any_call(&history, rng);
            if !may_be_refused(checker, &history.events[at]) {
                continue;
            }

            let refused = with_copy(&history, at, Kind::Ok, false.into(), rng);
            let failed = with_copy(&history, at, Kind::Fail, Value::Null, rng);
            let verdicts = |history: &History, false_answers| {
                let mut request = request(Some(checker.name()), 0);
                request.request.assumptions.false_answers = false_answers;

                let of_events = gate::judge(history, &request.request).expect("the request fits");
                let of_log = agreed(&table(&rows(history, false)), json!({}), &request);
                [of_events, of_log].map(|judged| judged.judgement.verdict.name())
            };

            let case = format!("{} {form:?}, event {at}", checker.name());
            let expected = verdicts(&failed, None);
            assert_eq!(verdicts(&refused, Some(FalseAnswers::Refusal)), expected, "{case}");

            // Unless the user says so, `false` may also mean "empty" or "already there".
            for (verdict, expected) in verdicts(&refused, None).into_iter().zip(expected) {
                assert!(verdict == expected || verdict == "unknown", "{case}: {verdict}, not {expected}");
            }
        }
        "alike"
    });
}

/// Lets the last operation of a client time out, although it has taken effect. The client has made the call at this
/// position. It could not go on after an earlier timeout, since it may need the answer.
fn with_lost_answer(mut history: History, call: usize) -> History {
    let process = history.events[call].process;
    let end = history.events.iter_mut().rfind(|event| event.process == process).expect("all calls complete");
    *end = Event { kind: Kind::Info, value: Value::Null, version: None, ..end.clone() };
    history
}
