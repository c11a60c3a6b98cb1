//! The events that watches are owed.

use grudge_checkers::recipes::znodes::Change::{ChildrenChanged, Created, Deleted};
use grudge_checkers::recipes::znodes::Slot::{A, B};
use grudge_checkers::recipes::znodes::{
    Answer, Code, Create, Grant, Grantee, Permission, Reach, Reply, Request, WatchEvent, WatchLists, WatchType,
};

use super::script::{Script, delete, error, event, names, znode};

/// Returns a tree whose root's children slot B watches.
fn watched() -> Script {
    let mut script = Script::new();
    script.ask(B, 10, Request::GetChildren { path: "/t".to_owned(), watch: true }, names(&[]));
    script
}

fn watched_for_good(reach: Reach) -> Script {
    let mut script = Script::new();
    script.ask(B, 10, Request::AddWatch { path: "/t".to_owned(), reach }, Answer::Done);
    script
}

/// Creates and deletes a child, after which slot B gets these events.
fn after_two_changes(mut script: Script, events: &[WatchEvent]) -> String {
    script.create(A, 11, znode("/t/a"));
    script.ask(A, 12, delete("/t/a"), Answer::Done);
    script.receive(B, 12, events);
    script.judge()
}

fn changes_of_children(count: usize) -> Vec<WatchEvent> {
    vec![event(ChildrenChanged, "/t"); count]
}

#[test]
fn the_watch_of_a_read_fires_once() {
    let verdicts = [0, 1, 2].map(|count| after_two_changes(watched(), &changes_of_children(count)));
    assert_eq!(verdicts, ["missed event", "valid", "extra event"]);
}

#[test]
fn a_persistent_watch_fires_each_time() {
    let verdicts = [1, 2].map(|count| after_two_changes(watched_for_good(Reach::Node), &changes_of_children(count)));
    assert_eq!(verdicts, ["missed event", "valid"]);
}

#[test]
fn a_recursive_watch_gets_the_changes_below_it_in_their_order() {
    let judge = |changes: [_; 2]| {
        after_two_changes(watched_for_good(Reach::Subtree), &changes.map(|change| event(change, "/t/a")))
    };
    assert_eq!([judge([Created, Deleted]), judge([Deleted, Created])], ["valid", "events out of order"]);
}

#[test]
fn an_event_is_owed_only_once_its_server_has_the_change() {
    let mut script = watched();
    script.create(A, 11, znode("/t/a"));
    script.receive(B, 10, &[]);
    script.receive(B, 11, &changes_of_children(1));
    assert_eq!(script.judge(), "valid");
}

#[test]
fn a_watch_that_is_removed_is_silent() {
    let judge = |of, answer| {
        let mut script = watched();
        script.ask(B, 10, Request::RemoveWatches { path: "/t".to_owned(), of }, answer);
        after_two_changes(script, &changes_of_children(1))
    };
    assert_eq!(judge(WatchType::Children, Answer::Done), "extra event");
    assert_eq!(judge(WatchType::Data, error(Code::NoWatcher)), "valid");
}

#[test]
fn a_check_may_find_the_watch_of_another_connection_only_at_the_same_server() {
    let judge = |node| {
        let mut script = watched();
        script.node = node;
        script.resume(A, 10, 1);
        script.ask(A, 10, Request::CheckWatches { path: "/t".to_owned(), of: WatchType::Any }, Answer::Done);
        script.judge()
    };
    assert_eq!([judge("n1"), judge("n2")], ["valid", "wrong answer"]);
}

#[test]
fn a_persistent_watch_does_not_betray_a_hidden_znode() {
    let judge = |events: &[WatchEvent]| {
        let acl = vec![Grant { to: Grantee::Anyone, perms: Permission::Admin as i32 }];
        let mut script = watched_for_good(Reach::Subtree);
        script.create(A, 11, Create { acl, ..znode("/t/a") });
        script.receive(B, 11, events);
        script.judge()
    };
    assert_eq!([judge(&[]), judge(&[event(Created, "/t/a")])], ["valid", "extra event"]);
}

#[test]
fn watches_end_with_their_connection() {
    let mut script = watched();
    script.resume(B, 10, 2);
    assert_eq!(after_two_changes(script, &changes_of_children(1)), "extra event");
}

#[test]
fn a_watch_that_is_set_again_fires_if_it_has_missed_a_change() {
    let judge = |zxid, count| {
        let mut script = Script::new();
        script.create(A, 11, znode("/t/a"));
        script.resume(B, 11, 2);

        let lists = WatchLists { zxid, children: vec!["/t".to_owned()], ..WatchLists::default() };
        let reply = Reply { zxid: 11, events: changes_of_children(count), answer: Answer::Done };
        script.reply(B, Request::SetWatches(lists), reply);
        script.judge()
    };
    assert_eq!([judge(10, 1), judge(11, 0)], ["valid"; 2]);
    assert_eq!([judge(10, 0), judge(11, 1)], ["missed event", "extra event"]);
}

#[test]
fn a_watch_that_is_set_again_need_not_betray_a_hidden_znode() {
    let judge = |events| {
        let acl = vec![Grant { to: Grantee::Anyone, perms: Permission::Admin as i32 }];
        let mut script = Script::new();
        script.create(A, 11, Create { acl, ..znode("/t/a") });
        script.resume(B, 11, 2);

        let lists = WatchLists { zxid: 10, missing: vec!["/t/a".to_owned()], ..WatchLists::default() };
        script.reply(B, Request::SetWatches(lists), Reply { zxid: 11, events, answer: Answer::Done });
        script.judge()
    };
    assert_eq!([vec![], vec![event(Created, "/t/a")]].map(judge), ["valid"; 2]);
}
