//! Mistakes that programs for Maelstrom make and that no lie stands for, and habits that are no mistakes.

use std::collections::BTreeSet;
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use grudge_checkers::verdict::Verdict;
use grudge_workloads::check::overall;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::lie::Liar;
use super::maelstrom::{self, Nodes, Program};
use super::run::{self, KILL, RunResult, TIME};
use super::{SEED, anomalies, witness};

/// A request on its way to honest nodes.
struct Turn<'a> {
    nodes: &'a mut Nodes,
    node: usize,
    request: &'a Value,
    /// The time since the run began.
    now: Duration,
}

impl Turn<'_> {
    fn honest_reply(&mut self) -> Value {
        self.nodes.answer(self.node, self.request)
    }
}

/// Honest nodes, of which a function makes the replies.
struct Changed<F> {
    nodes: Nodes,
    started: Instant,
    reply: F,
}

impl<F: FnMut(Turn<'_>) -> Value + Send + 'static> Program for Changed<F> {
    fn answer(&mut self, node: usize, request: &Value) -> Value {
        (self.reply)(Turn { nodes: &mut self.nodes, node, request, now: self.started.elapsed() })
    }
}

fn run_with(workload: &str, faults: Vec<Event>, reply: impl FnMut(Turn<'_>) -> Value + Send + 'static) -> RunResult {
    let result = run::in_paused_time(async {
        let program = Changed { nodes: Nodes::new(workload, Liar::new(None, SEED)), started: Instant::now(), reply };
        maelstrom::run(workload, program, faults, SEED).await
    });

    assert_eq!(witness::mismatches(&result), [""; 0], "{workload}, seed {SEED}");
    result
}

/// Runs nodes whose honest replies of one type are edited.
fn with_replies(workload: &str, kind: &'static str, edit: fn(&mut Value)) -> RunResult {
    run_with(workload, Vec::new(), move |mut turn| {
        let mut reply = turn.honest_reply();
        if reply["type"] == kind {
            edit(&mut reply);
        }
        reply
    })
}

#[track_caller]
fn assert_found(result: &RunResult, anomaly: &str) {
    assert_eq!(anomalies(result).as_deref(), Some(anomaly), "seed {SEED}");
}

#[track_caller]
fn assert_valid(result: &RunResult) {
    assert_eq!((overall(&result.records), result.has_recovered), (Verdict::Valid, true), "seed {SEED}");
}

fn error(code: u8) -> Value {
    json!({ "type": "error", "code": code })
}

fn remove(reply: &mut Value, key: &str) {
    reply.as_object_mut().expect("a body is an object").remove(key);
}

/// Returns the keys that an operation of registers or transactions names.
fn keys(event: &Event) -> Vec<String> {
    let steps = event.value.as_array().into_iter().flatten().filter(|_| event.f != "cas");
    event.key.clone().into_iter().chain(steps.map(|step| step[1].to_string())).collect()
}

#[test]
fn the_loss_of_a_key_that_is_no_longer_in_use_is_found() {
    for workload in ["lin-kv", "txn-list-append", "txn-rw-register", "kafka"] {
        let result = run_with(workload, Vec::new(), |mut turn| {
            if turn.now > TIME - Duration::from_secs(1) {
                let data = &mut turn.nodes.replicas.current;
                data.keys.remove("0");
                data.logs.entry("0".to_owned()).or_default().retain(|offset, _| *offset == 0);
            }
            turn.honest_reply()
        });
        assert_eq!(overall(&result.records).name(), "invalid", "{workload}, seed {SEED}");
    }
}

#[test]
fn refusals_do_not_use_keys_up() {
    for workload in ["lin-kv", "txn-list-append", "kafka"] {
        let result = run_with(workload, Vec::new(), |mut turn| match turn.request["type"].as_str() {
            Some("list_committed_offsets") => turn.honest_reply(),
            _ if turn.now < TIME => error(11),
            _ => turn.honest_reply(),
        });

        let refused = result.history.events.iter().filter(|event| event.kind == Kind::Fail && event.f != "poll");
        let used: BTreeSet<String> = refused.flat_map(keys).collect();
        assert_eq!(used.len(), if workload == "lin-kv" { 1 } else { 10 }, "{workload}, seed {SEED}");
    }
}

#[test]
fn a_loss_during_a_fault_is_found_although_the_nodes_stop_before_the_end() {
    for workload in ["lin-kv", "txn-list-append"] {
        let mut has_lost = false;
        let result = run_with(workload, run::kill_events(), move |mut turn| {
            if turn.now > KILL.end - Duration::from_millis(100) && !std::mem::replace(&mut has_lost, true) {
                turn.nodes.replicas.current.keys.clear();
            }
            if turn.now > KILL.end + Duration::from_secs(2) { error(11) } else { turn.honest_reply() }
        });
        assert_eq!(overall(&result.records).name(), "invalid", "{workload}, seed {SEED}");
    }
}

#[test]
fn a_register_of_before_a_fault_is_read_at_each_node_after_it() {
    let result = run_with("lin-kv", run::kill_events(), |mut turn| turn.honest_reply());
    let time = |event: &Event| Duration::from_nanos(event.time);
    let succeeded = || result.history.events.iter().filter(|event| event.kind == Kind::Ok);

    let before = succeeded().rfind(|event| event.f == "write" && time(event) < KILL.start).expect("a write");
    let after = succeeded().filter(|it| it.f == "read" && it.key == before.key && (KILL.end..TIME).contains(&time(it)));
    assert_eq!(after.map(|read| &read.node).collect::<BTreeSet<_>>().len(), run::NODES, "seed {SEED}");
}

#[test]
fn nodes_that_can_only_be_read_have_not_recovered() {
    let result = run_with("lin-kv", Vec::new(), |mut turn| match turn.request["type"] == "read" {
        false if turn.now > TIME / 2 => error(11),
        _ => turn.honest_reply(),
    });
    assert_found(&result, "no recovery");
}

#[test]
fn malformed_replies_are_found() {
    type Mistake = fn(&mut Value);
    let table: [(&str, &str, Mistake); 9] = [
        ("echo", "echo_ok", |reply| reply["type"] = "echo".into()),
        ("unique-ids", "generate_ok", |reply| remove(reply, "id")),
        ("broadcast", "read_ok", |reply| reply["messages"] = json!({})),
        ("g-counter", "read_ok", |reply| reply["value"] = "1".into()),
        ("lin-kv", "error", |reply| reply["code"] = "22".into()),
        ("txn-list-append", "txn_ok", |reply| reply["txn"][0][2] = 7.into()),
        ("txn-rw-register", "txn_ok", |reply| reply["txn"] = json!([])),
        ("kafka", "poll_ok", |reply| reply["msgs"] = json!({ "0": [1] })),
        ("kafka", "list_committed_offsets_ok", |reply| reply["offsets"] = json!([])),
    ];
    for (workload, kind, edit) in table {
        assert_found(&with_replies(workload, kind, edit), "malformed reply");
    }
}

#[test]
fn a_malformed_reply_is_quoted_beside_its_form() {
    let result = with_replies("lin-kv", "read_ok", |reply| {
        if reply["value"] == 1 {
            remove(reply, "value");
        }
    });

    let verdict = overall(&result.records);
    let quotation = r#"`{"type":"read_ok"}`, but the protocol wants `{"type":"read_ok","value":VALUE}`"#;
    assert!(verdict.reason().is_some_and(|reason| reason.ends_with(quotation)), "seed {SEED}: {verdict}");
}

#[test]
fn an_error_without_a_code_is_a_timeout() {
    assert_valid(&with_replies("lin-kv", "error", |reply| {
        if reply["code"] == 22 {
            remove(reply, "code");
        }
    }));
}

#[test]
fn wrong_refusals_are_found() {
    for code in [20, 22] {
        let result = run_with("lin-kv", Vec::new(), move |mut turn| match turn.request["from"] == 1 {
            true => error(code),
            false => turn.honest_reply(),
        });
        assert_found(&result, "wrong refusal");
    }
}

#[test]
fn a_cas_may_be_refused_for_a_missing_key_as_for_another_value_or_without_a_reason() {
    assert_valid(&run_with("lin-kv", Vec::new(), |mut turn| match turn.request["from"].as_u64() {
        Some(1) => error(30),
        Some(_) => Some(turn.honest_reply()).filter(|reply| reply["code"] != 20).unwrap_or(error(22)),
        None => turn.honest_reply(),
    }));
}

fn shift_offsets(reply: &mut Value, by: i64) {
    for offset in reply["offsets"].as_object_mut().expect("they are an object").values_mut() {
        *offset = (offset.as_i64().expect("an offset") + by).into();
    }
}

#[test]
fn a_committed_offset_that_skips_a_message_is_found() {
    assert_found(&with_replies("kafka", "list_committed_offsets_ok", |reply| shift_offsets(reply, 2)), "offset ahead");
}

#[test]
fn forgotten_commits_are_found() {
    assert_found(&with_replies("kafka", "list_committed_offsets_ok", |it| it["offsets"] = json!({})), "lost commit");
}

#[test]
fn a_node_may_list_the_offset_after_the_committed_one() {
    assert_valid(&with_replies("kafka", "list_committed_offsets_ok", |reply| shift_offsets(reply, 1)));
}

#[test]
fn a_commit_of_unknown_outcome_may_be_listed() {
    assert_valid(&run_with("kafka", Vec::new(), |mut turn| {
        let reply = turn.honest_reply();
        if reply["type"] == "commit_offsets_ok" && turn.node == 0 && turn.now < TIME { error(0) } else { reply }
    }));
}

#[test]
fn the_final_polls_go_on_where_an_unknown_outcome_has_ended_them() {
    let mut requests = 0;
    assert_valid(&run_with("kafka", Vec::new(), move |mut turn| {
        let mut reply = turn.honest_reply();
        if let Some(logs) = reply.get_mut("msgs").and_then(Value::as_object_mut) {
            let first = logs.iter().find(|(_, records)| **records != json!([])).map(|(key, _)| key.clone());
            logs.retain(|key, _| Some(key) == first.as_ref());
        }

        requests += 1;
        if requests % 5 == 0 { error(13) } else { reply }
    }));
}

#[test]
fn a_log_without_messages_may_begin_at_any_offset() {
    assert_valid(&run_with("kafka", Vec::new(), |mut turn| {
        if turn.request["key"] == "3" {
            return error(11);
        }

        let mut reply = turn.honest_reply();
        if reply["type"] == "list_committed_offsets_ok" {
            reply["offsets"]["3"] = 1000.into();
        }
        reply
    }));
}

#[track_caller]
fn assert_unknown(result: &RunResult, check: &str, words: &str) {
    let verdict = &result.records.iter().find(|record| record.checker == check).expect(check).verdict;
    assert!(matches!(verdict, Verdict::Unknown { reason } if reason.contains(words)), "seed {SEED}: {verdict}");
}

/// Runs logs of which each node hands out one message a second in the last phase, and answers other polls with nothing.
fn with_trickling_polls(forgets_commits: bool) -> RunResult {
    let mut due = [TIME; run::NODES];
    run_with("kafka", Vec::new(), move |mut turn| {
        let mut reply = turn.honest_reply();
        if forgets_commits && reply["type"] == "list_committed_offsets_ok" {
            reply["offsets"] = json!({});
        }

        if reply["type"] == "poll_ok" && turn.now >= TIME {
            let logs = reply["msgs"].take();
            let first = logs.as_object().into_iter().flatten().find_map(|(key, records)| Some((key, records.get(0)?)));

            reply["msgs"] = json!({});
            if let Some((key, record)) = first.filter(|_| turn.now >= due[turn.node]) {
                reply["msgs"][key.as_str()] = json!([record]);
                due[turn.node] = turn.now + Duration::from_secs(1);
            }
        }
        reply
    })
}

#[test]
fn an_empty_poll_is_not_the_end_of_a_log_while_messages_arrive() {
    let result = with_trickling_polls(false);
    let verdict = overall(&result.records);
    assert_ne!(verdict.name(), "invalid", "seed {SEED}: {verdict}");

    let end = Duration::from_nanos(result.history.events.last().expect("an event").time);
    assert!(end > TIME + Duration::from_secs(20), "seed {SEED}: the polls have ended after {end:?}");
}

#[test]
fn commits_that_no_listing_has_shown_are_unknown() {
    assert_unknown(&with_trickling_polls(true), "committed offsets", "no listing");
}

#[test]
fn forgotten_commits_are_found_if_the_first_of_each_log_is_0() {
    let result = run_with("kafka", Vec::new(), |mut turn| {
        let mut reply = turn.honest_reply();
        if reply["type"] == "list_committed_offsets_ok" {
            reply["offsets"] = json!({});
        }
        if let Some(logs) = reply.get_mut("msgs").and_then(Value::as_object_mut) {
            logs.values_mut().filter_map(Value::as_array_mut).for_each(|records| records.truncate(1));
        }
        reply
    });
    assert_found(&result, "lost commit");
}

#[test]
fn nodes_that_abort_all_transactions_with_a_write_are_unknown() {
    let result = run_with("txn-list-append", Vec::new(), |mut turn| {
        let writes = turn.request["txn"].as_array().into_iter().flatten().any(|step| step[0] != "r");
        if writes { error(14) } else { turn.honest_reply() }
    });
    assert_unknown(&result, "each kind of operation", "`txn` with a write");
}
