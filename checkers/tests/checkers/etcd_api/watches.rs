//! Watches.

use serde_json::{Value, json};

use super::story::{Story, creation, deletion, events, pair, with};

/// Puts `a` and `b` in the revisions 2 and 3, and deletes both in revision 4.
fn three_revisions() -> Story {
    let both = json!({ "span": { "from": "a" } });
    Story::default().put("a", 2).put("b", 3).kv("delete-range", both, 4, json!({ "count": 2 }))
}

fn watch(options: Value, changes: &[Value]) -> Story {
    three_revisions().watch(with(options, "span", json!({ "from": "a" })), &[events(changes)])
}

#[test]
fn each_event_comes_once_and_in_order() {
    let [a, b] = [creation("a", 2), creation("b", 3)];
    watch(json!({}), &[a.clone(), b.clone()]).is("valid");
    watch(json!({}), std::slice::from_ref(&b)).is("missing event");
    watch(json!({}), &[a.clone(), b, a.clone()]).is("repeated event");
    watch(json!({ "start": 3 }), &[a]).is("repeated event");
}

#[test]
fn a_revision_comes_as_a_whole() {
    watch(json!({ "start": 4 }), &[deletion("a", 4), deletion("b", 4)]).is("valid");
    watch(json!({ "start": 4 }), &[deletion("a", 4)]).is("missing event");
}

#[test]
fn an_event_has_the_contents_of_its_change() {
    watch(json!({}), &[json!({ "pair": with(pair("a", 2), "lease", 7) })]).is("wrong event");
}

#[test]
fn a_filter_leaves_out_its_events_and_no_others() {
    watch(json!({ "no-put": true }), &[deletion("a", 4), deletion("b", 4)]).is("valid");
    watch(json!({ "no-put": true }), &[creation("a", 2)]).is("wrong event");
}

#[test]
fn a_former_pair_is_missing_only_after_a_compaction() {
    let options = json!({ "start": 4, "prev-kv": true });
    let bare = [deletion("a", 4), deletion("b", 4)];
    let complete = [with(bare[0].clone(), "before", pair("a", 2)), with(bare[1].clone(), "before", pair("b", 3))];

    watch(options.clone(), &complete).compact(4, 4).is("valid");
    watch(options.clone(), &bare).is("valid");
    watch(options, &bare).compact(4, 4).is("undone compaction");
}

#[test]
fn a_canceled_watch_may_lack_former_pairs() {
    let canceled =
        watch(json!({ "prev-kv": true }), &[creation("a", 2), creation("b", 3)]).stream("watch-cancel", json!(0), &[]);
    canceled.stream("watch", Value::Null, &[events(&[deletion("a", 4), deletion("b", 4)])]).compact(4, 4).is("valid");
}

#[test]
fn the_event_of_another_key_is_wrong_although_an_earlier_one_is_owed() {
    three_revisions().watch(json!({ "span": { "key": "a" } }), &[events(&[creation("b", 3)])]).is("wrong event");
}

#[test]
fn progress_does_not_overtake_an_event() {
    let progress =
        |at: i64| watch(json!({}), &[creation("a", 2)]).stream("watch", Value::Null, &[json!({ "progress": at })]);
    progress(2).is("valid");
    progress(3).is("early progress");
}

#[test]
fn a_revision_without_changes_is_noticed() {
    let story = Story::default().put("a", 2).put("b", 4);
    story.watch(json!({}), &[events(&[creation("a", 2), creation("b", 4)])]).is("missing event");
}

#[test]
fn lost_deletions_at_the_edge_of_a_compaction_have_a_name_of_their_own() {
    let compacted = three_revisions().compact(4, 4).put("c", 5);
    compacted.watch(json!({ "start": 4 }), &[events(&[creation("c", 5)])]).is("compacted deletion");
}

#[test]
fn only_a_watch_behind_the_compaction_is_ended_by_it() {
    let ended = |start: i64| {
        three_revisions().compact(3, 4).watch(json!({ "start": start }), &[json!({ "compacted": { "oldest": 3 } })])
    };
    ended(2).is("valid");
    ended(3).is("wrong notice");
}

#[test]
fn a_watch_ends_if_and_only_if_it_is_canceled() {
    let open = || three_revisions().watch(json!({}), &[]);
    let canceled = open().stream("watch-cancel", json!(0), &[json!({ "canceled": 0 })]);

    canceled.clone().is("valid");
    canceled.stream("watch", Value::Null, &[events(&[creation("a", 2)])]).is("wrong notice");
    open().stream("watch", Value::Null, &[json!({ "canceled": 0 })]).is("wrong notice");

    let ignored = open().stream("watch-cancel", json!(0), &[]);
    ignored.stream("watch-create", json!({}), &[json!({ "created": { "watch": 1, "at": 4 } })]).is("wrong notice");
}

#[test]
fn the_cancellation_of_a_compacted_watch_needs_no_response() {
    let open = three_revisions().watch(json!({}), &[]).compact(3, 4);
    let ended = open.stream("watch-cancel", json!(0), &[json!({ "compacted": { "oldest": 3 } })]);
    ended.stream("watch-create", json!({}), &[json!({ "created": { "watch": 0, "at": 4 } })]).is("valid");
}

#[test]
fn only_an_empty_range_or_a_taken_number_is_refused() {
    let refused = |watch| three_revisions().stream("watch-open", json!([watch]), &[json!("refused")]);
    refused(json!({ "span": { "between": ["b", "a"] } })).is("valid");
    refused(json!({ "span": { "between": ["a", "b"] } })).is("wrong notice");
}

#[test]
fn a_watch_is_silent_only_after_the_last_fault() {
    let open = Story::default().watch(json!({}), &[]).put("a", 2);
    let silent = (0..30).fold(open, |story, _| story.wait(0.2).stream("watch", Value::Null, &[]));

    silent.clone().is("silent");
    silent.fault("stop-partition").is("valid");
}
