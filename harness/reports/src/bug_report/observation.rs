//! The reason of a check, reworded for a reader who does not know Grudge.

use std::sync::LazyLock;

use grudge_testbed::console::names::distinct;
use grudge_testbed::console::names::{capitalized, listed, shortened};
use grudge_testbed::finding::CheckId;
use regex_lite::{Captures, Regex};

use super::FailedRun;
use super::markdown::{code, prose};
use super::story::Story;
use crate::CrashReason;

/// The most characters of a reason, and of a node's last words.
const MAX_CHARS: usize = 1_500;

/// The description of a transaction, which its step repeats.
static TRANSACTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"\b(T\d+) is \[.*?\] of client \d+ \((step \d+)\)"));
/// A read of a transaction, whose key could be taken for a value.
static READ: LazyLock<Regex> = LazyLock::new(|| pattern(r"\b(T\d+ read) (\S+) = "));
/// The size of a set, as its check counts it.
static KNOWN: LazyLock<Regex> = LazyLock::new(|| pattern(r"\bof (\d+) known\)"));
/// A list of clients by their first numbers, which the steps may not have.
static CLIENTS: LazyLock<Regex> = LazyLock::new(|| pattern(r"client \d+ at \w+(, client \d+ at \w+)*"));

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

/// Says what contradicts the promise.
pub(super) fn of(run: &FailedRun<'_>, story: &Story) -> String {
    if let Some(crash) = run.results.crash() {
        return of_crash(run, crash);
    }

    let reason = story.cited_in(&run.public(&run.witness.reason));
    let reason = KNOWN.replace_all(&reason, "of $1 elements that were acknowledged or read)").into_owned();
    let reason = match run.check {
        CheckId::Liveness => {
            // Stored results may call the clients workers.
            let reason = reason.replace("these workers", "these clients").replace(" worker ", " client ");
            let reason = reason.replace("these clients had", "these had").replace("\n  ", ". ");
            CLIENTS.replace_all(&reason, clients).into_owned()
        }
        // Its second line is advice for the user of Grudge.
        CheckId::Logs => reason.lines().next().unwrap_or_default().to_owned(),
        _ => READ.replace_all(&TRANSACTION.replace_all(&reason, "$1 is $2"), "$1 key $2 as ").into_owned(),
    };

    // The name of a node keeps its small letter.
    let sentence = shortened(reason.trim().trim_end_matches('.'), MAX_CHARS);
    let begins_with_word = sentence.split([' ', ':']).next().is_some_and(|word| word.chars().all(char::is_alphabetic));
    prose(&if begins_with_word { capitalized(&sentence) } else { sentence }) + "."
}

pub(super) fn of_crash(run: &FailedRun<'_>, crash: CrashReason<'_>) -> String {
    let words = crash.logged.map(|line| format!(" It logged: {}", code(&shortened(&run.public(line), MAX_CHARS))));
    format!("{} ended by itself ({}).{}", prose(crash.node), prose(crash.status), words.unwrap_or_default())
}

/// Names a list of clients by their nodes.
fn clients(list: &Captures<'_>) -> String {
    let nodes = list[0].split(", ").filter_map(|client| client.rsplit(' ').next()).collect();
    format!("clients of {}", listed(&distinct(nodes)))
}
