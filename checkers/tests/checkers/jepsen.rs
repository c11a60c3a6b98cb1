//! The workloads of Jepsen's library: small histories with one violation each, and their neighbours without it.

use grudge_checkers::checker::Checker;
use grudge_checkers::history::json;
use grudge_checkers::linearizability::Limits;
use grudge_checkers::verdict::Verdict;

/// Judges calls by one client after another, each `process f argument result`; a result `?` is unknown, `!` a failure,
/// and `(` leaves the call open until a line `process )` ends it.
fn judge(model: &str, calls: &str) -> Verdict {
    let checker: Checker = model.parse().expect("a model");
    let mut rows = Vec::new();
    let mut open = std::collections::BTreeMap::new();
    let mut row = |process: &str, kind: &str, f: &str, value: &str| {
        rows.push(format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","key":"k","value":{value}}}"#));
    };

    for call in calls.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let words: Vec<&str> = call.split_whitespace().collect();
        match words[..] {
            [process, ")"] => {
                let (f, value): (&str, &str) = open.remove(process).expect("it has begun");
                row(process, "ok", f, value);
            }
            [process, f, argument, result] => {
                row(process, "invoke", f, argument);
                match result {
                    "?" => row(process, "info", f, argument),
                    "!" => row(process, "fail", f, argument),
                    "(" => drop(open.insert(process, (f, argument))),
                    value => row(process, "ok", f, value),
                }
            }
            _ => panic!("{call}"),
        }
    }

    let (history, damage) = json::read(rows.join("\n").as_bytes());
    assert!(damage.is_none(), "{damage:?}");
    checker.check(&history, &Limits::default())
}

#[track_caller]
fn assert_valid(model: &str, calls: &str) {
    let verdict = judge(model, calls);
    assert_eq!(verdict, Verdict::Valid, "{verdict}");
}

#[track_caller]
fn assert_invalid(model: &str, why: &str, calls: &str) {
    let verdict = judge(model, calls);
    assert!(matches!(verdict, Verdict::Invalid { .. }), "{verdict}");
    assert!(verdict.reason().is_some_and(|reason| reason.contains(why)), "{verdict}");
}

#[track_caller]
fn assert_unknown(model: &str, why: &str, calls: &str) {
    let verdict = judge(model, calls);
    assert!(matches!(verdict, Verdict::Unknown { .. }), "{verdict}");
    assert!(verdict.reason().is_some_and(|reason| reason.contains(why)), "{verdict}");
}

#[test]
fn a_bank_keeps_its_money() {
    let moved = r#"0 read null {"a":10,"b":0}
        1 transfer {"from":"a","to":"b","amount":4} null
        0 read null {"a":6,"b":4}"#;
    assert_valid("bank", moved);
    assert_invalid("bank", "found 6 in all accounts together", &format!("{moved}\n 0 read null {{\"a\":6,\"b\":0}}"));

    let debt = "0 read null [10,0]\n 1 read null [-1,11]";
    assert_invalid("bank", "found the balance -1 in account `0`", debt);
    assert_valid("bank-overdraft", debt);

    let gone = r#"1 transfer {"from":"a","to":"b","amount":5} null
        0 read null {"a":95,"b":0}"#;
    assert_invalid("bank+fresh-reads", "found 0 in account `b`", gone);
    assert_valid("bank+fresh-reads", &gone.replace("read", "read-local"));

    let late = r#"0 read null {"a":10,"b":10}
        1 transfer {"from":"a","to":"b","amount":5} null
        0 read null {"a":10,"b":10}"#;
    assert_invalid("bank+fresh-reads", "does not fit the transfers and the read of events 0 and 1", late);
    assert_invalid("bank-overdraft", "balance null", r#"0 read null {"a":10,"b":null}"#);
    assert_unknown("bank", "nothing to check", r#"1 transfer {"from":"a","to":"b","amount":4} null"#);
}

#[test]
fn two_reads_do_not_see_two_writes_in_opposite_orders() {
    let writes = r#"0 write [["w","x",1]] ( 
        1 write [["w","y",1]] ("#;
    let reads = |second: &str| {
        format!(
            r#"{writes}
            2 read [["r","x",null],["r","y",null]] [["r","x",1],["r","y",null]]
            3 read [["r","y",null],["r","x",null]] {second}"#
        )
    };

    assert_valid("long-fork", &reads(r#"[["r","y",1],["r","x",1]]"#));
    assert_valid("long-fork", &reads(r#"[["r","y",null],["r","x",null]]"#));
    assert_invalid("long-fork", "long fork", &reads(r#"[["r","y",1],["r","x",null]]"#));

    let twice = r#"0 write [["w","x",1]] [["w","x",1]]
        1 write [["w","x",2]] [["w","x",2]]"#;
    assert_unknown("long-fork", "written a second time", twice);
}

#[test]
fn only_one_of_two_conflicting_inserts_succeeds() {
    assert_valid("adya-g2", "0 insert [1,null] [1,null]\n 1 insert [null,2] !");
    assert_valid("adya-g2", "0 insert [1,null] [1,null]\n 1 insert [null,2] ?");
    assert_invalid("adya-g2", "G2", "0 insert [1,null] [1,null]\n 1 insert [null,2] [null,2]");
}

#[test]
fn a_causal_register_returns_the_last_write_of_its_client() {
    let calls = "0 read-init null 0\n 0 write 1 1\n 0 read null 1\n 0 write 2 2\n";
    assert_valid("causal-register", &format!("{calls} 0 read null 2"));
    assert_invalid("causal-register", "2 was written last", &format!("{calls} 0 read null 1"));
    assert_valid("causal-register", "0 write 1 1\n 0 write 2 ?\n 1 read null 2");
    assert_invalid("causal-register", "nothing was written", "0 read-init null 7");
}

#[test]
fn a_read_that_sees_a_write_sees_all_earlier_writes() {
    let writes = "0 write 1 1\n 1 write 2 2\n";
    assert_valid("causal-reverse", &format!("{writes} 2 read null [1]"));
    assert_invalid("causal-reverse", "found 2 and not 1", &format!("{writes} 2 read null [2]"));
    assert_valid("causal-reverse", "0 write 1 (\n 1 write 2 2\n 2 read null [2]\n 0 )");
    assert_invalid("causal-reverse", "never written", "0 write 1 1\n 2 read null [9]");
}

#[test]
fn every_enqueued_element_is_dequeued() {
    let put = "0 enqueue 1 1\n 0 enqueue 2 2\n";
    assert_valid("total-queue", &format!("{put} 1 dequeue null 2\n 1 drain null [1]"));
    assert_valid("total-queue", &format!("{put} 1 dequeue null 2\n 1 dequeue null 2\n 1 drain null [1]"));
    assert_invalid("total-queue", "lost: 1", &format!("{put} 1 dequeue null 2\n 1 drain null []"));
    assert_invalid("total-queue", "lost: 1", &format!("{put} 1 dequeue null 2\n 1 dequeue null null"));
    assert_invalid("total-queue", "3 came out", &format!("{put} 1 dequeue null 3"));
    assert_unknown("total-queue", "drain it in the end", &format!("{put} 1 dequeue null 2"));
    assert_unknown("total-queue", "may have taken", &format!("{put} 1 dequeue null ?\n 2 drain null [1]"));
}

#[test]
fn only_final_reads_count_if_some_are_marked() {
    let text = r#"
        {:process 0 :type :invoke :f :add :value 5} {:process 0 :type :ok :f :add :value 5}
        {:process 1 :type :invoke :f :read :value nil} {:process 1 :type :ok :f :read :value 0}
        {:process 2 :type :invoke :f :read :value nil :final? true} {:process 2 :type :ok :f :read :value 5 :final? true}"#;

    let (history, damage) = grudge_checkers::history::edn::read(text.as_bytes());
    assert!(damage.is_none(), "{damage:?}");
    let checker: Checker = "pn-counter".parse().expect("a model");
    assert_eq!(checker.check(&history, &Limits::default()), Verdict::Valid);
}

#[test]
fn an_unordered_queue_gives_each_element_once() {
    assert_valid("unordered-queue", "0 enqueue 1 1\n 0 enqueue 2 2\n 1 dequeue null 2\n 1 dequeue null 1");
    assert_valid("unordered-queue", "0 enqueue 1 (\n 1 dequeue null 1\n 0 )");
    assert_invalid("unordered-queue", "for the 2. time", "0 enqueue 1 1\n 1 dequeue null 1\n 1 dequeue null 1");
    assert_invalid("unordered-queue", "1 came out", "1 dequeue null 1\n 0 enqueue 1 1");
}

#[test]
fn a_broadcast_reaches_everybody_in_the_end() {
    let calls = "0 broadcast 1 1\n 1 read null []\n 0 broadcast 2 2\n";
    assert_valid("broadcast", &format!("{calls} 1 read null [1,2]"));
    assert_invalid("broadcast", "lost: 1", &format!("{calls} 1 read null [2]"));
    assert_unknown("eventual-set", "in the end", calls);
}

/// Steps of Knossos' model have long names.
#[test]
fn several_registers_are_read_and_written_at_once() {
    let write = r#"0 txn [["write","x",1],["write","y",2]] [["write","x",1],["write","y",2]]"#;
    assert_valid("multi-register", &format!("{write}\n 1 txn [[\"read\",\"x\",null]] [[\"read\",\"x\",1]]"));
    let before = r#"1 txn [["read","x",null]] [["read","x",0]]"#;
    assert_valid("multi-register", &format!("{before}\n{write}"));
    assert_eq!(judge("multi-register", &format!("{write}\n{before}")).name(), "invalid");

    let half = r#"1 txn [["read","x",null],["read","y",null]] [["read","x",1],["read","y",0]]"#;
    assert_eq!(judge("multi-register", &format!("{write}\n{half}")).name(), "invalid");

    // Knossos' own generator writes few values again and again, 0 among them.
    let zero = r#"0 txn [["write","x",0]] [["write","x",0]]"#;
    assert_valid("multi-register", &format!("{zero}\n{write}\n{zero}\n{before}"));
    assert_eq!(judge("multi-register", &format!("{zero}\n{write}\n{before}")).name(), "invalid");
}

#[test]
fn the_last_reads_of_a_counter_are_its_sum() {
    let changes = "0 add 5 5\n 1 read null 0\n 0 add -2 -2\n";
    assert_valid("pn-counter", &format!("{changes} 1 read null 3\n 0 read null 3"));
    assert_invalid(
        "pn-counter",
        "process 0 (events 8 and 9) found 5",
        &format!("{changes} 1 read null 3\n 0 read null 5"),
    );

    let perhaps = "0 add 5 5\n 2 add 10 ?\n 3 add 100 !\n";
    assert_valid("pn-counter", &format!("{perhaps} 1 read null 15"));
    assert_invalid("pn-counter", "add up to 5 or 15", &format!("{perhaps} 1 read null 10"));
    assert_unknown("pn-counter", "after the last change", "1 read null 0\n 0 add 5 5");
}

/// Messages `a`, `b` and `c` at the offsets 0, 1 and 3.
const SENT: &str = r#"0 send [["send",7,"a"]] [["send",7,[0,"a"]]]
    0 send [["send",7,"b"]] [["send",7,[1,"b"]]]
    0 txn [["send",7,"c"]] [["send",7,[3,"c"]]]
    "#;

#[test]
fn a_log_is_polled_as_it_was_sent() {
    assert_unknown(
        "kafka",
        "reached no consumer",
        &format!(r#"{SENT} 1 poll [["poll"]] [["poll",{{"7":[[0,"a"],[1,"b"]]}}]]"#),
    );
    assert_valid(
        "kafka",
        &format!(
            r#"{SENT} 1 poll [["poll"]] [["poll",{{"7":[[0,"a"]]}}]]
            1 poll [["poll"]] [["poll",{{"7":[[1,"b"],[3,"c"]]}}]]"#
        ),
    );
}

#[test]
fn each_anomaly_of_a_log_has_its_name() {
    for (name, calls) in [
        (
            "lost-write: \"b\"",
            r#"1 poll [["poll"]] [["poll",{"7":[[0,"a"]]}]]
            2 poll [["poll"]] [["poll",{"7":[[3,"c"]]}]]"#,
        ),
        ("G1a", r#"1 poll [["poll"]] [["poll",{"7":[[0,"z"]]}]]"#),
        (
            "G1a",
            r#"2 send [["send",7,"d"]] !
            1 poll [["poll"]] [["poll",{"7":[[4,"d"]]}]]"#,
        ),
        ("inconsistent-offsets", r#"1 poll [["poll"]] [["poll",{"7":[[0,"b"]]}]]"#),
        ("duplicate", r#"1 poll [["poll"]] [["poll",{"7":[[0,"a"],[1,"b"],[2,"a"]]}]]"#),
        (
            "precommitted-read",
            r#"1 txn [["send",7,"d"],["poll"]] [["send",7,[4,"d"]],["poll",{"7":[[4,"d"]]}]]
            2 poll [["poll"]] [["poll",{"7":[[0,"a"],[1,"b"],[3,"c"]]}]]"#,
        ),
        (
            "poll-skip",
            r#"1 poll [["poll"]] [["poll",{"7":[[0,"a"],[3,"c"]]}]]
            2 poll [["poll"]] [["poll",{"7":[[1,"b"]]}]]"#,
        ),
        (
            "nonmonotonic-poll",
            r#"1 poll [["poll"]] [["poll",{"7":[[0,"a"],[1,"b"]]}]]
            1 poll [["poll"]] [["poll",{"7":[[0,"a"]]}]]"#,
        ),
        ("nonmonotonic-send", r#"0 send [["send",7,"d"]] [["send",7,[2,"d"]]]"#),
    ] {
        assert_invalid("kafka", name, &format!("{SENT}{calls}"));
    }
}

/// The system may give a partition to another consumer, which begins where the last commit was.
#[test]
fn polls_of_subscribers_may_start_again() {
    let calls = r#"1 subscribe [7] [7]
        1 poll [["poll"]] [["poll",{"7":[[0,"a"],[1,"b"]]}]]
        1 poll [["poll"]] [["poll",{"7":[[1,"b"],[3,"c"]]}]]"#;
    assert_valid("kafka", &format!("{SENT}{calls}"));
}
