//! Models that follow what each client has read or consumed, if its calls overlap or lose their answers.

use serde_json::{Value, json};

use super::{assert_says, of_keys, verdict};
use crate::common::logs::quoted;

#[test]
fn a_read_during_a_timeout_of_its_client_is_not_a_last_read() {
    let rows = "b,ok,add,x,1,1,2\na,info,add,x,5,3,50\na,ok,read,x,0,4,5\nb,ok,read,x,1,900,901\n";
    assert_says(&of_keys(rows, "pn-counter"), "valid", "");
}

#[test]
fn either_of_two_overlapping_reads_may_be_the_last() {
    let with_end = |end: u64| {
        of_keys(&format!("a,ok,add,x,1,1,2\na,ok,read,x,[1],100,{end}\na,ok,read,x,[],110,112\n"), "eventual-set")
    };
    assert_says(&with_end(120), "valid", "");
    assert_says(&with_end(105), "invalid", "");
}

/// Returns the verdicts on three calls of a client, given their values, if the second fails and if it times out.
fn around_lost_answer(model: &str, f: &str, values: &[Value; 3], earlier_rows: &str) -> [&'static str; 2] {
    let [before, lost, after] = values.each_ref().map(quoted);
    ["fail", "info"].map(|outcome| {
        let rows = format!("a,ok,{f},{before},20,21\na,{outcome},{f},{lost},30,31\na,ok,{f},{after},40,41\n");
        verdict(&format!("process,type,f,value,start,end\n{earlier_rows}{rows}"), model, 0)
    })
}

fn poll(offsets: &[u64]) -> Value {
    json!([["poll", { "k": Vec::from_iter(offsets.iter().map(|at| [*at, at + 10])) }]])
}

/// Returns rows that send four messages, which another client polls.
fn four_messages() -> String {
    let send = |at: u64| format!("p,ok,send,{},{at},{at}\n", quoted(&json!([["send", "k", [at, at + 10]]])));
    String::from_iter((0..4).map(send)) + &format!("b,ok,poll,{},10,11\n", quoted(&poll(&[0, 1, 2, 3])))
}

/// Returns those verdicts for a consumer that polls offset 0, takes another step, and then polls these offsets.
fn going_on_with(step: &Value, offsets: &[u64]) -> [&'static str; 2] {
    around_lost_answer("kafka", "poll", &[poll(&[0]), json!([step]), poll(offsets)], &four_messages())
}

#[test]
fn a_lost_answer_explains_a_late_first_message_or_a_gap_but_not_both() {
    let with = |outcome: &str, offsets: [u64; 2]| {
        let [first, second] = offsets.map(|offset| quoted(&poll(&[offset])));
        let [keys, lost] = [json!(["k"]), json!([["poll"]])].each_ref().map(quoted);
        let rows = format!(
            "a,ok,assign,{keys},12,13\na,{outcome},poll,{lost},20,21\na,ok,poll,{first},30,31\na,ok,poll,{second},40,41\n"
        );
        verdict(&format!("process,type,f,value,start,end\n{}{rows}", four_messages()), "log", 0)
    };

    assert_eq!([[1, 2], [0, 2], [1, 3]].map(|offsets| with("info", offsets)), ["valid", "valid", "invalid"]);
    assert_eq!(with("fail", [1, 2]), "invalid");
}

#[test]
fn a_lost_answer_explains_a_gap_after_a_rewind() {
    let rows = format!("{}a,ok,poll,{},12,13\n", four_messages(), quoted(&poll(&[0, 1, 2])));
    let verdicts = ["fail", "info"].map(|outcome| {
        let [keys, lost, after] = [json!(["k"]), json!([["poll"]]), poll(&[1])].each_ref().map(quoted);
        let rewound = format!("a,ok,assign,{keys},20,21\na,{outcome},poll,{lost},30,31\na,ok,poll,{after},40,41\n");
        verdict(&format!("process,type,f,value,start,end\n{rows}{rewound}"), "log", 0)
    });
    assert_eq!(verdicts, ["invalid", "valid"]);
}

#[test]
fn a_lost_answer_explains_a_consumer_that_skips() {
    assert_eq!(going_on_with(&json!(["poll"]), &[2, 3]), ["invalid", "valid"]);
}

#[test]
fn a_timeout_that_is_recorded_with_an_empty_answer_explains_a_gap() {
    assert_eq!(going_on_with(&json!(["poll", {}]), &[2, 3]), ["invalid", "valid"]);
}

#[test]
fn a_poll_that_was_answered_before_a_timeout_explains_no_gap() {
    assert_eq!(going_on_with(&poll(&[1])[0], &[3]), ["invalid", "invalid"]);
}

#[test]
fn a_lost_answer_explains_no_repetition_and_no_gap_within_an_answer() {
    for offsets in [&[0, 1], &[1, 3]] {
        assert_eq!(going_on_with(&json!(["poll"]), offsets), ["invalid", "invalid"], "{offsets:?}");
    }
}

#[test]
fn a_lost_answer_explains_too_few_events_but_not_too_many() {
    let reading = |version: u64| json!([{ "key": 0, "version": version, "events": 1 }]);
    let rows = format!("a,ok,count-events,{},0,1\n", quoted(&reading(0)));

    let going_on_at = |version| {
        around_lost_answer("persistent-watch", "count-events", &[reading(1), Value::Null, reading(version)], &rows)
    };
    assert_eq!([3, 1].map(going_on_at), [["invalid", "valid"], ["invalid", "invalid"]]);
}

#[test]
fn a_crash_does_not_excuse_listing_a_provider_that_has_deregistered() {
    let log = "process,type,f,argument,result,start_ms,end_ms\n\
               a,ok,register,1,1000,1,2\na,ok,deregister,1,,3,6\na,ok,crash,1,,7,8\nb,ok,lookup,,[1],10,11\n";
    assert_eq!(verdict(log, "registry", 0), "invalid");
}
