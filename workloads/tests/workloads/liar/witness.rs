//! Compares each counterexample with its sentence, and with the history that it is taken from.

use std::collections::BTreeSet;

use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_checkers::verdict::{Verdict, Witness};

use super::run::RunResult;

/// The words after which a number is a value, a key or a version of the history.
const BEFORE_VALUES: &str = "read wrote replaced by found returned shows saw see produced holds listed polled \
                             appended enqueued dequeued r w append key counter lock provider value id offset offsets \
                             version revision token older";

/// The words by which a sentence says that it has added up what was found.
const OF_SUMS: &str = "in all accounts together";

/// Describes each way in which the counterexamples of a run differ from their sentences or from its history.
pub fn mismatches(result: &RunResult) -> Vec<String> {
    let mut found = Vec::new();
    for record in &result.records {
        let Verdict::Invalid { witness } = &record.verdict else { continue };
        for witness in [witness].into_iter().chain(record.further.iter().flatten().map(|it| &it.witness)) {
            let of_witness = of_rows(witness, &result.history).chain(of_sentence(witness));
            found.extend(of_witness.map(|mismatch| format!("{}: {mismatch}: {}", record.checker, witness.reason)));
        }
    }
    found
}

fn of_rows<'w>(witness: &'w Witness, history: &'w History) -> impl Iterator<Item = String> + 'w {
    let foreign = witness.events.iter().filter(|row| history.events.get(row.index as usize) != Some(row));
    foreign.map(|row| format!("row {} is not that of the history", row.index))
}

/// A thing that a sentence names.
#[derive(Clone, Copy, Debug)]
enum Mention<'s> {
    Event(u64),
    /// The invocation and the completion of one operation.
    Operation(u64, u64),
    Process(u64),
    Node(&'s str),
    Value(&'s str),
    /// The end of a clause.
    Break,
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && !"-.".contains(c))
        .map(|word| word.trim_end_matches('.'))
        .filter(|word| !word.is_empty())
}

fn mentions(sentence: &str) -> Vec<Mention<'_>> {
    let mut mentions = Vec::new();
    let is_before_value =
        |word: &str| BEFORE_VALUES.split(' ').any(|it| it == word) && !(word == "found" && sentence.contains(OF_SUMS));

    let parts = sentence.split([';', '\n']).flat_map(|part| part.split(". "));
    for clause in parts.flat_map(|part| part.split(", ")).flat_map(|part| part.split(": ")) {
        let words: Vec<&str> = words(clause).collect();
        let number = |at: usize| words.get(at)?.parse::<u64>().ok();

        for (at, word) in words.iter().enumerate() {
            mentions.extend(match (*word, number(at + 1)) {
                ("events", Some(first)) => {
                    Some(number(at + 3).map_or(Mention::Event(first), |it| Mention::Operation(first, it)))
                }
                ("event", Some(index)) => Some(Mention::Event(index)),
                ("client", Some(process)) => Some(Mention::Process(process)),
                (word, Some(_)) if is_before_value(word) => Some(Mention::Value(words[at + 1])),
                (word, _) if word.strip_prefix('n').is_some_and(|it| it.parse::<u8>().is_ok()) => {
                    Some(Mention::Node(word))
                }
                _ => None,
            });
        }
        mentions.push(Mention::Break);
    }
    mentions
}

/// Returns true if these rows have a process, a node or a value.
fn show(rows: &[&Event], mention: Mention<'_>) -> bool {
    let texts: Vec<String> = rows
        .iter()
        .map(|it| format!("{:?} {} {:?} {:?} {:?}", it.key, it.value, it.node, it.version, it.error))
        .collect();
    let shown: BTreeSet<&str> = texts.iter().flat_map(|text| words(text)).collect();
    match mention {
        Mention::Process(number) => rows.iter().any(|row| row.process == Process::Client(number)),
        Mention::Node(word) | Mention::Value(word) => shown.contains(word),
        Mention::Event(_) | Mention::Operation(..) | Mention::Break => true,
    }
}

/// Returns the two rows of an operation, if they are shown and belong together.
fn operation(witness: &Witness, call: u64, end: u64) -> Option<[&Event; 2]> {
    let row = |index: u64| witness.events.iter().find(|row| row.index == index);
    let (call, end) = row(call).zip(row(end))?;
    let is_pair = call.kind == Kind::Invoke && end.kind != Kind::Invoke && call.process == end.process;
    (is_pair && call.f == end.f).then_some([call, end])
}

/// Checks what a sentence names against the rows. A process or node must be that of the next operation of its clause,
/// and a value must be in some operation of its clause. Without such an operation, any row may have it.
fn of_sentence(witness: &Witness) -> Vec<String> {
    let all: Vec<&Event> = witness.events.iter().collect();
    let mut mismatches = Vec::new();

    for clause in mentions(&witness.reason).split(|mention| matches!(mention, Mention::Break)) {
        let rows_of = |mention: &Mention<'_>| match *mention {
            Mention::Operation(call, end) => operation(witness, call, end),
            _ => None,
        };

        for (at, mention) in clause.iter().enumerate() {
            let rows: Vec<&Event> = match mention {
                Mention::Value(_) => clause.iter().filter_map(rows_of).flatten().collect(),
                _ => clause[at..].iter().find_map(rows_of).into_iter().flatten().collect(),
            };
            let is_shown = match *mention {
                Mention::Event(index) => all.iter().any(|row| row.index == index),
                Mention::Operation(..) => rows_of(mention).is_some(),
                named => show(if rows.is_empty() { &all } else { &rows }, named),
            };
            mismatches.extend((!is_shown).then(|| format!("the rows do not show {mention:?}")));
        }
    }
    mismatches
}

#[test]
fn a_sentence_about_other_rows_is_noticed() {
    let row = |index, kind| Event {
        index,
        kind,
        f: "read".to_owned(),
        value: 7.into(),
        node: Some("n1".to_owned()),
        ..Event::empty()
    };
    let events = vec![row(4, Kind::Invoke), row(5, Kind::Ok)];
    let mismatches =
        |reason: &str| of_sentence(&Witness { key: None, reason: reason.to_owned(), events: events.clone() }).len();

    assert_eq!(mismatches("client 0 read 7 at n1 (events 4 and 5)"), 0);
    for wrong in [
        "client 1 read 7 at n1 (events 4 and 5)",
        "client 0 read 8 at n1 (events 4 and 5)",
        "client 0 read 7 at n2 (events 4 and 5)",
        "client 0 read 7 at n1 (events 4 and 6)",
        "client 0 read 7 at n1 (event 3)",
    ] {
        assert_eq!(mismatches(wrong), 1, "{wrong}");
    }
}
