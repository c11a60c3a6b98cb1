//! Reference model of strings with put, append and get.

use grudge_checkers_history::{Operation, Outcome};

use super::Replay;
use crate::models::{Kv, argument};

impl Replay for Kv {
    type Memory = String;

    fn start(&self) -> String {
        String::new()
    }

    fn apply(&self, memory: &mut String, operation: &Operation<'_>) -> bool {
        let argument = argument(operation).as_str().unwrap_or_default();
        match (operation.f(), operation.outcome()) {
            ("get", Outcome::Ok) => return found(operation) == memory.as_str(),
            ("put", _) => argument.clone_into(memory),
            ("append", _) => memory.push_str(argument),
            _ => {}
        }

        true
    }

    /// A get may depend on every put or append whose text occurs in its result.
    fn depends(&self, operation: &Operation<'_>, on: &Operation<'_>) -> bool {
        let is_get = operation.f() == "get";
        let is_change = on.f() != "get";
        is_get && is_change && found(operation).contains(argument(on).as_str().unwrap_or_default())
    }
}

fn found<'h>(operation: &Operation<'h>) -> &'h str {
    operation.completion.and_then(|completion| completion.value.as_str()).unwrap_or_default()
}
