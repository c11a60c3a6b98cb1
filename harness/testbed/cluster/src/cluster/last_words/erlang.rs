//! Finds the exception that has ended a program of Erlang or Elixir.
//!
//! Its runtime reports one exception many times, on its way up through the supervisors, and its logger may put a prefix
//! before each line of a report. So the end of the log says little, and the report with the stack trace is looked for.

use std::sync::LazyLock;

use grudge_console::names::shortened;
use grudge_console::text::plain;
use regex_lite::Regex;

use super::LastWords;

/// The number of last lines that are searched.
const SEARCHED_LINES: usize = 400;
/// The number of last lines in which the runtime must have said that it ends.
const ENDING_LINES: usize = 60;
/// The length to which a line is shortened before it is searched. A term may hold the whole state of a process.
const MAX_LINE_CHARS: usize = 2_000;

/// The banner below which RabbitMQ says why it cannot start.
const BOOT_FAILED: &str = "BOOT FAILED";

/// Modules of the runtime, which only pass a failure on.
const FOREIGN_MODULES: &str = "erlang lists maps ets gen gen_server gen_statem gen_event proc_lib supervisor init \
                               application application_master application_controller erl_eval escript erpc \
                               Enum Map Keyword GenServer Task.Supervised";

/// The time, the level and the process before a line.
static PREFIX: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"^[^\[]{0,60}\[(debug|info|notice|warning|error|critical|alert|emergency)\] ?(<[\d.]+> ?)?")
});
/// A line with which the runtime ends.
static ENDING: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r#"^(Kernel pid terminated|(\{")?init terminating in do_boot|Runtime terminating during boot)"#)
});
/// The first line of the report of an exception.
static EXCEPTION: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "^((escript: )?exception (error|exit|throw): |(error|exit|throw):\\S|Error during startup: |\
         \\*\\* (\\([\\w.]+\\) |Reason for termination)|Error in process .* with exit value:)",
    )
});
/// A frame of a printed stack trace of Erlang, and one of Elixir.
static FRAMES: LazyLock<[Regex; 2]> = LazyLock::new(|| {
    [
        pattern(r"^(?:in function +|in call from +)?'?([a-zA-Z][\w.]*)'?:'?-?(\w+)'?/\d"),
        pattern(r"^(?:\([^)]*\) )?\S+:\d+: (?:anonymous fn/\d+ in )?([A-Z][\w.]*)\.([\w?!]+)/\d"),
    ]
});
/// A frame of a stack trace that is a term: `{module,function,arity or arguments,place}`.
static TERM_FRAME: LazyLock<Regex> = LazyLock::new(|| pattern(r"\{'?([a-zA-Z][\w.]*)'?,'?-?([a-z]\w*)[^,{}]*,[\d\[]"));

/// Finds them in the log of one process. Returns none for a log of another runtime, and for exceptions that the program
/// has survived.
pub(super) fn last_words(log: &str) -> Option<LastWords> {
    let mut lines: Vec<String> = log.lines().rev().take(SEARCHED_LINES).map(without_prefix).collect();
    lines.reverse();

    let is_head = |at: &usize| [&EXCEPTION, &ENDING].iter().any(|head| head.is_match(lines[*at].trim_start()));
    let heads: Vec<usize> = (0..lines.len()).filter(is_head).collect();
    let report = |at: &usize| report(&lines[*at..]);

    // What follows the first report below the banner is its consequence.
    if let Some(banner) = lines.iter().position(|line| line == BOOT_FAILED) {
        return heads.iter().find(|at| **at > banner).map(report);
    }

    let last = heads.last()?;
    let has_ended = lines.iter().rev().take(ENDING_LINES).any(|line| ENDING.is_match(line));
    if !has_ended {
        let is_final = lines[last + 1..].iter().all(|line| line.is_empty() || is_frame(line));
        return Some(report(last)).filter(|words| is_final && words.function.is_some());
    }

    // A supervisor that gives up says only `shutdown`. The cause is the last exception of one of its children.
    let words = report(last);
    let is_consequence = words.function.is_none() && words.line.contains("shutdown");
    let cause = heads.iter().rev().filter(|_| is_consequence).map(report).find(|cause| cause.function.is_some());
    cause.or(Some(words))
}

fn without_prefix(line: &str) -> String {
    let line = plain(&shortened(line, MAX_LINE_CHARS));
    PREFIX.replace(&line, "").trim_end().to_owned()
}

/// Reads the report with which these lines begin.
fn report(lines: &[String]) -> LastWords {
    let indentation = |line: &str| line.len() - line.trim_start().len();
    let head = &lines[0];

    // A long term goes on in lines that are indented further.
    let announced = usize::from(head.ends_with([':', '=']) && lines.len() > 1);
    let goes_on = |line: &&String| indentation(line) > indentation(head) && !is_frame(line);
    let length = 1 + announced + lines[1 + announced..].iter().take_while(goes_on).count();

    let message = lines[1..length].iter().fold(head.trim().to_owned(), |text, line| {
        let space = if text.ends_with(',') { "" } else { " " };
        text + space + line.trim()
    });
    if let Some((reason, stack)) = reason_and_stack(&message) {
        let function = TERM_FRAME.captures_iter(stack).find_map(|frame| own_function(&frame[1], ":", &frame[2]));
        return LastWords { line: reason.to_owned(), function };
    }

    let mut trace = lines[length..].iter().skip_while(|line| line.is_empty()).take_while(|line| line.starts_with(' '));
    LastWords { line: message, function: trace.find_map(|line| function_of(line)) }
}

/// Splits the term `{Reason,[Frame,…]}` in a message, however deep it lies.
fn reason_and_stack(message: &str) -> Option<(&str, &str)> {
    let first_frame = TERM_FRAME.find_iter(message).find(|frame| message[..frame.start()].ends_with(",["))?;
    let before = message[..first_frame.start()].strip_suffix(",[")?;

    let mut depth = 0;
    let (opening, _) = before.char_indices().rev().find(|(_, c)| {
        depth += i32::from(*c == '}') - i32::from(*c == '{');
        depth < 0
    })?;
    Some((&before[opening + 1..], &message[first_frame.start()..]))
}

fn is_frame(line: &str) -> bool {
    FRAMES.iter().any(|frame| frame.is_match(line.trim_start()))
}

/// Returns the function in a printed frame, unless it belongs to the runtime.
fn function_of(line: &str) -> Option<String> {
    FRAMES.iter().zip([":", "."]).find_map(|(frame, separator)| {
        let frame = frame.captures(line.trim_start())?;
        own_function(&frame[1], separator, &frame[2])
    })
}

fn own_function(module: &str, separator: &str, name: &str) -> Option<String> {
    let is_foreign = FOREIGN_MODULES.split(' ').any(|foreign| foreign == module.trim_start_matches("Elixir."));
    if is_foreign { None } else { Some(format!("{module}{separator}{name}")) }
}

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is a constant")
}

#[cfg(test)]
mod tests {
    use super::super::tests::assert_words;
    use super::*;

    const END: &str = "\r\n\r\nCrash dump is being written to: erl_crash.dump...done\r\n";

    /// Puts the prefix of RabbitMQ's logger before each line.
    fn logged(report: &str) -> String {
        report.split('\n').map(|line| format!("2026-01-01 10:00:00.1+00:00 [error] <0.217.0> {line}\n")).collect()
    }

    #[test]
    fn the_exception_below_boot_failed_counts_and_not_its_consequences() {
        let log = logged(
            "\nBOOT FAILED\n===========\nException during startup:\n\nerror:{case_clause,{ok,[]}}\n\n    \
             flags:try_to_read/0, line 12\n    flags:read/0, line 3\n\n  crasher:\n    \
             exception exit: {{case_clause,{ok,[]}},{rabbit,start,[normal,[]]}}\n      \
             in function  application_master:init/3 (application_master.erl, line 143)\n  neighbours:\n",
        );
        let log =
            format!("{log}Kernel pid terminated (application_controller) (\"{{application_start_failure}}\"){END}");
        assert_words(&log, "error:{case_clause,{ok,[]}}", Some("flags:try_to_read"));
    }

    #[test]
    fn a_supervisor_that_gives_up_is_explained_by_the_last_exception_of_a_child() {
        let log = logged(
            "  crasher:\n    initial call: kv:init/1\n    exception error: no match of right hand side value {error,\n\
             \x20                   enospc}\n      in function  lists:foldl/3 (lists.erl, line 7)\n      \
             in call from wal:'-append/2-fun-0-'/2 (wal.erl, line 9)\n    ancestors: [kv_sup]\n",
        );
        let log = format!(
            "{log}Kernel pid terminated (application_controller) ({{application_terminated,kv,shutdown}}){END}"
        );
        assert_words(&log, "exception error: no match of right hand side value {error,enospc}", Some("wal:append"));
    }

    #[test]
    fn a_trace_that_is_a_term_is_split_from_its_reason() {
        let log = format!(
            "Runtime terminating during boot ({{{{badmatch,{{error,eof}}}},[{{wal,load,1,[{{file,\"wal.erl\"}}]}}]}}){END}"
        );
        assert_words(&log, "{badmatch,{error,eof}}", Some("wal:load"));
    }

    #[test]
    fn an_exception_of_elixir_has_its_first_own_function() {
        let log = "** (KeyError) key :term not found\n    (elixir 1.15.0) lib/map.ex:9: Map.fetch!/2\n    \
                   (kv 0.1.0) lib/kv/log.ex:12: KV.Log.load/1\n";
        assert_words(log, "** (KeyError) key :term not found", Some("KV.Log.load"));
    }

    #[test]
    fn an_exception_that_was_survived_does_not_count() {
        let survived = "exception error: bad argument\n  in function  kv:get/1 (kv.erl, line 3)\nserving again\n";
        assert_eq!(last_words(survived), None);

        let ending = "Kernel pid terminated (application_controller) (killed)";
        assert_words(&format!("{survived}{ending}{END}"), ending, None);
    }
}
