//! What a written time means.

use grudge_checkers::history::Format;
use grudge_checkers::log_check;
use serde_json::{Value, json};

use super::{assert_says, mapped, said};
use crate::common::logs::{converted, read_with, request};

/// Judges a read that begins at 0 ms and takes 1 ms, and a later write of its value.
fn read_before_write(client: &str, start: u64, mut mapping: Value) -> String {
    mapping["duration-unit"] = "ms".into();
    mapped(
        &[&format!("process,type,f,value,start_ms,duration\na,ok,read,1,0,1\n{client},ok,write,1,{start},0\n")],
        mapping,
        0,
    )
}

#[test]
fn a_start_and_a_duration_may_end_almost_two_units_later() {
    assert_says(&read_before_write("b", 2, json!({})), "valid", "");
    assert_says(&read_before_write("b", 3, json!({})), "invalid", "only after that");
}

#[test]
fn a_stated_resolution_widens_all_operations() {
    assert_says(&read_before_write("b", 17, json!({ "resolution": "16ms" })), "valid", "");
    assert_says(&read_before_write("b", 18, json!({ "resolution": "16ms" })), "invalid", "");
}

#[test]
fn only_the_mapping_can_say_that_a_client_waits_within_the_resolution() {
    assert_says(&read_before_write("a", 2, json!({})), "unknown", "sequential-clients");
    assert_says(&read_before_write("a", 2, json!({ "sequential-clients": true })), "invalid", "in its client");
    assert_says(&read_before_write("a", 2, json!({ "sequential-clients": false })), "valid", "");
}

#[test]
fn an_end_may_have_fewer_digits_than_its_start() {
    let file = "type,f,value,start,end\nok,read,1,2026-01-01T10:00:00.900Z,2026-01-01T10:00:01Z\n\
                ok,write,1,2026-01-01T10:00:01.500Z,2026-01-01T10:00:01Z\n";
    assert_says(&mapped(&[file], json!({}), 0), "valid", "");
}

/// Judges a stale read whose times are seconds since 1970, in a column of this name.
fn stale_in_seconds(column: &str) -> String {
    let rows = "ok,write,1,1780000001.100,4ms\nok,write,2,1780000001.500,4ms\nok,read,1,1780000003.500,4ms\n";
    mapped(&[&format!("type,f,value,{column},duration\n{rows}")], json!({ "columns": { "end": column } }), 0)
}

#[test]
fn a_guessed_unit_is_named_with_its_dates() {
    assert_says(&stale_in_seconds("msec"), "invalid", "seconds, so that the log lasts 2.4s, from 2026-05-28T20:26:41Z");
}

#[test]
fn a_unit_that_makes_no_sense_is_refused() {
    assert_says(&stale_in_seconds("time_ms"), "refused", "look like seconds");
}

#[test]
fn a_log_within_one_coarse_tick_proves_nothing() {
    let file = "type,f,value,start_s,duration\nok,write,1,7,4ms\nok,write,2,7,4ms\nok,read,1,7,4ms\n";
    assert_says(&mapped(&[file], json!({}), 0), "unknown", "nothing to check");
}

#[test]
fn events_that_are_out_of_order_are_noticed_in_a_log_too() {
    let file = "process,type,f,value,time\n0,invoke,read,,100\n0,ok,read,1,110\n1,invoke,write,1,30\n1,ok,write,1,40\n";
    let log = read_with(&[file], json!({}), |reading| reading.orders_by_time = false).expect("it is a log");
    assert_says(
        &said(&log_check::judge(log, &request(None, 0)).expect("it has a model")),
        "unknown",
        "ends with line 5",
    );
}

#[test]
fn a_call_of_no_duration_follows_the_one_before_it() {
    let file =
        "process,type,f,value,start_ms,duration\na,ok,write,1,100,1ms\na,ok,write,2,200,5ms\na,ok,read,1,205,0ms\n";
    assert_says(&mapped(&[file], json!({ "sequential-clients": true }), 0), "invalid", "line 4");
}

/// Returns the mapping of clients that wait for their answers, and have one clock each in all files.
fn waiting_clients() -> Value {
    json!({ "sequential-clients": true, "shared-clients": true, "clocks": "client" })
}

/// Asserts the verdict on the files of a client that waits for its answers: as they are, converted together, and
/// converted one by one and given in either order.
#[track_caller]
fn assert_waiting_client(files: &[&str], columns: &Value, verdict: &str) {
    let mut mapping = waiting_clients();
    mapping["columns"] = columns.clone();

    let convert = |files: &[&str]| converted(files, mapping.clone(), Format::Csv);
    let together = convert(files);
    let each = Vec::from_iter(files.chunks(1).map(convert));
    let forward = Vec::from_iter(each.iter().map(String::as_str));
    let backward = Vec::from_iter(forward.iter().rev().copied());

    assert_says(&mapped(files, mapping, 0), verdict, "");
    for files in [&[together.as_str()][..], &forward, &backward] {
        assert_says(&mapped(files, waiting_clients(), 0), verdict, "");
    }
}

/// Returns a file with these columns of times.
fn timed_by(columns: &str, rows: &str) -> String {
    format!("process,type,f,value,{columns}\n{rows}")
}

#[test]
fn a_call_follows_one_whose_fine_duration_reaches_into_the_tick_of_its_start() {
    let file = timed_by("start_ms,duration", "a,ok,write,1,5,5.3ms\na,ok,read,,10,2.4ms\n");
    assert_waiting_client(&[&file], &json!({}), "invalid");
}

#[test]
fn calls_with_written_ends_keep_their_order_at_any_distance() {
    for end in 35..40 {
        let file = timed_by("end_ms,duration", &format!("a,ok,write,1,33,1ms\na,ok,read,,{end},2ms\n"));
        assert_waiting_client(&[&file], &json!({ "end": "end_ms" }), "invalid");
    }
}

#[test]
fn a_long_call_follows_a_short_one_although_its_coarse_end_lets_it_seem_to_begin_first() {
    let file = timed_by("end_s,duration", "a,ok,write,1,5,50ms\na,ok,read,,6,1501ms\n");
    assert_waiting_client(&[&file], &json!({ "end": "end_s" }), "invalid");
}

#[test]
fn a_call_that_follows_two_others_does_not_order_those() {
    let [write, read] = ["a,ok,write,1,5,51ms\n", "a,ok,read,,5,301ms\n"];
    for rows in [[write, read], [read, write]] {
        let file = timed_by("end_s,duration", &format!("{}a,ok,write,2,6,1501ms\nb,ok,read,2,9,1ms\n", rows.concat()));
        let log = read_with(&[&file], json!({ "columns": { "end": "end_s" } }), |_| {}).expect("it is a log");

        let judged = log_check::judge(log, &request(Some("read-your-writes"), 0)).expect("it has clients");
        assert_ne!(judged.judged.judgement.verdict.name(), "invalid", "{}", said(&judged));
    }
}

#[test]
fn a_client_has_not_waited_if_its_durations_add_up_to_more_than_its_times_allow() {
    for (last_start, verdict) in [(7, "valid"), (8, "invalid")] {
        let rows = format!(
            "a,ok,read,,1,1ms\na,ok,write,1,5,1901ms\na,ok,write,2,6,1901ms\na,ok,read,1,{last_start},1501ms\n"
        );
        assert_waiting_client(&[&timed_by("start_s,duration", &rows)], &json!({}), verdict);
    }
}

#[test]
fn a_coarse_duration_does_not_order_calls_that_are_seen_to_overlap() {
    let file = timed_by("start_ms,duration", "a,ok,write,1,5.5,5ms\na,ok,read,,10.1,2ms\n");
    assert_waiting_client(&[&file], &json!({}), "valid");
}

#[test]
fn a_coarse_file_does_not_order_calls_that_a_fine_one_shows_to_overlap() {
    let fine = timed_by("start_us,end_us", "a,ok,write,1,5001,10901\na,ok,read,,10101,12001\n");
    let coarse = timed_by("start_ms,duration", "a,ok,read,1,300,1.5ms\n");
    assert_waiting_client(&[&fine, &coarse], &json!({}), "valid");
}

#[test]
fn a_fine_file_leaves_the_calls_of_a_coarse_one_in_order() {
    let coarse = timed_by("start_s,duration", "a,ok,write,1,5,1301ms\na,ok,read,,6,201ms\n");
    for client in ["a", "b"] {
        let fine = timed_by("start_us,end_us", &format!("{client},ok,read,1,9000001,9000207\n"));
        assert_waiting_client(&[&coarse, &fine], &json!({}), "invalid");
    }
}

#[test]
fn a_coarse_call_and_a_fine_one_are_ordered_only_if_one_order_is_possible() {
    let table = [
        ("a,ok,write,1,10.970,361ms\n", "a,ok,read,,11,316ms\n", "invalid"),
        ("a,ok,write,1,10.000,0ms\n", "a,ok,read,,10,1.001ms\n", "invalid"),
        ("a,ok,write,1,10.100,301ms\n", "a,ok,read,1,10,99ms\n", "valid"),
        ("a,ok,write,1,10.100,301ms\n", "a,ok,read,,10,99ms\n", "valid"),
    ];

    for (fine, coarse, verdict) in table {
        let [fine, coarse] = [fine, coarse].map(|rows| timed_by("start_s,duration", rows));
        assert_says(&mapped(&[&fine, &coarse], waiting_clients(), 0), verdict, "");
    }
}

#[test]
fn a_coarse_call_with_a_written_end_may_have_begun_late_in_its_tick() {
    let fine = timed_by("start_us,duration", "a,ok,write,1,4024,1001us\n");
    let coarse = timed_by("start_ms,end_ms", "a,ok,read,,5,5\n");
    assert_says(&mapped(&[&fine, &coarse], waiting_clients(), 0), "invalid", "line 2");
}

#[test]
fn a_short_call_in_the_first_tick_of_a_long_one_leaves_their_client_in_order() {
    let with_ends = timed_by("start_ms,end_ms", "a,ok,write,1,1,2\na,ok,read,,2,3\n");
    let with_duration = timed_by("start_ms,duration", "a,ok,read,,1,19us\n");
    assert_says(&mapped(&[&with_ends, &with_duration], waiting_clients(), 0), "invalid", "line 2");
}

#[test]
fn a_coarse_call_follows_a_fine_one_although_it_has_no_order_with_the_next() {
    let fine = timed_by("start_us,duration", "a,ok,write,1,2338,1001us\na,ok,write,2,3348,171us\n");
    let coarse = timed_by("start_ms,duration", "a,ok,read,,3,113us\n");
    assert_says(&mapped(&[&fine, &coarse], waiting_clients(), 0), "invalid", "line 2");
}

#[test]
fn two_calls_of_no_duration_get_no_order_from_their_neighbours() {
    let mut rows = ["a,ok,read,,0,2\n", "a,ok,write,1,2,2\n", "a,ok,read,1,2,2\n", "a,ok,read,1,2,3\n"];
    for _ in 0..2 {
        let log = timed_by("start_ms,end_ms", &rows.concat());
        assert_eq!(super::verdict(&log, "sequential", 0), "valid", "{log}");
        rows.reverse();
    }
}

#[test]
fn a_written_end_is_not_compared_with_a_written_start_of_the_same_tick() {
    let table = [
        ("start_ms,end_ms,duration", "a,ok,write,1,1,2,\na,ok,read,1,,2,0ms\n"),
        ("start_s,end_s,duration", "a,ok,write,1,10,,39ms\na,ok,read,1,,10,66ms\n"),
    ];

    for (columns, rows) in table {
        assert_waiting_client(&[&timed_by(columns, rows)], &json!({}), "valid");
    }
}

#[test]
fn a_start_that_is_derived_from_an_end_does_not_make_a_client_overlap() {
    let rows = "a,ok,read,,4,6,\na,ok,read,,,8,2ms\na,ok,write,1,16,18,\na,ok,read,,18,22,\n";
    assert_waiting_client(&[&timed_by("start_ms,end_ms,duration", rows)], &json!({}), "invalid");
}

#[test]
fn a_call_without_an_end_leaves_the_others_of_its_client_in_order() {
    for start in [13, 23] {
        let rows = format!("a,ok,write,1,0,10\na,ok,read,,10,30\na,info,write,2,{start},\n");
        assert_waiting_client(&[&timed_by("start_ms,end_ms", &rows)], &json!({}), "invalid");
    }
}

#[test]
fn calls_within_one_second_leave_the_others_of_their_client_in_order() {
    let file = "process,type,f,value,start_s,duration\na,ok,write,1,1,9ms\na,ok,read,,2,3ms\na,ok,read,1,5,3ms\na,ok,read,1,5,3ms\n";
    assert_says(&mapped(&[file], json!({ "sequential-clients": true }), 0), "invalid", "line 3");
}

#[test]
fn durations_that_are_all_zero_in_json_are_as_fine_as_the_times() {
    let file = r#"{"type":"ok","f":"write","value":1,"end":1.123,"duration":0.000}
                  {"type":"ok","f":"read","value":null,"end":1.173,"duration":0.000}"#;
    assert_says(&mapped(&[file], json!({ "time-unit": "s", "duration-unit": "s" }), 0), "invalid", "");
}

/// Judges calls that begin within 0.2 ms and take 5 ms each, and some later rows.
fn burst(first_start: u64, later: &str) -> String {
    let reads: String = (1..25).map(|row| format!("ok,read,1,{},{}\n", first_start + 7 * row, 5003 + row)).collect();
    let file = format!("type,f,value,start,duration\nok,write,1,{first_start},5003\n{reads}{later}");
    mapped(&[&file], json!({ "time-unit": "us", "duration-unit": "us" }), 0)
}

#[test]
fn calls_that_have_really_raced_get_a_verdict() {
    assert_says(&burst(1000, ""), "valid", "");
}

#[test]
fn a_stated_unit_is_believed_although_another_gives_a_recent_date() {
    assert_says(&burst(1_750_000_000, "ok,read,1,1750006001,101\n"), "valid", "");
}
