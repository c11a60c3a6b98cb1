//! A doubt never becomes `valid`, and never hides a violation that is certain.

use std::time::Duration;

use grudge_checkers::history::Format;
use grudge_checkers::log_check::{self, StrategyName};
use serde_json::{Value, json};

use super::{HEADER, assert_says, mapped, of_rows, said};
use crate::common::logs::{converted, judge, quoted, read, request};

/// Asserts that some rows are `invalid` under a skew, and which strategy has proven it.
#[track_caller]
fn assert_refuted(rows: &str, model: &str, skew: u64, strategy: StrategyName) -> String {
    let judged = judge(&[&format!("{HEADER}{rows}")], &request(Some(model), skew));
    assert_says(&said(&judged), "invalid", "");
    assert_eq!(judged.strategy, Some(strategy));
    said(&judged)
}

#[test]
fn a_read_within_the_skew_does_not_hide_a_set_that_shrinks_by_one_clock() {
    let rows = "a,ok,add,7,10,12\nb,ok,read,[7],11,15\na,ok,read,[7],13,14\nb,ok,read,[],17,18\n";
    assert_says(&assert_refuted(rows, "set", 20, StrategyName::Views), "invalid", "the read of line 3");
}

#[test]
fn a_read_within_the_skew_does_not_hide_a_counter_that_forgets_an_addition_of_its_reader() {
    let rows = "a,ok,add,1,1,2\nb,ok,read,0,4,5\nc,ok,add,5,6,7\nc,ok,read,1,9,10\n";
    assert_says(&assert_refuted(rows, "counter", 20, StrategyName::Views), "invalid", "c read 1 (line 5)");
}

#[test]
fn an_element_is_not_lost_if_a_read_that_shows_it_may_have_begun_last() {
    let missed_at = |time: u64| {
        let rows = format!("a,ok,add,7,10,12\nb,ok,read,[7],100,101\nc,ok,read,[],{time},{}\n", time + 1);
        of_rows(&rows, Some("set-full"), 20)
    };

    assert!(!missed_at(105).starts_with("invalid"), "{}", missed_at(105));
    assert_says(&missed_at(130), "invalid", "lost");
}

#[test]
fn a_loss_that_one_clock_shows_stands_under_any_skew() {
    for others in ["a,ok,add,7,10,12\n", "a,ok,add,7,95,96\n", "a,info,add,7,95,96\n"] {
        let rows = format!("{others}b,ok,read,[7],100,101\nb,ok,read,[],105,106\n");
        assert_says(&of_rows(&rows, Some("set-full"), 20), "invalid", "lost");
    }
}

#[test]
fn a_doubtful_loss_does_not_hide_one_that_a_single_clock_shows() {
    let doubtful = "a,ok,add,1,59,60\nb,ok,read,[1],46,47\na,ok,read,[],172,173\n";
    let certain = "c,ok,add,4,133,136\nc,ok,read,\"[1,4]\",166,169\nc,ok,read,[1],173,181\n";
    assert_says(&of_rows(&format!("{doubtful}{certain}"), Some("set-full"), 50), "invalid", "lost: 4");
}

#[test]
fn a_cycle_may_pass_through_the_order_of_two_clocks() {
    let row = |client: &str, step: Value, start: u64| {
        format!("{client},ok,txn,{},{start},{}\n", quoted(&json!([step])), start + 1)
    };
    let rows = [
        row("c", json!(["append", "z", 1]), 1),
        row("d", json!(["r", "z", []]), 4),
        row("a", json!(["append", "x", 1]), 10),
        row("b", json!(["append", "y", 1]), 10),
        row("a", json!(["r", "y", []]), 14),
        row("b", json!(["r", "x", []]), 14),
    ];

    let file = format!("{HEADER}{}", rows.concat());
    let mut request = request(Some("list-append"), 50);
    let mut verdict_by = |strategy| {
        request.only_strategy = strategy;
        judge(&[&file], &request).judged.judgement.verdict.name()
    };

    let strategies = [None, Some(StrategyName::Cycles), Some(StrategyName::Views)];
    assert_eq!(strategies.map(&mut verdict_by), ["invalid", "invalid", "unknown"]);
}

#[test]
fn a_doubt_names_the_limit_only_if_that_has_stopped_a_strategy() {
    let with_limit = |rows: &str, time: Duration| {
        let mut request = request(Some("counter"), 20);
        request.request.limits.time = time;
        said(&judge(&[&format!("{HEADER}{rows}")], &request))
    };

    assert_says(
        &with_limit("a,ok,add,1,1,2\na,ok,add,1,3,4\nb,ok,read,0,6,7\n", Duration::ZERO),
        "unknown",
        "`--budget`",
    );

    let without_reads = with_limit("a,ok,add,1,1,2\na,ok,add,1,3,4\nb,ok,add,1,6,7\n", Duration::from_secs(600));
    assert!(without_reads.starts_with("unknown") && !without_reads.contains("limit"), "{without_reads}");
}

#[test]
fn calls_of_a_holder_in_one_tick_do_not_hide_a_second_holder() {
    let rows = "a,ok,acquire,,1,2\na,ok,work,,5,5\na,ok,work,,5,5\nb,ok,acquire,,70,71\na,ok,release,,90,91\n";
    let said = assert_refuted(rows, "holders", 0, StrategyName::Beliefs);
    assert_says(&said, "invalid", "a acquired (line 2) and held the lock until its `release` (line 6)");
}

#[test]
fn an_overlap_within_the_skew_does_not_hide_a_certain_one() {
    let rows = "a,ok,acquire,,1,2\nb,ok,acquire,,8,9\na,ok,release,,12,13\nb,ok,release,,14,15\n\
                c,ok,acquire,,100,101\nd,ok,acquire,,200,201\nc,ok,release,,300,301\n";
    assert_says(&assert_refuted(rows, "holders", 20, StrategyName::Beliefs), "invalid", "d acquired (line 7)");
}

#[test]
fn a_client_that_acquires_again_is_one_holder() {
    let with =
        |last_rows: &str| of_rows(&format!("a,ok,acquire,,1,2\na,ok,acquire,,4,5\n{last_rows}"), Some("holders"), 0);

    assert_says(&with("a,ok,release,,7,8\nb,ok,acquire,,10,11\n"), "valid", "");
    assert_says(&with("b,ok,acquire,,7,8\na,ok,release,,10,11\n"), "invalid", "b acquired");
}

#[test]
fn a_client_that_works_after_an_acquisition_without_an_answer_is_a_holder() {
    let released_at = |time: u64| {
        let rows =
            format!("a,info,acquire,,1,2\na,ok,work,,4,5\nb,ok,acquire,,20,21\na,ok,release,,{time},{}\n", time + 1);
        of_rows(&rows, Some("holders"), 0)
    };

    assert_says(&released_at(10), "valid", "");
    assert_says(&released_at(30), "invalid", "a worked (line 3)");
}

/// Judges a stale read that touches the write before it, and two calls of its client that overlap at another time.
fn beside_overlap(start: u64, model: &str, are_sequential: Option<bool>) -> String {
    let file = format!(
        "{HEADER}a,ok,write,1,100,101\na,ok,write,2,103,107\na,ok,read,1,107,109\n\
         a,fail,read,,{start},{}\na,fail,read,,{},{}\n",
        start + 8,
        start + 3,
        start + 11
    );
    let log = read(&[&file], json!({ "sequential-clients": are_sequential })).expect("it is a log");
    said(&log_check::judge(log, &request(Some(model), 0)).expect("it has clients"))
}

#[test]
fn two_calls_that_overlap_do_not_take_the_order_from_the_others_of_their_client() {
    for (start, model) in [(10, "register"), (500, "register"), (500, "sequential")] {
        assert_says(&beside_overlap(start, model, Some(true)), "invalid", "overlap (such as line 5 and line 6)");
        assert_says(&beside_overlap(start, model, None), "unknown", "sequential-clients");
        assert_says(&beside_overlap(start, model, Some(false)), "valid", "");
    }
}

#[test]
fn calls_that_touch_amid_overlapping_ones_raise_no_doubt() {
    assert_says(&beside_overlap(98, "register", None), "valid", "");
}

#[test]
fn correct_reads_of_another_client_do_not_remove_a_doubt() {
    let file = "process,type,f,value,start_ms,duration\na,ok,add,4,50,0ms\nb,ok,read,4,50,0ms\nb,ok,read,4,51,0ms\n\
                a,ok,read,0,51,1ms\n";
    assert_says(&said(&judge(&[file], &request(Some("counter"), 0))), "unknown", "sequential-clients");
}

#[test]
fn a_client_keeps_its_order_however_many_calls_it_makes_in_one_coarse_step() {
    for count in [12, 60] {
        let with_last_read = |found: &str| {
            let writes = (1..count).map(|key| format!("a,ok,write,k{key},1,5,{}ms\n", 2 + key % 7));
            let reads = (1..count).map(|key| format!("a,ok,read,k{key},1,6,{}ms\n", 2 + key % 7));
            let file = format!(
                "process,type,f,key,value,start_s,duration\na,ok,write,k,1,5,1ms\n{}a,ok,read,k,{found},6,9ms\nb,ok,read,k,1,9,1ms\n",
                String::from_iter(writes.chain(reads))
            );
            [Some(true), None].map(|waits| mapped(&[&file], json!({ "sequential-clients": waits }), 0))
        };

        let [declared, undeclared] = with_last_read("");
        assert_says(&declared, "invalid", "in its client");
        assert_says(&undeclared, "unknown", "sequential-clients");
        with_last_read("1").iter().for_each(|said| assert_says(said, "valid", ""));
    }
}

#[test]
fn a_start_that_is_coarser_than_the_ends_does_not_make_a_client_overlap() {
    let file = "process,type,f,value,start_ms,end_us\na,ok,write,1,5,10301\na,ok,read,,10,12407\n";
    for (waits, verdict) in [(Some(true), "invalid"), (None, "unknown"), (Some(false), "valid")] {
        assert_says(&mapped(&[file], json!({ "sequential-clients": waits }), 0), verdict, "");
    }
}

#[test]
fn files_that_were_converted_one_by_one_may_have_calls_of_a_client_that_seem_to_overlap() {
    let mapping = json!({ "sequential-clients": true, "shared-clients": true, "clocks": "client" });

    for (found, verdict) in [("1", "valid"), ("", "invalid")] {
        let rows = ["a,ok,write,1,5,2ms".to_owned(), format!("a,ok,read,{found},7,3ms")];
        let [one, other] = rows.map(|row| {
            converted(&[&format!("process,type,f,value,start_ms,duration\n{row}\n")], mapping.clone(), Format::Csv)
        });
        assert_says(&mapped(&[&one, &other], mapping.clone(), 0), verdict, "");
    }
}
