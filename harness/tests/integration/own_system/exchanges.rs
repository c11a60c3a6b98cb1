//! A server's own words, in the files of a run and in the advice of `init`.

use std::fs;

use serde_json::Value;

use super::{Checkout, TEST};
use crate::binary::{command, is_installed, printed, turn};

const SYSTEM: &str = r#"
name = "mine"
command = ["python3", "{here}/wordy.py", "{ip}"]
client-port = 8000
nodes = { usual = 1 }
http.read = { request = "GET /{key}", absent = [{ is = "no such key" }] }
http.write.request = "PUT /{key}"
http.write.headers = { Authorization = "Bearer hunter2" }
http.write.body = "{value}"
http.write.ok = [{ is = "stored" }]
"#;

const RUN: &str = "store/mine-register/latest";

/// Creates a checkout whose system file has these further lines.
fn checkout(mood: &str, lines: &str) -> Checkout {
    let checkout = Checkout::new(mood);
    checkout.write("wordy.py", include_str!("wordy.py"));
    checkout.write("mine.toml", &format!("{SYSTEM}{lines}"));
    checkout
}

fn read(checkout: &Checkout, file: &str) -> String {
    fs::read_to_string(checkout.path(RUN).join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

#[test]
fn the_request_for_the_leader_has_a_body_and_secret_headers() {
    let Some(_turn) = turn("exchanges") else { return };
    let leader = "[leader]\nrequest = 'POST /role'\nheaders = { Authorization = 'Bearer s3same' }\n\
                  body = 'role of {id}'\nis = 'leader'";
    let checkout = checkout("", leader);

    checkout.run(TEST, 0);
    assert!(!read(&checkout, "test.toml").contains("s3same"));
    assert!(!checkout.path(RUN).join("exchanges.jsonl").exists(), "a valid run does not keep all requests");
}

#[test]
fn init_shows_an_answer_beside_the_expected_one() {
    let Some(_turn) = turn("exchanges") else { return };
    let output = checkout("capital", "").run("init mine.toml", 2);
    assert!(output.contains("  < Stored\n  The file expects ok = [{ is = \"stored\" }]."), "{output}");
}

#[test]
fn init_shows_a_refused_request_for_the_leader_and_does_not_blame_the_address() {
    let Some(_turn) = turn("exchanges") else { return };
    let checkout = checkout("", "patience = '5s'\nleader = { request = 'POST /role', is = 'leader' }");

    let output = checkout.run("init mine.toml", 2);
    assert!(output.contains("> POST /role\n  < 400 Bad Request\n  <\n  < page not found without a token"), "{output}");
    assert!(!output.contains("localhost") && !output.contains("{here}"), "{output}");
}

#[test]
fn an_error_is_kept_with_its_exchange_and_without_secrets() {
    let Some(_turn) = turn("exchanges") else { return };
    let checkout = checkout("suspicious", "");
    checkout.run("init mine.toml --store .", 2);

    let run = checkout.path("init/mine-register/latest");
    let errors = fs::read_to_string(run.join("errors.json")).expect("writes have failed");
    assert!(errors.contains("403 Forbidden\\n\\nwho is {env:AUTHORIZATION}?"), "{errors}");

    let all = fs::read_to_string(run.join("exchanges.jsonl")).expect("the run is not valid");
    let results = fs::read_to_string(run.join("results.json")).expect("the run has ended");

    // The shape of a failure has no digits, so a part of the secret must not be left either.
    for text in [errors, all, results] {
        assert!(!text.contains("hunter"), "{text}");
    }
}

#[test]
fn the_wrong_read_of_a_witness_has_its_recorded_answer() {
    let Some(_turn) = turn("exchanges") else { return };
    let checkout = checkout("inventive", "");
    checkout.run(TEST, 1);

    let results: Value = serde_json::from_str(&read(&checkout, "results.json")).expect("JSON");
    let events = results["witness"]["events"].as_array().expect("a witness");
    let wrong = events.iter().find(|event| event["value"] == -1).expect("the invented value");

    let lines = read(&checkout, "exchanges.jsonl");
    let mut operations = lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let operation = operations.find(|operation| operation["index"] == wrong["index"]).expect("it was recorded");

    let exchange = &operation["exchanges"][0];
    assert_eq!(exchange["request"], format!("GET /{}", wrong["key"].as_str().expect("a key")));
    assert_eq!(exchange["answer"], "200 OK\n\n-1\n");
}

#[test]
fn a_failed_start_shows_last_words_that_are_far_from_the_end_of_the_log() {
    let Some(_turn) = turn("exchanges") else { return };
    let checkout = Checkout::new("");
    let shutdown = "{\"level\":30,\"msg\":\"closing\"}\n".repeat(20);
    checkout.write("log", &format!("{{\"level\":50,\"msg\":\"no lock, exiting now or later\"}}\n{shutdown}"));
    checkout.write("start.sh", "cat \"$(dirname \"$0\")/log\"; exit 1");

    let output = checkout.run("init new.toml -- sh start.sh", 2);
    assert!(output.contains("  ERROR no lock, exiting now or later\n  …\n  INFO closing"), "{output}");
}

/// Asserts that a short run of a system has recorded an exchange whose request and answer begin with these texts.
fn assert_recorded(system: &str, expected: &[[&str; 2]]) {
    let Some(_turn) = is_installed(system).then(|| turn(system)).flatten() else { return };
    let checkout = Checkout::new("");

    // Only a run that is not valid keeps all exchanges.
    let options = "--workload register --nodes 1 --faults none --time 1s --require ok=1000000";
    checkout.run(&format!("test {system} {options}"), 2);

    let path = checkout.path(&format!("store/{system}-register/latest/exchanges.jsonl"));
    let lines = fs::read_to_string(path).expect("the run is not valid");
    let operations: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let exchanges = || operations.iter().flat_map(|operation| operation["exchanges"].as_array().expect("a list"));

    let begins = |text: &Value, beginning| text.as_str().is_some_and(|text| text.starts_with(beginning));
    for [request, answer] in expected {
        let is_found = exchanges().any(|it| begins(&it["request"], *request) && begins(&it["answer"], *answer));
        assert!(is_found, "no `{request}` was answered by `{answer}`:\n{lines}");
    }
}

#[test]
fn the_calls_of_etcd_are_recorded() {
    assert_recorded("raft", &[["Put key=\"/grudge/register/", "revision="], ["Range key=", "count=1 revision="]]);
}

#[test]
fn the_calls_of_zookeeper_are_recorded() {
    assert_recorded("zab", &[["setData \"/grudge/", "czxid=0x"], ["getData \"/grudge/", "\""]]);
}

#[test]
fn the_commands_of_redis_are_recorded() {
    assert_recorded("redis", &[["SET grudge:", "OK"], ["GET grudge:", "\""]]);
}

#[test]
#[ignore = "runs in `make test-long`"]
fn the_statements_of_both_dialects_of_sql_are_recorded() {
    for system in ["postgres", "mariadb"] {
        assert_recorded(system, &[["BEGIN", "OK"], ["INSERT INTO grudge VALUES (", "OK"], ["COMMIT", "OK"]]);
    }
}

#[test]
fn init_suggests_absent_for_reads_of_missing_keys() {
    let Some(_turn) = turn("exchanges") else { return };
    let checkout = Checkout::new("");
    checkout.write("mine.toml", &super::SYSTEM.replace(", absent = [{ status = 404 }]", ""));

    let output = command(checkout.folder.path(), "init mine.toml").output().expect("the binary was built");
    let output = printed(&output);
    assert!(output.contains("< 404 Not Found\n  If this means that the key does not exist"), "{output}");
}
