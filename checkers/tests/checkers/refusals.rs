//! An update that has returned `false` was refused, unless `false` is data.

use grudge_checkers::checker::Checker;
use grudge_checkers::gate::{self, Assumptions, FalseAnswers, Request, RunGate};
use grudge_checkers::history::{History, Recording};
use grudge_checkers::log_check::LogRequest;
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

#[track_caller]
fn assert_needs_choice(file: &str, request: &LogRequest) {
    let said = with_assumed(&agreed(file, json!({}), request));
    assert!(said.starts_with("unknown") && said.contains("with `--false-answers value`"), "{file}: {said}");
}

#[test]
fn a_write_may_return_the_false_that_the_register_has_held() {
    let operations = [update("write", false, true), update("write", 1, false), finds("read", 1)];
    let mut request = request(None, 0);
    assert_needs_choice(&log(&operations, "f,argument,result"), &request);
    assert_verdict("register", &operations[1..], "invalid");

    request.request.assumptions.initial = Some(false.into());
    assert_needs_choice(&log(&operations[1..], "f,argument,result"), &request);
}

#[test]
fn false_may_say_that_a_queue_is_empty() {
    let operations = [update("enqueue", 1, true), finds("dequeue", false), finds("dequeue", 1)];
    assert_needs_choice(&log(&operations, "f,argument,result"), &request(None, 0));
}

#[test]
fn false_may_say_that_a_set_has_the_element() {
    let operations = [update("add", 1, true), update("add", 2, false), finds("read", [1])];
    assert_needs_choice(&log(&operations, "f,argument,result"), &request(Some("set"), 0));
}

#[test]
fn the_only_value_of_a_row_may_be_a_refusal_unless_it_is_found() {
    let request = request(None, 0);
    assert_needs_choice(&in_turn("f,value", &["enqueue,1", "enqueue,false", "dequeue,1", "dequeue,"]), &request);
    assert_needs_choice(&in_turn("f,value", &["add,1", "add,false", "read,[1]"]), &request);

    for rows in [["enqueue,false", "dequeue,false"], ["add,false", "read,[false]"], ["write,false", "read,false"]] {
        let said = with_assumed(&agreed(&in_turn("f,value", &rows), json!({}), &request));
        assert!(said.starts_with("valid"), "{rows:?}: {said}");
    }
}

#[test]
fn a_call_with_the_argument_false_is_no_refusal_in_a_log_of_events() {
    let file = "process,type,f,value\n0,invoke,add,false\n0,ok,add,false\n0,invoke,read,\n0,ok,read,[]\n";
    assert_eq!(agreed(file, json!({}), &request(Some("set"), 0)).judgement.verdict.name(), "invalid");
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
