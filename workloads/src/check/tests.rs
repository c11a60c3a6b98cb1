//! The checks of a run pass the gate.

use grudge_checkers::history::csv;

use super::*;

/// Makes a history of successful operations, one after the other. Each is its process, name, key, argument, result and
/// version. A fault comes before them.
fn history(operations: &[[&str; 6]]) -> History {
    let mut file = "process,type,f,key,value,version\nnemesis,info,start-kill,,,\n".to_owned();
    for [process, f, key, argument, result, version] in operations {
        let argument = argument.replace('"', "\"\"");
        let result = result.replace('"', "\"\"");
        file += &format!("{process},invoke,{f},{key},\"{argument}\",\n{process},ok,{f},{key},\"{result}\",{version}\n");
    }

    let (history, damage) = csv::read(file.as_bytes());
    assert!(damage.is_none(), "{damage:?}");
    history
}

#[track_caller]
fn assert_checked(check: Check, history: &History, verdict: &str, words: &str) {
    let said = check_all(vec![check], history).remove(0).verdict.to_string();
    assert!(said.starts_with(verdict) && said.contains(words), "{said}");
}

#[test]
fn an_operation_that_a_check_does_not_know_may_explain_a_violation() {
    let history =
        history(&[["0", "add", "", "1", "1", ""], ["0", "clear", "", "", "", ""], ["0", "read", "", "", "[]", ""]]);

    assert_checked(Check::named("set"), &history, "unknown", "1 `clear`");
    assert_checked(Check::named("set").passing_over("clear"), &history, "invalid", "lost");
}

#[test]
fn writes_that_nobody_reads_prove_nothing() {
    let history = history(&[["0", "write", "x", "1", "1", ""]]);

    assert_checked(Check::named("register"), &history, "unknown", "no `read` succeeded");
    assert_checked(Check::linearizable_as(Named::Register, Limits::default()), &history, "unknown", "no `read`");
}

#[test]
fn a_function_is_not_valid_without_a_success() {
    assert_checked(Check::custom("anything", |_| Ok(())), &history(&[]), "unknown", "no operation succeeded");
}

#[test]
fn a_violation_has_its_name_under_other_names_of_the_operations() {
    for [write, read] in [["write", "read"], ["put", "get"]] {
        let history = history(&[["0", write, "x", "1", "1", ""], ["0", read, "x", "", "", ""]]);
        let record = check_all(vec![Check::named("register")], &history).remove(0);

        assert_eq!(record.anomaly.as_deref(), Some("at `read`"), "{record:?}");
        assert_eq!(record.detail.as_deref(), Some("lost write"), "{record:?}");
    }
}

#[test]
fn transactions_on_different_keys_share_their_objects() {
    let append = r#"[["append",1,7]]"#;
    let history = history(&[
        ["0", "txn", "a", append, append, ""],
        ["0", "txn", "b", r#"[["r",1,null]]"#, r#"[["r",1,[7]]]"#, ""],
    ]);

    assert_checked(Check::named("list-append:strict-serializable"), &history, "valid", "");
}

#[test]
fn a_plan_may_have_operations_of_its_own_inside_a_lock() {
    let history = history(&[
        ["0", "acquire", "a", "", "", ""],
        ["1", "acquire", "a", "", "", ""],
        ["0", "write", "a", "1", "1", ""],
        ["0", "release", "a", "", "", ""],
        ["1", "release", "a", "", "", ""],
    ]);

    assert_checked(Check::named("holders"), &history, "invalid", "");
}

#[test]
fn the_versions_of_two_keys_are_compared_only_if_they_come_from_one_counter() {
    let history = history(&[
        ["0", "write", "x", "1", "1", "5"],
        ["0", "write", "y", "2", "2", "1"],
        ["0", "read", "x", "", "1", "5"],
    ]);
    assert_checked(Check::named("sequential"), &history, "unknown", "`versions = \"global\"`");

    let mut check = Check::named("sequential");
    check.assumptions_mut().has_one_version_counter = true;
    assert_checked(check, &history, "invalid", "");
}
