//! Changes that no reply has shown.

use grudge_checkers::recipes::znodes::Slot::{A, B};
use grudge_checkers::recipes::znodes::{Answer, Create, Life, Request, Stat};

use super::script::{Script, children, create, delete, names, znode};

/// Returns a tree in which slot A has lost the creation of these children, and has resumed its session.
fn in_doubt(paths: &[&str]) -> Script {
    let mut script = Script::new();
    script.lose(A, paths.iter().map(|path| create(path)).collect(), "timeout");
    script.resume(A, 10, 1);
    script
}

/// Lists the children several times, each at a later zxid.
fn finds(mut script: Script, lists: &[&[&str]]) -> String {
    for (zxid, list) in (30..).step_by(10).zip(lists) {
        script.ask(B, zxid, children("/t"), names(list));
    }
    script.judge()
}

#[test]
fn a_lost_write_takes_effect_late_or_never_but_is_not_undone() {
    assert_eq!(finds(in_doubt(&["/t/a"]), &[&[], &[]]), "valid");
    assert_eq!(finds(in_doubt(&["/t/a"]), &[&[], &["a"]]), "valid");
    assert_eq!(finds(in_doubt(&["/t/a"]), &[&["a"], &[]]), "wrong answer");
}

#[test]
fn a_lost_write_does_not_overtake_a_later_one_of_its_session() {
    let mut script = in_doubt(&["/t/a"]);
    script.create(A, 20, znode("/t/b"));
    assert_eq!(finds(script, &[&["b"], &["a", "b"]]), "wrong answer");
}

#[test]
fn lost_writes_take_effect_in_their_order() {
    assert_eq!(finds(in_doubt(&["/t/a", "/t/b"]), &[&["a"], &["a", "b"]]), "valid");
    assert_eq!(finds(in_doubt(&["/t/a", "/t/b"]), &[&["b"]]), "wrong answer");
}

#[test]
fn the_zxid_of_a_lost_write_is_learned_once() {
    let judge = |zxids: [i64; 2]| {
        let mut script = in_doubt(&["/t/a"]);
        for pzxid in zxids {
            let stat = Stat { czxid: 10, mzxid: 10, pzxid, cversion: 1, num_children: 1, ..Stat::default() };
            script.ask(B, 20, Request::Exists { path: "/t".to_owned(), watch: false }, Answer::Stat(stat));
        }
        script.judge()
    };

    assert_eq!(judge([15, 15]), "valid");
    assert_eq!([judge([15, 16]), judge([10, 10]), judge([21, 21])], ["wrong answer"; 3]);
}

#[test]
fn a_container_may_go_only_after_its_last_child() {
    let judge = |changes: usize| {
        let mut script = Script::new();
        script.create(A, 11, Create { life: Life::Container, ..znode("/t/c") });

        if changes > 0 {
            script.create(A, 12, znode("/t/c/a"));
        }
        if changes > 1 {
            script.ask(A, 13, delete("/t/c/a"), Answer::Done);
        }
        finds(script, &[&[]])
    };
    assert_eq!([0, 1, 2].map(judge), ["wrong answer", "wrong answer", "valid"]);
}

#[test]
fn too_many_doubts_leave_the_verdict_unknown() {
    let mut script = Script::new();
    for number in 0..10 {
        script.lose(A, vec![create(&format!("/t/{number}"))], "timeout");
        script.resume(A, 10, 1);
    }
    assert_eq!(finds(script, &[&[]]), "unknown");
}
