//! Tests of the built-in protocols other than Raft and ZAB: in simulation, as clusters, and over HTTP.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, setrlimit};

use crate::binary::{command, printed, run, text, turn};

/// A test file in which all nodes restart from their logs.
const RESTART: &str = "
system = 'raft'
nodes = 3
rate = 50.0
time = '3s'
seed = 1
script = [{ when = { acknowledged = 10 }, fault = { kill = 'all' }, hold = '100ms' }]";

/// Defines the tests of each system, given the faults that it tolerates.
macro_rules! systems {
    ($($module:ident: $system:literal, $faults:literal;)+) => {$(
        mod $module {
            use super::*;

            #[test]
            fn seeds_are_valid() {
                run("", concat!("sim ", $system, " --nodes 3 --rate 30 --seeds 0..4 --faults ", $faults), 0);
            }

            #[test]
            fn a_cluster_survives_a_restart() {
                let Some(_turn) = turn($system) else { return };
                run(&RESTART.replace("raft", $system), "test test.toml", 0);
            }
        }
    )+};
}

systems! {
    paxos: "paxos", "all";
    multi_paxos: "multi-paxos", "all";
    fast_paxos: "fast-paxos", "all";
    two_phase: "2pc", "all";
    three_phase: "3pc", "kill,power,kill@point";
    primary_backup: "primary-backup", "all";
    waro: "waro", "all";
    quorum: "quorum", "all";
    swim: "swim", "all";
    eureka: "eureka-like", "all";
    consul: "consul-like", "all";
    consul_dns: "consul-like-dns", "all";
    consul_datacenters: "consul-like-datacenters", "all";
    consul_intentions: "consul-like-intentions", "all";
    nacos: "nacos-like", "all";
    nacos_config: "nacos-like-config", "all";
}

/// These differ from a system above only in their workload or a setting.
#[test]
fn seeds_of_the_variants_are_valid() {
    for variant in ["paxos-learners", "swim --workload churn", "nacos-like-cluster", "nacos-like-dns"] {
        run("", &format!("sim {variant} --nodes 4 --rate 30 --time 10s --seeds 0..3 --faults all"), 0);
    }
}

#[test]
fn unsupported_options_are_refused_with_advice() {
    let quorum = |setting: &str| format!("like = 'quorum'\nname = 'q'\nsettings = ['{setting}']");
    for (file, line, words) in [
        (quorum("w=6"), "sim test.toml", "a number of nodes from 1 to 5"),
        (quorum("n=3"), "sim test.toml", "the settings of quorum are w, r"),
        (String::new(), "sim paxos --faults kill:leader", "`paxos` has none"),
        (String::new(), "sim waro --faults kill@point", "waro has no failpoints"),
        (String::new(), "sim 2pc --workload lock", "which supports bank"),
    ] {
        let (output, _) = run(&file, line, 254);
        assert!(text(&output.stderr).contains(words), "grudge {line}: {}", printed(&output));
    }
}

#[test]
fn the_report_draws_the_blocking_window() {
    let (_, folder) = run("", "sim dead-coordinator", 0);
    let page = fs::read_to_string(folder.path().join("store/sim-2pc-bank/latest/report.html")).expect("a report");
    let (_, rest) = page.split_once("The longest wait that audits show is ").expect("the section");
    let seconds: f64 = rest[..4].parse().expect("a number");
    assert!((3.5..4.6).contains(&seconds), "the coordinator is dead for 4 simulated seconds, not {seconds}");
}

#[test]
fn a_suite_writes_its_atlas() {
    let Some(_turn) = turn("atlas") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let suite = "atlas = { script = 'restart.toml', columns = ['all dead'], page = 'page.md', simulations = 2 }\n\
                 [[test]]\nfile = 'restart.toml'\nsystem = 'waro'";
    fs::write(folder.path().join("suite.toml"), suite).expect("a temporary file");
    fs::write(folder.path().join("restart.toml"), RESTART).expect("a temporary file");

    let output = command(folder.path(), "suite suite.toml").output().expect("the binary was built");
    let page = fs::read_to_string(folder.path().join("page.md")).unwrap_or_else(|_| panic!("{}", printed(&output)));
    let row = format!("|waro|register|{}3|0/0|", "yes/held|".repeat(5));
    assert!(page.replace(' ', "").contains(&row), "{page}");
    assert!(folder.path().join("page.svg").is_file());
}

/// A cluster of one node on loopback. Dropping it kills the node.
struct LoneNode {
    process: Child,
    address: SocketAddr,
}

impl LoneNode {
    fn start(kind: &str, folder: &Path) -> LoneNode {
        LoneNode::start_within(kind, folder, None)
    }

    /// Starts a node that may have so many files open.
    fn start_within(kind: &str, folder: &Path, files: Option<u64>) -> LoneNode {
        // The address is derived from the process id, so that no other test process takes the port meanwhile.
        let [_, a, b, c] = std::process::id().to_be_bytes();
        let free = TcpListener::bind(SocketAddr::from(([127, a | 64, b, c], 0)));
        let address = free.and_then(|listener| listener.local_addr()).expect("a free port");
        let line = format!("node {kind} --id 1 --data data --peer 1=127.0.0.1:0 --client {address}");

        let mut command = command(folder, &line);
        if let Some(files) = files {
            // SAFETY: the closure makes one system call, and allocates nothing.
            unsafe { command.pre_exec(move || Ok(setrlimit(Resource::RLIMIT_NOFILE, files, files)?)) };
        }
        let node = LoneNode { process: command.stderr(Stdio::null()).spawn().expect("the binary was built"), address };

        // Until it listens, another listener of the test could be given its port.
        node.request_until("GET /grudge/role", "", "200 OK");
        node
    }

    /// Repeats a request until its response contains a text.
    fn request_until(&self, line: &str, body: &str, wanted: &str) {
        let request = format!("{line} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let timeout = Duration::from_secs(60);
        let deadline = Instant::now() + timeout;
        loop {
            let mut response = String::new();
            let result = TcpStream::connect(self.address).and_then(|mut stream| {
                stream.set_read_timeout(Some(timeout))?;
                stream.write_all(request.as_bytes())?;
                stream.read_to_string(&mut response)
            });

            if response.contains(wanted) {
                return;
            }

            assert!(Instant::now() < deadline, "{line}: no {wanted} in {response} ({result:?})");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for LoneNode {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn consul_probes_a_url() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let node = LoneNode::start("consul-like", folder.path());
    let check = format!(r#"{{"Name": "c", "HTTP": "http://{}/v1/kv/up", "Interval": "50ms"}}"#, node.address);
    node.request_until("PUT /v1/agent/check/register", &check, "200 OK");
    node.request_until("PUT /v1/kv/up", "", "true");
    node.request_until("GET /v1/agent/checks", "", "passing");
    node.request_until("DELETE /v1/kv/up", "", "true");
    node.request_until("GET /v1/agent/checks", "", "critical");
}

#[test]
fn a_check_that_is_replaced_runs_at_once() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let node = LoneNode::start("consul-like", folder.path());

    for (path, status) in [("", "passing"), ("missing", "critical")] {
        let check = format!(r#"{{"Name": "c", "HTTP": "http://{}/{path}", "Interval": "1h"}}"#, node.address);
        node.request_until("PUT /v1/agent/check/register", &check, "200 OK");
        node.request_until("GET /v1/agent/checks", "", status);
    }
}

#[test]
fn checks_that_hang_take_only_their_share_of_the_sockets() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let node = LoneNode::start_within("consul-like", folder.path(), Some(128));
    let target = TcpListener::bind((node.address.ip(), 0)).expect("a free port");

    let url = format!("http://{}/", target.local_addr().expect("it is bound"));
    let check = serde_json::json!({ "HTTP": url, "Interval": "1h", "Timeout": "1h" });
    let service = serde_json::json!({ "Name": "web", "Checks": vec![check; 64] });
    node.request_until("PUT /v1/agent/service/register", &service.to_string(), "200 OK");

    // Of 128 files, 64 are for sockets, and a quarter of those for checks.
    let _waiting: Vec<_> = target.incoming().take(16).collect();
    node.request_until("PUT /v1/kv/k", "", "true");
    target.set_nonblocking(true).expect("it is a socket");
    target.accept().expect_err("the other checks wait for their turn");
}

#[test]
fn polls_whose_clients_have_left_hold_no_place() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let node = LoneNode::start("consul-like", folder.path());

    // At most 10,000 requests wait at once. Each batch is shorter than the queue of the listener.
    for _ in 0..110 {
        let polls = (0..100).map(|_| {
            let mut stream = TcpStream::connect(node.address)?;
            stream.write_all(b"GET /v1/kv/k?index=1000 HTTP/1.1\r\n\r\n").map(|()| stream)
        });
        let _polls = polls.collect::<std::io::Result<Vec<_>>>().expect("the node takes connections");
        node.request_until("GET /v1/kv/k?stale", "", "404 Not Found");
    }
}

#[test]
fn a_directory_refuses_other_learners() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    LoneNode::start("paxos", folder.path()).request_until("PUT /registers/a", "kept", "200 OK");

    let peers = "--peer 1=127.0.0.1:0 --peer 2=127.0.0.2:0";
    let line = format!("node paxos --id 1 --data data {peers} --client 127.0.0.1:0 --set learners=1");
    let output = command(folder.path(), &line).output().expect("the binary was built");
    assert!(text(&output.stderr).contains("made for paxos, not for paxos with learners=1"), "{}", printed(&output));
}

#[test]
fn nacos_keeps_a_persistent_instance_that_fails() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let node = LoneNode::start("nacos-like", folder.path());
    let service = TcpListener::bind((node.address.ip(), 0)).expect("a free port");
    let ip = node.address.ip();
    let port = service.local_addr().expect("it is bound").port();
    let form = format!("serviceName=web&ip={ip}&port={port}&ephemeral=false&healthy=false");

    node.request_until("POST /nacos/v1/ns/instance", &form, "200 OK");
    node.request_until("GET /nacos/v1/ns/instance/list?serviceName=web", "", r#""healthy":true"#);
    drop(service);
    node.request_until("GET /nacos/v1/ns/instance/list?serviceName=web", "", r#""healthy":false"#);
}

#[test]
fn nacos_checks_a_cluster_by_http() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let node = LoneNode::start("nacos-like", folder.path());
    let instance = format!("serviceName=web&ip={}&port=1&ephemeral=false&healthy=false", node.address.ip());
    let cluster = format!(
        "serviceName=web&clusterName=DEFAULT&useInstancePort4Check=false&checkPort={}&healthChecker={}",
        node.address.port(),
        r#"{"type":"HTTP","path":"/missing","expectedResponseCode":404}"#
    );

    node.request_until("PUT /nacos/v1/ns/cluster", &cluster, "200 OK");
    node.request_until("POST /nacos/v1/ns/instance", &instance, "200 OK");
    node.request_until("GET /nacos/v1/ns/instance/list?serviceName=web", "", r#""healthy":true"#);
}

#[test]
fn an_oversized_body_is_refused() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    LoneNode::start("quorum", folder.path()).request_until("PUT /registers/a", &"x".repeat((512 << 10) + 1), " 413 ");
}

#[test]
fn the_data_of_another_protocol_is_left_alone() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    LoneNode::start("quorum", folder.path()).request_until("PUT /registers/a", "kept", "200 OK");
    let line = "node paxos --id 1 --data data --peer 1=127.0.0.1:0 --client 127.0.0.1:0";
    let output = command(folder.path(), line).output().expect("the binary was built");
    assert!(text(&output.stderr).contains("it was made for quorum, not for paxos"), "{}", printed(&output));
    LoneNode::start("quorum", folder.path()).request_until("GET /registers/a", "", "kept");
}
