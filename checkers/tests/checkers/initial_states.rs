//! What the user says of the initial state counts in every model, or at least keeps it from accusing.

use grudge_checkers::gate;
use grudge_checkers::history::History;
use serde_json::{Value, json};

use crate::common::logs::{agreed, in_turn, request, with_assumed};

/// Judges operations of two keys, with and without a skew. Without an initial state, that is unknown.
#[track_caller]
fn assert_verdict(model: &str, initial: Option<Value>, rows: &[&str], expected: &str) {
    let keyed = Vec::from_iter(["x", "y"].iter().flat_map(|key| rows.iter().map(move |row| format!("a,{key},{row}"))));
    let file = in_turn("process,key,f,argument,result", &Vec::from_iter(keyed.iter().map(String::as_str)));

    for skew in [0, 50] {
        let mut request = request(Some(model), skew);
        request.request.assumptions.has_unknown_initial = initial.is_none();
        request.request.assumptions.initial.clone_from(&initial);

        let said = with_assumed(&agreed(&file, json!({}), &request));
        assert!(said.starts_with(expected), "{model} {rows:?} with a skew of {skew}: {said}");
    }
}

#[test]
fn a_text_begins_as_stated() {
    assert_verdict("kv", Some(json!("ab")), &["get,,ab", "append,c,", "get,,abc"], "valid");
    assert_verdict("kv", Some(json!("ab")), &["append,c,", "get,,c"], "invalid");
}

#[test]
fn a_container_begins_with_the_stated_elements_in_their_order() {
    for (model, take, first, second) in
        [("queue", "dequeue", 2, 1), ("stack", "pop", 1, 2), ("priority-queue", "poll", 1, 2)]
    {
        let [first, second, none] = [format!("{take},,{first}"), format!("{take},,{second}"), format!("{take},,")];
        assert_verdict(model, Some(json!([2, 1])), &[&first, &second, &none], "valid");
        assert_verdict(model, Some(json!([2, 1])), &[&second], "invalid");
    }

    assert_verdict("total-queue", Some(json!([7])), &["dequeue,,7", "dequeue,,"], "valid");
    assert_verdict("unordered-queue", Some(json!([7])), &["dequeue,,7", "dequeue,,7"], "invalid");
}

#[test]
fn a_set_begins_with_the_stated_elements() {
    for model in ["set", "set-full", "eventual-set"] {
        assert_verdict(model, Some(json!([7])), &["read,,[7]"], "valid");
        assert_verdict(model, Some(json!([7])), &["read,,[]"], "invalid");
    }

    assert_verdict("lin-set", Some(json!([7])), &["remove,7,true", "contains,7,false"], "valid");
    assert_verdict("lin-set", Some(json!([7])), &["contains,7,false"], "invalid");
}

#[test]
fn a_checker_that_cannot_use_the_initial_state_accuses_nobody_of_finding_it() {
    let read = r#"txn,,"[[""r"",1,[7]]]""#;
    assert_verdict("list-append", Some(json!([7])), &[read], "unknown");
    assert_verdict("mutex", Some(json!("held")), &["release,,"], "unknown");
    assert_verdict("queue", Some(json!(7)), &["dequeue,,7"], "unknown");

    for (model, row) in [("kv", "get,,ab"), ("queue", "dequeue,,7"), ("set", "read,,[7]"), ("counter", "read,,7")] {
        assert_verdict(model, None, &[row], "unknown");
    }
}

#[test]
fn a_violation_that_no_initial_state_explains_stands() {
    assert_verdict("mutex", None, &["acquire,,", "acquire,,"], "invalid");
    assert_verdict("kv", None, &["put,a,", "put,b,", "get,,a"], "invalid");
    assert_verdict("queue", None, &["enqueue,1,", "dequeue,,"], "invalid");
    assert_verdict("set", None, &["add,1,", "add,2,", "read,,[1]"], "invalid");
    assert_verdict("ids", None, &["generate,,1", "generate,,1"], "invalid");
}

#[test]
fn a_history_of_events_is_not_accused_where_it_needs_a_log() {
    let mut history = History::default();
    let get = history.call(0, "get", ());
    history.ok(get, "ab");

    let mut request = request(None, 0).request;
    request.assumptions.initial = Some("ab".into());
    let judged = gate::judge(&history, &request).expect("it is a text");
    assert!(judged.criterion.needs_log(&request.assumptions));
    assert_eq!(judged.judgement.verdict.name(), "unknown");
}
