//! Models that are programs.

use std::process::Output;

use crate::check::{check_piped, code, folder, judgements, path, text, write_file};

/// Checks operations that follow each other, by a model whose answer to the step `s` is an expression of Python.
fn by_model(answer: &str, options: &[&str], operations: impl IntoIterator<Item = impl AsRef<str>>) -> Output {
    let folder = folder();
    let program =
        format!("import json, sys, time\nfor s in map(json.loads, sys.stdin): print(json.dumps({answer}), flush=True)");
    let command = format!("python3 {}", path(&write_file(&folder, "model.py", &program)));

    let rows: String = (1..).zip(operations).map(|(at, row)| format!("{at},{at},{}\n", row.as_ref())).collect();
    let file = format!("start,end,process,type,f,argument,result\n{rows}");
    check_piped(&[&["-", "--json", "--initial", "0", "--model-program", &command], options].concat(), file.as_bytes())
}

#[test]
fn a_counterexample_has_the_last_state_and_few_operations() {
    let draws = (0..2000).chain([7]).map(|number| format!("a,ok,draw,,{number}"));
    let output = by_model("{'state': s['state'] + 1} if s['result'] == s['state'] else None", &[], draws);

    let witness = &judgements(&output)[0]["witness"];
    assert_eq!(witness["events"].as_array().map(Vec::len), Some(8), "{witness}");
    assert!(witness["reason"].to_string().contains("the state is 2000 after"), "{witness}");
}

#[test]
fn a_model_may_ask_for_clients_and_failures() {
    // A call fails if and only if another client has the lock.
    let lock =
        "{'state': s['state'] or s['client']} if ('error' in s) == (s['state'] not in (0, s['client'])) else s['key']";
    let with = |second| code(&by_model(lock, &["--model-gets", "key,client,failures"], ["ann,ok,take,,", second]));
    assert_eq!(["bob,fail,take,,", "ann,fail,take,,"].map(with), [0, 1]);
}

#[test]
fn a_read_chooses_among_several_states() {
    let coin = "{'states': [1, 2] if s['f'] == 'toss' else [s['state']] * (s['state'] == s['result'])}";
    let with = |last| code(&by_model(coin, &["--model-reads", "look"], ["a,ok,toss,,", "a,ok,look,,2", last]));
    assert_eq!(["a,ok,look,,2", "a,ok,look,,1"].map(with), [0, 1]);
}

#[test]
fn a_declared_read_that_changes_the_state_is_named() {
    let output = by_model("{'state': 1}", &["--model-reads", "look"], ["a,ok,look,,"]);
    assert!(text(&output.stdout).contains("is said to only read"), "{}", text(&output.stdout));
}

#[test]
fn values_that_only_look_like_keyed_pairs_stay_whole() {
    let output = by_model(
        "{'state': 0} if s['value'] == ['b', None] else None",
        &[],
        [r#"a,ok,balance,"[""b"",null]","[""b"",4]""#],
    );
    assert_eq!(code(&output), 0, "{}", text(&output.stdout));
}
