//! The client over HTTP does what is described, and sends each write once: a scripted server counts what comes over the
//! wire.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use grudge_workloads::client::http::HttpBinding;
use grudge_workloads::client::{Asks, Leader, Peer, Role, Target};
use grudge_workloads::client_binding::ClientBinding;
use grudge_workloads::operation::{Invocation, Outcome};
use grudge_workloads::registry::connect;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};

use crate::support::http::{Connection, Request};
use crate::support::ports::ClosedPort;
use crate::support::wire::guarantees::{self, write};
use crate::support::wire::observed::Observed;
use crate::support::wire::{Action, LONG_TIMEOUT, Script, Server, Wire};

#[derive(Clone, Copy)]
struct Response {
    status: u16,
    body: &'static str,
}

/// Answers each request by script.
struct Http;

impl Wire for Http {
    const WRITE: &'static str = "PUT /kv/0";
    const VERSION: Option<i64> = None;
    const HANDSHAKE: Option<&'static str> = None;
    const CLOSE: Option<&'static str> = None;
    const REFUSED: &'static str = "connection-refused";

    type Reply = Response;

    fn client_binding() -> ClientBinding {
        let api = json!({
            "read": { "request": "GET /kv/{key}", "value": "/value" },
            "write": { "request": "PUT /kv/{key}", "body": "{value}", "failed": [{ "is": "nobody leads" }] },
        });
        ClientBinding::Http(Arc::new(serde_json::from_value(api).expect("a description")), Asks::default())
    }

    async fn serve(stream: TcpStream, observed: Observed, script: Script<Self::Reply>) {
        // The tests count the ends of connections, whatever caused them.
        let _ = serve(stream, &observed, &script).await;
    }
}

async fn serve(stream: TcpStream, observed: &Observed, script: &Script<Response>) -> io::Result<()> {
    let mut connection = Connection::new(stream);
    while let Some(request) = connection.request().await? {
        observed.request(&request.line);
        match script.action() {
            Action::Answer => connection.answer(200, "").await?,
            Action::Withhold => {}
            Action::Cut => return Ok(()),
            Action::Reply(Response { status, body }) => connection.answer(status, body).await?,
        }
    }

    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_answered_write_is_ok() {
    guarantees::an_answered_write_is_ok::<Http>().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_without_an_answer_is_unknown_and_never_sent_again() {
    guarantees::a_write_without_an_answer_is_unknown_and_never_sent_again::<Http>().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_cut_off_is_unknown_and_not_repeated() {
    guarantees::a_write_cut_off_is_unknown_and_not_repeated::<Http>().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_the_connection_broke_nothing_is_sent_at_all() {
    guarantees::after_the_connection_broke_nothing_is_sent_at_all::<Http>().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_error_is_reported_without_a_retry() {
    let cases = [
        (307, "", Outcome::fail("http-307")),
        (302, "", Outcome::info("http-302")),
        (500, "nobody leads", Outcome::fail("http-500")),
        (500, "", Outcome::info("http-500")),
        (409, "", Outcome::fail("http-409")),
    ];

    for (status, body, outcome) in cases {
        let server = Server::<Http>::start(Action::Reply(Response { status, body })).await;
        let mut client = server.connect(LONG_TIMEOUT).await;
        assert_eq!(client.invoke(&write(1)).await, outcome, "{status} {body}");
        assert!(client.alive(), "an error response does not end the connection");
        assert_eq!(server.observed.requests(Http::WRITE), 1, "{status} {body}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_tells_missing_values_from_errors() {
    let read = Invocation::new("read").on("0");
    for (body, outcome) in [
        (r#"{"value":7}"#, Outcome::ok(7, None)),
        (r#"{"value":"7"}"#, Outcome::ok(7, None)),
        (r#"{"value":null}"#, Outcome::ok(json!(null), None)),
        (r#"{"error":"maintenance"}"#, Outcome::fail("no-value")),
        ("maintenance", Outcome::fail("no-value")),
        (r#"{"value":[]}"#, Outcome::fail("strange-value")),
        ("{}", Outcome::ok(json!(null), None)),
        ("", Outcome::ok(json!(null), None)),
    ] {
        let server = Server::<Http>::start(Action::Reply(Response { status: 200, body })).await;
        assert_eq!(server.connect(LONG_TIMEOUT).await.invoke(&read).await, outcome, "{body}");
    }
}

#[tokio::test]
async fn a_closed_port_refuses_the_connection() {
    guarantees::a_closed_port_refuses_the_connection::<Http>().await;
}

/// Registers in memory.
type Registers = BTreeMap<String, String>;

/// Executes a request on the registers, and returns the status and the body of the response.
fn answer(registers: &mut Registers, request: &Request) -> (u16, String) {
    let (method, path) = request.line.split_once(' ').expect("a method and a path");
    let key = path.rsplit('/').next().unwrap_or_default().to_owned();
    match method {
        "GET" if path == "/state" => (200, r#"{"raft":{"leader":"127.0.0.1"}}"#.to_owned()),
        "GET" => registers.get(&key).map_or((404, String::new()), |value| (200, value.clone())),
        "PUT" => {
            registers.insert(key, request.body.clone());
            (204, String::new())
        }
        _ => {
            let fields: BTreeMap<_, _> = request.body.split('&').filter_map(|field| field.split_once('=')).collect();
            let changed = registers.get(&key).map_or("null", String::as_str) == fields["was"];
            if changed {
                registers.insert(key, fields["now"].to_owned());
            }
            (200, json!({ "changed": changed }).to_string())
        }
    }
}

/// Starts a server of registers, which serves one connection after the other.
async fn start_server() -> Target {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("loopback has a free port");
    let address = listener.local_addr().expect("a bound socket has an address");
    tokio::spawn(async move {
        let mut registers = Registers::new();
        while let Ok((stream, _)) = listener.accept().await {
            let mut connection = Connection::new(stream);
            while let Ok(Some(request)) = connection.request().await {
                let (status, body) = answer(&mut registers, &request);
                // The client may have closed the connection.
                let _ = connection.answer(status, &body).await;
            }
        }
    });
    Target::new("n1", address, LONG_TIMEOUT)
}

fn client_binding(with_cas: bool, leader: Option<Leader>) -> ClientBinding {
    let mut api = json!({
        "read": { "request": "GET /kv/{key}", "absent": [{ "status": 404 }] },
        "write": { "request": "PUT /kv/{key}", "body": "{value}" },
    });

    if with_cas {
        api["cas"] = json!({
            "request": "POST /cas/{key}",
            "form": { "was": "{old}", "now": "{new}" },
            "ok": [{ "pointer": "/changed", "is": true }],
            "failed": [{ "pointer": "/changed", "is": false }],
        });
    }

    let api: HttpBinding = serde_json::from_value(api).expect("a description");
    ClientBinding::Http(Arc::new(api), Asks { leader })
}

#[tokio::test]
async fn a_described_register_returns_the_expected_values() {
    let target = start_server().await;
    let clients = connect("register", client_binding(true, None)).expect("registers are described");
    let mut client = clients.connect(&target).await.expect("the server serves");
    let on_x = |f| Invocation::new(f).on("x");
    let script = [
        (on_x("read"), Outcome::ok(Value::Null, None)),
        (on_x("cas").with(json!([null, 1])), Outcome::ok(json!([null, 1]), None)),
        (on_x("cas").with(json!([null, 2])), Outcome::fail("http-200")),
        (on_x("write").with(3), Outcome::ok(3, None)),
        (on_x("read"), Outcome::ok(3, None)),
        (on_x("acquire"), Outcome::fail("unsupported")),
    ];

    for (invocation, outcome) in script {
        assert_eq!(client.invoke(&invocation).await, outcome, "{invocation:?}");
    }

    client.close().await;
    assert_eq!(client.invoke(&on_x("read")).await, Outcome::fail("disconnected"));
}

#[tokio::test]
async fn roles_follow_the_description_of_the_leader() {
    let target = start_server().await;
    let leader = |pointer: &str, is: Value| -> Leader {
        let description = json!({ "request": "GET /state", "pointer": pointer, "is": is });
        serde_json::from_value(description).expect("a description")
    };

    let by_command = |command: &[&str], is: &str| -> Leader {
        serde_json::from_value(json!({ "command": command, "is": is })).expect("a description")
    };

    let closed = ClosedPort::reserve();
    let table = [
        (None, Ok(Role::Equal)),
        (Some(leader("/raft/leader", json!("{ip}"))), Ok(Role::Leader)),
        (Some(leader("/raft/leader", json!("10.0.0.1"))), Ok(Role::Follower)),
        (Some(leader("/raft/term", json!(1))), Ok(Role::Follower)),
        (Some(Leader { request: "GET /no".parse().ok(), ..leader("", json!(1)) }), Err("http-404")),
        (Some(Leader { follows: Some(json!("127.0.0.1")), ..leader("/raft/leader", json!("me")) }), Ok(Role::Follower)),
        (Some(Leader { follows: Some(json!("you")), ..leader("/raft/leader", json!("me")) }), Ok(Role::Looking)),
        (Some(by_command(&["echo", "{ip} leads"], "127.0.0.1 leads")), Ok(Role::Leader)),
        (Some(by_command(&["echo", "follower"], "leader")), Ok(Role::Follower)),
        (Some(Leader { part: Some(r"^\w+".into()), ..by_command(&["echo", "leader 7"], "leader") }), Ok(Role::Leader)),
        (Some(Leader { part: Some(r"is (\w+)".into()), ..by_command(&["echo", "role is 1"], "1") }), Ok(Role::Leader)),
        (Some(Leader { part: Some(r"\d".into()), ..by_command(&["echo", "leader"], "leader") }), Ok(Role::Follower)),
        (Some(by_command(&["false"], "leader")), Err("command-failed")),
        (Some(by_command(&["/no/such/program"], "leader")), Err("entity-not-found")),
        (Some(Leader { port: Some(closed.address.port()), ..leader("", json!(1)) }), Err("connection-refused")),
    ];

    for (description, role) in table {
        let clients = connect("register", client_binding(false, description.clone())).expect("registers are described");
        assert_eq!(clients.role(&target).await, role.map_err(str::to_owned), "{description:?}");
    }
}

#[test]
fn an_unsupported_workload_is_rejected_with_a_reason() {
    let error = connect("lock", client_binding(true, None)).err().expect("no lock is described");
    assert_eq!(
        error.to_string(),
        "workload `lock` is not supported by a system described by `[http]`, which supports register"
    );
}

/// Returns what a write at the first node comes to, and how many of the nodes have got it. Each node answers as given, or
/// is down.
async fn write_among(nodes: &[Option<Action<Response>>]) -> (Outcome, usize) {
    let closed = ClosedPort::reserve();
    let mut servers = Vec::new();
    let mut cluster = Vec::new();
    for (number, action) in nodes.iter().enumerate() {
        let mut address = closed.address;
        if let Some(action) = action {
            let server = Server::<Http>::start(*action).await;
            address = server.target(LONG_TIMEOUT).address;
            servers.push(server);
        }
        cluster.push(Peer { node: format!("n{}", number + 1), address });
    }

    let api = json!({
        "not-leader": [{ "status": 503 }],
        "read": { "request": "GET /kv/{key}" },
        "write": { "request": "PUT /kv/{key}", "body": "{value}", "unknown": [{ "is": "deposed" }] },
    });
    let api = Arc::new(serde_json::from_value(api).expect("a description"));
    let clients = connect("register", ClientBinding::Http(api, Asks::default())).expect("registers are described");

    let target = Target { cluster: cluster.into(), ..servers[0].target(LONG_TIMEOUT) };
    let outcome = clients.connect(&target).await.expect("the node serves").invoke(&write(1)).await;
    (outcome, servers.iter().map(|server| server.observed.requests(Http::WRITE)).sum())
}

const FOLLOWER: Option<Action<Response>> = Some(Action::Reply(Response { status: 503, body: "follower" }));

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_goes_past_followers_and_dead_nodes_to_the_leader() {
    let nodes = [FOLLOWER, None, FOLLOWER, Some(Action::Answer), Some(Action::Answer)];
    assert_eq!(write_among(&nodes).await, (Outcome::ok(1, None), 3));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_only_followers_get_has_failed() {
    assert_eq!(write_among(&[FOLLOWER, None, FOLLOWER]).await, (Outcome::fail("no-leader"), 2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_may_have_taken_effect_goes_to_no_further_node() {
    let reply = |status, body| Action::Reply(Response { status, body });
    for doubtful in [Action::Cut, reply(500, ""), reply(503, "deposed")] {
        let (outcome, requests) = write_among(&[FOLLOWER, Some(doubtful), Some(Action::Answer)]).await;
        assert!(matches!(outcome, Outcome::Info { .. }), "{outcome:?}");
        assert_eq!(requests, 2);
    }
}

/// The client's node redirects every request to the leader with a 307.
#[tokio::test]
async fn described_redirections_are_followed() {
    let leader = start_server().await;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("loopback has a free port");
    let address = listener.local_addr().expect("a bound socket has an address");
    let location = format!("http://{}/kv/x", leader.address);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut connection = Connection::new(stream);
            while let Ok(Some(_)) = connection.request().await {
                let _ = connection.redirect(&location).await;
            }
        }
    });

    let cluster = Arc::new([Peer { node: "n1".into(), address }, Peer { node: "n2".into(), address: leader.address }]);
    let target = Target { address, cluster, ..leader };
    let on_x = |f| Invocation::new(f).on("x");
    for (follow, wrote, read) in [
        (false, Outcome::fail("http-307"), Outcome::fail("http-307")),
        (true, Outcome::ok(3, None), Outcome::ok(3, None)),
    ] {
        let api = json!({
            "follow-redirects": follow,
            "read": { "request": "GET /kv/{key}", "absent": [{ "status": 404 }] },
            "write": { "request": "PUT /kv/{key}", "body": "{value}" },
        });

        let api: HttpBinding = serde_json::from_value(api).expect("a description");
        let clients =
            connect("register", ClientBinding::Http(Arc::new(api), Asks::default())).expect("registers are described");
        let mut client = clients.connect(&target).await.expect("the node serves");
        assert_eq!(client.invoke(&on_x("write").with(3)).await, wrote);
        assert_eq!(client.invoke(&on_x("read")).await, read);
    }
}
