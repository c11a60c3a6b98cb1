//! Counterexamples: one sentence with the request, the answer and what the model expected.

use grudge_checkers_apis::znodes::{Answer, Request, WatchEvent};
use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::Operation;
use serde::Serialize;
use serde_json::Value;

use super::Stop;
use super::model::{EventMismatch, Mismatch};
use super::timeline::{Action, Step, Timeline};

/// The number of earlier operations that a counterexample shows.
const MAX_CAUSES: usize = 4;

/// Reports that an operation has got something else than the model expected.
pub(super) fn violation<'h>(
    anomaly: &str,
    operation: Operation<'h>,
    got: &str,
    expected: &str,
    causes: &[Operation<'h>],
) -> Stop {
    report(anomaly, operation, &format!("`{}`", operation.f()), got, expected, causes)
}

/// Reports a step that fits none of so many states, by its mismatch with one of them.
pub(super) fn of_mismatch(timeline: &Timeline<'_, '_>, position: usize, mismatch: &Mismatch, states: usize) -> Stop {
    let step = &timeline.steps[position];
    let Action::Answered(request, reply) = step.action else {
        let causes = causes(&timeline.steps[..position], &|earlier| *earlier == Request::CloseSession);
        return violation("wrong session", step.operation, "a session that had ended", "its expiry", &causes);
    };

    let mut paths: Vec<&str> = request.parts().iter().filter_map(Request::path).collect();
    let (anomaly, Contrast { got, mut expected }) = match mismatch {
        Mismatch::Ended => ("wrong session", Contrast::new("an answer in a session that had ended", "its expiry")),
        Mismatch::Answer(expected) => {
            // Of a request with many parts, only the wrong one is of interest.
            let wrong = reply.answer.parts().iter().zip(expected.parts()).position(|(got, expected)| got != expected);
            if let Some(path) = wrong.and_then(|part| request.parts().get(part)?.path()) {
                paths = vec![path];
            }
            ("wrong answer", of_answers(&reply.answer, expected))
        }
        Mismatch::Events(EventMismatch { anomaly, owed }) => {
            paths = owed.iter().chain(&reply.events).map(|event| event.path.as_str()).collect();
            let got = format!("{} before its answer", list(&reply.events));
            (*anomaly, Contrast { got, expected: list(owed) })
        }
    };

    if states > 1 {
        expected += &format!(" in the first of {states} possible states, none of which fits");
    }

    let is_related = |other: &str| paths.iter().any(|path| *path == other || parent(other) == Some(path));
    let is_cause = |earlier: &Request| match earlier {
        Request::CloseSession => true,
        Request::SetWatches(_) => matches!(mismatch, Mismatch::Events(_)),
        _ => {
            let matters = earlier.is_write() || matches!(mismatch, Mismatch::Events(_));
            matters && earlier.parts().iter().filter_map(Request::path).any(is_related)
        }
    };

    let sent = match request.path() {
        Some(path) => format!("`{}` of {path}", request.name()),
        None => format!("`{}`", request.name()),
    };
    report(anomaly, step.operation, &sent, &got, &expected, &causes(&timeline.steps[..position], &is_cause))
}

fn report<'h>(
    anomaly: &str,
    operation: Operation<'h>,
    sent: &str,
    got: &str,
    expected: &str,
    causes: &[Operation<'h>],
) -> Stop {
    let reason = format!(
        "process {} sent {sent} ({}) and got {got}, but the model expected {expected}",
        operation.process(),
        operation.events()
    );
    let witness = Witness::of(operation.key(), reason, causes.iter().copied().chain([operation]));
    Stop::Violation(Box::new(Diagnosis::invalid(Some(anomaly), witness)))
}

/// Returns the last operations with a request that may explain a violation.
fn causes<'h>(earlier: &[Step<'_, 'h>], is_cause: &dyn Fn(&Request) -> bool) -> Vec<Operation<'h>> {
    let has_cause = |step: &&Step<'_, 'h>| match step.action {
        Action::Connected => false,
        Action::Answered(request, reply) => is_cause(request) && !is_failed_write(request, &reply.answer),
        Action::Lost(requests) => requests.iter().any(is_cause),
    };
    earlier.iter().rev().filter(has_cause).take(MAX_CAUSES).map(|step| step.operation).collect()
}

fn is_failed_write(request: &Request, answer: &Answer) -> bool {
    request.is_write() && matches!(answer, Answer::Error(_))
}

fn parent(path: &str) -> Option<&str> {
    path.rsplit_once('/').map(|(parent, _)| parent)
}

/// The words for what has come, and for what should have.
struct Contrast {
    got: String,
    expected: String,
}

impl Contrast {
    fn new(got: &str, expected: &str) -> Contrast {
        Contrast { got: got.to_owned(), expected: expected.to_owned() }
    }
}

/// Describes the first difference between two answers.
fn of_answers(got: &Answer, expected: &Answer) -> Contrast {
    if let (Answer::Parts(got), Answer::Parts(expected)) = (got, expected) {
        let Some(index) = got.iter().zip(expected).position(|(got, expected)| got != expected) else {
            return Contrast { got: format!("{} parts", got.len()), expected: expected.len().to_string() };
        };

        let Contrast { got, expected } = of_answers(&got[index], &expected[index]);
        return Contrast { got: format!("{got} for part {}", index + 1), expected };
    }

    let is_same_kind = std::mem::discriminant(got) == std::mem::discriminant(expected);
    if !is_same_kind || matches!(got, Answer::Error(_)) {
        return Contrast { got: kind(got), expected: kind(expected) };
    }
    of_fields("answer", &json(got), &json(expected))
}

fn of_fields(name: &str, got: &Value, expected: &Value) -> Contrast {
    let fields = got.as_object().into_iter().flatten();
    match fields.into_iter().find(|(field, value)| expected[field] != **value) {
        Some((field, value)) => of_fields(field, value, &expected[field]),
        None => Contrast { got: format!("{got} as `{name}`"), expected: expected.to_string() },
    }
}

fn kind(answer: &Answer) -> String {
    match answer {
        Answer::Error(code) => format!("the error {}", word(&json(code))),
        Answer::Done => "a success".to_owned(),
        _ => {
            let answer = json(answer);
            let name = answer.as_object().and_then(|fields| fields.keys().next());
            format!("a success with `{}`", name.map_or("", String::as_str))
        }
    }
}

fn list(events: &[WatchEvent]) -> String {
    let each: Vec<String> = events.iter().map(|it| format!("{} of {}", word(&json(&it.change)), it.path)).collect();
    if each.is_empty() { "no event".to_owned() } else { each.join(" and ") }
}

fn word(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), |word| format!("`{word}`"))
}

fn json(value: &impl Serialize) -> Value {
    serde_json::to_value(value).expect("these types have no maps")
}
