//! An update that has returned `false` was refused, unless `false` is data.

use grudge_checkers::checker::Checker;
use grudge_checkers::gate::{self, Assumptions, FalseAnswers, Request, RunGate};
use grudge_checkers::history::{History, Recording};
use grudge_checkers::paired::PairedHistory;
use serde_json::{Value, json};

use crate::common::logs::{agreed, in_turn, quoted, request, with_assumed};

/// An operation: its name, argument and answer.
struct Answered(&'static str, Value, Value);

fn history(operations: &[Answered]) -> History {
    let mut history = History::default();
    for (process, Answered(f, argument, answer)) in (0..).zip(operations) {
        let call = history.call(process, f, argument.clone());
        history.ok(call, answer.clone());
    }
    history
}

fn log(operations: &[Answered], columns: &str) -> String {
    let row = |Answered(f, argument, answer): &Answered| format!("{f},{},{}", quoted(argument), quoted(answer));
    let rows = Vec::from_iter(operations.iter().map(row));
    in_turn(columns, &Vec::from_iter(rows.iter().map(String::as_str)))
}

/// Asserts the verdict of a history of events, of a run, and of logs with both pairs of columns.
#[track_caller]
fn assert_verdict(model: &str, operations: &[Answered], expected: &str) {
    let history = history(operations);
    let request = request(Some(model), 0);
    let judged = gate::judge(&history, &request.request).expect("the request fits");
    assert_eq!(judged.judgement.verdict.name(), expected, "{}", with_assumed(&judged));
    judged.verify(&history, &request.request.assumptions).expect("the proof holds");

    let checker: Checker = model.parse().expect("there is such a checker");
    let paired = PairedHistory::new(&history).expect("all calls pair");
    assert_eq!(RunGate::new(&paired).diagnose(checker, &Assumptions::default(), &[]).verdict.name(), expected);

    for columns in ["f,argument,result", "f,value,result"] {
        let said = with_assumed(&agreed(&log(operations, columns), json!({}), &request));
        assert!(said.starts_with(expected), "{columns}: {said}");
    }
}

fn update(f: &'static str, argument: impl Into<Value>, is_accepted: bool) -> Answered {
    Answered(f, argument.into(), is_accepted.into())
}

fn finds(f: &'static str, answer: impl Into<Value>) -> Answered {
    Answered(f, Value::Null, answer.into())
}

#[test]
fn a_try_lock_that_returns_false_is_no_holder() {
    assert_verdict("mutex", &[update("acquire", (), true), update("acquire", (), false)], "valid");
    assert_verdict("mutex", &[update("acquire", (), true), update("acquire", (), true)], "invalid");
}

#[test]
fn a_refused_element_is_not_in_the_queue() {
    let with = |last| [update("enqueue", 1, true), update("enqueue", 2, false), finds("dequeue", 1), last];
    assert_verdict("queue", &with(finds("dequeue", ())), "valid");
    assert_verdict("queue", &with(finds("dequeue", 2)), "invalid");
}

#[test]
fn a_refused_cas_has_no_effect() {
    let with = |found: u64| [update("write", 1, true), update("cas", [1, 2], false), finds("read", found)];
    assert_verdict("cas-register", &with(1), "valid");
    assert_verdict("cas-register", &with(2), "invalid");
}

#[test]
fn false_is_an_answer_of_a_set() {
    let again = [update("add", 1, true), update("add", 1, false), update("contains", 2, false)];
    assert_verdict("lin-set", &again, "valid");
    assert_verdict("lin-set", &[update("add", 1, false), update("contains", 2, false)], "invalid");
    assert_verdict("lin-set", &[update("add", 1, true), update("contains", 1, false)], "invalid");
}

#[test]
fn false_is_a_value_of_a_register_or_a_queue() {
    let with = |found: bool| [update("write", true, true), update("write", false, false), finds("read", found)];
    assert_verdict("register", &with(false), "valid");
    assert_verdict("register", &with(true), "invalid");
    assert_verdict("queue", &[update("enqueue", false, false), finds("dequeue", false), finds("dequeue", ())], "valid");
    assert_verdict("queue", &[update("enqueue", false, false), finds("dequeue", ())], "invalid");
}

#[test]
fn a_cas_of_booleans_may_return_the_old_value() {
    let operations = [update("write", false, false), update("cas", [false, true], false), finds("read", true)];
    let file = log(&operations, "f,argument,result");
    let mut request = request(None, 0);

    let said = with_assumed(&agreed(&file, json!({}), &request));
    assert!(said.starts_with("unknown") && said.contains("but valid with `--false-answers value`"), "{said}");

    request.request.assumptions.false_answers = Some(FalseAnswers::Refusal);
    assert_eq!(agreed(&file, json!({}), &request).judgement.verdict.name(), "invalid");
}

#[test]
fn an_answer_of_yes_or_no_is_no_value_and_no_key_in_edn() {
    let file = "{:process 0 :type :invoke :f :write :value [:x 1]} {:process 0 :type :ok :f :write :value true}
                {:process 0 :type :invoke :f :write :value [:x 2]} {:process 0 :type :ok :f :write :value false}
                {:process 0 :type :invoke :f :read :value [:x nil]} {:process 0 :type :ok :f :read :value [:x 1]}";
    let recording = Recording::new(|| Ok(file.as_bytes()), None).expect("the file can be read");

    let said = with_assumed(&gate::judge(&recording, &Request::default()).expect("these are registers"));
    assert!(said.starts_with("valid") && said.contains("were refused: 1"), "{said}");
}
