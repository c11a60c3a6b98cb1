//! What holds for every checker. A new one fails here until it has a [sample](samples).

mod appended;
mod as_logs;
mod invariance;
mod samples;

use std::time::Duration;

use grudge_checkers::checker::Checker;
use grudge_checkers::gate::{self, Criterion, Request};
use grudge_checkers::history::{Event, Format, History, Kind, Process, Recording, Tape};
use grudge_checkers::linearizability::Limits;
use serde_json::{Value, json};

use crate::common::logs;

/// The time between two events.
const MILLISECOND: u64 = 1_000_000;

/// The three forms of a sample, in the order in which it lists their answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Right,
    Lost,
    Invented,
}

const FORMS: [Form; 3] = [Form::Right, Form::Lost, Form::Invented];

fn sample(checker: Checker, form: Form, value: &dyn Fn(u32) -> Value) -> History {
    let found = samples::SAMPLES.iter().find(|(names, _)| names.split(' ').any(|name| name == checker.name()));
    let mut text = found.unwrap_or_else(|| panic!("`{}` needs a sample", checker.name())).1.to_owned();

    while let Some((begin, end)) = text.find('<').zip(text.find('>')) {
        let chosen = text[begin + 1..end].split('|').nth(form as usize).expect("there are three forms").to_owned();
        text.replace_range(begin..=end, &chosen);
    }
    for digit in 1..=9 {
        text = text.replace(&format!("${digit}"), &value(digit).to_string());
    }

    let mut events = Vec::new();
    for line in text.split("; ") {
        let words: Vec<&str> = line.split(' ').collect();
        let json = |word: &str| serde_json::from_str::<Value>(word).unwrap_or_else(|error| panic!("{line}: {error}"));
        let process = Process::Client(words[0].trim_start_matches(['!', '&']).parse().expect("a number"));
        let call = Event {
            process,
            f: words[1].to_owned(),
            key: Some("a".to_owned()),
            value: json(words[2]),
            ..Event::empty()
        };

        let kind = if line.starts_with('!') { Kind::Fail } else { Kind::Ok };
        let version = words.get(4).map(|version| version.parse().expect("a number"));
        let completion = Event { kind, value: json(words[3]), version, ..call.clone() };
        events.insert(events.len() - usize::from(line.starts_with('&')), call);
        events.push(completion);
    }
    numbered(events)
}

fn plain(checker: Checker, form: Form) -> History {
    sample(checker, form, &Value::from)
}

fn numbered(events: impl IntoIterator<Item = Event>) -> History {
    (0..).zip(events).map(|(index, event)| Event { index, time: (index + 1) * MILLISECOND, ..event }).collect()
}

fn verdict(checker: Checker, tape: &dyn Tape) -> &'static str {
    checker.judge(tape, &Limits::default()).verdict.name()
}

/// Asserts that another way to the verdict gives the same one, for every checker and form.
fn assert_unchanged(other: impl Fn(Checker, Form) -> &'static str) {
    for (checker, form) in Checker::all().flat_map(|checker| FORMS.map(|form| (checker, form))) {
        assert_eq!(other(checker, form), verdict(checker, &plain(checker, form)), "{} {form:?}", checker.name());
    }
}

fn changed(checker: Checker, form: Form, change: impl Fn(&mut Event)) -> &'static str {
    let mut history = plain(checker, form);
    history.events.iter_mut().for_each(change);
    verdict(checker, &history)
}

#[test]
fn a_loss_or_an_invented_value_is_never_valid() {
    let mut wrong = Vec::new();
    for (checker, form) in Checker::all().flat_map(|checker| FORMS.map(|form| (checker, form))) {
        let verdict = checker.judge(&plain(checker, form), &Limits::default()).verdict;
        if (verdict.name() == "valid") != (form == Form::Right) {
            wrong.push(format!("{} {form:?}: {verdict}", checker.name()));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_numbers_of_processes_make_no_difference() {
    let reversed = |event: &mut Event| {
        if let Process::Client(number) = &mut event.process {
            *number = 1000 - 7 * *number;
        }
    };
    assert_unchanged(|checker, form| changed(checker, form, reversed));
}

#[test]
fn the_names_of_keys_make_no_difference() {
    assert_unchanged(|checker, form| changed(checker, form, |event| event.key = Some("0, \"é\"".to_owned())));
}

#[test]
fn the_names_of_values_make_no_difference() {
    assert_unchanged(|checker, form| {
        verdict(checker, &sample(checker, form, &|digit| format!("v{}", 10 - digit).into()))
    });
}

#[test]
fn capitals_in_the_names_of_operations_make_no_difference() {
    assert_unchanged(|checker, form| changed(checker, form, |event| event.f.make_ascii_uppercase()));
}

#[test]
fn the_format_makes_no_difference() {
    for format in [Format::Csv, Format::Edn, Format::JsonLines] {
        assert_unchanged(|checker, form| {
            let mut file = Vec::new();
            format.write(&mut file, &plain(checker, form)).expect("memory takes everything");
            verdict(checker, &Recording::new(|| Ok(&file[..]), None).expect("the file can be read"))
        });
    }
}

#[test]
fn a_row_for_each_operation_makes_no_difference() {
    assert_unchanged(|checker, form| {
        let history = plain(checker, form);
        let operations = history.operations().expect("all calls pair");
        let rows = operations.iter().rev().map(|operation| {
            let (call, end) = (operation.invoke, operation.completion.expect("all calls complete"));
            let row = json!({
                "process": call.process, "type": end.kind, "f": call.f, "key": call.key, "argument": call.value,
                "result": end.value, "version": end.version, "start": call.time, "end": end.time,
            });
            row.to_string()
        });

        let file: String = rows.collect();
        logs::judge(&[&file], &logs::request(Some(checker.name()), 0)).judged.judgement.verdict.name()
    });
}

#[test]
fn a_correct_history_on_another_key_makes_no_difference_unless_the_key_is_named_as_unused() {
    assert_unchanged(|checker, form| {
        let own = plain(checker, form);
        let is_unused = |note: &String| note == "fields that were not used: key";
        if checker.judge(&own, &Limits::default()).notes.iter().any(is_unused) {
            return verdict(checker, &own);
        }

        let other = plain(checker, Form::Right).events.into_iter().map(|event| {
            let version = event.version.map(|version| version + 100);
            Event { key: Some("b".to_owned()), version, ..event }
        });

        // The reads that count for a system that converges come after the changes of all keys.
        let mut events: Vec<Event> = own.events.into_iter().chain(other).collect();
        if checker.name() == "eventual-set" {
            events.sort_by_key(|event| event.f == "read");
        }
        verdict(checker, &numbered(events))
    });
}

#[test]
fn nothing_that_has_succeeded_is_unknown() {
    for checker in Checker::all() {
        let failed = changed(checker, Form::Right, |event| event.kind = fails(event));
        assert_eq!([verdict(checker, &History::default()), failed], ["unknown"; 2], "{}", checker.name());
    }
}

/// Returns the type that an event has if its operation fails.
fn fails(event: &Event) -> Kind {
    if event.kind == Kind::Invoke { Kind::Invoke } else { Kind::Fail }
}

#[test]
fn an_operation_that_is_not_checked_is_named() {
    for checker in Checker::all() {
        let mut history = plain(checker, Form::Right);
        let call = history.call_of("a", 77, "frobnicate", 5);
        history.ok(call, 5);

        let judgement = checker.judge(&numbered(history.events), &Limits::default());
        let is_named = judgement.notes.iter().any(|note| note.contains("1 `frobnicate`"));
        assert!(judgement.verdict.name() == "unknown" || is_named, "{}: {}", checker.name(), judgement.verdict);
    }
}

#[test]
fn an_initial_value_has_an_effect_or_is_named() {
    for checker in Checker::all() {
        let mut request = Request { criterion: Some(Criterion::Checker(checker)), ..Request::default() };
        request.assumptions.initial = Some(9.into());

        // These have an answer that the initial value explains, or contradicts.
        let reads = [("read", json!(9)), ("txn", json!([["r", 1, 9]]))].map(|(f, found)| {
            let mut history = History::default();
            let call = history.call(0, f, found.clone());
            history.ok(call, found);
            history
        });

        let has_effect_or_is_named = |history: &History| {
            let judgement = gate::judge(history, &request).expect("no assumption is refused").judgement;
            let is_named = judgement.notes.iter().any(|note| note.contains("--initial had no effect"));
            is_named != (judgement.verdict != checker.judge(history, &Limits::default()).verdict)
        };
        assert!(reads.iter().any(has_effect_or_is_named), "{}", checker.name());
    }
}

#[test]
fn exhausted_limits_give_no_wrong_verdict() {
    for limits in [Limits { time: Duration::ZERO, ..Limits::default() }, Limits { memory: 0, ..Limits::default() }] {
        assert_unchanged(|checker, form| {
            let history = plain(checker, form);
            Some(checker.judge(&history, &limits).verdict.name())
                .filter(|it| *it != "unknown")
                .unwrap_or(verdict(checker, &history))
        });
    }
}
