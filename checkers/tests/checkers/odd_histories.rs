//! Histories that the smaller checkers could mistake: keywords, missing offsets, deletions, and answers to other calls.

use grudge_checkers::checker::Checker;
use grudge_checkers::history::Recording;
use grudge_checkers::linearizability::Limits;

/// Judges operations that follow each other. Each is `process f argument -> type result`, with values in EDN that
/// further fields may follow.
#[track_caller]
fn assert_verdict(model: &str, operations: &[&str], expected: &str) {
    let mut file = String::new();
    for operation in operations {
        let (call, completion) = operation.split_once(" -> ").expect("an arrow");
        let [process, f, argument] = call.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{call}") };
        for (kind, value) in [("invoke", argument), completion.split_once(' ').expect("a result")] {
            file += &format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n");
        }
    }

    let checker: Checker = model.parse().expect("there is such a checker");
    let verdict =
        checker.judge(&Recording::new(|| Ok(file.as_bytes()), None).expect("it is EDN"), &Limits::default()).verdict;
    assert!(verdict.to_string().starts_with(expected), "{verdict}");
}

const SEND: &str =
    "0 send [[:send :k 7] [:send :k 8] [:send :k 9]] -> ok [[:send :k [0 7]] [:send :k [1 8]] [:send :k [2 9]]]";
const POLL: &str = "1 poll [[:poll]] -> ok [[:poll {:k [[0 7] [1 8] [2 9]]}]]";

#[test]
fn a_keyword_names_the_same_as_a_value_and_as_a_key() {
    assert_verdict("kafka", &[SEND, POLL], "valid");

    let bank = [
        "0 read nil -> ok {:a 5 :b 0}",
        "0 transfer {:from :a :to :b :amount 4} -> ok nil",
        "0 read nil -> ok {:a 1 :b 4}",
    ];
    assert_verdict("bank", &bank, "valid");
}

#[test]
fn a_missing_offset_is_taken_from_another_operation() {
    assert_verdict(
        "kafka",
        &[SEND, "1 poll [[:poll]] -> ok [[:poll {:k [[nil 8] [nil 7]]}]]"],
        "invalid: nonmonotonic-poll",
    );
    assert_verdict(
        "kafka",
        &["0 send [[:send :k 7] [:send :k 9] [:send :k 8]] -> ok nil", POLL],
        "invalid: nonmonotonic-send",
    );
}

#[test]
fn an_aborted_poll_does_not_prove_a_send_of_unknown_outcome() {
    let operations = [
        "0 send [[:send :k 7]] -> ok [[:send :k [0 7]]]",
        "1 send [[:send :k 8]] -> info [[:send :k 8]]",
        "2 txn [[:poll]] -> fail [[:poll {:k [[0 7] [1 8]]}]]",
        "0 send [[:send :k 9]] -> ok [[:send :k [2 9]]]",
        "3 poll [[:poll]] -> ok [[:poll {:k [[0 7] [2 9]]}]]",
    ];
    assert_verdict("kafka", &operations, "valid");

    let misplaced = "2 txn [[:poll]] -> fail [[:poll {:k [[0 8]]}]]";
    assert_verdict("kafka", &[operations[0], operations[1], misplaced], "invalid: inconsistent-offsets");
}

#[test]
fn an_aborted_poll_has_to_be_repeated() {
    let aborted = "2 txn [[:poll]] -> fail [[:poll {:k [[0 7]]}]]";
    for (next, expected) in [("0 7", "valid"), ("1 8", "invalid: poll-skip"), ("2 9", "invalid: poll-skip")] {
        assert_verdict(
            "kafka",
            &[SEND, POLL, aborted, &format!("2 txn [[:poll]] -> fail [[:poll {{:k [[{next}]]}}]]")],
            expected,
        );
    }
}

#[test]
fn a_message_that_a_timeout_may_have_consumed_is_lost_only_if_another_consumer_skips_it() {
    let first = "1 poll [[:poll]] -> ok [[:poll {:k [[0 7]]}]]";
    let timeout = "1 poll [[:poll]] -> info [[:poll]]";
    let last = "1 poll [[:poll]] -> ok [[:poll {:k [[2 9]]}]]";
    let other = "2 poll [[:poll]] -> ok [[:poll {:k [[0 7] [2 9]]}]]";

    assert_verdict("kafka", &[SEND, first, timeout, last], "unknown");
    assert_verdict("kafka", &[SEND, first, timeout, last, other], "invalid: lost-write");
    assert_verdict("kafka", &[SEND, last, timeout], "invalid: lost-write");
}

#[test]
fn the_polls_of_another_key_do_not_show_that_a_log_has_ended() {
    let before = [SEND, "1 assign [:k] -> ok [:k]", "2 assign [:other] -> ok [:other]"];
    let [own, other] = ["1 poll [[:poll]] -> ok [[:poll {}]]", "2 poll [[:poll]] -> ok [[:poll {}]]"];

    assert_verdict("kafka", &[&before[..], &[own], &[other; 12]].concat(), "unknown");
    assert_verdict("kafka", &[&before[..], &[other], &[own; 12]].concat(), "invalid: unseen");
}

#[test]
fn a_consumer_of_a_log_begins_at_its_beginning() {
    assert_verdict(
        "log",
        &[SEND, POLL, "2 assign [:k] -> ok [:k]", "2 poll [[:poll]] -> ok [[:poll {:k [[1 8]]}]]"],
        "invalid: poll-skip",
    );
}

#[test]
fn a_lost_message_violates_durability() {
    assert_verdict(
        "durability",
        &[SEND, "1 assign [:k] -> ok [:k]", "1 poll [[:poll]] -> ok [[:poll {}]]"],
        "invalid: 1 ack",
    );
}

#[test]
fn what_was_removed_or_summed_is_not_lost() {
    assert_verdict("durability", &["0 put 1 -> ok 1", "0 delete nil -> ok nil", "0 get nil -> ok nil"], "valid");
    assert_verdict("durability", &["0 add 1 -> ok 1", "0 remove 1 -> ok 1", "0 read nil -> ok []"], "unknown");
    assert_verdict("durability", &["0 add 1 -> ok 1", "0 add 2 -> ok 2", "0 read nil -> ok 3"], "unknown");
}

#[test]
fn a_node_that_was_not_read_may_lack_writes() {
    assert_verdict(
        "durability",
        &["0 write 1 -> ok 1", "0 read nil -> ok 1", "1 read nil :node :n2 -> fail nil :node :n2"],
        "unknown: no read at n2",
    );
}

#[test]
fn a_completion_has_the_steps_of_its_call() {
    assert_verdict("list-append", &["0 txn [[:r 1 nil] [:r 4 nil]] -> ok [[:r 2 []] [:r 3 []]]"], "unknown");
}

#[test]
fn a_set_has_no_element_twice() {
    assert_verdict("set", &["0 add 1 -> ok 1", "0 read nil -> ok [1 1]"], "invalid: duplicate");
}
