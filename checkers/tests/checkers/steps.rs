//! Small histories in one line.

use std::collections::BTreeMap;

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{History, json};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::verdict::Verdict;

struct Call<'s> {
    process: &'s str,
    f: &'s str,
    argument: &'s str,
    /// The words that say how it ends.
    end: Vec<&'s str>,
}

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

        let ended = match step.split_whitespace().collect::<Vec<_>>()[..] {
            [] => continue,
            [seconds] => {
                time += 1_000_000_000 * seconds.parse::<u64>().expect("seconds");
                continue;
            }
            [process, ")"] => open.remove(process).expect("it has begun"),
            [process, f, argument, "(", result] => {
                row(process, f, "invoke", argument, "");
                open.insert(process, Call { process, f, argument, end: vec![result] });
                continue;
            }
            [process, f, argument, ref end @ ..] => {
                row(process, f, "invoke", argument, "");
                Call { process, f, argument, end: end.to_vec() }
            }
            _ => panic!("`{step}` is no step"),
        };

        let Call { process, f, argument, end } = ended;
        match end[..] {
            ["?"] => row(process, f, "info", argument, ""),
            ["!"] => row(process, f, "fail", argument, ""),
            [failure] if let Some(error) = failure.strip_prefix('!') => {
                row(process, f, "fail", argument, &format!(r#","error":"{error}""#));
            }
            [result, version] => row(process, f, "ok", result, &format!(r#","version":{version}"#)),
            _ => row(process, f, "ok", end.first().unwrap_or(&argument), ""),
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
