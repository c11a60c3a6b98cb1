//! Clients against scripted replicas.

use std::sync::Arc;
use std::time::Duration;

use grudge_nodes::replica::{NodeId, Time};
use grudge_nodes::stores::kv::api::{
    Error, KvHeader, KvPutResponse, KvReply, KvRequest, KvResponse, ResponseWithHeader,
};
use grudge_nodes::stores::{kv, znode};
use grudge_workloads::operation::{Invocation, Outcome};

use crate::sim::replicas::client_io::{ClientAction, ClientNodes, Completed, ConnectionId, Received, SimClient};
use crate::sim::replicas::clients::TimeLimits;
use crate::sim::replicas::protocol::{SimReplica, SimWorkload};

const LIMITS: TimeLimits = TimeLimits { operation: Duration::from_secs(2), ttl: Duration::from_secs(4) };
const FIRST: ConnectionId = ConnectionId(0);

fn client<P: SimReplica>() -> SimClient<P> {
    let nodes = ClientNodes { home: 1, names: Arc::new(["n1".to_owned(), "n2".to_owned()]) };
    let program = grudge_workloads::client::Program::PerProtocol;
    let workload = SimWorkload { name: "register", program, options: Default::default(), rest: None };
    SimClient::new(nodes, |io| P::client(&workload, io, LIMITS))
}

fn etcd() -> SimClient<kv::KvReplica> {
    client()
}

fn s(seconds: u64) -> Time {
    Time::from_secs(seconds)
}

fn write() -> Invocation {
    Invocation::new("write").on("7").with(3)
}

fn done(revision: i64) -> Received<KvReply> {
    let header = KvHeader {
        cluster_id: None,
        member_id: grudge_nodes::replica::roster::MemberId(1),
        member: NodeId(2),
        revision,
        term: 1,
    };
    Received::Reply(Ok(ResponseWithHeader { header, response: KvResponse::Put(KvPutResponse::default()) }))
}

/// The end of a write after this arrival, and whether the client is still alive.
fn end_of_write(received: Received<KvReply>) -> (Option<Completed>, bool) {
    let mut client = etcd();
    client.start(s(1), write());
    client.receive(s(1), FIRST, received);
    (client.take_completed(), client.alive())
}

#[test]
fn an_operation_connects_to_the_own_node_and_is_sent_once() {
    let mut client = etcd();
    client.start(s(1), write());
    let actions = client.take_actions();
    let [ClientAction::Open(FIRST, 1), ClientAction::Send(FIRST, KvRequest::Put(_))] = &actions[..] else {
        panic!("{actions:?}")
    };

    client.receive(s(1), FIRST, done(9));
    let completed = Completed { outcome: Outcome::ok(3, Some(9)), reached: true, node: None };
    assert_eq!(client.take_completed(), Some(completed));

    client.start(s(2), write());
    assert!(matches!(&client.take_actions()[..], [ClientAction::Send(FIRST, _)]), "the connection is kept");
}

#[test]
fn the_outcome_of_a_write_is_that_of_a_real_client() {
    let completed = |outcome, reached| Some(Completed { outcome, reached, node: None });
    let table = [
        (Received::Refused, completed(Outcome::fail("connection-refused"), false), false),
        (Received::Closed, completed(Outcome::info("connection-lost"), true), false),
        (Received::Reply(Err(Error::NoLeader)), completed(Outcome::fail("no-leader"), true), true),
        (Received::Reply(Err(Error::Timeout)), completed(Outcome::info("request-timed-out"), true), true),
        (done(4), completed(Outcome::ok(3, Some(4)), true), true),
    ];

    for (received, outcome, alive) in table {
        let shown = format!("{received:?}");
        assert_eq!(end_of_write(received), (outcome, alive), "{shown}");
    }
}

#[test]
fn a_timeout_leaves_the_outcome_unknown_and_ends_the_client() {
    let mut client = etcd();
    client.start(s(1), write());
    assert_eq!(client.wake(), s(3));
    client.poll(s(3));
    assert_eq!(
        client.take_completed(),
        Some(Completed { outcome: Outcome::info("timeout"), reached: true, node: None })
    );
    assert!(!client.alive());
}

#[test]
fn an_idle_client_notices_the_end_of_its_connection() {
    let mut client = etcd();
    client.start(s(1), write());
    client.receive(s(1), FIRST, done(1));
    client.receive(s(2), FIRST, Received::Closed);
    assert!(!client.alive());
}

#[test]
fn an_idle_session_pings_and_ends_after_a_long_silence() {
    let mut client: SimClient<znode::ZkReplica> = client();
    client.start(s(1), Invocation::new("read").on("7"));
    let session = znode::SessionId(5);
    let password = [0; 16];
    client.receive(s(1), FIRST, Received::Reply(znode::ZkReply::Connected { session, password, timeout_ms: 4_000 }));
    client.take_actions();

    let ping = s(1) + Duration::from_millis(600);
    assert_eq!(client.wake(), ping, "three twentieths of the session's time");
    client.poll(ping);

    let actions = client.take_actions();
    assert!(matches!(&actions[..], [ClientAction::Send(FIRST, znode::ZkRequest::Op { xid: -2, .. })]), "{actions:?}");
    let silent = s(1) + Duration::from_millis(1_600);
    assert_eq!(client.wake(), silent, "two fifths");

    client.poll(silent);
    let completed = Completed { outcome: Outcome::fail("connection-lost"), reached: false, node: None };
    assert_eq!(client.take_completed(), Some(completed));
    assert!(!client.alive());
}
