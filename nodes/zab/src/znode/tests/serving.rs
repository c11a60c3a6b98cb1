//! The order of replies on a connection, and connections that are refused.

use super::*;
use CreateMode::Persistent;

fn xids(replies: &[ZkReply]) -> Vec<i32> {
    replies
        .iter()
        .map(|reply| match reply {
            ZkReply::Answer { xid, .. } => *xid,
            other => panic!("only answers are expected here, not {other:?}"),
        })
        .collect()
}

#[test]
fn a_read_waits_for_the_writes_before_it_and_sees_them() {
    let mut server = Server::start();
    let (client, ..) = server.open();
    server.hold();

    let sent: Vec<i32> =
        [get("/", false), create("/a", Persistent), get("/a", false), set("/a", "y"), get("/a", false), ping()]
            .map(|op| server.send(client, op))
            .to_vec();

    assert_eq!(xids(&server.take_replies(client)), sent[..1], "only the read before the first write is answered");
    server.release();
    let replies = server.take_replies(client);
    assert_eq!(xids(&replies), sent[1..]);

    let data: Vec<_> = replies
        .iter()
        .filter_map(|reply| match reply {
            ZkReply::Answer { result: Ok(OpResult::Data(data, _)), .. } => data.as_deref(),
            _ => None,
        })
        .collect();
    assert_eq!(data, [b"x", b"y"]);
}

#[test]
fn one_connection_does_not_wait_for_another() {
    let mut server = Server::start();
    let (one, ..) = server.open();
    let (two, ..) = server.open();
    server.hold();
    server.send(one, create("/a", Persistent));
    assert_eq!(server.call(two, exists("/a", false)), Err(ErrorCode::NoNode));
    assert_eq!(server.take_replies(one), vec![]);
}

#[test]
fn a_sync_is_answered_when_a_quorum_has_confirmed_the_leader() {
    let mut server = Server::start();
    let (client, ..) = server.open();
    server.hold();

    let sync = server.send(client, ClientOp::Sync { path: "/a".into() });
    let read = server.send(client, exists("/", false));
    assert_eq!(server.take_replies(client), vec![]);

    server.release();
    assert_eq!(xids(&server.take_replies(client)), [sync, read]);
}

#[test]
fn requests_before_the_session_is_open_are_not_lost() {
    let mut server = Server::start();
    server.hold();
    let (client, nothing) = server.connect(None);
    assert_eq!(nothing, vec![]);

    let xid = server.send(client, create("/early", Persistent));
    server.release();
    let replies = server.take_replies(client);
    assert!(matches!(replies[0], ZkReply::Connected { .. }), "{replies:?}");
    assert_eq!(xids(&replies[1..]), [xid]);
}

#[test]
fn without_a_leader_no_client_is_served() {
    let mut server = Server::start();
    let (client, session, password) = server.open();
    server.change_role(zab::ZabStatus::Looking);
    assert_eq!(server.take_replies(client), vec![ZkReply::Close]);

    let (_, refused) = server.connect(None);
    assert_eq!(refused, vec![ZkReply::Close]);

    server.change_role(zab::ZabStatus::Leading { epoch: 2 });
    let (_, resumed) = server.connect(Some((session, password)));
    assert!(matches!(resumed[..], [ZkReply::Connected { session: same, .. }] if same == session), "{resumed:?}");
}

#[test]
fn an_answer_to_a_closed_connection_is_dropped() {
    let mut server = Server::start();
    let (gone, session, password) = server.open();
    server.hold();
    server.send(gone, create("/a", Persistent));
    server.request(gone, ZkRequest::Disconnected);

    let (back, resumed) = server.connect(Some((session, password)));
    server.release();
    assert!(matches!(resumed[..], [ZkReply::Connected { .. }]), "{resumed:?}");
    assert_eq!(server.take_replies(back), vec![]);
    assert_eq!(server.take_replies(gone), vec![]);
    assert!(matches!(server.call(back, exists("/a", false)), Ok(OpResult::Stat(_))), "the write itself is done");
}

#[test]
fn a_server_behind_its_client_hangs_up() {
    let mut server = Server::start();
    let client = server.client();
    let last_zxid_seen = server.zxid + 1;
    server.request(client, ZkRequest::Connect(Connect { last_zxid_seen, timeout_ms: 2000, resume: None }));
    assert_eq!(server.take_replies(client), vec![ZkReply::Close]);
}

#[test]
fn a_connection_that_does_not_begin_with_connect_is_closed() {
    let mut server = Server::start();
    let client = server.client();
    server.send(client, ping());
    assert_eq!(server.take_replies(client), vec![ZkReply::Close]);
}
