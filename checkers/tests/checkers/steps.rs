//! Small histories in one line.

use std::collections::BTreeMap;

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{History, json};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::verdict::Verdict;

/// Parses steps, which `;` separates.
///
/// A step is `process f argument result [version]`, where the result `?` is unknown, and `!` or `!error` a failure.
/// With `(` before the result, the call stays open until a step `process )`. `+8` lets eight seconds pass. A process
/// `3@n2` is at that node.
pub fn history(steps: &str) -> History {
    let mut rows = String::new();
    let mut open = BTreeMap::new();
    let mut time = 0_u64;

    for step in steps.split(';') {
        time += 1;
        let mut row = |process: &str, f: &str, kind: &str, value: &str, more: &str| {
            let (process, node) = process
                .split_once('@')
                .map_or((process, String::new()), |(process, node)| (process, format!(r#","node":"{node}""#)));
            rows += &format!(
                r#"{{"time":{time},"process":{process},"type":"{kind}","f":"{f}","value":{value}{node}{more}}}"#
            );
            rows.push('\n');
        };

        match step.split_whitespace().collect::<Vec<_>>()[..] {
            [] => {}
            [seconds] => time += 1_000_000_000 * seconds.parse::<u64>().expect("seconds"),
            [process, ")"] => {
                let (f, argument, result): (&str, &str, &str) = open.remove(process).expect("it has begun");
                match result.strip_prefix('!') {
                    Some(error) => row(process, f, "fail", argument, &format!(r#","error":"{error}""#)),
                    None => row(process, f, "ok", result, ""),
                }
            }
            [process, f, argument, ref end @ ..] => {
                row(process, f, "invoke", argument, "");
                match *end {
                    ["(", result] => drop(open.insert(process, (f, argument, result))),
                    ["?"] => row(process, f, "info", argument, ""),
                    ["!"] => row(process, f, "fail", argument, ""),
                    [failure] if failure.starts_with('!') => {
                        row(process, f, "fail", argument, &format!(r#","error":"{}""#, &failure[1..]))
                    }
                    [result, version] => row(process, f, "ok", result, &format!(r#","version":{version}"#)),
                    _ => row(process, f, "ok", end.first().unwrap_or(&argument), ""),
                }
            }
            _ => panic!("`{step}` is no step"),
        }
    }

    let (history, damage) = json::read(rows.as_bytes());
    assert!(damage.is_none(), "{damage:?}");
    history
}

/// Asserts that the verdict on some steps is `valid`, or contains other `words`.
#[track_caller]
pub fn assert_says(verdict: &Verdict, steps: &str, words: &str) {
    let verdict = verdict.to_string();
    assert!(if words == "valid" { verdict == words } else { verdict.contains(words) }, "{steps}\n{verdict}");
}

/// Does the same for the verdict of the checker with this name.
#[track_caller]
pub fn expect(checker: &str, steps: &str, words: &str) {
    let checker: Checker = checker.parse().expect("a checker");
    assert_says(&checker.check(&history(steps), &Limits::default()), steps, words);
}
