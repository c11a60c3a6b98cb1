//! Mappings that leave rows out, cut cells, and pass over stray lines.

use grudge_checkers::history::Format;
use serde_json::{Value, json};

use super::{assert_says, mapped};
use crate::common::logs::read;

fn web(more: &Value) -> Value {
    let mut mapping = json!({
        "values": "text",
        "columns": { "start": "at", "end": "at", "f": "method", "key": "path", "type": "status", "value": "body" },
        "operations": { "GET": "read", "PUT": "write" },
        "outcomes": { "2xx": "ok", "404": "absent" },
    });

    for (path, value) in more.as_object().expect("an object") {
        *path.split('.').fold(&mut mapping, |table, key| &mut table[key]) = value.clone();
    }
    mapping
}

/// Judges requests that follow each other. Each has a method, a path, a body, and a cell of one more column.
fn of_requests(column: &str, requests: &[&str], more: Value) -> String {
    let rows: String = (1..).zip(requests).map(|(at, request)| format!("{at},200,{request}\n")).collect();
    mapped(&[&format!("at,status,method,path,body,{column}\n{rows}")], web(&more), 0)
}

#[test]
fn a_rule_leaves_rows_out_by_any_column() {
    let rules = json!({ "rules": [{ "when": { "agent": "probe.*" }, "operation": "ignore" }] });
    assert_says(
        &of_requests("agent", &["PUT,/a,x,", "GET,/a,up,probe/1", "GET,/a,x,no probe"], rules),
        "valid",
        "1 by rule 1",
    );
}

#[test]
fn a_rule_for_a_column_that_is_not_there_is_refused() {
    let rules = json!({ "rules": [{ "when": { "agnet": "" }, "operation": "ignore" }] });
    assert_says(&of_requests("agent", &["PUT,/a,x,"], rules), "refused", "no column `agnet`");
}

#[test]
fn a_rule_gives_an_outcome() {
    let rules = json!({ "rules": [{ "unless": { "flag": "" }, "outcome": "fail" }], "missing": ["-"] });
    assert_says(&of_requests("flag", &["PUT,/a,x,-", "PUT,/a,y,dry", "GET,/a,x,-"], rules), "valid", "");
}

#[test]
fn a_field_may_be_a_part_of_a_cell() {
    let parts = json!({ "parts": { "key": "^[^?]*", "value": "v=(.*)" } });
    assert_says(&of_requests("other", &["PUT,/a,x,", "GET,/a?fresh,v=x,"], parts), "valid", "");
}

#[test]
fn a_write_that_expects_a_value_is_a_cas() {
    let with = |last| of_requests("if", &["PUT,/a,x,", "PUT,/a,y,x", last], json!({ "columns.expected": "if" }));
    assert_says(&with("PUT,/a,z,y"), "valid", "taken for `cas`: 2");
    assert_says(&with("PUT,/a,z,x"), "invalid", "");
}

#[test]
fn a_log_without_bodies_is_unknown() {
    assert_says(&of_requests("other", &["PUT,/a,x,", "GET,/a,,"], json!({})), "unknown", "no read has a result");
    assert_says(&of_requests("other", &["PUT,/a,-,", "GET,/a,x,"], json!({})), "unknown", "no write has its value");
}

#[test]
fn a_read_whose_value_was_not_logged_proves_nothing() {
    let said = of_requests("other", &["PUT,/a,x,", "GET,/a,,", "GET,/a,x,"], json!({ "empty-is-unlogged": true }));
    assert_says(&said, "valid", "lacks the values of 1 of its reads");
}

#[test]
fn a_write_whose_value_was_not_logged_excuses_only_later_reads_of_its_key() {
    let with =
        |second, third| of_requests("other", &["PUT,/a,x,", second, third], json!({ "empty-is-unlogged": true }));
    assert_says(&with("PUT,/a,,", "GET,/a,large,"), "unknown", "(line 3) was not logged");
    assert_says(&with("PUT,/b,,", "GET,/a,large,"), "invalid", "");
    assert_says(&with("GET,/a,large,", "PUT,/a,,"), "invalid", "");
}

#[test]
fn a_write_whose_value_was_not_logged_hides_no_other_violation() {
    for rest in [["GET,/a,large,", "PUT,/b,x,", "GET,/b,y,"], ["PUT,/a,x,", "GET,/a,x,", "GET,/a,y,"]] {
        let said = of_requests("other", &[&["PUT,/a,,"], &rest[..]].concat(), json!({ "empty-is-unlogged": true }));
        assert_says(&said, "invalid", "read \"y\"");
    }
}

#[test]
fn any_operation_may_lack_its_value() {
    for [write, read] in [["cas", "read"], ["append", "get"], ["enqueue", "dequeue"]] {
        let more = json!({ "empty-is-unlogged": true, "operations.PUT": write, "operations.GET": read });
        assert_says(&of_requests("other", &["PUT,/a,,", "GET,/a,large,"], more), "unknown", "was not logged");
    }
}

#[test]
fn a_conversion_remembers_that_a_value_was_not_logged() {
    let file = "at,status,method,path,body\n1,200,PUT,/a,x\n2,200,PUT,/a,\n3,200,GET,/a,large\n";
    let log = read(&[file], web(&json!({ "empty-is-unlogged": true }))).expect("it is a log");

    let mut converted = Vec::new();
    log.convert(&mut converted, Format::Csv).expect("it is written");
    assert_says(&mapped(&[&String::from_utf8_lossy(&converted)], json!({}), 0), "unknown", "was not logged");
}

#[test]
fn a_few_empty_reads_of_one_host_are_believed() {
    let header = "at,status,method,path,body\n";
    let files = [format!("{header}2,200,PUT,/a,x\n3,200,GET,/a,x\n"), format!("{header}1,200,GET,/a,\n")];
    assert_says(&mapped(&[&files[0], &files[1]], web(&json!({})), 0), "valid", "");
}

#[test]
fn a_host_may_have_an_empty_log() {
    let file = "at,status,method,path,body\n1,200,PUT,/a,x\n2,200,GET,/a,y\n";
    assert_says(&mapped(&[file, ""], web(&json!({ "skip-stray-lines": true })), 0), "invalid", "");
}

#[test]
fn a_column_has_no_meaning_that_the_mapping_denies() {
    for (column, more) in [
        ("Version", json!({})),
        ("process", json!({ "columns.process": "" })),
        ("clock", json!({ "only-named-columns": true })),
    ] {
        assert_says(
            &of_requests(column, &["PUT,/a,x,1.4.2", "GET,/a,x,1.4.2"], more),
            "valid",
            &format!("not used: {}", column.to_lowercase()),
        );
    }
}

#[test]
fn stray_lines_are_counted_in_every_format() {
    let object = |at, method| json!({ "at": at, "method": method, "path": "/a", "status": 200, "body": "x" });
    let line = r"^(?<at>\d+) (?<method>\w+) (?<path>\S+) (?<status>\d+) (?<body>.*)";
    let files = [
        (format!("[warn] one\n{}\nwarn: \"two\nJan 1 proxy[7]: {}\n", object(1, "PUT"), object(2, "GET")), None),
        ("at,method,path,status,body\none\n1,PUT,/a,200,x\nwarn: \"two, three\n2,GET,/a,200,x\n".to_owned(), None),
        ("one\n1 PUT /a 200 x\ntwo\n2 GET /a 200 x\n".to_owned(), Some(line)),
    ];

    for (file, line) in files {
        assert_says(
            &mapped(&[&file], web(&json!({ "skip-stray-lines": true, "line": line })), 0),
            "valid",
            "passed over: 2",
        );
    }
}

#[test]
fn a_damaged_row_is_no_stray_line() {
    let file = "at,method,path,status,body\n1,PUT,/a,200,x\n2,PUT,/a\n3,GET,/a,200,y\n";
    assert_says(&mapped(&[file], web(&json!({ "skip-stray-lines": true })), 0), "unknown", "line 3");
}

#[test]
fn either_half_of_a_record_is_no_stray_line() {
    let whole = json!({ "at": 1, "method": "PUT", "path": "/a", "status": 200, "body": "x" });
    for half in
        [r#"Jan 1 proxy[7]: {"at":2,"meth"#, r#""/a","status":200,"body":"y"}"#, r#"proxy: {"at""#, r#"y"} [warn]"#]
    {
        let file = format!("{whole}\n{half}\n{whole}\n");
        assert_says(&mapped(&[&file], web(&json!({ "skip-stray-lines": true })), 0), "unknown", "malformed");
    }
}

#[test]
fn a_message_with_a_brace_is_a_stray_line() {
    let row = json!({ "at": 1, "method": "GET", "path": "/a", "status": 404, "body": "" });
    let file = format!("{row}\nunexpected \"{{\" in a.conf\nunexpected \"}}\"\nError {{\n}}\n{{'a': 1}}\n");
    let said = mapped(&[&file], web(&json!({ "skip-stray-lines": true })), 0);
    assert!(said.contains("passed over: 5") && !said.contains("malformed"), "{said}");
}

#[test]
fn a_cas_whose_expected_value_was_not_logged_is_a_write() {
    let more = json!({ "empty-is-unlogged": true, "columns.expected": "if", "operations.PATCH": "cas" });
    assert_says(&of_requests("if", &["PUT,/a,x,", "PATCH,/a,y,", "GET,/a,y,"], more), "valid", "1 of its writes");
}

#[test]
fn a_call_that_has_failed_needs_no_value() {
    let file = "type,f,value,start,end\nfail,enqueue,,1,2\nok,enqueue,1,3,4\nok,dequeue,1,5,6\n";
    assert_says(&mapped(&[file], json!({ "empty-is-unlogged": true }), 0), "valid", "");
}

#[test]
fn the_records_of_a_lock_need_no_member_for_values() {
    let file = [1, 2].map(|at| json!({ "type": "ok", "f": "acquire", "start": at, "end": at }).to_string()).join("\n");
    let mapping = json!({ "empty-is-unlogged": true, "columns": { "value": "body" } });
    assert_says(&mapped(&[&file], mapping, 0), "invalid", "");
}

#[test]
fn times_may_have_a_format_of_their_own() {
    let log = "at,status,method,path,body\n1.2.2026 10:00:00,200,PUT,/a,x\n31.1.2026 10:00:00,404,GET,/a,\n";
    assert_says(&mapped(&[log], web(&json!({})), 0), "refused", "time-format");
    assert_says(&mapped(&[log], web(&json!({ "time-format": "%d.%m.%Y %H:%M:%S" })), 0), "valid", "");
}
