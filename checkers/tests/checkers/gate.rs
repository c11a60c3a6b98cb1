//! Histories that were once judged without a look, or by rules that Jepsen does not have.

use grudge_checkers::gate::{self, Assumptions, Criterion, Refusal, Request};
use grudge_checkers::history::{Reading, Recording};
use grudge_checkers::judgement::Judgement;
use serde_json::json;

/// Writes operations as Jepsen does. Each is a process, a name, an argument, and an outcome with a value.
fn edn(operations: &[(u64, &str, &str, &str)]) -> String {
    let events = operations.iter().map(|(process, f, argument, answer)| {
        let (kind, result) = answer.split_once(' ').unwrap_or((answer, argument));
        let event =
            |kind: &str, value: &str| format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n");
        event("invoke", argument) + &event(kind, result)
    });
    events.collect()
}

fn try_judge(file: &str, model: Option<&str>, assume: impl FnOnce(&mut Assumptions)) -> Result<Judgement, Refusal> {
    let recording = Recording::new(|| Ok(file.as_bytes()), None).expect("the file can be read");
    let criterion = model.map(|name| Criterion::Checker(name.parse().expect("there is such a checker")));

    let mut request = Request { criterion, ..Request::default() };
    request.assumptions.is_jepsen = recording.is_jepsen();
    assume(&mut request.assumptions);
    gate::judge(&recording, &request).map(|judged| judged.judgement)
}

/// Asserts that the verdict with its reason and notes begins with one text, and contains another.
#[track_caller]
fn assert_says(judgement: Result<Judgement, Refusal>, verdict: &str, part: &str) {
    let said =
        judgement.map_or_else(|it| format!("refused: {it}"), |it| format!("{}\n{}", it.verdict, it.notes.join("\n")));
    assert!(said.starts_with(verdict) && said.contains(part), "{said}");
}

#[track_caller]
fn assert_judged(file: &str, model: Option<&str>, verdict: &str, part: &str) {
    assert_says(try_judge(file, model, |_| {}), verdict, part);
}

#[test]
fn the_operations_of_a_store_are_those_of_a_register() {
    let file =
        "process,type,f,value\n0,invoke,PUT,4\n0,ok,PUT,4\n0,invoke,delete,\n0,ok,delete,\n1,invoke,get,\n1,ok,get,4\n";
    for model in [None, Some("linearizable")] {
        assert_judged(file, model, "invalid", "null had replaced 4");
    }
}

#[test]
fn an_unknown_operation_withdraws_a_violation() {
    let file = edn(&[(0, "write", "1", "ok"), (0, "incr", "1", "ok"), (0, "read", "nil", "ok 2")]);
    assert_judged(&file, Some("sequential"), "unknown", "1 `incr`");
}

#[test]
fn reads_without_a_result_are_counted() {
    let file = edn(&[(0, "write", "1", "ok"), (1, "read", "nil", "ok")]);
    assert_judged(&file, None, "unknown", "every read returned null");
    assert_judged(&(file + &edn(&[(1, "read", "nil", "ok 1")])), None, "valid", "left out: 1 `read`");
}

#[test]
fn a_verdict_that_rests_on_the_initial_zero_says_so() {
    let file = edn(&[(0, "read", "nil", "ok 0")]);
    let recording = Recording::new(|| Ok(file.as_bytes()), None).expect("the file can be read");

    let mut request = Request::default();
    request.assumptions.is_jepsen = recording.is_jepsen();
    let said = crate::common::logs::with_assumed(&gate::judge(&recording, &request).expect("it is a register"));
    assert!(said.starts_with("valid") && said.contains("held 0"), "{said}");
}

#[test]
fn values_under_other_names_are_refused() {
    let file = r#"{"type":"invoke","f":"read"} {"type":"ok","f":"read","answer":3}"#;
    assert_judged(file, None, "refused", "answer");
}

#[test]
fn a_renaming_that_finds_no_field_is_refused() {
    let reading = Reading { renamed: vec![("anwser".to_owned(), "value".to_owned())], keyed: None };
    let opened = Recording::with(|| Ok(&br#"{"type":"invoke","f":"read","answer":3}"#[..]), None, reading);
    assert!(opened.is_err_and(|error| error.problem.contains("anwser")));
}

#[test]
fn only_a_whole_operation_out_of_time_is_a_jump() {
    let file = |end: u64| {
        format!(
            "time,process,type,f,value\n50,0,invoke,write,1\n60,0,ok,write,1\n40,1,invoke,read,\n{end},1,ok,read,1\n"
        )
    };
    assert_judged(&file(55), None, "valid", "");
    assert_judged(&file(45), None, "unknown", "--merge");
}

#[test]
fn a_repeated_header_is_passed_over() {
    assert_judged(
        &"process,type,f,value\n0,invoke,read,\n0,ok,read,1\n0,invoke,write,1\n0,ok,write,1\n".repeat(2),
        None,
        "invalid",
        "",
    );
}

#[test]
fn versions_of_two_keys_are_compared_only_on_request() {
    let file = "process,type,f,key,value,version\n0,invoke,write,a,1,\n0,ok,write,a,1,5\n0,invoke,write,b,2,\n0,ok,write,b,2,1\n";
    assert_judged(file, Some("linearizable"), "valid", "");
    assert_says(try_judge(file, Some("linearizable"), |it| it.has_one_version_counter = true), "invalid", "");
}

#[test]
fn a_transaction_that_writes_the_initial_value_is_unknown() {
    let file = edn(&[(0, "txn", "[[:w 1 0]]", "ok"), (0, "txn", "[[:r 1 nil]]", "ok [[:r 1 0]]")]);
    assert_says(try_judge(&file, None, |it| it.initial = Some(json!(0))), "unknown", "initial value");
}

#[test]
fn a_transaction_reads_its_own_write_from_read_committed_on() {
    let missed = edn(&[(0, "txn", "[[:append 1 5] [:r 1 nil]]", "ok")]);
    assert_judged(&missed, Some("list-append:read-committed"), "invalid", "internal");

    let changed = edn(&[(0, "txn", "[[:w 1 5]]", "ok"), (1, "txn", "[]", "ok [[:r 1 nil] [:r 1 5]]")]);
    assert_judged(&changed, Some("rw-register:read-committed"), "valid", "");
}

#[test]
fn a_transaction_still_reads_its_own_write_after_it_has_read_it_once() {
    let file = edn(&[(0, "txn", "[[:w 1 4]]", "ok"), (1, "txn", "[]", "ok [[:w 1 2] [:r 1 2] [:r 1 4]]")]);
    assert_judged(&file, Some("rw-register:read-committed"), "invalid", "wrote 2, and then read 4");
}

#[test]
fn a_read_of_knossos_without_a_result_is_left_out() {
    assert_judged(
        &edn(&[(0, "txn", "[[:write :x 1]]", "ok"), (1, "txn", "[[:read :x nil]]", "ok")]),
        None,
        "valid",
        "left out: 1 `read`",
    );
}

#[test]
fn errors_and_the_nemesis_do_not_hide_independent_keys() {
    let clients =
        edn(&[(0, "write", "[1 3]", "ok"), (0, "write", "[2 4]", "ok"), (2, "write", "[2 5]", "info :timeout")]);
    let nemesis = "{:version \"2.1\", :key 2, :process :nemesis, :type :info, :f :upgrade}\n";
    assert_judged(&(clients + nemesis + &edn(&[(1, "read", "[1 nil]", "ok [1 3]")])), None, "valid", "");
}

const SENT: [(u64, &str, &str, &str); 3] = [
    (0, "send", "[[:send 1 7]]", "ok [[:send 1 [0 7]]]"),
    (0, "send", "[[:send 1 8]]", "ok [[:send 1 [1 8]]]"),
    (0, "send", "[[:send 1 9]]", "ok [[:send 1 [2 9]]]"),
];
const POLLED_FIRST: (u64, &str, &str, &str) = (1, "poll", "[[:poll]]", "ok [[:poll {1 [[0 7]]}]]");
const POLLED_NOTHING: (u64, &str, &str, &str) = (1, "poll", "[[:poll]]", "ok [[:poll {}]]");
const POLLED_ALL: (u64, &str, &str, &str) = (2, "poll", "[[:poll]]", "ok [[:poll {1 [[0 7] [1 8] [2 9]]}]]");

#[test]
fn a_message_is_unseen_only_if_a_consumer_has_reached_the_end() {
    let file = edn(&SENT) + &edn(&[POLLED_FIRST, (1, "poll", "[[:poll]]", "fail")]);
    assert_judged(&file, None, "unknown", "2 of the acknowledged messages");
    assert_judged(&(file.clone() + &edn(&[POLLED_NOTHING])), None, "unknown", "too early");
    assert_judged(&(file + &edn(&[POLLED_NOTHING; 10])), None, "invalid", "unseen");
}

#[test]
fn a_log_has_not_ended_while_messages_arrive() {
    let second_message = (1, "poll", "[[:poll]]", "ok [[:poll {1 [[1 8]]}]]");
    let polls =
        |quiet| [&[POLLED_FIRST][..], &[POLLED_NOTHING; 30], &[second_message], &vec![POLLED_NOTHING; quiet]].concat();

    // An event comes every 100 ms, so 20 polls take four seconds.
    let timed = |quiet| {
        let file = edn(&SENT) + &edn(&polls(quiet));
        let lines =
            file.lines().zip(1_u64..).map(|(line, at)| format!("{{:time {}, {}\n", at * 100_000_000, &line[1..]));
        lines.collect::<String>()
    };
    assert_judged(&timed(20), None, "unknown", "too early");
    assert_judged(&timed(30), None, "invalid", "unseen");
}

#[test]
fn a_consumer_keeps_its_place_in_partitions_that_stay_assigned() {
    let last = (1, "poll", "[[:poll]]", "ok [[:poll {1 [[2 9]]}]]");
    let file = |keys| edn(&SENT) + &edn(&[POLLED_ALL, POLLED_FIRST, (1, "assign", keys, "ok"), last]);
    assert_judged(&file("[1 2]"), None, "invalid", "poll-skip");
    assert_judged(&file("[2]"), None, "valid", "");
}

#[test]
fn only_a_rebalance_excuses_a_skip_within_an_operation() {
    let polls = "ok [[:poll {1 [[0 7]]}] [:poll {1 [[2 9]]}]]";
    let file = |answer| {
        edn(&SENT) + &edn(&[POLLED_ALL, (1, "subscribe", "[1]", "ok"), (1, "poll", "[[:poll] [:poll]]", answer)])
    };
    let rebalanced = format!("{polls}, :rebalance-log [{{:keys [1]}}]");
    assert_judged(&file(polls), None, "invalid", "poll-skip");
    assert_judged(&file(&rebalanced), None, "valid", "");
}

#[test]
fn a_message_is_not_polled_before_it_is_sent() {
    assert_judged(&edn(&[POLLED_FIRST, SENT[0]]), None, "invalid", "had not begun");
}

#[test]
fn the_sends_of_two_processes_are_ordered_only_on_request() {
    let file = edn(&[SENT[1], (3, SENT[0].1, SENT[0].2, SENT[0].3), SENT[2], POLLED_ALL]);
    assert_judged(&file, None, "valid", "");
    assert_judged(&file, Some("kafka+ordered-sends"), "invalid", "nonmonotonic-send");
}

const TRANSFER: (u64, &str, &str, &str) = (1, "transfer", "{:from 0, :to 1, :amount 5}", "ok");
const BALANCES: (u64, &str, &str, &str) = (0, "read", "nil", "ok {0 7, 1 3}");

#[test]
fn a_bank_may_show_an_old_snapshot_unless_reads_are_fresh() {
    let file = edn(&[BALANCES, TRANSFER, BALANCES]);
    assert_judged(&file, None, "valid", "");
    assert_judged(&file, Some("bank+fresh-reads"), "invalid", "does not fit the transfers");
}

#[test]
fn a_bank_is_held_to_its_stated_total() {
    assert_says(try_judge(&edn(&[TRANSFER, BALANCES]), None, |it| it.total = Some(100)), "invalid", "not 100");
    assert_says(
        try_judge(&edn(&[TRANSFER, BALANCES]), None, |it| it.initial = Some(json!([12, 0]))),
        "invalid",
        "not 12",
    );
}

#[test]
fn accounts_do_not_vanish_or_appear() {
    assert_judged(&edn(&[TRANSFER, (0, "read", "nil", "ok {}")]), None, "invalid", "no money");
    assert_judged(
        &edn(&[BALANCES, TRANSFER, (0, "read", "nil", "ok {0 7, 4 3}")]),
        Some("bank"),
        "invalid",
        "no transfer names it",
    );
}

#[test]
fn set_full_counts_stale_elements_and_reads_nil_as_empty() {
    let file = edn(&[(0, "add", "1", "ok"), (1, "read", "nil", "ok"), (1, "read", "nil", "ok #{1}")]);
    assert_judged(&file, Some("set-full"), "valid", "stale elements: 1");
    assert_judged(&file, Some("set"), "invalid", "`eventual-set`");
}

#[test]
fn a_node_that_was_not_read_in_the_end_is_named() {
    let file = "process,type,f,value,node\n0,invoke,add,1,n1\n0,ok,add,1,n1\n0,invoke,read,,n1\n0,ok,read,[1],n1\n\
                1,invoke,read,,n2\n1,fail,read,,n2\n";
    assert_judged(file, Some("eventual-set"), "unknown", "n2");
}

#[test]
fn reads_of_different_keys_may_form_a_fork() {
    let reads = ["ok [[:r 1 1] [:r 2 nil]]", "ok [[:r 2 1] [:r 3 nil]]", "ok [[:r 3 1] [:r 1 nil]]"];
    let file = |count| edn(&reads.map(|read| (0, "txn", "[]", read))[..count]);
    assert_judged(&file(2), Some("long-fork"), "valid", "");
    assert_judged(&file(3), Some("long-fork"), "invalid", "long fork");
}

#[test]
fn a_second_round_of_a_barrier_is_unknown() {
    let file = edn(&["raise", "lower", "wait", "raise", "wait"].map(|f| (0, f, "nil", "ok")));
    assert_judged(&file, None, "unknown", "second round");
}

#[test]
fn the_sums_of_many_timeouts_keep_their_gaps() {
    let additions: Vec<_> =
        (0..5000).map(|process| (process, "add", ["4", "-6"][process as usize % 2], "info")).collect();
    let file = |answer| edn(&additions) + &edn(&[(9999, "read", "nil", answer)]);
    assert_judged(&file("ok -102"), Some("pn-counter"), "valid", "");
    assert_judged(&file("ok -101"), Some("pn-counter"), "invalid", "");
}

#[test]
fn a_weaker_level_of_many_lists_needs_no_search() {
    let appends: Vec<String> = (0..2000).map(|element| format!("[[:append 1 {element}]]")).collect();
    let mut operations: Vec<_> = appends.iter().map(|steps| (0, "txn", steps.as_str(), "ok")).collect();
    operations.push((0, "txn", "[[:r 1 nil]]", "ok"));

    let file = edn(&operations);
    let checker: grudge_checkers::checker::Checker = "list-append:snapshot-isolation".parse().expect("it exists");
    let limits = grudge_checkers::linearizability::Limits { memory: 0, ..Default::default() };
    let recording = Recording::new(|| Ok(file.as_bytes()), None).expect("the file can be read");
    assert_eq!(checker.judge(&recording, &limits).verdict.name(), "valid");
}

#[test]
fn transactions_that_only_write_are_unknown() {
    assert_judged(&edn(&[(0, "txn", "[[:append 1 5]]", "ok")]), None, "unknown", "has read anything");
}

#[test]
fn set_full_forbids_duplicates() {
    assert_judged(&edn(&[(0, "add", "1", "ok"), (1, "read", "nil", "ok [1 1]")]), Some("set-full"), "invalid", "twice");
}
