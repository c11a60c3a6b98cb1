//! Leases.

use grudge_checkers::etcd::Refusal;
use serde_json::{Value, json};

use super::story::{Story, deletion, events};

const LEASE: i64 = 7;

fn state(ttl: i64) -> Value {
    json!({ "lease": { "lease": LEASE, "ttl": ttl } })
}

fn grant(story: Story, revision: i64) -> Story {
    story.ok("lease-grant", json!({ "lease": LEASE, "ttl": 2 }), revision, state(2))
}

fn attach(story: Story, key: &str, revision: i64) -> Story {
    story.kv("put", json!({ "key": key, "lease": LEASE }), revision, Value::Null)
}

/// A lease of 2 s with the keys `a` and `b`, at revision 3.
fn with_two_keys() -> Story {
    attach(attach(grant(Story::default(), 1), "a", 2), "b", 3)
}

fn deleted(story: Story, keys: &[&str], revision: i64) -> Story {
    let deletions: Vec<Value> = keys.iter().map(|key| deletion(key, revision)).collect();
    story.watch(json!({ "start": revision }), &[events(&deletions)])
}

fn list(story: Story, revision: i64, leases: &[i64]) -> Story {
    story.ok("lease-list", Value::Null, revision, json!({ "leases": leases }))
}

#[test]
fn an_expiry_deletes_exactly_the_attached_keys_in_one_revision() {
    deleted(with_two_keys().wait(2.0), &["a", "b"], 4).is("valid");
    deleted(with_two_keys().wait(2.0), &["a"], 4).is("unexplained revision");

    let moved = with_two_keys().put("b", 4).wait(2.0);
    deleted(moved.clone(), &["a"], 5).is("valid");
    deleted(moved, &["a", "b"], 5).is("unexplained revision");
}

#[test]
fn a_lease_does_not_end_before_its_time() {
    deleted(with_two_keys().wait(1.5), &["a", "b"], 4).is("early expiry");
    list(grant(Story::default(), 1), 1, &[]).is("early expiry");
    grant(grant(Story::default(), 1), 1).is("early expiry");

    let refused =
        grant(Story::default(), 1).refused("put", json!({ "key": "a", "lease": LEASE }), Refusal::LeaseNotFound);
    refused.put("b", 2).is("early expiry");
}

#[test]
fn a_renewal_at_the_last_moment_counts() {
    let renewed = |ttl| with_two_keys().wait(2.0).ok("lease-keep-alive", json!(LEASE), 3, state(ttl));
    deleted(renewed(0), &["a", "b"], 4).is("valid");
    deleted(renewed(2), &["a", "b"], 4).is("early expiry");
}

#[test]
fn a_renewal_beside_a_second_grant_may_be_about_that() {
    let again = grant(grant(Story::default(), 1).wait(2.0), 1);
    again.ok("lease-keep-alive", json!(LEASE), 1, state(2)).overlapping().is("valid");
}

#[test]
fn a_slow_renewal_may_be_about_a_grant_that_follows_the_end() {
    let ended = list(grant(Story::default(), 1).wait(2.0), 1, &[]);
    let renew = |story: Story| story.ok("lease-keep-alive", json!(LEASE), 1, state(2));

    renew(ended.clone()).overlapping().is("early expiry");
    renew(grant(ended, 1)).overlapping_last(2).is("valid");
}

#[test]
fn an_unanswered_grant_explains_a_number_that_is_granted_again() {
    let listed = list(Story::default().unanswered("lease-grant", json!({ "ttl": 2 })), 1, &[LEASE]);
    grant(listed.wait(3.0), 1).is("valid");
}

#[test]
fn an_unanswered_grant_explains_no_earlier_lease() {
    list(Story::default(), 1, &[LEASE]).unanswered("lease-grant", json!({ "ttl": 2 })).is("phantom lease");
}

#[test]
fn a_request_without_an_answer_or_a_wrong_clock_explains_an_early_end() {
    let revoked = with_two_keys().unanswered("lease-revoke", json!(LEASE));
    let removed = with_two_keys().unanswered("delete-range", json!({ "span": { "from": "a" } }));

    for story in [revoked, removed, with_two_keys().fault("start-clock")] {
        deleted(story, &["a", "b"], 4).is("valid");
    }
}

#[test]
fn a_revocation_takes_the_keys_along() {
    let revoked = |revision| with_two_keys().ok("lease-revoke", json!(LEASE), revision, json!("done"));
    deleted(revoked(4), &["a", "b"], 4).is("valid");
    revoked(3).is("orphaned key");
}

#[test]
fn a_lease_that_has_ended_is_gone_until_it_is_granted_again() {
    let revoked = grant(Story::default(), 1).ok("lease-revoke", json!(LEASE), 1, json!("done"));
    attach(revoked.clone(), "a", 2).is("phantom lease");
    attach(grant(revoked, 1), "a", 2).is("valid");
}

#[test]
fn a_lease_that_its_leader_took_for_expired_may_live_on() {
    let expired = with_two_keys().wait(2.0).ok("lease-keep-alive", json!(LEASE), 3, state(0));
    list(expired, 3, &[LEASE]).is("valid");
}

#[test]
fn a_listed_lease_was_asked_for() {
    list(Story::default(), 1, &[LEASE]).is("phantom lease");
    list(Story::default().unanswered("lease-grant", json!({ "ttl": 2 })), 1, &[LEASE]).is("valid");
}

#[test]
fn a_lease_ends_unless_the_leader_changes() {
    for (term, verdict) in [(0, "late expiry"), (1, "valid")] {
        let mut story = grant(Story::default(), 1).put("a", 2).put("b", 3).wait(5.0);
        story.term = term;
        list(story.put("c", 4).wait(3.0).put("d", 5), 5, &[LEASE]).is(verdict);
    }
}

#[test]
fn a_lease_tells_its_time_and_its_keys() {
    let told = |ttl: i64, left: i64, keys: &[&str]| {
        let state = json!({ "lease": { "lease": LEASE, "ttl": ttl, "left": left, "keys": keys } });
        with_two_keys().ok("lease-time-to-live", json!({ "lease": LEASE, "keys": true }), 3, state).put("c", 4)
    };

    told(2, 1, &["b", "a"]).is("valid");
    told(3, 1, &["a", "b"]).is("wrong answer");
    told(2, -1, &["a", "b"]).is("wrong answer");
    told(2, 1, &["a"]).is("wrong answer");
    told(2, 1, &["a", "b", "c"]).is("wrong answer");
}
