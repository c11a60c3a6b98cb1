//! Models that follow what each client holds or has consumed, if its calls overlap or lose their answers.

use serde_json::{Value, json};

use super::{assert_says, said};
use crate::common::logs::{judge, quoted, request};

fn verdict(log: &str, model: &str) -> &'static str {
    judge(&[log], &request(Some(model), 0)).judged.judgement.verdict.name()
}

/// Judges rows that have keys.
fn of_keys(rows: &str, model: &str) -> String {
    said(&judge(&[&format!("process,type,f,key,value,start,end\n{rows}")], &request(Some(model), 0)))
}

#[test]
fn a_call_on_another_lock_does_not_end_a_belief_to_hold_one() {
    let rows = "a,ok,acquire,x,,1,2\na,fail,prove,x,,3,20\na,ok,acquire,y,,4,5\nb,ok,acquire,x,,10,11\n";
    assert_says(&of_keys(rows, "holders"), "unknown", "several calls pending at once");
}

#[test]
fn a_client_may_make_other_calls_while_it_waits_for_a_lock() {
    let rows = "b,ok,acquire,x,,1,2\na,ok,acquire,x,,3,20\na,fail,acquire,y,,4,5\n\
                b,ok,release,x,,10,11\na,ok,release,x,,30,31\n";
    assert_says(&of_keys(rows, "holders"), "valid", "");
}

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

#[test]
fn a_refusal_before_the_lock_was_granted_does_not_end_a_belief_to_hold_it() {
    let rows = "a,ok,acquire,x,,1,10\na,fail,prove,x,,3,4\nb,ok,acquire,x,,26,27\na,ok,prove,x,,28,29\n";
    assert_says(&of_keys(rows, "holders"), "unknown", "two holders at once");
}

#[test]
fn a_holder_that_releases_during_a_timeout_is_not_accused() {
    let rows = "a,ok,acquire,x,,1,2\na,info,prove,x,,3,50\na,ok,release,x,,4,5\nb,ok,acquire,x,,6,7\n";
    assert_says(&of_keys(rows, "holders"), "valid", "");
}

#[test]
fn overlapping_calls_of_a_bystander_do_not_hide_two_holders() {
    let rows = "a,ok,acquire,x,,1,2\nb,ok,acquire,x,,6,7\nc,fail,acquire,x,,1,9\nc,fail,acquire,x,,2,8\n";
    assert_says(&of_keys(rows, "holders"), "invalid", "");
}

/// Returns the verdicts on three calls of a client, given their values, if the second fails and if it times out.
fn around_lost_answer(model: &str, f: &str, values: &[Value; 3], earlier_rows: &str) -> [&'static str; 2] {
    let [before, lost, after] = values.each_ref().map(quoted);
    ["fail", "info"].map(|outcome| {
        let rows = format!("a,ok,{f},{before},20,21\na,{outcome},{f},{lost},30,31\na,ok,{f},{after},40,41\n");
        verdict(&format!("process,type,f,value,start,end\n{earlier_rows}{rows}"), model)
    })
}

/// Does that for a consumer that polls offset 0, takes another step, and then polls these offsets.
fn going_on_with(step: &Value, offsets: &[u64]) -> [&'static str; 2] {
    let poll = |offsets: &[u64]| json!([["poll", { "k": Vec::from_iter(offsets.iter().map(|at| [*at, at + 10])) }]]);
    let send = |at: u64| format!("p,ok,send,{},{at},{at}\n", quoted(&json!([["send", "k", [at, at + 10]]])));
    let rows = String::from_iter((0..4).map(send)) + &format!("b,ok,poll,{},10,11\n", quoted(&poll(&[0, 1, 2, 3])));

    around_lost_answer("kafka", "poll", &[poll(&[0]), json!([step]), poll(offsets)], &rows)
}

#[test]
fn a_lost_answer_explains_a_consumer_that_skips() {
    assert_eq!(going_on_with(&json!(["poll"]), &[2, 3]), ["invalid", "valid"]);
}

#[test]
fn a_poll_that_was_answered_before_a_timeout_explains_no_gap() {
    assert_eq!(going_on_with(&json!(["poll", {}]), &[2, 3]), ["invalid", "invalid"]);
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
fn no_other_call_ends_work_that_goes_on() {
    for other in ["ok,release", "fail,prove", "info,prove"] {
        let rows = format!("a,ok,acquire,x,,1,2\na,ok,work,x,,3,20\na,{other},x,,4,5\nb,ok,acquire,x,,6,7\n");
        assert_says(&of_keys(&rows, "holders"), "unknown", "two holders at once");
    }
}

#[test]
fn work_counts_that_began_before_a_refusal_arrived() {
    let rows = "a,ok,acquire,x,,1,2\na,fail,prove,x,,3,5\na,ok,work,x,,4,20\nb,ok,acquire,x,,6,7\n";
    assert_says(&of_keys(rows, "holders"), "unknown", "two holders at once");
}

#[test]
fn work_counts_that_began_before_the_lock_was_granted() {
    let rows = "a,ok,acquire,x,,1,3\na,ok,work,x,,2,20\na,ok,release,x,,4,5\nb,ok,acquire,x,,6,7\n";
    assert_says(&of_keys(rows, "holders"), "unknown", "two holders at once");
}

#[test]
fn a_doubt_names_overlapping_calls_of_a_client_in_the_counterexample() {
    let rows = "a,ok,acquire,x,,1,2\na,ok,work,x,,3,5\na,ok,work,x,,4,6\nb,ok,acquire,x,,8,9\n\
                c,fail,acquire,x,,1,90\nc,fail,acquire,x,,2,80\n";
    assert_says(&of_keys(rows, "holders"), "unknown", "(such as line 3 and line 4)");
}

#[test]
fn a_crash_does_not_excuse_listing_a_provider_that_has_deregistered() {
    let log = "process,type,f,argument,result,start_ms,end_ms\n\
               a,ok,register,1,1000,1,2\na,ok,deregister,1,,3,6\na,ok,crash,1,,7,8\nb,ok,lookup,,[1],10,11\n";
    assert_eq!(verdict(log, "registry"), "invalid");
}
