//! The beginning and the end of sessions.

use grudge_checkers::recipes::znodes::Slot::{A, B};
use grudge_checkers::recipes::znodes::{Answer, Batch, Create, EXPIRED, Life, Reply, Request, Slot, Ticket};

use super::script::{Script, TIMEOUT_MS, children, names, ticket, znode};

fn ephemeral(path: &str) -> Create {
    Create { life: Life::Ephemeral, ..znode(path) }
}

/// Returns a tree with one ephemeral znode of session 1, and two of session 2.
fn inhabited() -> Script {
    let mut script = Script::new();
    script.create(A, 11, ephemeral("/t/a"));
    script.create(B, 12, ephemeral("/t/b"));
    script.create(B, 13, ephemeral("/t/c"));
    script
}

/// Lets a session find these children, and then prove by a write that it was alive.
fn finds(mut script: Script, slot: Slot, found: &[&str]) -> String {
    script.ask(slot, 30, children("/t"), names(found));
    script.create(slot, 31, znode("/t/proof"));
    script.judge()
}

#[test]
fn a_session_may_expire_at_any_time_with_exactly_its_znodes() {
    assert_eq!(finds(inhabited(), A, &["a", "b", "c"]), "valid");
    assert_eq!(finds(inhabited(), A, &["a"]), "valid");
    assert_eq!(finds(inhabited(), A, &["a", "b"]), "wrong answer");
    assert_eq!(finds(inhabited(), A, &[]), "wrong answer");
}

#[test]
fn a_session_that_is_closed_leaves_no_znodes() {
    let mut script = inhabited();
    script.ask(B, 14, Request::CloseSession, Answer::Done);
    assert_eq!(finds(script, A, &["a", "b", "c"]), "wrong answer");
}

#[test]
fn a_write_after_the_close_has_no_effect() {
    let judge = |found| {
        let requests = vec![Request::CloseSession, Request::Create(ephemeral("/t/late"))];
        let mut script = Script::new();
        script.exchange(Batch { slot: B, requests }, &[Reply { zxid: 11, events: Vec::new(), answer: Answer::Done }]);
        finds(script, A, found)
    };
    assert_eq!([judge(&[]), judge(&["late"])], ["valid", "wrong answer"]);
}

#[test]
fn a_session_that_is_closed_cannot_be_resumed() {
    let mut script = Script::new();
    script.ask(B, 11, Request::CloseSession, Answer::Done);
    script.resume(B, 11, 2);
    assert_eq!(script.judge(), "wrong session");
}

#[test]
fn a_session_needs_its_password() {
    let judge = |result| {
        let mut script = Script::new();
        script.connect(B, 10, Some(Ticket { session: 2, password: "wrong".to_owned() }), result);
        script.judge()
    };
    assert_eq!([judge(Err(EXPIRED)), judge(Ok(ticket(2)))], ["valid", "wrong session"]);
}

#[test]
fn a_new_session_has_a_new_number() {
    let mut script = Script::new();
    script.connect(B, 10, None, Ok(ticket(1)));
    assert_eq!(script.judge(), "wrong session");
}

#[test]
fn a_server_does_not_go_behind_the_zxid_that_it_was_presented() {
    let mut script = Script::new();
    script.resume(B, 10, 2);
    script.receive(B, 9, &[]);
    assert_eq!(script.judge(), "zxid that went back");
}

#[test]
fn only_a_fault_lets_a_session_expire_before_its_timeout() {
    let judge = |meanwhile: fn(&mut Script)| {
        let mut script = Script::new();
        meanwhile(&mut script);
        script.connect(B, 10, Some(ticket(2)), Err(EXPIRED));
        script.judge()
    };

    assert_eq!(judge(|script| script.wait(TIMEOUT_MS as u64 / 2)), "early expiry");
    assert_eq!(judge(|script| script.wait(TIMEOUT_MS as u64)), "valid");
    assert_eq!(judge(Script::inject_fault), "valid");
}
