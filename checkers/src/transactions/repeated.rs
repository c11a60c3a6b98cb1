//! Registers to which a value was written more than once, so that the writer of a read value is ambiguous. All orders
//! that agree with real time are tried, as for a single object that holds all registers. If one explains the history,
//! every level holds; if none does, only strict serializability is known to be violated.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use grudge_checkers_core::judgement::Judgement;
use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::Tape;
use grudge_checkers_linearizability::model::{Question, Told};
use serde_json::{Map, Value};

use super::{Isolation, Promise};

/// Maximum number of registers, since the search stores all of them in each state.
const MAX_REGISTERS: usize = 100;

/// Bytes per state besides its text, which is stored twice.
const STATE_BYTES: usize = 200;

/// Checks transactions with repeated values; none if there are too many registers, or the result does not decide the
/// promised level.
pub(super) fn decide(promise: Promise, registers: usize, tape: &dyn Tape, limits: &Limits) -> Option<Judgement> {
    if registers > MAX_REGISTERS {
        return None;
    }

    let spent = AtomicUsize::new(0);
    let memory = limits.memory;

    // The model caches every state, so its memory has to be counted here.
    let steps = move |question: &Question| {
        let next = next_state(question)?;
        let bytes = next.as_ref().map_or(0, |state| 2 * state.to_string().len()) + STATE_BYTES;
        if spent.fetch_add(bytes, Ordering::Relaxed) > memory {
            return Err("the memory for the search ran out".to_owned());
        }
        Ok(next)
    };

    let mut judgement = Told::new(Value::Object(Map::new()), Arc::new(steps)).judge(tape, limits);

    // An order proves every level, but the lack of one refutes only strict serializability.
    let decides = match judgement.verdict {
        Verdict::Valid => judgement.orders.iter().any(|order| !order.order.is_empty()),
        Verdict::Invalid { .. } => promise.level == Isolation::StrictSerializable,
        Verdict::Unknown { .. } => false,
    };

    judgement
        .notes
        .push("values were written more than once, so the transactions were searched for an order".to_owned());
    decides.then_some(judgement)
}

/// Returns the registers after a transaction; none if its reads do not match their state.
fn next_state(question: &Question) -> Result<Option<Value>, String> {
    let Value::Object(registers) = &question.state else { return Ok(None) };
    let mut registers = registers.clone();
    let is_answered = question.result.is_some();
    let steps = question.result.as_ref().unwrap_or(&question.value).as_array().ok_or("expected a list of steps")?;

    for step in steps {
        let (name, key, value) = match step.as_array().map(Vec::as_slice) {
            Some([Value::String(name), key, value]) => (name.as_str(), key.to_string(), value),
            Some([Value::String(name), key]) => (name.as_str(), key.to_string(), &Value::Null),
            _ => return Err(format!("`{step}` is no step of a transaction")),
        };

        let found = registers.get(&key);
        let is_possible = match name {
            "w" | "write" if !value.is_null() => {
                registers.insert(key, value.clone());
                true
            }
            "r" => found.unwrap_or(&Value::Null) == value,
            // Knossos' registers initially hold 0, and `null` is a result that was not recorded.
            "read" => value.is_null() || found.map_or(*value == 0, |found| found == value),
            _ => return Err(format!("`{step}` is no step of a transaction")),
        };

        // The reads of an indeterminate transaction are unknown, so they cannot contradict anything.
        if is_answered && !is_possible {
            return Ok(None);
        }
    }

    Ok(Some(Value::Object(registers)))
}
