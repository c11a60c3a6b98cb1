//! Reference models of registers.

use grudge_checkers_history::{Event, Operation, Outcome};
use serde_json::Value;

use super::{Part, Replay};
use crate::models::{AnyRegister, CasRegister, FailedCas, NullReads, Register, RegisterRules, argument};

fn part(rules: &RegisterRules, operation: &Operation<'_>) -> Part {
    let result = operation.completion.map(|completion| &completion.value);
    match (operation.f(), operation.outcome()) {
        ("read", Outcome::Ok) if result == Some(&Value::Null) && rules.null_reads == NullReads::TellNothing => {
            Part::Never
        }
        (_, Outcome::Ok) => Part::Must,
        (_, Outcome::Info) => Part::May,
        ("cas", Outcome::Fail) if rules.failed_cas == FailedCas::FoundAnother => Part::Must,
        (_, Outcome::Fail) => Part::Never,
    }
}

fn apply(memory: &mut Value, operation: &Operation<'_>) -> bool {
    let argument = argument(operation);
    match (operation.f(), operation.outcome()) {
        ("read", Outcome::Ok) => return operation.completion.is_some_and(|completion| completion.value == *memory),
        ("read", _) => {}
        ("write", _) => *memory = argument.clone(),
        ("cas", Outcome::Fail) => return argument[0] != *memory,
        ("cas", _) if argument[0] == *memory => *memory = argument[1].clone(),
        _ => return false,
    }

    true
}

/// Returns true if the operation may have observed the value that the other one wrote.
fn depends(operation: &Operation<'_>, on: &Operation<'_>) -> bool {
    let written = match on.f() {
        "write" => argument(on),
        "cas" if on.outcome() != Outcome::Fail => &argument(on)[1],
        _ => return false,
    };

    match (operation.f(), operation.outcome(), operation.completion) {
        ("read", Outcome::Ok, Some(completion)) => completion.value == *written,
        ("cas", Outcome::Fail, _) => argument(operation)[0] != *written,
        ("cas", ..) => argument(operation)[0] == *written,
        _ => false,
    }
}

fn overwrites(operation: &Operation<'_>) -> bool {
    matches!((operation.f(), operation.outcome()), ("write", _) | ("cas", Outcome::Ok))
}

/// A compare-and-set that happened has the same effect as a write.
fn forget(operation: &Operation<'_>) -> Option<Event> {
    let call = operation.invoke;
    (call.f == "cas" && operation.outcome() != Outcome::Fail).then(|| Event {
        f: "write".to_owned(),
        value: argument(operation)[1].clone(),
        ..call.clone()
    })
}

macro_rules! replay_register {
    ($model:ty) => {
        impl Replay for $model {
            type Memory = Value;

            fn start(&self) -> Value {
                self.rules.initial.clone()
            }

            fn part(&self, operation: &Operation<'_>) -> Part {
                part(&self.rules, operation)
            }

            fn apply(&self, memory: &mut Value, operation: &Operation<'_>) -> bool {
                apply(memory, operation)
            }

            fn depends(&self, operation: &Operation<'_>, on: &Operation<'_>) -> bool {
                depends(operation, on)
            }

            fn overwrites(&self, operation: &Operation<'_>) -> bool {
                overwrites(operation)
            }

            fn forget(&self, operation: &Operation<'_>) -> Option<Event> {
                forget(operation)
            }
        }
    };
}

replay_register!(Register);
replay_register!(CasRegister);
replay_register!(AnyRegister);
