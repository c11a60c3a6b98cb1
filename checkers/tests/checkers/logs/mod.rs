//! Logs of real services: mappings, several files, and counterexamples in their words.

mod client_state;
mod clocks;
mod doubts;
mod holders;
mod levels;
mod locks;
mod mappings;
mod sessions;
mod times;

use std::time::Duration;

use grudge_checkers::history::{Format, Tape, csv};
use grudge_checkers::log_check::{self, JudgedLog};
use grudge_checkers::verdict::Verdict;
use serde_json::{Value, json};

use crate::common::logs::{judge, read, request};

const HEADER: &str = "process,type,f,value,start,end\n";

fn said(judged: &JudgedLog) -> String {
    let judgement = &judged.judged.judgement;
    format!(
        "{}: {}\n{}",
        judgement.verdict.name(),
        judgement.verdict.reason().unwrap_or(""),
        judgement.notes.join("\n")
    )
}

/// Returns the verdict with its reason and notes, or the refusal.
fn mapped(texts: &[&str], mapping: Value, skew: u64) -> String {
    let log = read(texts, mapping).map_err(|error| error.to_string());
    let judged = log.and_then(|log| log_check::judge(log, &request(None, skew)).map_err(|error| error.to_string()));
    judged.map_or_else(|problem| format!("refused: {problem}"), |judged| said(&judged))
}

#[track_caller]
fn assert_says(said: &str, verdict: &str, part: &str) {
    assert!(said.starts_with(verdict) && said.contains(part), "{said}");
}

fn of_rows(rows: &str, model: Option<&str>, skew: u64) -> String {
    said(&judge(&[&format!("{HEADER}{rows}")], &request(model, skew)))
}

/// Judges rows that have keys.
fn of_keys(rows: &str, model: &str) -> String {
    said(&judge(&[&format!("process,type,f,key,value,start,end\n{rows}")], &request(Some(model), 0)))
}

fn verdict(log: &str, model: &str, skew: u64) -> &'static str {
    let mut request = request(Some(model), skew);
    request.request.limits.time = Duration::from_secs(600);
    judge(&[log], &request).judged.judgement.verdict.name()
}

#[test]
fn a_token_may_be_that_of_an_acquire_without_an_answer() {
    let expiry = "server,ok,release,a,7,20,21\n";
    let of_locks = |rows: &str| of_keys(&format!("ann,ok,acquire,a,1,0,1\n{rows}"), "fenced-mutex");

    assert_says(&of_locks(&format!("bob,info,acquire,a,,10,11\n{expiry}")), "unknown", "without an answer");
    assert_says(&of_locks(&format!("bob,info,acquire,a,,30,31\n{expiry}")), "invalid", "7");
    assert_says(&of_locks(&format!("bob,info,acquire,b,,10,11\n{expiry}")), "invalid", "7");

    let outdated = "eve,ok,acquire,a,8,30,31\nann,ok,prove,a,1,40,41\n";
    assert_says(&of_locks(&format!("bob,info,acquire,a,,10,11\n{expiry}{outdated}")), "invalid", "token 1");
}

#[test]
fn a_token_of_an_acquire_without_an_answer_is_no_violation_of_a_history() {
    let asked = request(Some("fenced-mutex"), 0).request;

    for (steps, verdict) in [
        ("1 acquire null ?; 2 release 7; 3 acquire null 8", "unknown"),
        ("1 acquire null ( 7; 2 release 7; 3 acquire null 8", "unknown"),
        ("1 acquire null !; 2 release 7; 3 acquire null 8", "invalid"),
        ("2 release 7; 1 acquire null ?; 3 acquire null 8", "invalid"),
        ("1 acquire null ?; 2 acquire null 7; 3 acquire null 8; 2 prove 7", "invalid"),
    ] {
        let judged = grudge_checkers::gate::judge(&crate::steps::history(steps), &asked).expect("the request fits");
        assert_eq!(judged.judgement.verdict.name(), verdict, "{steps}");
    }
}

#[test]
fn a_value_that_is_read_before_it_is_written_may_have_been_there_at_first() {
    let said = of_rows("ann,ok,read,7,0,1\nbob,ok,write,7,10,11\n", None, 0);
    assert_says(&said, "invalid", "--unknown-initial");
}

#[test]
fn a_counterexample_names_clients_and_lines() {
    let files = [format!("{HEADER}ann,ok,write,1,0,10\n"), format!("{HEADER}\nbob,ok,read,,40,50\n")];
    let said = said(&judge(&[&files[0], &files[1]], &request(None, 0)));
    assert_says(&said, "invalid", "bob read null (line 3 of 2.log), although ann wrote 1 (line 2 of 1.log)");
    assert_says(&said, "invalid", "could differ by 30ns");
}

/// Judges files that have a write every 10 ns of their periods. The first also reads a value that nobody wrote.
fn of_periods(periods: &[std::ops::Range<u64>]) -> String {
    let file = |(client, times): (usize, &std::ops::Range<u64>)| {
        let rows = times.clone().step_by(10).map(|at| format!("{client},ok,write,1{client}{at},{at},{}\n", at + 1));
        HEADER.to_owned() + &String::from_iter(rows)
    };

    let mut files = Vec::from_iter(periods.iter().enumerate().map(file));
    files[0] += "reader,ok,read,7,500,501\n";
    said(&judge(&Vec::from_iter(files.iter().map(String::as_str)), &request(None, 0)))
}

#[test]
fn a_violation_names_a_file_that_may_lack_writes() {
    assert_says(&of_periods(&[0..1000, 400..1000]), "invalid", "2.log begins 400.0ns after 1.log");
    assert_says(&of_periods(&[0..1000, 0..600]), "invalid", "2.log ends 400.0ns before 1.log");
    assert_says(&of_periods(&[0..1000, 9000..9900]), "invalid", "time zone");
}

#[test]
fn files_that_run_side_by_side_or_were_rotated_get_no_warning() {
    for periods in [&[0..1000, 30..970][..], &[0..1000, 1000..2000], &[0..1000, 0..400, 400..1000]] {
        let said = of_periods(periods);
        assert!(said.starts_with("invalid") && !said.contains("warning"), "{said}");
    }
}

#[test]
fn a_level_that_goes_by_clients_warns_of_a_name_in_two_files() {
    let files = [format!("{HEADER}ann,ok,write,1,0,10\n"), format!("{HEADER}ann,ok,read,,20,30\n")];
    let said = said(&judge(&[&files[0], &files[1]], &request(Some("read-your-writes"), 0)));
    assert_says(&said, "valid", "`shared-clients = true`");
}

#[test]
fn a_write_that_stands_for_an_initial_value_is_explained() {
    let mut request = request(None, 0);
    request.request.assumptions.has_unknown_initial = true;

    let said = said(&judge(&[&format!("{HEADER}a,ok,read,1,0,1\na,ok,read,2,2,3\n")], &request));
    assert_says(&said, "invalid", "a write without a row");
}

#[test]
fn clients_of_two_files_are_the_same_only_on_request() {
    let files = [format!("{HEADER}7,ok,write,1,0,10\n"), format!("{HEADER}7,ok,read,,20,30\n")];
    let with =
        |shared: bool| mapped(&[&files[0], &files[1]], json!({ "shared-clients": shared, "clocks": "client" }), 50);
    assert_says(&with(false), "valid", "");
    assert_says(&with(true), "invalid", "no difference of the clocks");
}

#[test]
fn keys_that_are_each_valid_may_contradict_each_other() {
    let file = "process,type,f,key,value,start,end\na,ok,write,x,1,0,1\na,ok,read,y,,2,3\nb,ok,write,y,1,0,1\nb,ok,read,x,,2,3\n";
    assert_says(&said(&judge(&[file], &request(None, 50))), "invalid", "no difference of the clocks");
}

#[test]
fn a_cause_orders_through_rows_that_are_left_out() {
    let file = r#"{"id":"w","type":"ok","f":"write","value":1,"start":10,"end":20}
                  {"id":"m","f":"message","parent":{"id":"w"}}
                  {"type":"ok","f":"read","start":15,"end":25,"parent":{"id":"m"}}"#;
    let mapping = json!({ "columns": { "after": "parent.id" }, "operations": { "message": "ignore" } });
    assert_says(&mapped(&[file], mapping, 0), "invalid", "line 1 came before line 3, as its cause");
}

#[test]
fn a_message_orders_what_its_sender_did_before_and_its_receiver_after() {
    let file = "id,after,process,type,f,value,start,end\n,,a,ok,write,1,0,2\nm,,a,ok,ignore,,2,4\n\
                ,m,b,ok,ignore,,8,9\n,,b,ok,read,,10,12\n";
    assert_says(&mapped(&[file], json!({}), 50), "invalid", "line 2 came before line 5, as its cause");
}

#[test]
fn a_completion_may_name_the_cause() {
    let file = "time,process,type,f,value,id,after\n1,a,invoke,write,1,w,\n2,a,ok,write,1,w,\n\
                3,b,invoke,read,,r,\n4,b,ok,read,,r,w\n";
    assert_says(&mapped(&[file], json!({}), 50), "invalid", "as its cause");
}

#[test]
fn the_graph_of_many_concurrent_operations_has_few_edges() {
    let rows: String = (0..400).map(|row| format!(",ok,read,,{0},{0}\n", row / 200)).collect();
    let graph = judge(&[&format!("{HEADER}{rows}")], &request(None, 0)).graph_json();
    assert_eq!(["edges", "waypoints"].map(|list| graph[list].as_array().map(Vec::len)), [Some(400), Some(1)]);
}

#[test]
fn a_cause_against_the_clocks_is_unknown() {
    let file = "id,after,type,f,value,start,end\n1,,ok,write,1,30,40\n2,1,ok,read,1,10,20\n";
    assert_says(&mapped(&[file], json!({}), 0), "unknown", "--clock-skew");
    assert_says(&mapped(&[file], json!({}), 10), "valid", "");
}

#[test]
fn statuses_and_durations_are_mapped() {
    let file = "at,took_ms,verb,code,sent,got\n\
                2026-01-01T10:00:00Z,1.5,PUT,204,[a,\n2026-01-01T10:00:01Z,2,PUT,503,b,\n\
                2026-01-01T10:00:02Z,2,DELETE,404,,not found\n";
    let columns = json!({ "start": "at", "duration": "took_ms", "f": "verb", "type": "code", "argument": "sent", "result": "got" });
    let outcomes = json!({ "2xx": "ok", "404": "absent", "*": "info" });
    let mapping = json!({ "values": "text", "columns": columns, "operations": { "PUT": "write", "DELETE": "delete" }, "outcomes": outcomes });
    assert_says(&mapped(&[file], mapping, 0), "invalid", "a client read null (line 4), although a client wrote \"[a\"");
}

#[test]
fn what_has_no_effect_is_refused_or_named() {
    let file = "type,f,value,start,end,colour\nok,write,4,1,2,red\nok,read,4,3,4,red\n";
    assert_says(&mapped(&[file], json!({ "columns": { "key": "color" } }), 0), "refused", "no column `color`");

    let named = mapped(&[file], json!({ "operations": { "GET": "read" } }), 0);
    assert_says(&named, "valid", "no row has: GET\nfields that were not used: colour");
}

#[test]
fn a_fraction_in_a_later_row_makes_all_times_seconds() {
    assert_says(&of_rows("0,ok,write,1,5,6\n1,ok,read,,6.5,7\n", None, 0), "invalid", "differ by 500ms");
}

#[test]
fn times_in_doubt_are_refused() {
    let refusal = |rows: &str, skew| mapped(&[&format!("{HEADER}{rows}")], json!({}), skew);
    assert_says(&refusal("0,ok,write,1,23:59:58,23:59:59\n1,ok,read,1,00:00:01,00:00:02\n", 0), "refused", "midnight");
    assert_says(&refusal("0,ok,read,,1772359200000,1772359200004\n", 50), "refused", "--time-unit");
}

#[test]
fn a_damaged_log_is_unknown() {
    assert_says(&of_rows("0,ok,read,1,5,6\n1,ok,wri", None, 0), "unknown", "line 3");
}

#[test]
fn another_checker_is_valid_only_if_some_clocks_explain_it() {
    let rows = |client: &str| {
        format!("a,ok,add,1,0,10\n{client},ok,read,[],20,30\nc,ok,add,2,0,1\nc,ok,read,\"[1,2]\",90,91\n")
    };
    assert_says(&of_rows(&rows("b"), Some("set"), 5), "invalid", "stale");
    assert_says(&of_rows(&rows("a"), Some("set"), 50), "invalid", "stale");
    assert_says(&of_rows(&rows("b"), Some("set"), 50), "valid", "ahead of that of a: b +");
}

#[test]
fn spans_are_read_with_their_attributes() {
    let span = |name: &str, value: u64, start: u64| {
        let attributes = [json!({ "key": "db.value", "value": { "intValue": value.to_string() } })];
        json!({ "name": name, "startTimeUnixNano": start.to_string(), "endTimeUnixNano": (start + 1).to_string(), "attributes": attributes })
    };
    let file = json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": [span("write", 1, 1), span("read", 2, 5)] }] }] });
    assert_says(
        &mapped(&[&file.to_string()], json!({ "columns": { "value": "db.value" } }), 0),
        "invalid",
        "read 2 (span 2)",
    );
}

#[test]
fn a_converted_log_keeps_operations_that_touch_concurrent() {
    let file = format!("{HEADER}0,ok,write,1,0,5\n0,ok,read,1,5,9\n1,ok,read,,0,5\n1,ok,read,,5,9\n");
    let mut converted = Vec::new();
    read(&[&file], json!({})).expect("it is a log").convert(&mut converted, Format::Csv).expect("it is written");

    assert_eq!(csv::read(&converted[..]).0.events.len(), 8);
    let again = judge(&[std::str::from_utf8(&converted).expect("it is text")], &request(None, 0));
    assert_eq!(again.judged.judgement.verdict, Verdict::Valid);
}

#[test]
fn the_graph_has_the_edges_and_the_order_that_was_found() {
    let file = format!("{HEADER}a,ok,read,1,0,1\na,ok,read,1,2,3\nb,ok,write,1,4,5\n");
    let graph = judge(&[&file], &request(None, 10)).graph_json();
    assert_eq!(graph["edges"], json!([{ "from": 0, "to": 1, "relation": "real time" }]));
    assert_eq!(graph["orders"], json!([[2, 0, 1]]));
}

#[test]
fn an_order_that_only_a_cause_has_suggested_proves_nothing() {
    let file =
        "id,after,process,type,f,value,start,end\n1,,a,ok,add,1,33,37\n2,,b,ok,read,[1],36,38\n3,2,c,ok,add,2,30,31\n";
    let verdict = judge(&[file], &request(Some("set"), 10)).judged.judgement.verdict;
    assert_ne!(verdict.name(), "invalid", "{verdict}");
}

#[test]
fn a_client_on_two_clocks_has_no_order_within_the_skew() {
    let file = "process,clock,type,f,value,start,end\na,x,ok,write,1,0,10\na,y,ok,read,,20,30\n";
    let verdicts =
        [5, 50].map(|skew| judge(&[file], &request(Some("sequential"), skew)).judged.judgement.verdict.name());
    assert_eq!(verdicts, ["invalid", "valid"]);
}

#[test]
fn an_unknown_initial_value_is_the_oldest_at_every_level() {
    let mut request = request(Some("read-your-writes"), 0);
    request.request.assumptions.has_unknown_initial = true;

    let verdict =
        |last| said(&judge(&[&format!("{HEADER}a,ok,read,7,0,1\na,ok,write,1,2,3\na,ok,read,{last},4,5\n")], &request));
    assert_says(&verdict(7), "invalid", "the initial value");
    assert_says(&verdict(1), "valid", "");
}

#[test]
fn calls_and_completions_are_paired_across_files_in_any_order() {
    let calls = "time,id,type,f,value\n30,b,invoke,read,\n10,a,invoke,write,1\n";
    let answers = "time,id,type,f,value\n40,b,ok,,\n20,a,ok,,\n";
    assert_says(&mapped(&[answers, calls], json!({}), 0), "invalid", "read null (line 2 of 2.log)");
    assert_says(&said(&judge(&[answers], &request(Some("register"), 0))), "unknown", "in none of the files");
}

#[test]
fn a_file_without_the_keys_of_the_others_is_refused() {
    let keyed = "type,f,key,value,start,end\nok,write,a,1,0,1\n";
    assert_says(
        &mapped(&[keyed, "type,f,value,start,end\nok,read,,2,3\n"], json!({}), 0),
        "refused",
        "2.log have none",
    );
}

#[test]
fn only_reads_and_deletions_can_find_nothing() {
    let with = |f: &str| {
        mapped(&[&format!("{HEADER}0,ok,PUT,1,0,1\n0,404,{f},,2,3\n")], json!({ "outcomes": { "404": "absent" } }), 0)
    };
    assert_says(&with("DELETE"), "invalid", "");
    assert_says(&with("PUT"), "unknown", "outcome of its own");
}

#[test]
fn files_with_the_same_header_agree_on_their_column_result() {
    let header = "process,f,value,result,start,end,type\n";
    let later = format!("{header}0,write,1,true,3,4,ok\n0,read,1,true,5,6,ok\n");
    let earlier = format!("{header}1,read,,true,1,2,ok\n");
    assert_says(&mapped(&[&later, &earlier], json!({}), 0), "valid", "not used: result");
}

#[test]
fn a_result_that_all_operations_have_alike_is_no_answer() {
    let file = "process,f,value,result,start,end,type\n0,write,0,1,1,2,ok\n1,read,0,1,5,6,ok\n";
    assert_says(&mapped(&[file], json!({}), 0), "valid", "not used: result");
}

#[test]
fn a_failed_cas_without_a_value_does_not_make_expected_count() {
    let rows = "0,write,1,,1,2,ok\n0,cas,\"[1,2]\",ok,3,4,ok\n0,cas,,ok,5,6,fail\n1,read,2,2,7,8,ok\n";
    let file = format!("process,f,value,expected,start,end,type\n{rows}");
    assert_says(&said(&judge(&[&file], &request(Some("cas-register"), 0))), "valid", "not used: expected");
}

#[test]
fn a_row_that_names_itself_excuses_no_other_row() {
    let with = |id: &str| {
        let rows = format!("1,,0,write,1,1,2,ok\n2,1,1,read,,3,4,ok\n{id},{id},1,read,1,5,6,ok\n");
        mapped(&[&format!("id,after,process,f,value,start,end,type\n{rows}")], json!({}), 100)
    };
    assert_says(&with("c"), "invalid", "warning: rows that name themselves, such as `c`");
    assert_says(&with("3"), "unknown", "line 4");
}

#[test]
fn all_rows_decide_whether_a_column_expected_counts() {
    let with = |rows: &str| {
        let file = format!("process,f,expected,value,start,end,type\n{rows}");
        said(&judge(&[&file], &request(Some("cas-register"), 0)))
    };

    let of_pairs = with("0,cas,,\"[1,2]\",1,2,ok\n1,read,,\"[1,2]\",3,4,ok\n");
    assert!(of_pairs.starts_with("valid") && !of_pairs.contains("not used"), "{of_pairs}");

    let of_numbers = with("0,write,,1,1,2,ok\n0,cas,yes,\"[1,2]\",3,4,ok\n1,read,,2,5,6,ok\n");
    assert_says(&of_numbers, "valid", "not used: expected");
}

#[test]
fn a_log_without_outcomes_is_refused_with_the_mapping_that_reads_it() {
    let file = "start,end,f,key,value\n1,2,write,x,5\n3,4,read,x,5\n";
    assert_says(&mapped(&[file], json!({}), 0), "refused", r#"`"*" = "ok"` under [outcomes]"#);
    assert_says(&mapped(&[file], json!({ "outcomes": { "*": "ok" } }), 0), "valid", "");
}

#[test]
fn a_violation_of_a_client_on_two_clocks_names_the_skew_that_explains_it() {
    let file = "process,clock,type,f,value,start,end\na,x,ok,write,1,0,10\na,y,ok,read,,20,30\n";
    assert_says(&said(&judge(&[file], &request(Some("sequential"), 0))), "invalid", "would be valid if clocks");
}

#[test]
fn an_assumed_first_write_is_drawn_where_the_log_begins() {
    let mut request = request(None, 0);
    request.request.assumptions.has_unknown_initial = true;

    let rows = "a,ok,read,7,1000,1001\na,ok,write,1,1002,1003\na,ok,read,7,1004,1005\n";
    let judged = judge(&[&format!("{HEADER}{rows}")], &request);

    let mut times = Vec::new();
    judged.events().play(&mut |event| times.push(event.time)).expect("it is in memory");
    assert_eq!((times.len(), times.iter().min()), (8, Some(&1000)), "{times:?}");
}

#[test]
fn missing_writes_are_pointed_out_at_a_weaker_level_too() {
    let mut request = request(Some("monotonic-reads"), 0);
    request.request.assumptions.has_unknown_initial = true;

    let rows = "a,ok,read,7,0,1\na,ok,read,8,2,3\na,ok,read,9,4,5\n";
    assert_says(&said(&judge(&[&format!("{HEADER}{rows}")], &request)), "unknown", "the logs seem to be incomplete");
}
