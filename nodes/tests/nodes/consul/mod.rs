//! `consul-like` as a process, judged by stock programs.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command};

use crate::etcdctl::cluster::{Cluster, eventually};

/// A single node that takes DNS queries.
struct Agent {
    process: Child,
    http: SocketAddr,
    dns: SocketAddr,
    _cluster: Cluster,
}

impl Agent {
    fn start() -> Agent {
        let mut cluster = Cluster::start("consul-like", 1);
        let http = cluster.client(1);
        let dns = eventually("a free port", || {
            let port = TcpListener::bind((http.ip(), 0)).and_then(|listener| listener.local_addr()).ok();
            port.filter(|port| *port != http)
        });

        cluster.kill(1);
        let process = cluster.spawn(1, &[&format!("--set=dns-port={}", dns.port())]);
        let agent = Agent { process, http, dns, _cluster: cluster };

        agent.put("/v1/kv/ready", "");
        agent
    }

    fn request(&self, line: &str, body: &str) -> Option<String> {
        let mut stream = TcpStream::connect(self.http).ok()?;
        write!(stream, "{line} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len()).ok()?;

        let mut response = String::new();
        stream.read_to_string(&mut response).ok()?;
        response.contains(" 200 OK").then_some(response)
    }

    fn put(&self, path: &str, body: &str) {
        eventually(path, || self.request(&format!("PUT {path}"), body));
    }

    /// Returns the output of `dig`, or `None` if the test is skipped for lack of it.
    fn dig(&self, words: &str) -> Option<String> {
        let server = [format!("@{}", self.dns.ip()), format!("-p{}", self.dns.port())];
        let output = Command::new("dig").args(server).arg("+time=60").args(words.split(' ')).output();
        let output = output.inspect_err(|error| grudge_testing::skip("dig", error)).ok()?;

        Some(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn two_clusters_with_one_seed_give_different_session_ids() {
    let [first, second] = [Agent::start(), Agent::start()].map(|agent| {
        let response = eventually("a session", || agent.request("PUT /v1/session/create", r#"{"Checks": []}"#));
        response.split_once("\r\n\r\n").expect("it has a body").1.to_owned()
    });
    assert_ne!(first, second);
}

#[test]
fn a_small_number_is_a_lock_delay_in_seconds() {
    let agent = Agent::start();
    agent.put("/v1/session/create", r#"{"LockDelay": 7}"#);

    let sessions = eventually("the sessions", || agent.request("GET /v1/session/list", ""));
    assert!(sessions.contains(r#""LockDelay":7000000000"#), "{sessions}");
}

#[test]
fn no_client_can_report_the_result_of_a_probe() {
    let agent = Agent::start();
    agent.put("/v1/agent/check/register", r#"{"Name": "web", "TTL": "1h"}"#);
    assert_eq!(agent.request("PUT /grudge/probes/pass/web", ""), None);
}

#[test]
fn dig_gets_over_tcp_what_fits_no_datagram() {
    let agent = Agent::start();
    for port in 1..=20 {
        agent.put("/v1/agent/service/register", &format!(r#"{{"Name": "web", "ID": "web-{port}", "Port": {port}}}"#));
    }

    let Some(output) = agent.dig("+noedns web.service.consul SRV") else { return };
    assert!(output.contains("Truncated, retrying in TCP mode") && output.contains("ANSWER: 20,"), "{output}");
}

#[test]
fn dig_tells_a_missing_name_from_a_missing_record() {
    let agent = Agent::start();
    agent.put("/v1/agent/service/register", r#"{"Name": "web", "Address": "10.0.0.1"}"#);

    for (question, expected) in [("db.service.consul A", "NXDOMAIN"), ("web.service.consul AAAA", "NOERROR")] {
        let Some(output) = agent.dig(question) else { return };
        assert!(output.contains(expected) && output.contains("ANSWER: 0, AUTHORITY: 1"), "{output}");
    }
}

#[test]
fn two_services_shake_hands_until_an_intention_forbids_it() {
    if let Some(reason) = grudge_testing::missing_python_module("ssl") {
        return grudge_testing::skip("python3", reason);
    }

    let agent = Agent::start();
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut python = Command::new("python3");
    python.args(["-c", include_str!("mutual_tls.py"), &agent.http.to_string()]).arg(folder.path());

    let output = python.output().expect("it has imported a module");
    let printed = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(printed.ends_with(".consul/ns/default/dc/dc1/svc/web True False\n"), "{printed}{errors}");
}

#[test]
fn nodes_with_the_same_seed_have_different_keys() {
    let root = || {
        let agent = Agent::start();
        let response = eventually("a root", || agent.request("GET /v1/connect/ca/roots?pem", ""));
        response.split_once("-----BEGIN").expect("it is a certificate").1.to_owned()
    };

    assert_ne!(root(), root());
}
