//! One conversation with a server that stands alone, byte by byte, and what Apache ZooKeeper 3.8 answers to the same.
//! Zxids are shown without their epoch, and times, sessions and passwords not at all.

use std::fmt::Write as _;
use std::time::Duration;

use grudge_nodes::replica::NodeId;

use super::client::{Answer, Client, Fields, Identity, op};
use super::cluster::Cluster;

fn show(answer: Option<Answer>) -> String {
    let Some(answer) = answer else { return "closed".to_owned() };
    let body: String = answer.body.iter().flat_map(|byte| std::ascii::escape_default(*byte)).map(char::from).collect();
    let zxid = if answer.zxid < 0 { answer.zxid } else { answer.zxid & 0xffff_ffff };
    format!("xid {} zxid {zxid} err {} {body}", answer.xid, answer.err)
}

/// Shows a stat without the fields that differ from run to run.
fn show_stat(answer: Option<Answer>) -> String {
    let body = answer.expect("a stat").body;
    let long = |at: usize| i64::from_be_bytes(body[at..at + 8].try_into().expect("eight bytes")) & 0xffff_ffff;
    let int = |at: usize| i32::from_be_bytes(body[at..at + 4].try_into().expect("four bytes"));
    format!(
        "czxid {} mzxid {} version {} cversion {} aversion {} length {} children {} pzxid {}",
        long(0),
        long(8),
        int(32),
        int(36),
        int(40),
        int(52),
        int(56),
        long(60)
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_conversation_reads_as_with_zookeeper() {
    let cluster = Cluster::start(1, Duration::from_millis(2000)).await;
    let server = cluster.address(NodeId(1));
    let mut log = String::new();
    let mut record =
        |what: &str, answer: String| writeln!(log, "{what}: {answer}").expect("a write to a string cannot fail");

    let mut client = Client::connect(server, None, 0).await.expect("a session");
    record("connect", format!("{} bytes, timeout {}", client.connected.len(), client.timeout()));

    // The timeout is limited to between 2 and 20 ticks.
    for (asked, field) in [(6000, false), (1, true), (999_999, true)] {
        let other = Client::connect_for(server, None, 0, asked, field).await.expect("a session");
        record("connect", format!("{} bytes, asked {asked}, timeout {}", other.connected.len(), other.timeout()));
    }

    let fields = Fields::new;
    for (what, code, body) in [
        ("create", op::CREATE, fields().create("/a", b"x", 0)),
        ("create again", op::CREATE, fields().create("/a", b"x", 0)),
        ("create without parent", op::CREATE, fields().create("/q/r", b"", 0)),
        ("sequential", op::CREATE, fields().create("/a/n-", b"", 2)),
        ("plain child", op::CREATE, fields().create("/a/plain", b"", 0)),
        ("ephemeral sequential", op::CREATE, fields().create("/a/n-", b"", 3)),
        ("delete plain", op::DELETE, fields().str("/a/plain").int(-1)),
        ("sequential after delete", op::CREATE, fields().create("/a/n-", b"", 2)),
    ] {
        record(what, show(client.call(code, body).await));
    }

    record("stat of /a", show_stat(client.call(op::EXISTS, fields().str("/a").bool(false)).await));
    for (what, code, body) in [
        ("sequential, only a slash", op::CREATE, fields().create("/a/", b"", 2)),
        ("exists and watch", op::EXISTS, fields().str("/w").bool(true)),
    ] {
        record(what, show(client.call(code, body).await));
    }

    // The event of the watch arrives before the answer to the create.
    client.send(op::CREATE, fields().create("/w", b"", 0)).await;
    record("create with the own watch", show(client.receive().await));
    record("then", show(client.receive().await));

    for (what, code, body) in [
        ("ephemeral", op::CREATE, fields().create("/e", b"", 1)),
        ("child of an ephemeral", op::CREATE, fields().create("/e/k", b"", 0)),
        ("delete with children", op::DELETE, fields().str("/a").int(-1)),
        ("wrong version", op::SET_DATA, fields().str("/a").bytes(b"y").int(7)),
        ("children", op::GET_CHILDREN, fields().str("/a").bool(false)),
    ] {
        record(what, show(client.call(code, body).await));
    }

    client.send_as(-2, op::PING, fields()).await;
    record("ping", show(client.receive().await));
    client.send_as(-4, op::AUTH, fields().int(0).str("digest").str("u:p")).await;
    record("auth", show(client.receive().await));

    let failing = fields()
        .multi(op::CREATE, fields().create("/m2", b"", 0))
        .multi(op::DELETE, fields().str("/nope").int(-1))
        .multi(op::CREATE, fields().create("/m3", b"", 0))
        .end_multi();

    let applied = fields()
        .multi(op::CREATE, fields().create("/m1", b"", 0))
        .multi(op::CHECK, fields().str("/m1").int(0))
        .multi(op::DELETE, fields().str("/m1").int(0))
        .end_multi();

    for (what, code, body) in [
        ("multi that is applied", op::MULTI, applied),
        ("multi that fails", op::MULTI, failing),
        ("and leaves nothing", op::EXISTS, fields().str("/m2").bool(false)),
        ("sync", op::SYNC, fields().str("/a")),
        ("unknown", 77, fields()),
    ] {
        record(what, show(client.call(code, body).await));
    }

    // A session moves to a new connection, which closes the old one.
    let mut old = Client::connect(server, None, 0).await.expect("a session");
    record("ephemeral", show(old.call(op::CREATE, fields().create("/ed", b"", 1)).await));
    let identity = old.identity();
    let new = Client::connect(server, Some(identity), 0).await.expect("an answer");
    record("reconnect", format!("the same session {}, timeout {}", new.identity() == identity, new.timeout()));
    record("the old connection", show(old.receive().await));

    let wrong = Client::connect(server, Some(Identity { password: [1; 16], ..identity }), 0).await.expect("an answer");
    record("wrong password", format!("timeout {} session {}", wrong.timeout(), wrong.identity().session));
    let ahead = Client::connect(server, None, 1 << 60).await;
    record("ahead of the server", if ahead.is_some() { "served" } else { "closed" }.to_owned());

    let mut again = Client::connect(server, Some(identity), 0).await.expect("an answer");
    record("after the wrong password", format!("timeout {}", again.timeout()));
    record("close the session", show(again.call(op::CLOSE_SESSION, fields()).await));
    record("and then", show(again.receive().await));

    let gone = Client::connect(server, Some(identity), 0).await.expect("an answer");
    record("closed session", format!("timeout {} session {}", gone.timeout(), gone.identity().session));

    let mut observer = Client::connect(server, None, 0).await.expect("a session");
    record("its ephemeral", show(observer.call(op::EXISTS, fields().str("/ed").bool(false)).await));
    record("nearly 1 MiB", show(observer.call(op::CREATE, fields().create("/big", &vec![b'z'; 1_048_475], 0)).await));
    record(
        "more than 1 MiB",
        show(observer.call(op::CREATE, fields().create("/big2", &vec![b'z'; 1_050_576], 0)).await),
    );

    let mut watcher = Client::connect(server, None, 0).await.expect("a session");

    // Watches that are set again after zxid 0 fire at once on the nodes that exist.
    watcher.send_as(-8, op::SET_WATCHES, fields().long(0).strs(&["/a"]).strs(&["/zz"]).strs(&["/a"])).await;

    for what in ["missed", "missed", "set watches"] {
        record(what, show(watcher.receive().await));
    }

    record("ruok", cluster.word(NodeId(1), "ruok").await);
    insta::assert_snapshot!(log);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_requests_harm_no_other_client() {
    let cluster = Cluster::start(1, Duration::from_millis(500)).await;
    let server = cluster.address(NodeId(1));
    let mut bystander = Client::connect(server, None, 0).await.expect("a session");

    for garbage in [Fields::new().int(-5), Fields::new().int(i32::MAX), Fields::new().str("no connect message")] {
        let mut stream = tokio::net::TcpStream::connect(server).await.expect("the client port is open");
        tokio::io::AsyncWriteExt::write_all(&mut stream, &garbage.0).await.expect("sent");
        let end = tokio::io::AsyncReadExt::read(&mut stream, &mut [0; 1]).await;
        assert!(matches!(end, Ok(0) | Err(_)), "{:?} was answered", garbage.0);
    }

    let mut client = Client::connect(server, None, 0).await.expect("a session");
    let refusal = client.call(op::CREATE, Fields::new().int(9999)).await.expect("a malformed body is answered");
    assert_eq!(refusal.err, -5, "the code of a marshalling error");

    let alive = bystander.call(op::EXISTS, Fields::new().str("/").bool(false)).await.expect("the bystander is served");
    assert_eq!(alive.err, 0);
}
