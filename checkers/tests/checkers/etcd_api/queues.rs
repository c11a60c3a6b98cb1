//! Locks and elections.

use grudge_checkers::etcd::Refusal;
use serde_json::{Value, json};

use super::story::{Story, deletion, events, with};

/// Returns the key that the lease with this number puts in the revision with the same number.
fn waiter(number: i64) -> Value {
    json!({ "key": format!("q/{number}"), "created": number, "modified": number, "puts": 1, "lease": number })
}

fn turn(number: i64) -> Value {
    json!({ "name": "q", "key": format!("q/{number}"), "created": number, "lease": number })
}

fn campaign(story: Story, number: i64) -> Story {
    let lease = json!({ "lease": number, "ttl": 60 });
    let granted = story.ok("lease-grant", lease.clone(), number - 1, json!({ "lease": lease }));
    granted.ok("campaign", json!({ "name": "q", "lease": number }), number, json!({ "turn": turn(number) }))
}

fn shown(story: Story, change: Value) -> Story {
    story.watch(json!({ "start": change["pair"]["modified"] }), &[events(&[change])])
}

/// The lease 2 leads, at revision 2.
fn elected() -> Story {
    shown(campaign(Story::default(), 2), json!({ "pair": waiter(2) }))
}

#[test]
fn a_waiter_has_its_turn_only_after_the_older_ones() {
    elected().put("a", 3).is("valid");
    shown(campaign(elected(), 3), json!({ "pair": waiter(3) })).put("a", 4).is("out of turn");
}

#[test]
fn the_leader_is_the_oldest_waiter() {
    let told = |pair| elected().ok("leader", json!("q"), 2, json!({ "leader": pair }));
    told(waiter(2)).is("valid");
    told(with(waiter(2), "value", "x")).is("wrong answer");
    elected().refused("leader", json!("q"), Refusal::NoLeader).put("a", 3).is("wrong refusal");
}

#[test]
fn a_proclamation_changes_the_key_of_its_leader() {
    let request = json!({ "leader": turn(2), "value": "x" });
    let changed = with(with(with(waiter(2), "value", "x"), "modified", 3), "puts", 2);

    shown(elected().ok("proclaim", request.clone(), 3, json!("done")), json!({ "pair": changed })).is("valid");
    elected().ok("proclaim", request.clone(), 2, json!("done")).is("wrong answer");
    elected().refused("proclaim", request, Refusal::NotLeader).put("a", 3).is("wrong refusal");
}

#[test]
fn only_the_leader_itself_resigns() {
    let resigned = |turn, revision| elected().ok("resign", turn, revision, json!("done"));
    shown(resigned(turn(2), 3), deletion("q/2", 3)).is("valid");
    resigned(turn(2), 2).is("wrong answer");
    resigned(with(turn(2), "created", 1), 2).is("valid");
}
