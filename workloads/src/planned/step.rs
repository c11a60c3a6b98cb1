//! One step of a model that is a program, in a run or in `grudge check`.

use grudge_checkers::model::{CallContext, Question};
use serde::Deserialize;
use serde_json::{Value, json};

/// Builds the line of JSON that asks for one step.
#[must_use]
pub fn question(question: &Question, context: &CallContext, gets_key: bool) -> Value {
    let Question { state, f, value, result } = question;
    let optional = [
        ("result", result.clone()),
        ("key", gets_key.then(|| json!(context.key))),
        ("client", context.client.as_deref().map(Value::from)),
        ("error", context.failure.as_deref().map(Value::from)),
    ];

    let mut line = json!({ "state": state, "f": f, "value": value });
    for (name, value) in optional {
        if let Some(value) = value {
            line[name] = value;
        }
    }
    line
}

/// The answer to a legal step.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Answer {
    State(Value),
    States(Vec<Value>),
}

/// Reads the states that may follow from the answer. There are none if the step is illegal.
///
/// # Errors
/// It has another form.
pub fn states(answer: &str) -> Result<Vec<Value>, String> {
    match serde_json::from_slice(answer.as_bytes()) {
        Ok(None) => Ok(Vec::new()),
        Ok(Some(Answer::State(state))) => Ok(vec![state]),
        Ok(Some(Answer::States(states))) => Ok(states),
        Err(_) => Err(format!("expected {{\"state\": …}}, {{\"states\": […]}} or null, found `{answer}`")),
    }
}
