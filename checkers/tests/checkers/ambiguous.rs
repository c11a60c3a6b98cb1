//! Files that can be read in several ways get a verdict only if all plausible readings agree.

use serde_json::{Value, json};

use crate::common::logs::{agreed, in_turn, request, with_assumed};

fn said(columns: &str, rows: &[&str], model: Option<&str>, mapping: Value) -> String {
    with_assumed(&agreed(&in_turn(columns, rows), mapping, &request(model, 0)))
}

#[track_caller]
fn assert_says(columns: &str, rows: &[&str], verdict: &str, part: &str) {
    let said = said(columns, rows, None, json!({}));
    assert!(said.starts_with(verdict) && said.contains(part), "{rows:?}: {said}");
}

#[test]
fn two_columns_with_other_answers_need_a_choice() {
    let rows = ["write,1,", "read,1,1", "write,2,", "read,2,1"];
    assert_says("f,value,result", &rows, "unknown", "invalid with `--map result=result`, but valid with `--without");

    for (column, verdict) in [("result", "invalid"), ("", "valid")] {
        let said = said("f,value,result", &rows, None, json!({ "columns": { "result": column } }));
        assert!(said.starts_with(verdict) && said.ends_with("assumed: "), "{said}");
    }
}

#[test]
fn a_wrong_result_is_not_hidden_by_the_value_beside_it() {
    for rows in [
        &["write,1,OK", "read,1,9"][..],
        &["write,1,", "read,1,1", "write,2,", "read,2,"],
        &["enqueue,1,true", "enqueue,2,true", "dequeue,1,2"],
        &["add,2,", "add,2,", "read,4,2"],
    ] {
        let said = said("f,value,result", rows, None, json!({}));
        assert!(!said.starts_with("valid"), "{rows:?}: {said}");
    }
}

#[test]
fn readings_that_agree_give_their_verdict() {
    let rows = ["write,1,", "write,2,", "write,3,", "read,1,2"];
    assert_says("f,value,result", &rows, "invalid", "`result` has the answers (confirm it with `--map result=result`");
}

#[test]
fn a_column_that_makes_no_sense_as_answers_is_no_reading() {
    for (rows, assumed) in [
        (&["write,1,success", "read,1,success"][..], "does not have"),
        (&["write,1,", "read,1,hit", "write,2,", "read,2,miss"], "does not have"),
        (&["write,1,1", "write,2,1", "read,2,1"], "does not have"),
        (&["read,,404", "write,5,201", "read,5,200"], "does not have"),
        (&["write,true,true", "write,false,true", "read,false,true"], "does not have"),
        (&["write,1,", "read,-,1"], "`result` has"),
        (&["write,0,", "read,0,0", "write,1,", "read,0,1"], "`result` has"),
        (&["add,2,2", "add,3,5", "read,,5"], "`result` has"),
    ] {
        assert_says("f,value,result", rows, "valid", assumed);
    }
}

#[test]
fn the_only_answer_of_a_read_may_look_like_a_status() {
    for found in ["true", "200"] {
        let read = format!("read,,{found}");
        let rows = [&read, "write,1,ok"];
        assert_says("f,value,result", &rows, "unknown", "invalid with `--map result=result`, but valid with");
    }
    assert_says("f,value,result", &["read,,200", "write,1,200"], "valid", "does not have");
}

#[test]
fn a_cell_that_all_reads_have_and_nobody_has_written_may_mean_that_they_found_nothing() {
    for missing in ["read,,404", "read,,miss"] {
        assert_says("f,value,result", &[missing, missing, "write,m,"], "unknown", "valid with `--without result`");
        assert_says("f,value,result", &["write,a,", missing], "invalid", "");
    }

    for (total, verdict) in [("read,,5", "valid"), ("read,,4", "invalid")] {
        let said = said("f,value,result", &["add,2,", "add,3,", total], Some("counter"), json!({}));
        assert!(said.starts_with(verdict), "{said}");
    }
}

#[test]
fn a_text_that_was_made_by_appending_is_no_status() {
    let said = said("f,value,result", &["get,,ab", "append,a,", "append,b,"], Some("kv"), json!({}));
    assert!(said.starts_with("invalid"), "{said}");
}

#[test]
fn a_status_that_is_also_the_initial_value_accuses_nobody() {
    let mut request = request(None, 0);
    request.request.assumptions.initial = Some(json!(200));

    let file = in_turn("f,value,result", &["read,,200", "write,5,200"]);
    let said = with_assumed(&agreed(&file, json!({}), &request));
    assert!(said.starts_with("unknown") && said.contains("valid with `--map result=result`"), "{said}");
}

#[test]
fn a_number_is_not_taken_for_a_status_by_its_size_alone() {
    for rows in [
        &["write,1,", "read,1,300"][..],
        &["write,1,OK", "read,1,404"],
        &["read,,404", "write,5,", "read,5,200"],
        &["read,,404", "write,5,201"],
    ] {
        assert_says("f,value,result", rows, "unknown", "invalid with `--map result=result`, but valid with");
    }
}

#[test]
fn a_status_is_not_taken_for_an_answer_because_it_was_written() {
    for (model, rows) in [
        ("counter", &["add,200,201", "add,5,201", "read,205,200"][..]),
        ("counter", &["add,200,", "read,0,200"]),
        ("register", &["write,7,201", "write,200,201", "read,,200"]),
        ("register", &["read,,", "write,200,201", "read,9,200"]),
        ("queue", &["dequeue,,404", "enqueue,200,", "dequeue,200,200"]),
    ] {
        let said = said("f,value,result", rows, Some(model), json!({}));
        assert!(said.starts_with("unknown") && said.contains("`--without result`"), "{rows:?}: {said}");
    }
}

#[test]
fn a_column_that_may_have_keys_needs_a_choice() {
    for column in ["object", "item", "Path"] {
        let columns = format!("f,{column},value");
        let option = format!("`--map {column}=key`");
        assert_says(&columns, &["write,x,1", "write,y,2", "read,x,1"], "unknown", &format!("but valid with {option}"));

        let hidden = ["write,x,1", "write,y,1", "write,x,2", "write,y,1", "read,x,1"];
        assert_says(&columns, &hidden, "unknown", &format!("but invalid with {option}"));
    }
}

#[test]
fn a_key_may_come_again_only_in_the_last_row() {
    let rows = Vec::from_iter((0..500).map(|at| format!("write,k{at},{at}")).chain(["read,k0,0".to_owned()]));
    for column in ["object", "path"] {
        let rows = Vec::from_iter(rows.iter().map(String::as_str));
        assert_says(&format!("f,{column},value"), &rows, "unknown", &format!("but valid with `--map {column}=key`"));
    }
}

#[test]
fn objects_with_one_operation_each_are_keys_but_ids_of_requests_are_not() {
    let rows = ["acquire,a,", "acquire,b,"];
    assert_says("f,object,value", &rows, "unknown", "but valid with `--map object=key`");
    for column in ["id", "request_key", "host", "message"] {
        assert_says(&format!("f,{column},value"), &rows, "invalid", "");
    }
}

#[test]
fn a_value_of_another_key_does_not_rule_the_keys_out() {
    let rows = ["write,x,1", "write,y,2", "read,x,2"];
    for column in ["object", "path"] {
        assert_says(&format!("f,{column},value"), &rows, "unknown", &format!("but invalid with `--map {column}=key`"));
    }
    assert_says("f,target_host,value", &rows, "valid", "");
}

#[test]
fn each_column_that_may_have_keys_is_tried() {
    let rows = ["write,a,x,1", "write,a,y,2", "read,a,x,1", "write,b,z,3", "read,b,z,3"];
    assert_says("f,item,object,value", &rows, "unknown", "but valid with `--map object=key`");
}

#[test]
fn columns_may_name_the_objects_together() {
    let rows = ["write,a,x,1", "write,a,y,2", "write,b,x,3", "read,a,x,1", "read,a,y,2", "read,b,x,3"];
    assert_says("f,account,item,value", &rows, "unknown", "but valid with `--key-part account --key-part item`");
}

#[test]
fn parts_of_a_key_do_not_run_into_each_other() {
    let with_read = |read| {
        let rows = ["write,a,bc,1", "write,ab,c,2", read];
        said("f,bucket,key,value", &rows, None, json!({ "key-parts": ["bucket"] }))
    };
    assert!(with_read("read,a,bc,1").starts_with("valid"));
    assert!(with_read("read,a,bc,2").starts_with("invalid"));
}

/// Judges 20 rounds of one client. Each has these rows, in which `N` and `M` are two new values.
fn of_rounds(columns: &str, round: &[&str], last: &[&str]) -> String {
    let row = |at: usize, row: &str| {
        format!("a,{}", row.replace('N', &(2 * at).to_string()).replace('M', &(2 * at + 1).to_string()))
    };
    let rounds = (1..=20).flat_map(|at| round.iter().map(move |each| row(at, each)));
    let rows = Vec::from_iter(rounds.chain(last.iter().map(|each| row(0, each))));
    said(&format!("process,{columns}"), &Vec::from_iter(rows.iter().map(String::as_str)), None, json!({}))
}

#[test]
fn a_column_of_any_name_has_keys_if_it_removes_all_violations() {
    for round in [
        &["write,x,N", "write,y,M", "read,x,N", "read,y,M"][..],
        &["write,x,1", "write,y,2", "read,x,1", "read,y,2"],
        &["acquire,x,", "acquire,y,", "release,x,", "release,y,"],
        &["enqueue,x,N", "enqueue,y,M", "dequeue,y,M", "dequeue,x,N"],
    ] {
        let said = of_rounds("f,seat,value", round, &[]);
        assert!(said.starts_with("unknown") && said.contains("but valid with `--map seat=key`"), "{round:?}: {said}");
    }
}

#[test]
fn a_column_of_any_name_may_be_a_part_of_the_key() {
    let round = ["write,x,k,N", "write,y,k,M", "read,x,k,N", "read,y,k,M"];
    let said = of_rounds("f,tenant,key,value", &round, &[]);
    assert!(said.contains("invalid with `--map key=key`, but valid with `--key-part tenant`"), "{said}");
}

#[test]
fn two_columns_may_have_the_keys_beside_an_unrelated_one() {
    let round = ["write,a,x,1,N", "write,b,x,2,M", "write,a,y,1,7", "read,a,x,2,N", "read,b,x,1,M", "read,a,y,2,7"];
    let said = of_rounds("f,shelf,seat,attempt,value", &round, &[]);
    assert!(said.contains("but valid with `--key-part shelf --key-part seat`"), "{said}");
}

#[test]
fn a_column_that_hides_a_violation_by_other_means_has_no_keys() {
    for (columns, round, last) in [
        // Two replicas that never exchange their writes.
        ("f,host,value", &["write,x,N", "write,y,M", "read,x,N", "read,y,M"][..], &[][..]),
        // A property of each value.
        ("f,rev,value", &["write,N,N", "write,M,M", "read,N,N"], &[]),
        ("f,message,value", &["enqueue,N,N", "enqueue,M,M", "dequeue,M,M", "dequeue,N,N"], &[]),
        // Labels that have nothing to do with the values.
        ("f,colour,value", &["write,x,N", "write,y,M", "read,x,M"], &["read,x,2"]),
        ("f,colour,value", &["write,x,N", "write,y,M"], &["read,x,40"]),
        ("f,colour,value", &["generate,x,N", "generate,y,M"], &["generate,y,2"]),
    ] {
        let said = of_rounds(columns, round, last);
        assert!(said.starts_with("invalid"), "{columns} {round:?}: {said}");
    }
}

#[test]
fn a_column_that_only_has_the_name_of_keys_is_no_reading() {
    assert_says("f,path,value", &["enqueue,/in,1", "dequeue,/out,1"], "valid", "");
    assert_says("f,request_key,value", &["write,a,1", "write,b,2", "read,c,1"], "invalid", "");
}

#[test]
fn pairs_are_split_only_if_a_read_asks_for_a_key() {
    let [empty, full] = [r#""[""ann"",null]""#, r#""[""bob"",2]""#];
    let rows = [format!("write,{empty}"), format!("write,{full}"), format!("read,{empty}")];
    assert_says("f,value", &rows.each_ref().map(String::as_str), "invalid", "`--independent`");
    assert_says("f,value", &[&rows[1], &rows[2]], "valid", "");
}

#[test]
fn a_lock_that_always_returns_1_has_no_fencing_tokens() {
    assert_says("f,value", &["acquire,1", "release,1", "acquire,1", "release,1"], "valid", "`--model fenced-mutex`");
    assert_says("f,value", &["acquire,200", "acquire,200"], "invalid", "");
}

#[test]
fn a_few_numbers_of_a_lock_may_be_tokens_or_not() {
    assert_says("f,value", &["acquire,7", "release,7", "acquire,3"], "unknown", "but valid with `--model mutex`");
    assert_says("f,value", &["acquire,3", "acquire,7"], "unknown", "but invalid with `--model mutex`");
    assert_says("f,value", &["acquire,7", "prove,7", "release,7", "acquire,3"], "invalid", "");
    assert_says("f,value,version", &["acquire,7,7", "release,7,", "acquire,3,3"], "invalid", "");
}

#[test]
fn numbers_that_grow_for_long_may_still_be_ids_of_holders() {
    let rows = Vec::from_iter((1..=12).chain([5]).flat_map(|at| [format!("acquire,{at}"), format!("release,{at}")]));
    let rows = Vec::from_iter(rows.iter().map(String::as_str));
    assert_says("f,value", &rows, "unknown", "invalid with `--model fenced-mutex`, but valid with `--model mutex`");
    assert_says("f,value", &rows[..24], "valid", "");
}

#[test]
fn a_number_that_two_holders_hand_back_may_be_a_stuck_token() {
    let rows = ["acquire,7", "release,7", "acquire,7", "release,7"];
    assert_says("f,value", &rows, "unknown", "invalid with `--model fenced-mutex`");
}

#[test]
fn numbers_that_nobody_hands_back_may_be_tokens_that_fall() {
    let with = |second| ["acquire,200", "release,", second, "release,"];
    assert_says("f,value", &with("acquire,2"), "unknown", "`--model mutex`");
    assert_says("f,value", &with("acquire,200"), "valid", "");
    assert_says("f,value", &with("acquire,201"), "valid", "");
}

#[test]
fn a_release_without_a_token_leaves_both_readings_of_a_lock() {
    assert_says("f,value", &["acquire,5", "acquire,6", "release,"], "unknown", "but invalid with `--model mutex`");
    assert_says("f,value", &["acquire,7", "release,", "acquire,3", "acquire,7"], "invalid", "");
    assert_says("f,value", &["acquire,1", "release,true", "acquire,2", "release,OK"], "valid", "");
}

#[test]
fn a_skew_that_dwarfs_the_calls_needs_the_unit_of_the_times() {
    let judged = |scale: u64, mapping| {
        let rows = [("a", "write,1", 0), ("a", "write,2", 2), ("b", "read,1", 4)]
            .map(|(client, row, at)| format!("{client},ok,{row},{},{}\n", at * scale, (at + 1) * scale));
        let file = format!("process,type,f,value,start,end\n{}", rows.concat());
        with_assumed(&agreed(&file, mapping, &request(None, 5_000_000)))
    };

    let said = judged(100, json!({}));
    assert!(said.starts_with("unknown") && said.contains("but invalid with `--time-unit ms`"), "{said}");
    assert!(judged(100, json!({ "time-unit": "ns" })).starts_with("valid"));
    assert!(judged(1_000_000, json!({})).starts_with("valid"), "these are usual calls in nanoseconds");
}

fn of_versions(rows: &[&str], model: &str) -> String {
    said("process,f,key,value,version", rows, Some(model), json!({}))
}

#[test]
fn versions_are_compared_within_each_key() {
    let rows = ["a,write,x,1,7", "a,write,y,1,1", "b,read,x,1,7", "b,read,y,1,1"];
    let said = of_versions(&rows, "ladder");
    assert!(said.starts_with("valid") && said.contains("each key counts its own versions"), "{said}");

    let said = of_versions(&[&rows[..], &["a,write,x,2,6"]].concat(), "ladder");
    assert!(said.starts_with("invalid"), "{said}");
}

#[test]
fn versions_that_may_begin_again_or_never_change_accuse_nobody() {
    for rows in [
        &["a,write,x,1,1", "a,write,x,2,2", "a,delete,x,,", "a,write,x,3,1", "b,read,x,3,1"][..],
        &["a,write,x,1,3", "a,write,x,2,3", "b,read,x,2,3"],
    ] {
        let said = of_versions(rows, "linearizable");
        assert!(said.starts_with("unknown") && said.contains("`--without version`"), "{said}");

        let stale = of_versions(&[rows, &["b,read,x,1,1"]].concat(), "linearizable");
        assert!(stale.starts_with("invalid"), "{stale}");
    }
}
