//! Transactions with the timestamps of their database: the verdicts on planted errors, lost answers and missing
//! timestamps, and the memory that a long history takes.

use std::collections::BTreeMap;

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_checkers::judgement::{Checking, Judgement};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::online::Watch;
use grudge_checkers::transactions::Promise;
use grudge_checkers::verdict::Verdict;
use serde_json::{Value, json};

/// The answer of a transaction: its kind, `version` and `snapshot`.
type Answer = (Kind, Option<i64>, Option<i64>);

fn ok(version: impl Into<Option<i64>>, snapshot: impl Into<Option<i64>>) -> Answer {
    (Kind::Ok, version.into(), snapshot.into())
}

const LOST: Answer = (Kind::Info, None, None);
const FAILED: Answer = (Kind::Fail, None, None);

fn event(process: u64, value: &Value, (kind, version, snapshot): Answer) -> Event {
    let extra = snapshot.map(|snapshot| ("snapshot".to_owned(), snapshot.to_string())).into_iter().collect();
    let process = Process::Client(process);
    let f = "txn".to_owned();
    let value = value.clone();
    Event { process, kind, f, value, version, extra, ..Event::empty() }
}

fn numbered(events: Vec<Event>) -> History {
    (0..).zip(events).map(|(index, event)| Event { index, time: index, ..event }).collect()
}

/// Builds a history of transactions one after another, each by a process of its own.
fn sequence(transactions: &[(Value, Answer)]) -> History {
    let pair = |(process, (value, answer)): (u64, &(Value, Answer))| {
        [event(process, value, (Kind::Invoke, None, None)), event(process, value, *answer)]
    };
    numbered((0..).zip(transactions).flat_map(pair).collect())
}

fn judge(model: &str, history: &History) -> Judgement {
    model.parse::<Checker>().expect("a model").judge(history, &Limits::default())
}

#[track_caller]
fn assert_says(model: &str, transactions: &[(Value, Answer)], verdict: &str, reason: &str) {
    let found = judge(model, &sequence(transactions)).verdict;
    assert_eq!((found.name(), found.reason().unwrap_or_default()), (verdict, reason));
}

const SNAPSHOT: &str = "rw-register:snapshot-isolation+timestamps";
const SERIAL: &str = "rw-register:serializable+timestamps";
const LISTS: &str = "list-append:snapshot-isolation+timestamps";

#[test]
fn a_stale_read_is_found() {
    let [one, two] = [(json!([["w", "x", 1]]), ok(10, 5)), (json!([["w", "x", 2]]), ok(20, 15))];
    let stale = (json!([["r", "x", 1]]), ok(None, 30));
    assert_says(
        SNAPSHOT,
        &[one.clone(), two.clone(), stale],
        "invalid",
        "process 2 read x = 1 at timestamp 30 (events 4 and 5), although process 1 wrote 2 at timestamp 20 (events \
         2 and 3)",
    );

    let old = (json!([["r", "x", 1]]), ok(None, 19));
    assert_says(SNAPSHOT, &[one.clone(), two.clone(), old.clone()], "valid", "");
    assert_says(
        "rw-register:strict-snapshot-isolation+timestamps",
        &[one, two, old],
        "invalid",
        "process 2 began (events 4 and 5) after process 1 had ended at timestamp 20 (events 2 and 3), but read the \
         state at 19",
    );
}

#[test]
fn a_lost_update_is_found() {
    let increment = |found: Value, new: u64, answer| (json!([["r", "x", found], ["w", "x", new]]), answer);
    let both = [increment(json!(null), 1, ok(10, 5)), increment(json!(null), 2, ok(20, 6))];
    assert_says(
        SNAPSHOT,
        &both,
        "invalid",
        "lost update: process 0 wrote x at timestamp 10 (events 0 and 1), and process 1 did at 20 (events 2 and 3), \
         with a snapshot taken at 6, which does not have the first write",
    );
    assert_says(
        SERIAL,
        &both,
        "invalid",
        "process 1 read x = null before its commit at timestamp 20 (events 2 and 3), although process 0 wrote 1 at \
         timestamp 10 (events 0 and 1)",
    );
}

#[test]
fn a_fractured_read_is_found() {
    let both = (json!([["w", "x", 1], ["w", "y", 1]]), ok(10, 5));
    let half = (json!([["r", "x", 1], ["r", "y", null]]), ok(None, 20));
    assert_says(
        SNAPSHOT,
        &[both, half.clone()],
        "invalid",
        "process 1 read y = null at timestamp 20 (events 2 and 3), although process 0 wrote 1 at timestamp 10 \
         (events 0 and 1)",
    );

    // If one half of a lost transaction was seen, it committed: then the other half was there, too.
    let lost = (json!([["w", "x", 1], ["w", "y", 1]]), LOST);
    assert_says(
        SNAPSHOT,
        &[lost.clone(), half.clone()],
        "invalid",
        "process 1 read y = null at timestamp 20 (events 2 and 3), although process 0 wrote 1 (event 0, not \
         answered) at timestamp 20 or before, since process 1 read what it had written (events 2 and 3)",
    );

    let none = (json!([["r", "x", null], ["r", "y", null]]), ok(None, 20));
    let whole = (json!([["r", "x", 1], ["r", "y", 1]]), ok(None, 30));
    assert_says(SNAPSHOT, &[lost, none, whole], "valid", "");
}

#[test]
fn a_read_of_the_future_is_found() {
    let write = (json!([["w", "x", 1]]), ok(20, 15));
    let read = (json!([["r", "x", 1]]), ok(None, 10));
    assert_says(
        SNAPSHOT,
        &[write.clone(), read.clone()],
        "invalid",
        "process 1 read x = 1 at timestamp 10 (events 2 and 3), but process 0 wrote 1 at timestamp 20 (events 0 and \
         1), which is later",
    );

    let [called, answered] = [0, 1].map(|at| sequence(std::slice::from_ref(&write)).events[at].clone());
    let [asked, returned] = [0, 1]
        .map(|at| Event { process: Process::Client(1), ..sequence(std::slice::from_ref(&read)).events[at].clone() });
    let verdict = judge(SNAPSHOT, &numbered(vec![called, asked, returned, answered])).verdict;
    assert_eq!(
        verdict.reason(),
        Some(
            "process 0 committed at timestamp 20 (events 0 and 3), but process 1 read what it wrote to x at timestamp \
         10 (events 1 and 2)"
        )
    );
}

#[test]
fn a_read_of_an_aborted_write_is_found() {
    let write = (json!([["w", "x", 1]]), FAILED);
    let read = (json!([["r", "x", 1]]), ok(None, 10));
    assert_says(
        SNAPSHOT,
        &[write, read],
        "invalid",
        "process 1 read x = 1 at timestamp 10 (events 2 and 3), which process 0 wrote in a transaction that failed \
         (events 0 and 1)",
    );
}

#[test]
fn list_reads_reveal_missing_appends() {
    let append = |element: u64, answer| (json!([["append", "x", element]]), answer);
    let read = |list: Value, at| (json!([["r", "x", list]]), ok(None, at));
    let both = [append(1, ok(10, 5)), append(2, ok(20, 15))];
    assert_says(
        LISTS,
        &[both.clone().as_slice(), &[read(json!([1]), 30)]].concat(),
        "invalid",
        "process 2 read x = [1] at timestamp 30 (events 4 and 5), although process 1 appended 2 at timestamp 20 \
         (events 2 and 3)",
    );
    assert_says(
        LISTS,
        &[both.clone().as_slice(), &[read(json!([2]), 30)]].concat(),
        "invalid",
        "of x, process 0 appended 1 at timestamp 10 (events 0 and 1), then process 1 appended 2 at timestamp 20 \
         (events 2 and 3), and process 2 read [2] (events 4 and 5), without the first of them",
    );
    assert_says(
        LISTS,
        &[both.clone().as_slice(), &[read(json!([2, 1]), 30)]].concat(),
        "invalid",
        "process 2 read x = [2 1] at timestamp 30 (events 4 and 5), although process 1 appended 2 at timestamp 20 \
         (events 2 and 3), after 1",
    );
    assert_says(
        LISTS,
        &[both.clone().as_slice(), &[read(json!([1, 2]), 30), read(json!([2]), 25)]].concat(),
        "invalid",
        "process 3 read x = [2] at timestamp 25 (events 6 and 7), but process 2 read [1 2] (events 4 and 5), \
             and neither is the beginning of the other",
    );
    assert_says(LISTS, &[both.as_slice(), &[read(json!([1, 2]), 30), read(json!([]), 9)]].concat(), "valid", "");
}

#[test]
fn missing_timestamps_make_the_verdict_unknown() {
    let write = |answer| (json!([["w", "x", 1]]), answer);
    let read = (json!([["r", "x", 1]]), ok(None, 30));
    assert_says(
        SNAPSHOT,
        &[write(ok(None, None)), read.clone()],
        "unknown",
        "the transaction that ended with event 1 has no `version`, the timestamp of its commit; record it, or check \
         without `+timestamps`",
    );
    assert_says(
        SNAPSHOT,
        &[write(ok(20, None)), read.clone()],
        "unknown",
        "the transaction that ended with event 1 has no `snapshot`, the timestamp at which it began; record it, or \
         check without `+timestamps`",
    );
    assert_says(SERIAL, &[write(ok(20, None)), read.clone()], "valid", "");
    assert_says(
        SERIAL,
        &[write(ok(20, None)), (json!([["r", "x", 1]]), ok(None, None))],
        "unknown",
        "the transaction that ended with event 3 has neither `snapshot` nor `version`, the timestamp at which it \
         read; record it, or check without `+timestamps`",
    );

    let lost = write(LOST);
    assert_says(SERIAL, &[lost.clone(), read], "valid", "");
    assert_says(SERIAL, &[lost], "unknown", "no transaction succeeded, so there was nothing to check");
}

#[test]
fn only_levels_that_timestamps_decide_take_them() {
    for name in
        ["rw-register+timestamps", "list-append:strong-session-serializable+timestamps", SNAPSHOT, SERIAL, LISTS]
    {
        let promise: Promise = name.parse().expect("a promise");
        assert_eq!(promise.name(), name);
    }

    assert_eq!(
        "rw-register:causal+timestamps".parse::<Promise>().expect_err("no search is replaced"),
        "timestamps do not decide `causal`; they decide repeatable-read, snapshot-isolation, serializable, \
         strong-session-snapshot-isolation, strong-session-serializable, strict-snapshot-isolation, \
         strict-serializable"
    );
}

/// Simulates transactions that each read one register and write one; twenty run at a time.
fn long(transactions: u64, mut each: impl FnMut(Event)) {
    let mut state: BTreeMap<u64, u64> = BTreeMap::new();
    let mut open: Vec<(u64, Value, i64)> = Vec::new();
    for number in 0..transactions + 20 {
        if open.len() == 20 || number >= transactions {
            let (process, value, at) = open.remove((number * 7 % open.len() as u64) as usize);
            each(event(process, &value, ok(at + 1, at)));
        }

        if number < transactions {
            let read = number % 10;
            let write = number * 3 % 10;
            let found = state.get(&read).copied();
            state.insert(write, number + 1);

            let process = (0..).find(|process| open.iter().all(|(known, ..)| known != process)).expect("one is free");
            let value = json!([["r", read, found], ["w", write, number + 1]]);
            each(event(process, &value, (Kind::Invoke, None, None)));
            open.push((process, value, number as i64));
        }
    }
}

#[test]
fn a_watch_uses_bounded_memory() {
    let mut watch = Watch::transactions(SNAPSHOT.parse().expect("a promise")).expect("it has timestamps");
    let mut peak = 0;
    let mut events = Vec::new();
    long(12_000, |event| {
        assert_eq!(watch.push(&event), None, "a correct database has no violation");
        peak = peak.max(watch.remembers());
        events.push(event);
    });

    assert!(peak < 5_000, "{peak} remembered");

    // A watch has forgotten a snapshot this old, so only the check of the whole history decides it.
    let old = |value: Value| [(Kind::Invoke, None, None), ok(None, 5)].map(|answer| event(99, &value, answer));
    for (found, expected) in [(json!(5), "valid"), (json!(4), "invalid")] {
        let history = numbered([events.clone(), old(json!([["r", 2, found]])).to_vec()].concat());
        assert_eq!(judge(SNAPSHOT, &history).verdict.name(), expected);
        let mut watch = SNAPSHOT.parse::<Checker>().expect("a model").watch().expect("it can be watched");
        history.events.iter().for_each(|event| drop(watch.push(event)));
        let Verdict::Unknown { reason } = watch.finish(&history).verdict else {
            panic!("a watch cannot judge so old a snapshot")
        };
        assert!(reason.contains("check the whole history"), "{reason}");
    }
}
