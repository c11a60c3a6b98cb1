//! Reads, writes, revisions and compactions.

use grudge_checkers::etcd::Refusal;
use serde_json::{Value, json};

use super::story::{Story, creation, events, pair, with};

/// The keys `b`, `a` and `c`, from the revisions 2, 3 and 4.
fn three_keys() -> Story {
    Story::default().put("b", 2).put("a", 3).put("c", 4)
}

#[test]
fn each_option_of_a_read_has_its_answer() {
    let [a, b, c] = [pair("a", 3), pair("b", 2), pair("c", 4)];
    let everything = json!({ "pairs": [a, b, c], "count": 3 });

    for (request, found) in [
        (json!({ "span": { "key": "b" } }), json!({ "pairs": [b], "count": 1 })),
        (json!({ "span": { "between": ["a", "c"] } }), json!({ "pairs": [a, b], "count": 2 })),
        (json!({ "span": { "from": "b" } }), json!({ "pairs": [b, c], "count": 2 })),
        (json!({ "limit": 2 }), json!({ "pairs": [a, b], "more": true, "count": 3 })),
        (json!({ "revision": 2 }), json!({ "pairs": [b], "count": 1 })),
        (json!({ "order": "descend" }), json!({ "pairs": [c, b, a], "count": 3 })),
        (json!({ "sort-by": "create" }), json!({ "pairs": [b, a, c], "count": 3 })),
        (json!({ "count-only": true }), json!({ "count": 3 })),
        (json!({ "min-mod": 3, "max-create": 3 }), json!({ "pairs": [a], "count": 3 })),
        (
            json!({ "span": { "key": "a" }, "keys-only": true }),
            json!({ "pairs": [with(a.clone(), "value", "")], "count": 1 }),
        ),
    ] {
        three_keys().kv("range", request.clone(), 4, found).is("valid");
        three_keys().kv("range", request, 4, everything.clone()).is("wrong answer");
    }
}

#[test]
fn equal_fields_may_come_in_any_order() {
    let request = json!({ "sort-by": "version", "order": "ascend", "limit": 2 });
    let read =
        |pairs| three_keys().kv("range", request.clone(), 4, json!({ "pairs": pairs, "more": true, "count": 3 }));

    read([pair("c", 4), pair("a", 3)]).is("valid");
    read([pair("c", 4), pair("c", 4)]).is("wrong answer");
}

#[test]
fn a_counterexample_names_the_request_the_answer_and_the_expectation() {
    let diagnosis = Story::default().put("a", 2).read_all(2, &[with(pair("a", 2), "puts", 2)]).diagnosis();
    assert_eq!(
        diagnosis.verdict.reason(),
        Some(
            "process 0 sent `range` {} (events 2 and 3) and got 2 as `range.pairs[0].puts`, but the model has 1 \
             after its revision number 2"
        )
    );
}

#[test]
fn a_write_returns_what_it_has_replaced() {
    let put = json!({ "key": "a", "value": "x", "prev-kv": true });
    three_keys().kv("put", put.clone(), 5, pair("a", 3)).is("valid");
    three_keys().kv("put", put, 5, Value::Null).is("wrong answer");

    let delete = json!({ "span": { "from": "b" } });
    three_keys().kv("delete-range", delete.clone(), 5, json!({ "count": 2 })).is("valid");
    three_keys().kv("delete-range", delete, 5, json!({ "count": 1 })).is("wrong answer");
}

#[test]
fn a_nested_condition_sees_the_store_before_the_transaction() {
    let nested = json!({ "compare": [{ "span": { "key": "a" }, "is": "equal", "to": { "version": 0 } }] });
    let request = json!({ "success": [{ "put": { "key": "a" } }, { "txn": nested }] });

    for (succeeded, verdict) in [(true, "valid"), (false, "wrong answer")] {
        let replies = json!([{ "put": null }, { "txn": { "succeeded": succeeded } }]);
        Story::default().kv("txn", request.clone(), 2, json!({ "succeeded": true, "replies": replies })).is(verdict);
    }
}

#[test]
fn a_duplicate_key_has_to_be_refused() {
    let request = json!({ "success": [{ "put": { "key": "a" } }, { "put": { "key": "a" } }] });
    let executed = json!({ "succeeded": true, "replies": [{ "put": null }, { "put": null }] });

    three_keys().refused("txn", request.clone(), Refusal::DuplicateKey).put("d", 5).is("valid");
    three_keys().kv("txn", request, 5, executed).is("wrong answer");
}

#[test]
fn a_refusal_needs_a_reason() {
    let keep = |key| three_keys().refused("put", json!({ "key": key, "ignore-value": true }), Refusal::KeyNotFound);
    keep("d").put("e", 5).is("valid");
    keep("a").put("e", 5).is("wrong refusal");

    let read = |revision| three_keys().refused("range", json!({ "revision": revision }), Refusal::FutureRevision);
    read(5).put("e", 5).is("valid");
    read(4).put("e", 5).is("wrong refusal");
}

#[test]
fn only_a_serializable_read_may_be_stale() {
    let found = json!({ "pairs": [pair("b", 2)], "count": 1 });
    three_keys().kv("range", json!({ "serializable": true }), 2, found.clone()).is("valid");
    three_keys().kv("range", json!({}), 2, found).is("stale revision");
}

#[test]
fn two_writes_never_share_a_revision() {
    three_keys().put("d", 4).is("duplicate revision");
}

#[test]
fn a_write_without_an_answer_may_take_effect_much_later_but_only_once() {
    let pending = Story::default().unanswered("put", json!({ "key": "a", "value": "3" })).put("b", 2);
    pending.clone().is("valid");

    let applied = pending.watch(json!({ "start": 3 }), &[events(&[creation("a", 3)])]);
    applied.clone().read_all(3, &[pair("a", 3), pair("b", 2)]).is("valid");

    let again = json!({ "pair": with(with(pair("a", 3), "modified", 4), "puts", 2) });
    applied.stream("watch", Value::Null, &[events(&[again])]).is("unexplained revision");
}

#[test]
fn a_write_does_not_take_effect_before_its_call() {
    let early = Story::default().watch(json!({}), &[events(&[creation("a", 2)])]);
    early.unanswered("put", json!({ "key": "a", "value": "2" })).is("unexplained revision");
}

#[test]
fn a_revision_that_nothing_shows_is_unknown_until_all_keys_are_read() {
    let gap = Story::default().unanswered("put", json!({ "key": "a", "value": "2" })).put("b", 3);
    gap.clone().is("unknown");

    let pairs = [pair("a", 2), pair("b", 3)];
    gap.read_all(3, &pairs).put("c", 4).read_all(4, &pairs).is("wrong answer");
}

#[test]
fn a_compacted_revision_stays_compacted() {
    let read = |story: Story| story.kv("range", json!({ "revision": 2, "count-only": true }), 4, json!({ "count": 1 }));
    read(three_keys().compact(2, 4)).is("valid");
    read(three_keys().compact(3, 4)).is("undone compaction");
    three_keys().compact(3, 4).compact(3, 4).is("undone compaction");
    three_keys().compact(5, 4).is("wrong answer");
}

#[test]
fn a_system_may_compact_by_itself() {
    let refused = three_keys().refused("range", json!({ "revision": 2 }), Refusal::Compacted);
    refused.clone().compact(4, 4).is("valid");
    refused.compact(3, 4).is("undone compaction");
}
