//! Properties of `consul-like` whose scripts or transcripts are too long to be golden.

use serde_json::json;

use super::play;

/// Returns the lines of a script that store so many values of 500 kB below `big/`.
fn fill(count: usize) -> String {
    (0..count).map(|key| format!("n1 PUT /v1/kv/big/{key} {}\n", "x".repeat(500_000))).collect()
}

/// Plays a script, and returns what follows `after N ms: ` in each response.
fn responses(script: &str) -> Vec<String> {
    play(script, None).lines().filter_map(|line| Some(line.split_once(" ms: ")?.1.to_owned())).collect()
}

fn last_response(script: &str) -> String {
    responses(script).pop().expect("the script has a request")
}

#[test]
fn a_transaction_that_reads_too_much_is_refused_and_writes_nothing() {
    let trees = [r#"{"KV":{"Verb":"get-tree","Key":"big/"}}"#; 127].join(",");
    let set = r#"{"KV":{"Verb":"set","Key":"k"}}"#;
    let requests = format!("n1 PUT /v1/txn [{trees}]\nn1 PUT /v1/txn [{set},{trees}]\nn1 GET /v1/kv/k");
    let responses = responses(&format!("consul-like 1\nrun 1s\n{}{requests}", fill(1)));

    assert_eq!(Vec::from_iter(responses.iter().map(|response| &response[..3])), ["200", "413", "413", "404"]);
}

#[test]
fn a_transaction_that_only_reads_stays_out_of_the_log() {
    let script = |between: &str| format!("consul-like 1\nrun 1s\n{between}n1 PUT /v1/kv/k v\nn1 GET /v1/kv/k");
    let read = "n1 PUT /v1/txn [{\"KV\":{\"Verb\":\"get-tree\"}}]\n";

    assert_eq!(last_response(&script(read)), last_response(&script("")), "the key has the same index");
}

#[test]
fn a_list_that_repeats_a_large_node_is_refused() {
    let node = json!({ "Node": "n", "Address": "a", "NodeMeta": { "m": "x".repeat(60_000) } });
    let mut script = format!("consul-like 1\nrun 1s\nn1 PUT /v1/catalog/register {node}\n");
    for id in 0..600 {
        let service = json!({ "Service": "web", "ID": id.to_string() });
        let body = json!({ "Node": "n", "Address": "a", "SkipNodeUpdate": true, "Service": service });
        script += &format!("n1 PUT /v1/catalog/register {body}\n");
    }

    assert!(last_response(&(script + "n1 GET /v1/health/service/web")).starts_with("413"));
}

#[test]
fn a_node_that_is_far_behind_fetches_the_snapshot_in_pieces() {
    // The log keeps its last entries, so more than those follow the large values.
    let small = "n1 PUT /v1/kv/small v\n".repeat(70);
    let writes = format!("{}{small}{}", fill(2), fill(1));
    let script =
        format!("consul-like 3\nkill n3\nrun 2s\n{writes}trace Fetch\nstart n3\nrun 2s\nn3 GET /v1/kv/big/?keys&stale");
    let transcript = play(&script, None);

    assert!(transcript.lines().filter(|line| line.contains("step: Fetch")).count() >= 2);
    assert!(transcript.ends_with("200 [\"big/0\",\"big/1\"]\n"));
}

#[test]
fn a_snapshot_keeps_the_authority_and_the_intentions() {
    let deny = "n1 PUT /v1/connect/intentions/exact?source=a&destination=b {\"Action\":\"deny\"}\n";
    let reads = "n1 GET /v1/agent/connect/ca/leaf/web\nn1 GET /v1/connect/intentions\n";
    let responses =
        responses(&format!("consul-like 1\nrun 1s\n{deny}{reads}{}kill n1\nstart n1\nrun 1s\n{reads}", fill(1)));

    assert!(responses[1].contains("BEGIN CERTIFICATE"), "{}", responses[1]);
    assert_eq!(responses[1..3], responses[4..6]);
}

#[test]
fn a_write_wakes_the_queries_for_its_prefixes_and_no_others() {
    let prefixes = ["", "a", "aa", "ab/", "ab/b", "ab/cé", "ab/cè", "ab/céd", "b"];
    let queries = prefixes.map(|prefix| format!("send n1 GET /v1/kv/{prefix}?keys&index=1000\n")).concat();
    let responses = responses(&format!("consul-like 1\nrun 1s\n{queries}n1 PUT /v1/kv/ab/cé v\nrun 10ms"));

    assert_eq!(responses[1..], ["200 [\"ab/cé\"]"; 4]);
}

#[test]
fn a_registration_can_replace_the_checks_of_its_service() {
    let register = |query: &str, check: &str| {
        let body = json!({ "Name": "web", "Check": { "CheckID": check, "TTL": "9s" } });
        format!("n1 PUT /v1/agent/service/register{query} {body}\n")
    };
    let writes = register("", "old") + &register("?replace-existing-checks", "new");
    let checks = last_response(&format!("consul-like 1\nrun 1s\n{writes}n1 GET /v1/agent/checks"));

    assert!(checks.contains("\"new\"") && !checks.contains("\"old\""), "{checks}");
}

#[test]
fn a_change_of_the_catalogue_wakes_the_queries_for_its_services_and_no_others() {
    let service = |node: &str, id: &str, name: &str| {
        let check = json!({ "Name": id, "ServiceID": id });
        json!({ "Node": node, "Address": "a", "Service": { "ID": id, "Service": name }, "Check": check })
    };
    let services = [service("n", "1", "a"), service("n", "2", "b"), service("m", "3", "c")];
    let before = services.map(|body| format!("n1 PUT /v1/catalog/register {body}\n")).concat();

    let on_node = |field: &str, value| json!({ "Node": "n", "Address": "a", field: value });
    for (change, body, expected) in [
        ("register", service("n", "4", "d"), ""),
        ("register", service("n", "1", "c"), "ac"),
        ("register", on_node("Check", json!({ "Name": "2", "ServiceID": "1" })), "ab"),
        ("register", on_node("Check", json!({ "Name": "disk" })), "ab"),
        ("register", on_node("NodeMeta", json!({ "rack": "7" })), "ab"),
        ("deregister", json!({ "Node": "n", "CheckID": "2" }), "b"),
        ("deregister", json!({ "Node": "n", "ServiceID": "1" }), "a"),
        ("deregister", json!({ "Node": "m" }), "c"),
    ] {
        let is_woken = |name: &char| {
            let query = format!("send n1 GET /v1/health/service/{name}?index=1000");
            let script = format!("consul-like 1\nrun 1s\n{before}{query}\nn1 PUT /v1/catalog/{change} {body}\nrun 9ms");
            play(&script, None).contains("n1 GET after")
        };
        assert_eq!(String::from_iter("abc".chars().filter(is_woken)), expected, "{change} {body}");
    }
}

#[test]
fn many_queries_that_one_write_wakes_are_answered_in_several_steps() {
    let queries = "send n1 GET /v1/kv/k?index=1000\n".repeat(40);
    let script = |time| format!("consul-like 1\nrun 1s\n{queries}n1 PUT /v1/kv/k v\nrun {time}");
    let answered = ["1ms", "9ms"].map(|time| play(&script(time), None).matches("n1 GET after").count());

    assert!(answered[0] < 40 && answered[1] == 40, "{answered:?}");
}

#[test]
fn a_long_filter_lets_a_request_read_less() {
    let body = json!({ "Name": "web", "Tags": vec!["a"; 10_000], "Checks": vec![json!({ "TTL": "1h" }); 8] });
    let status = |tests: usize| {
        let filter = vec!["b+in+ServiceTags"; tests].join("+or+");
        let requests = format!("n1 PUT /v1/agent/service/register {body}\nn1 GET /v1/health/state/any?filter={filter}");
        last_response(&format!("consul-like 1\nrun 1s\n{requests}"))[..3].to_owned()
    };

    assert_eq!([status(1), status(64)], ["200", "413"]);
}

/// Returns the beginning of a script that stores 3,000 keys below `many/`, in 30 folders.
fn with_many_keys() -> String {
    let transaction = |folder: usize| {
        let set = |key| json!({ "KV": { "Verb": "set", "Key": format!("many/{folder:02}/{key:0200}") } });
        format!("n1 PUT /v1/txn {}\n", serde_json::Value::from_iter((0..100).map(set)))
    };
    format!("consul-like 1\nrun 1s\nn1 PUT /v1/kv/other v\n{}", String::from_iter((0..30).map(transaction)))
}

fn count_after(lines: &str, query: &str) -> usize {
    last_response(&format!("{}{lines}n1 GET /v1/kv/{query}", with_many_keys())).matches("\"many/").count()
}

#[test]
fn a_list_in_pieces_has_each_key_or_folder_once() {
    let counts = ["many?recurse", "many?keys", "many/?keys&separator=/"].map(|query| count_after("", query));
    assert_eq!(counts, [3_000, 3_000, 30]);
}

#[test]
fn a_snapshot_in_pieces_has_all_keys() {
    assert_eq!(count_after("run 1s\nkill n1\nstart n1\nrun 1s\n", "?keys"), 3_000);
}

#[test]
fn a_large_tree_is_deleted_without_its_neighbours() {
    let response = last_response(&(with_many_keys() + "n1 DELETE /v1/kv/many?recurse\nn1 GET /v1/kv/?keys"));
    assert!(response.contains(r#"["other"]"#), "{response}");
}

#[test]
fn a_failed_transaction_brings_a_large_tree_back() {
    let operations = r#"[{"KV":{"Verb":"delete-tree","Key":"many"}},{"KV":{"Verb":"get","Key":"missing"}}]"#;
    assert_eq!(count_after(&format!("n1 PUT /v1/txn {operations}\n"), "?keys"), 3_000);
}
