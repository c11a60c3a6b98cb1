//! `grudge serve`.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};

use super::Store;
use crate::binary::{command, text};

pub(super) struct Server {
    process: Child,
    pub(super) address: String,
}

impl Server {
    pub(super) fn of(store: &Store) -> Server {
        let serve = command(&store.path(""), "serve --listen 127.0.0.1:0").stdout(Stdio::piped()).spawn();
        let mut process = serve.expect("the binary was built");
        let mut line = String::new();
        BufReader::new(process.stdout.take().expect("the stream is piped")).read_line(&mut line).expect("its address");
        Server { process, address: line.split('/').nth(2).expect("a URL").to_owned() }
    }

    /// Returns the whole response. The path is sent verbatim, because HTTP libraries would normalise `..`.
    pub(super) fn get(&self, host: &str, path: &str) -> String {
        let mut stream = TcpStream::connect(&self.address).expect("it listens");
        let mut response = Vec::new();
        write!(stream, "GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n").expect("the other end reads");
        stream.read_to_end(&mut response).expect("it answers");
        text(&response)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

#[test]
fn runs_are_filtered_compared_and_downloaded_in_a_browser() {
    let store = Store::new();
    store.add_invalid(30);
    store.add_invalid(31);
    store.add_valid();
    let server = Server::of(&store);
    store.browse("site", &format!("http://{}/", server.address));
}

#[test]
fn a_run_without_a_verdict_is_no_defect_and_comes_last() {
    let store = Store::new();
    store.add_invalid(30);
    store.add("--faults none --time 1s --require ok=100000", 2);

    let server = Server::of(&store);
    assert!(server.get("localhost", "/").contains("2 did not pass. One defect is new."));
    for path in ["/", "/defects"] {
        let page = server.get("localhost", path);
        let (defects, others) = page.split_once("Without a verdict").expect("the other run is listed");
        assert!(defects.contains("Stale read") && !defects.contains("completeness"), "{page}");
        assert!(others.contains("completeness"), "{page}");
    }
}

#[test]
fn a_control_is_not_counted_among_the_runs_of_a_defect() {
    let store = Store::new();
    let run = store.add_invalid(30);
    let control = store.add_invalid(31);
    store.edit_results(&run, |results| results["spec"]["parameters"] = serde_json::json!({ "sync": "off" }));
    store.edit_results(&control, |results| results["judgements"] = serde_json::json!([]));

    let page = Server::of(&store).get("localhost", "/");
    assert!(page.contains("(sync=off, bug raft-stale-read)") && page.contains("1 of 1 run<"), "{page}");
}

#[test]
fn only_files_of_runs_are_served() {
    let store = Store::new();
    let run = store.add_valid();
    store.write("private", "");
    store.write("store/private", "");
    std::os::unix::fs::symlink(store.path("private"), store.path(&run).join("link")).expect("a link");

    let server = Server::of(&store);
    let run = run.trim_start_matches("store/");
    let absolute = store.path("private").display().to_string();
    for route in ["files", "archive"] {
        assert!(server.get("localhost", &format!("/{route}/{run}/test.toml")).starts_with("HTTP/1.0 200"));
        for path in ["private", "../private", "%2e%2e%2fprivate", &absolute, &format!("{run}/link")] {
            assert!(server.get("localhost", &format!("/{route}/{path}")).starts_with("HTTP/1.0 404"), "{path}");
        }
    }
}

#[test]
fn html_written_by_a_node_is_served_as_plain_text() {
    let store = Store::new();
    let file = format!("{}/nodes/n1/data/report.html", store.add_valid());
    store.write(&file, "<h1>mine</h1>");
    let response = Server::of(&store).get("localhost", &file.replacen("store", "/files", 1));
    assert!(response.contains("content-type: text/plain") && response.contains("nosniff"), "{response}");
}

#[test]
fn a_foreign_host_header_is_refused_on_loopback() {
    let store = Store::new();
    store.add_valid();
    assert!(Server::of(&store).get("example.com", "/").starts_with("HTTP/1.0 403"));
}
