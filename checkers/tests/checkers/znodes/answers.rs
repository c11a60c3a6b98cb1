//! Answers when nothing is in doubt.

use grudge_checkers::recipes::znodes::Slot::{A, B};
use grudge_checkers::recipes::znodes::{
    ANY_VERSION, Answer, BAD_REPLY, Code, Create, Grant, Grantee, Life, Permission, Request, Stat, User,
};

use super::script::{Script, children, create, delete, error, names, path, znode};

/// Returns a tree with an ephemeral child of session 2, whose root has had one more child and one change of its data.
fn grown() -> Script {
    let mut script = Script::new();
    script.create(B, 11, Create { life: Life::Ephemeral, ..znode("/t/e") });
    script.create(A, 12, znode("/t/gone"));
    script.ask(A, 13, delete("/t/gone"), Answer::Done);

    let set = Request::SetData { path: "/t".to_owned(), data: Some("abc".to_owned()), version: 0 };
    script.ask(A, 14, set, Answer::Stat(ROOT));
    script
}

const ROOT: Stat = Stat {
    czxid: 10,
    mzxid: 14,
    pzxid: 13,
    ctime: 500,
    mtime: 600,
    version: 1,
    cversion: 3,
    aversion: 0,
    ephemeral_owner: 0,
    data_length: 3,
    num_children: 1,
};

fn after_growth(request: &Request, answer: Answer) -> Script {
    let mut script = grown();
    script.ask(A, 20, request.clone(), answer);
    script
}

#[track_caller]
fn only_the_first_is_right(request: &Request, right: Answer, wrong: Answer) {
    assert_eq!(after_growth(request, right).judge(), "valid", "{request:?}");
    assert_eq!(after_growth(request, wrong).judge(), "wrong answer", "{request:?}");
}

#[test]
fn every_field_of_a_stat_is_compared() {
    let fields = serde_json::to_value(ROOT).expect("it is JSON");
    for (field, value) in fields.as_object().expect("it is a struct") {
        let mut wrong = fields.clone();
        wrong[field] = (value.as_i64().expect("it is a number") + 1).into();

        let exists = Request::Exists { path: "/t".to_owned(), watch: false };
        let wrong = serde_json::from_value(wrong).expect("it is a stat");
        only_the_first_is_right(&exists, Answer::Stat(ROOT), Answer::Stat(wrong));
    }
}

#[test]
fn a_counterexample_names_the_request_the_answer_and_the_expectation() {
    let read = Request::GetData { path: "/t".to_owned(), watch: false };
    let answer = Answer::Data { data: Some("abc".to_owned()), stat: Stat { cversion: 2, ..ROOT } };

    let mut script = grown();
    script.ask(A, 14, read, answer);
    assert_eq!(
        script.diagnose().verdict.reason(),
        Some("process 0 sent `get-data` of /t (events 14 and 15) and got 2 as `cversion`, but the model expected 3")
    );
}

#[test]
fn no_data_is_not_empty_data() {
    let judge = |data| {
        let stat = Stat { czxid: 10, mzxid: 10, pzxid: 10, ..Stat::default() };
        let mut script = Script::new();
        script.ask(B, 10, Request::GetData { path: "/t".to_owned(), watch: false }, Answer::Data { data, stat });
        script.judge()
    };
    assert_eq!([judge(None), judge(Some(String::new()))], ["valid", "wrong answer"]);
}

#[test]
fn each_mistake_has_its_error() {
    let at_version = |version| Request::Delete { path: "/t/e".to_owned(), version };
    for (request, code) in [
        (create("/t/e"), Code::NodeExists),
        (create("/t/gone/a"), Code::NoNode),
        (create("/t/e/a"), Code::NoChildrenForEphemerals),
        (create("/t/.."), Code::BadArguments),
        (Request::Create(Create { acl: Vec::new(), ..znode("/t/a") }), Code::InvalidAcl),
        (delete("/t"), Code::NotEmpty),
        (at_version(1), Code::BadVersion),
    ] {
        only_the_first_is_right(&request, error(code), error(Code::Other(-1)));
    }
}

#[test]
fn a_sequential_name_counts_deleted_children_too() {
    let request = Request::Create(Create { sequential: true, ..znode("/t/s") });
    only_the_first_is_right(&request, path("/t/s0000000002"), path("/t/s0000000001"));
}

#[test]
fn lists_and_counts_are_compared() {
    let count = Request::GetAllChildrenNumber { path: "/t".to_owned() };
    only_the_first_is_right(&children("/t"), names(&["e"]), names(&["e", "gone"]));
    only_the_first_is_right(&count, Answer::Count(1), Answer::Count(2));
}

#[test]
fn a_session_is_told_only_its_own_ephemerals() {
    only_the_first_is_right(&Request::GetEphemerals { prefix: "/t".to_owned() }, names(&[]), names(&["/t/e"]));
}

fn failing_multi() -> Request {
    Request::Multi(vec![create("/t/m"), Request::Check { path: "/t/m".to_owned(), version: 1 }, delete("/t/e")])
}

fn codes(codes: [Code; 3]) -> Answer {
    Answer::Parts(codes.map(error).to_vec())
}

#[test]
fn a_multi_that_fails_has_a_code_for_each_part() {
    let right = codes([Code::RolledBack, Code::BadVersion, Code::NotTried]);
    only_the_first_is_right(&failing_multi(), right, codes([Code::RolledBack, Code::BadVersion, Code::RolledBack]));
}

#[test]
fn a_multi_that_fails_is_undone() {
    let judge = |found| {
        let mut script = after_growth(&failing_multi(), codes([Code::RolledBack, Code::BadVersion, Code::NotTried]));
        script.ask(A, 20, children("/t"), names(found));
        script.judge()
    };
    assert_eq!([judge(&["e"]), judge(&["e", "m"])], ["valid", "wrong answer"]);
}

#[test]
fn the_parts_of_a_multi_read_fail_one_by_one() {
    let request = Request::MultiRead(vec![children("/t/gone"), children("/t")]);
    let right = Answer::Parts(vec![error(Code::NoNode), names(&["e"])]);
    only_the_first_is_right(&request, right, Answer::Parts(vec![error(Code::NoNode), error(Code::NotTried)]));
}

/// Returns a tree with a znode that Ann owns, and that others may only read. Slot A has logged in as her.
fn owned() -> Script {
    let readable = Grant { to: Grantee::Anyone, perms: Permission::Read as i32 };
    let acl = vec![Grant { to: Grantee::Sender, perms: Grant::ALL }, readable];

    let mut script = Script::new();
    script.ask(A, 0, Request::AddAuth(User::Ann), Answer::Done);
    script.create(A, 11, Create { acl, ..znode("/t/o") });
    script
}

#[test]
fn a_list_refuses_those_whom_it_does_not_name() {
    let judge = |slot, answer| {
        let mut script = owned();
        script.ask(slot, 12, create("/t/o/a"), answer);
        script.judge()
    };
    assert_eq!([judge(A, path("/t/o/a")), judge(B, error(Code::NoAuth))], ["valid"; 2]);
    assert_eq!([judge(B, path("/t/o/a")), judge(A, error(Code::NoAuth))], ["wrong answer"; 2]);
}

#[test]
fn a_login_ends_with_its_connection() {
    let mut script = owned();
    script.resume(A, 11, 1);

    let stat = Stat { czxid: 11, mzxid: 11, pzxid: 11, aversion: 1, ..Stat::default() };
    let open = Request::SetAcl { path: "/t/o".to_owned(), acl: Grant::open(), version: ANY_VERSION };
    script.ask(A, 12, open, Answer::Stat(stat));
    assert_eq!(script.judge(), "wrong answer");
}

#[test]
fn only_an_administrator_is_shown_a_digest() {
    let judge = |to| {
        let acl = vec![Grant { to: Grantee::Anyone, perms: 1 }, Grant { to, perms: Grant::ALL }];
        let stat = Stat { czxid: 11, mzxid: 11, pzxid: 11, ..Stat::default() };

        let mut script = owned();
        script.ask(B, 11, Request::GetAcl { path: "/t/o".to_owned() }, Answer::Acl { acl, stat });
        script.judge()
    };
    assert_eq!([judge(Grantee::Masked(User::Ann)), judge(Grantee::User(User::Ann))], ["valid", "wrong answer"]);
}

#[test]
fn a_read_may_be_as_stale_as_its_zxid_says() {
    let judge = |zxid| {
        let mut script = Script::new();
        script.ask(B, zxid, children("/t"), error(Code::NoNode));
        script.judge()
    };
    assert_eq!([judge(9), judge(10)], ["valid", "wrong answer"]);
}

#[test]
fn the_replies_of_a_connection_do_not_go_back() {
    let mut script = Script::new();
    script.ask(A, 9, children("/t"), error(Code::NoNode));
    assert_eq!(script.judge(), "zxid that went back");
}

#[test]
fn a_write_has_a_new_zxid() {
    let mut script = Script::new();
    script.create(B, 10, znode("/t/a"));
    assert_eq!(script.judge(), "zxid that went back");
}

#[test]
fn a_reply_that_cannot_be_decoded_is_a_violation() {
    let mut script = Script::new();
    script.lose(A, vec![create("/t/a")], BAD_REPLY);
    assert_eq!(script.judge(), "malformed answer");
}

#[test]
fn no_client_may_write_the_configuration() {
    let judge = |code| {
        let mut script = Script::new();
        let write = Request::SetData { path: "/zookeeper/config".to_owned(), data: None, version: i32::MAX };
        script.ask(A, 11, write, error(code));
        script.judge()
    };
    assert_eq!([Code::NoAuth, Code::NoNode, Code::BadVersion].map(judge), ["valid", "valid", "wrong answer"]);
}

#[test]
fn the_root_has_no_data_until_it_is_written() {
    let judge = |version| {
        let mut script = Script::new();
        let stat = Stat { version, data_length: 1, ..Stat::default() };
        let read = Request::GetData { path: "/".to_owned(), watch: false };
        script.ask(A, 10, read, Answer::Data { data: Some("x".to_owned()), stat });
        script.judge()
    };
    assert_eq!([judge(0), judge(1)], ["wrong answer", "valid"]);
}
