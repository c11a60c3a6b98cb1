//! A model whose steps come from outside: here from a function.

use std::sync::Arc;

use grudge_checkers::history::History;
use grudge_checkers::linearizability::Limits;
use grudge_checkers::model::{Question, Told};
use serde_json::{Value, json};

/// Steps a counter whose `next` returns the value before the increment.
#[expect(clippy::unnecessary_wraps, reason = "the shape of a model's steps")]
fn ticket(question: &Question) -> Result<Option<Value>, String> {
    let is_given = question.result.as_ref().is_none_or(|result| *result == question.state);
    Ok(is_given.then(|| json!(question.state.as_i64().unwrap_or(0) + 1)))
}

fn tickets(second: i64) -> History {
    let mut history = History::default();
    let one = history.call(0, "next", ());
    let two = history.call(1, "next", ());
    let lost = history.call(2, "next", ());
    history.ok(one, 1);
    history.ok(two, second);
    history.info(lost);
    history
}

#[test]
fn a_model_that_is_a_function_is_searched_like_any_other() {
    let model = Told::new(json!(0), Arc::new(ticket));
    let judged = |second| model.judge(&tickets(second), &Limits::default()).verdict;
    assert_eq!(judged(0).name(), "valid");
    assert_eq!(judged(2).name(), "valid", "the call whose answer was lost was the first");

    let twice = judged(1);
    assert_eq!(twice.name(), "invalid");
    assert!(twice.reason().is_some_and(|reason| reason.contains("next and got 1")), "{twice}");
}

#[test]
fn a_failing_step_makes_the_verdict_unknown() {
    let model = Told::new(Value::Null, Arc::new(|_: &Question| Err("the program ended".to_owned())));
    let verdict = model.judge(&tickets(0), &Limits::default()).verdict;
    assert_eq!((verdict.name(), verdict.reason()), ("unknown", Some("the program ended")));
}
