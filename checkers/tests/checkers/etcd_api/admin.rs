//! Members and hashes.

use serde_json::{Value, json};

use super::story::{Story, with};

fn learner() -> Value {
    json!({ "id": 7, "url": "http://new", "learner": true })
}

fn added() -> Story {
    Story::default().put("a", 2).ok("member-add", json!("http://new"), 0, json!({ "members": [learner()] }))
}

fn listed(story: Story, members: &[Value]) -> Story {
    story.ok("member-list", Value::Null, 0, json!({ "members": members }))
}

#[test]
fn a_learner_is_listed_once_it_is_added() {
    listed(added(), &[learner()]).is("valid");
    listed(added(), &[]).overlapping().is("valid");
    listed(added(), &[]).is("wrong members");
}

#[test]
fn a_learner_is_gone_once_it_is_removed() {
    let removed = || added().ok("member-remove", json!(7), 0, json!({ "members": [] }));

    listed(removed(), &[learner()]).overlapping().is("valid");
    listed(removed(), &[learner()]).is("wrong members");
}

#[test]
fn a_removal_without_an_answer_may_take_effect_at_any_time() {
    listed(listed(added().unanswered("member-remove", json!(7)), &[learner()]), &[]).is("valid");
}

#[test]
fn a_learner_that_has_never_run_gets_no_vote() {
    let promoted = json!({ "members": [with(learner(), "learner", false)] });
    added().ok("member-promote", json!(7), 0, promoted).is("wrong members");
}

#[test]
fn hashes_differ_only_after_another_compaction() {
    let hashed = |story: Story, hash: u32, compacted: i64| {
        story.ok("hash-kv", json!(2), 0, json!({ "hash": { "hash": hash, "compacted": compacted } }))
    };
    let first = || hashed(Story::default().put("a", 2), 11, -1);

    hashed(first(), 11, -1).is("valid");
    hashed(first(), 12, 1).is("valid");
    hashed(first(), 12, -1).is("different hashes");
}
