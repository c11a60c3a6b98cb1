//! Sessions: expiry, resumption, and the end of their ephemeral nodes.

use super::*;
use CreateMode::{Ephemeral, Persistent};

#[test]
fn a_silent_session_expires_within_a_tick() {
    let mut server = Server::start();
    let (owner, ..) = server.open();
    let (other, ..) = server.open();
    server.call(owner, create("/e", Ephemeral)).expect("created");
    server.call(other, exists("/e", true)).expect("there");

    let mut asleep = Duration::ZERO;
    let step = Duration::from_millis(100);
    while asleep <= Duration::from_millis(2000) {
        assert_eq!(server.take_replies(other), vec![], "expired early, after {asleep:?}");
        server.sleep(step);
        asleep += step;
        server.send(other, ping());
        assert!(matches!(server.take_replies(other)[..], [ZkReply::Answer { .. }]), "an event after {asleep:?}");
    }

    server.sleep(TICK);
    assert_eq!(server.take_replies(owner), vec![ZkReply::Close]);
    assert_eq!(server.take_replies(other), vec![event(EventKind::Deleted, "/e")]);
}

#[test]
fn closing_a_session_answers_ends_its_nodes_and_hangs_up() {
    let mut server = Server::start();
    let (client, session, password) = server.open();
    server.call(client, create("/e", Ephemeral)).expect("created");
    server.call(client, create("/p", Persistent)).expect("created");

    let xid = server.send(client, ClientOp::Write(WriteOp::CloseSession));
    let zxid = server.zxid;
    assert_eq!(
        server.take_replies(client),
        vec![ZkReply::Answer { xid, zxid, result: Ok(OpResult::Done) }, ZkReply::Close]
    );

    let (_, gone) = server.connect(Some((session, password)));
    assert_eq!(gone, vec![ZkReply::Expired, ZkReply::Close]);
    let (other, ..) = server.open();
    assert_eq!(server.call(other, children("/", false)), names(&["p", "zookeeper"]));
}

#[test]
fn a_session_moves_with_its_password_only() {
    let mut server = Server::start();
    let (old, session, password) = server.open();
    let (_, refused) = server.connect(Some((session, [1; 16])));
    assert_eq!(refused, vec![ZkReply::Expired, ZkReply::Close]);
    assert!(server.call(old, ping()).is_ok(), "a wrong password harms nobody");

    let (new, resumed) = server.connect(Some((session, password)));
    assert_eq!(resumed, vec![ZkReply::Connected { session, password, timeout_ms: 2000 }]);
    assert_eq!(server.take_replies(old), vec![ZkReply::Close]);
    assert!(server.call(new, ping()).is_ok());
}

#[test]
fn a_session_whose_end_is_proposed_cannot_be_resumed() {
    let mut server = Server::start();
    let (client, session, password) = server.open();
    server.request(client, ZkRequest::Disconnected);

    // The session expires, but its end is not committed.
    server.hold();
    server.sleep(Duration::from_secs(10));
    let (_, refused) = server.connect(Some((session, password)));
    assert_eq!(refused, vec![ZkReply::Expired, ZkReply::Close]);
}

#[test]
fn a_new_leader_gives_every_session_its_full_timeout() {
    let mut server = Server::start();
    let (_, session, password) = server.open();
    server.sleep(Duration::from_millis(1900));

    // The time without a leader does not count against the session.
    server.change_role(zab::ZabStatus::Looking);
    server.now += Duration::from_secs(60);
    server.change_role(zab::ZabStatus::Leading { epoch: 2 });
    server.sleep(Duration::from_millis(1900));

    let (_, resumed) = server.connect(Some((session, password)));
    assert!(matches!(resumed[..], [ZkReply::Connected { .. }]), "{resumed:?}");
}

#[test]
fn the_end_of_a_large_session_is_applied_in_pieces() {
    use crate::znode::service::EPHEMERALS_PER_STEP;

    let mut server = Server::start();
    let (owner, ..) = server.open();
    let creates = (0..2 * EPHEMERALS_PER_STEP + 1).map(|nth| create_op(&format!("/{nth}"), Ephemeral));
    server.call(owner, ClientOp::Write(WriteOp::Multi(creates.collect()))).expect("created");
    server.send(owner, ClientOp::Write(WriteOp::CloseSession));

    let left = [(); 3].map(|()| {
        assert_eq!(server.take_replies(owner), []);
        server.tick();
        server.service.state().tree.ephemeral_count()
    });
    assert_eq!(left, [EPHEMERALS_PER_STEP + 1, 1, 0]);
    assert!(matches!(server.take_replies(owner)[..], [ZkReply::Answer { result: Ok(_), .. }, ZkReply::Close]));
}

#[test]
fn only_reads_that_show_the_end_of_a_large_session_wait_for_it() {
    use crate::znode::service::EPHEMERALS_PER_STEP;

    let mut server = Server::start();
    let (owner, ..) = server.open();
    let parents = ["/done", "/many", "/next", "/other"].map(|path| create_op(path, Persistent));
    let owned =
        (0..2 * EPHEMERALS_PER_STEP).map(|nth| format!("/many/{nth}")).chain(["/done/a".into(), "/next/a".into()]);
    let creates = parents.into_iter().chain(owned.map(|path| create_op(&path, Ephemeral)));
    server.call(owner, ClientOp::Write(WriteOp::Multi(creates.collect()))).expect("created");

    server.send(owner, ClientOp::Write(WriteOp::CloseSession));
    server.tick();

    let waits = |path: &&str| server.service.is_affected_by_ending(&ZkRequest::Op { xid: 1, op: exists(path, false) });
    let paths = ["/done", "/done/a", "/many", "/next", "/next/a", "/other"];
    assert_eq!(Vec::from_iter(paths.into_iter().filter(|path| !waits(path))), ["/other"]);
}
